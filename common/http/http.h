/* http: a small HTTP server for monitoring, driven by the daemon's loop. It answers GET and HEAD,
 * and POST for changes.
 *
 * Limits: 64 connections, 8 KiB of headers, 10 s for a request and its answer. If the server
 * listens on a loopback address, the Host header must name one, too. Pages of other origins are
 * refused. So a web site in a browser on this machine cannot read the answers.
 *
 * Unless a path is public, only the node's own accounts may use it (common/run/accounts.h). */
#ifndef COMMON_HTTP_HTTP_H
#define COMMON_HTTP_HTTP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/run/accounts.h"
#include "common/run/loop.h"

/* The headers by which a proxy shows that it passes on another client's request. */
#define HTTP_PROXY_HEADERS                                                                         \
    "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP", "Via"

struct http;
struct http_request;

struct http_options {
    const char *address; /* an address that address_parse accepts */
    uint64_t port;       /* 0: any free port */
    /* The address in use is written to this file. If the port is taken, the port in this file is
     * tried next, then any free one. */
    const char *file;
    uint64_t time_ms; /* time limit for a request and its answer; 0: 10 s */
};

/* Returns 0, ERR_BAD_CONFIG, ERR_IO, or another error of the system. */
int http_open(struct loop *loop, const struct http_options *options, struct http **ret_http);
/* Answer every request before closing. Accepts NULL. */
void http_close(struct http **self);

/* Returns the address at which the server listens: "127.0.0.1:8470". */
const char *http_address(const struct http *self);
uint16_t http_port(const struct http *self);

typedef void http_handler_fn(void *ud, struct http_request *request);
/* Call `handler` for requests with this path (a literal). */
void http_handle(struct http *self, const char *path, http_handler_fn *handler, void *ud);
/* Like http_handle, for everybody. The answer must not name streams, groups, users or clients. */
void http_handle_public(struct http *self, const char *path, http_handler_fn *handler, void *ud);
/* Like http_handle, for a request that changes something. It must be a POST with the header
 * X-Railgun, sent by a page of this server, which must listen on a loopback address. So no other
 * web site can send it. */
void http_handle_change(struct http *self, const char *path, http_handler_fn *handler, void *ud);

/* Who may use the paths that are not public. The texts are borrowed. */
struct http_access {
    enum accounts_scope scope;
    const char *token;  /* also admit requests with this bearer token; NULL or empty: none */
    const char *remedy; /* a sentence for the others; may be NULL */
};
void http_set_access(struct http *self, struct http_access access);
/* May the sender of this request use the paths that are not public? */
bool http_is_admitted(const struct http_request *request);

/* Returns the value of the argument `name` in the request's query; "" if it has no value, or NULL
 * if there is no such argument. */
const char *http_argument(const struct http_request *request, const char *name);

/* Answer a request. Each request gets exactly one answer, from its handler or later. Copies the
 * body. `type` is a literal. */
void http_answer(struct http_request *request, unsigned status, const char *type, struct span body);

/* Answer with a body that is created in pieces while the client reads it. Each call of `piece`
 * gets an empty buffer and fills it, or leaves it empty at the end. `release` is called once,
 * afterwards. */
typedef void http_piece_fn(void *ud, struct buf *out);
void http_answer_pieces(struct http_request *request, const char *type, http_piece_fn *piece,
                        void (*release)(void *ud), void *ud);

#endif
