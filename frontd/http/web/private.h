/* private: the inside of the HTTP server, shared by server.c (routes), client.c (a connection and
 * its session), intake.c (head and body), request.c (parsing), admit.c (limits and logins),
 * origin.c (web sites), response.c and problem.c. */
#ifndef FRONTD_HTTP_WEB_PRIVATE_H
#define FRONTD_HTTP_WEB_PRIVATE_H

#include <http_parser.h>

#include "frontd/http/web/gzip.h"
#include "frontd/http/web/server.h"

enum {
    WEB_PARTS_MAX = 24,
    WEB_HEAD_BYTES_MAX = 32 << 10,
    WEB_OUTPUT_BYTES = 128 << 10, /* with more output queued, a connection has no room */
};

struct web {
    struct frontd *frontd;
    const struct web_part *parts[WEB_PARTS_MAX];
    void *states[WEB_PARTS_MAX];
    size_t part_count;
    struct buf openapi;
    struct buf scratch; /* for the head of a response */
    char date[40];      /* the header Date */
    uint64_t date_ms;   /* when it was written */
    uint64_t *requests;
    uint64_t *refused;
    uint64_t *failed;
    uint64_t connections;
    uint64_t event_streams;
};

enum reading { READING_NOTHING, READING_HEAD, READING_BODY, READING_DONE };
enum writing { WRITING_NOTHING, WRITING_PIECES, WRITING_EVENTS, WRITING_DONE };
/* What web_parse has found. */
enum parsed { PARSED_NOTHING, PARSED_HEAD, PARSED_PIECE, PARSED_END, PARSED_ERROR };

/* The current request of a connection. It is zeroed for the next one. */
struct progress {
    enum reading reading;
    enum writing writing;
    const struct web_route *route;
    bool is_redeemed; /* its ticket is valid, but web_use_credential has not been called */
    bool is_admitted; /* the route may start */
    bool is_started;
    bool is_head;      /* the method is HEAD */
    bool is_old;       /* HTTP/1.0 */
    bool is_in_value;  /* the parser's last piece was of a header's value */
    bool is_continued; /* 100 Continue was sent */
    uint8_t due_byte;  /* the next byte must be this part of a line end; 0: any */
    bool wants_room;
    bool used_channels;
    size_t value_at;     /* in `head`: the start of the last value */
    size_t headers_at;   /* in `head`; 0: there is none yet */
    uint64_t first_corr; /* answers below it belong to earlier calls */
    uint64_t since_ms;   /* when `reading` or `writing` last changed, or the body went on */
    uint64_t heard_ms;   /* when the last piece of the body came */
    uint64_t body_bytes; /* since since_ms */
    uint64_t body_max;   /* of a body that is collected; 0: it goes to the route in pieces */
    const char *body_setting;
    size_t kept_bytes; /* by the route */
};

/* A connection that uses HTTP. */
struct web_client {
    struct gateway_client gateway;
    struct gateway_call inner; /* has the memory of `call`, whose answers go to client_answer */
    struct web_call call;
    struct web *web;
    const struct web_route *foreign; /* see web_serve; NULL: this is the client port */
    void *foreign_state;
    struct progress now;
    http_parser parser;
    enum parsed parsed;
    struct span piece;  /* with PARSED_PIECE */
    struct buf head;    /* the target, then the name and value of each header; a NUL after each */
    struct buf params;  /* the name and value of each parameter; a NUL after each */
    struct buf body;    /* unless it goes to the route in pieces */
    struct gzip *gzip;  /* NULL: the body is not compressed */
    struct buf headers; /* of the response */
    struct buf login;   /* the Hello of the session; empty: it has had none */
    struct buf token;
    char peer_text[ADDRESS_TEXT_SIZE]; /* the other end of the connection */
    uint64_t hello_corr;               /* of a Hello without an answer; 0: none */
    bool is_last;                      /* the connection ends after this response */
    bool had_output;                   /* at the last tick */
    bool is_upgraded;
    struct wheel_timer timer;
};

static inline struct web_client *client_of(const struct web_call *call)
{
    return (struct web_client *) ((uintptr_t) call - offsetof(struct web_client, call));
}

static inline uint64_t web_now_ms(const struct web_client *self)
{
    return loop_now_ms(self->call.frontd->loop);
}

static inline bool web_starts_early(const struct web_client *self)
{
    return (self->now.route->flags & WEB_BODY_IN_PIECES) != 0;
}

/* --- server.c --- */

/* Find the route of the request, and decode its parameters. Returns false if the request was
 * answered. */
bool web_find_route(struct web_client *self);

/* --- client.c --- */

/* A conn_visit_fn for a connection that begins with HTTP. */
void web_client_begin(void *web, struct conn *conn);

/* --- intake.c --- */

/* Take the front of *input, which is not empty. */
void web_take_input(struct web_client *self, struct span *input);
/* Take a piece of a compressed body. Call it while gzip_has_more. */
void web_expand(struct web_client *self);
void web_restart_body_clock(struct web_client *self);

/* --- request.c --- */

void web_parser_init(struct web_client *self);
/* Parse the front of *input, which is not empty, up to the next thing of interest. */
enum parsed web_parse(struct web_client *self, struct span *input);
/* After PARSED_HEAD: what makes the request's end, host or sender unclear; NULL: nothing. */
const char *web_head_problem(const struct web_client *self);
/* Once the route is known: why a condition in a header does not hold; NULL: all do. */
const char *web_condition_problem(const struct web_client *self);
/* The same: a header Railgun-... that a change would ignore, as it is unknown to the route, or
 * repeated. NULL: there is none. */
const char *web_unused_header(const struct web_client *self);

/* --- admit.c --- */

/* For whom the request counts. Also sets the session's `address_text`. */
struct limits_use web_find_client(struct web_client *self);
/* Append the password in the value of "Authorization: Basic". Returns false for other values. */
bool web_read_password(const char *header, struct buf *out);
/* The route is known. These three lead to `is_admitted`, or refuse the request. */
void web_admit(struct web_client *self);
void web_use_credential(struct web_client *self); /* `token` is set */
void web_logged_in(struct web_client *self);      /* the session has accepted it */
void web_log_out(struct web_client *self);

/* --- origin.c --- */

/* Check which page has sent the request, and add the headers of CORS. Returns false if the request
 * was refused. `has_token` is false if being on this machine would be its only credential. */
bool web_check_origin(struct web_client *self, bool has_token);
/* Would it refuse the request without a token? */
bool web_needs_token(const struct web_client *self);
/* Let the page read a refusal that comes before its credential is known, if it may call. */
void web_allow_origin(struct web_client *self);

/* --- response.c, problem.c --- */

/* Like web_fail, with a status of its own, which is also the title. */
void web_refuse(struct web_client *self, unsigned status, int error, const char *detail);
/* The response has ended. */
void web_response_done(struct web_client *self);

#endif
