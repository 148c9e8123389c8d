/* web: how to write a route of HTTP on the client port. A *call* is one request with its response.
 * A route turns the request into frames of client.proto (web_ask), and their answers into the
 * response. The frames go to an ordinary session, so roles, rules, quotas and the audit log apply.
 *
 *     static void on_answer(struct web_call *call, const struct gateway_answer *answer)
 *     {
 *         web_respond(call, 200, WEB_JSON, ...);
 *     }
 *
 *     static void describe(struct web_call *call)
 *     {
 *         static const struct web_events events = {.on_answer = on_answer};
 *         call->events = &events;
 *         ... pb_append_bytes(&body, DESCRIBE__NAME, span_of(web_param(call, "stream")));
 *         web_ask(call, 0, BODY(DESCRIBE), buf_span(&body));
 *     }
 *
 *     static const struct web_route routes[] = {
 *         {"GET", "/v1/streams/{stream}", describe, NULL, 0},
 *         {0},
 *     };
 *     const struct web_part api_streams = {.routes = routes, .openapi = streams_json};
 *
 * frontd.c lists the parts. Before a route starts, origin and credential have been checked.
 *
 * All functions here may be called from every callback and from timers, and never call the route
 * back. A call is valid until its on_end, which comes after the response has ended, or when the
 * client is gone. Once the response has ended, the functions do nothing, and only on_end follows.
 * What the call has left open (requests, consumers, subscriptions) then ends as if its connection
 * had closed. */
#ifndef FRONTD_HTTP_WEB_WEB_H
#define FRONTD_HTTP_WEB_WEB_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/base/uuid.h"

#include "frontd/gateway/gateway.h"

#define WEB_JSON       "application/json"
#define WEB_JSON_LINES "application/x-ndjson"
#define WEB_EVENTS     "text/event-stream"

/* Compile a file into the program. NAME is then a text with its content. */
#define WEB_FILE(name, path)                                                                       \
    __asm__(".pushsection .rodata\n" #name ": .incbin \"" path "\"\n.byte 0\n.popsection\n");      \
    extern const char name[] __attribute__((visibility("hidden")))

struct web_call;

/* Each may be NULL. */
struct web_events {
    /* Also gets GoAway: then answer soon. Event streams end by themselves. */
    void (*on_answer)(struct web_call *call, const struct gateway_answer *answer);
    /* An Error message, also one that ends the connection. NULL: web_fail_with. */
    void (*on_error)(struct web_call *call, const struct gateway_answer *answer);
    /* WEB_BODY_IN_PIECES: the next piece of the body, which is empty after the last one. */
    void (*on_body)(struct web_call *call, struct span piece);
    /* After web_has_room has returned false: there is room again. */
    void (*on_room)(struct web_call *call);
    /* Append members to any problem of this call, each with a comma before it. */
    void (*on_problem)(struct web_call *call, struct buf *out);
    /* The last callback: release what `ud` holds. */
    void (*on_end)(struct web_call *call);
};

struct web_call {
    struct frontd *frontd;
    struct session *session; /* the caller, and its namespace */
    void *part;              /* what web_part.open has returned */
    struct span token;       /* from the header or the ticket; empty: none */
    struct span body;        /* the whole body, unless the route has WEB_BODY_IN_PIECES */
    bool needs_token;        /* WEB_LATE_TOKEN: being on this machine is not enough */
    /* set by the route: */
    const struct web_events *events;
    void *ud;
    bool is_body_paused;   /* see web_pause_body */
    bool ends_with_client; /* a client that ends its side is gone; else it gets the response */
};

enum {
    WEB_BODY_IN_PIECES = 1, /* the route starts before the body, and gets it in on_body */
    WEB_NO_LOGIN = 2,       /* the session has had no Hello: for web_upgrade and web_log_in */
    WEB_PUBLIC = 4,         /* fixed content for everybody: no login, and no check of the origin */
    WEB_VIEWER = 8,         /* it always waits for messages (conn/limits.h) */
    WEB_CREATES = 16,       /* it honours If-None-Match: *. Other conditions are refused */
    WEB_TAGS = 32,          /* it honours all of If-Match and If-None-Match */
    WEB_LATE_TOKEN = 64,    /* with WEB_NO_LOGIN: the token comes later; see `needs_token` */
    WEB_BY_QUERY = 128,     /* it serves only requests that have one of its parameters */
};

struct web_route {
    const char *method; /* GET also serves HEAD */
    const char *path;   /* {name} is one segment, for web_param; {key} is all the rest */
    void (*start)(struct web_call *call);
    const char *query; /* the allowed parameters, with spaces between; others are refused */
    unsigned flags;
};

struct web_part {
    const struct web_route *routes; /* the last has no method */
    /* A JSON object with the members "paths" and "schemas" of OpenAPI 3.1, or NULL. The common
     * components are in frontd/http/web/openapi.json. */
    const char *openapi;
    /* Optional: state for all calls. It ends with frontd->owner, after the last on_end. */
    void *(*open)(struct frontd *frontd);
    /* Optional: use up the ticket of the parameter `ticket`. Call web_redeemed or web_fail, now
     * or later. Until then, it may use `events` and `ud` of the call. */
    void (*redeem)(void *part, struct web_call *call, struct span ticket);
};

/* For `redeem`: the ticket stands for this token (may be empty) and namespace. */
void web_redeemed(struct web_call *call, struct span token, struct span namespace_);

/* --- the request --- */

/* A segment of the path or a parameter of the query, decoded; NULL: absent. */
const char *web_param(const struct web_call *call, const char *name);
/* Read a parameter as a number up to `max`, or as a duration ("5s"; a number alone is in
 * milliseconds). If it is absent, *value stays. Return false after web_fail. */
bool web_param_number(struct web_call *call, const char *name, uint64_t max, uint64_t *value);
bool web_param_duration(struct web_call *call, const char *name, uint64_t max_ms, uint64_t *ms);
/* The same for true or false. Without a value it is true, and if it is absent, false. */
bool web_param_flag(struct web_call *call, const char *name, bool *ret_is_set);
/* The same for the ID of a stream. If it is absent, *id stays. */
bool web_param_uuid(struct web_call *call, const char *name, struct uuid *id);
/* The first header with this name, in any case; NULL: absent. */
const char *web_header(const struct web_call *call, const char *name);
/* Visit all headers. *cursor begins at 0. */
bool web_next_header(const struct web_call *call, size_t *cursor, const char **ret_name,
                     const char **ret_value);
/* Is `word` in the list of this header, as in Accept, Content-Type or Connection? */
bool web_header_has(const struct web_call *call, const char *name, const char *word);
/* In `start` of a route with WEB_BODY_IN_PIECES: call on_body only once, with the whole body. If it
 * is larger than `size_max`, the call fails, and names this setting. */
void web_collect_body(struct web_call *call, uint64_t size_max, const char *setting);
/* Stop or continue on_body. It also stops while frames wait for the session. */
void web_pause_body(struct web_call *call, bool is_paused);
/* The route now keeps so many bytes of the body. Returns false after web_fail: memory is short. */
bool web_keep_body(struct web_call *call, size_t bytes);

/* --- the session --- */

/* Append "USER:PASSWORD" from the value of "Authorization: Basic". Returns false for others. */
bool web_read_login(const char *header, struct buf *out);
/* Once, for a route with WEB_NO_LOGIN: send a Hello. The call fails, or on_answer gets HelloOk. */
void web_log_in(struct web_call *call, struct span hello);
/* Queue a frame for the session. `type` is BODY(...). */
void web_ask(struct web_call *call, uint32_t channel, uint32_t type, struct span body);
/* Like web_ask, for a body in two parts. */
void web_ask_parts(struct web_call *call, uint32_t channel, uint32_t type, struct span first,
                   struct span second);
/* Set the call's events, and let `ud` be zeroed memory that is freed after on_end. Returns `ud`. */
void *web_use_state(struct web_call *call, const struct web_events *events, size_t size);

/* Append the text with its %XX decoded, and a NUL. Returns false for a wrong %XX, or %00. */
bool web_decode(struct buf *out, struct span text, bool is_query);

/* --- the response --- */

/* Add a header before the response begins. Control characters in the value are percent-encoded.
 * Cache-Control, Content-Type and Content-Length are added by the functions below. */
void web_add_header(struct web_call *call, const char *name, struct span value);
/* Send a whole response. `type` is NULL for status 204. */
void web_respond(struct web_call *call, unsigned status, const char *type, struct span body);

/* Send a response in pieces: web_begin, web_write..., web_end. With the type WEB_EVENTS, heartbeats
 * are sent, and the response ends when the node drains. */
void web_begin(struct web_call *call, const char *type);
bool web_has_begun(const struct web_call *call);
void web_write(struct web_call *call, struct span bytes);
void web_end(struct web_call *call);
/* Ask before producing more. After false, on_room comes. */
bool web_has_room(struct web_call *call);
/* Append an event for web_write. `name` may be NULL. Both must be single lines. */
void web_event(struct buf *out, const char *name, struct span data);

/* Like web_fail, with a status of its own. */
void web_fail_as(struct web_call *call, unsigned status, int error, const char *detail);
/* End the call with a problem (application/problem+json). `error` is of common/base/err.h; `detail`
 * may be NULL. After web_begin, an event stream ends with the event `problem`. Other responses
 * break off, so that they do not look complete. */
void web_fail(struct web_call *call, int error, const char *detail);
/* The same for an Error message. */
void web_fail_with(struct web_call *call, struct span error);

/* For a route that speaks to the session through another module, and the way back. */
struct gateway_client *web_gateway_of(struct web_call *call);
struct web_call *web_call_of(struct gateway_client *gateway);

/* Answer 101 with the added headers, and give the connection to another protocol. Only in `start`.
 * Returns the session, whose outlet and outlet_ud are now these. Pass frames to session_frame
 * (rgp/frames.h), and write with conn_send. With WEB_NO_LOGIN, the first must be Hello. Returns
 * NULL if the connection is ending; then `protocol` gets no calls. A gateway passes NULL for all
 * three, and calls gateway_begin at once. */
struct session *web_upgrade(struct web_call *call, const struct conn_protocol *protocol,
                            const struct outlet *outlet, void *ud);

#endif
