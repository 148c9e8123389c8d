/* private: what the files of the copier for JetStream share. A sequence is an offset. */
#ifndef COPIER_NATS_PRIVATE_H
#define COPIER_NATS_PRIVATE_H

#include <inttypes.h>
#include <nats/nats.h>

#include "client/base/client.h"
#include "common/base/err.h"
#include "common/base/json_reader.h"
#include "common/base/minmax.h"
#include "common/gateways/jet_message.h"
#include "copier/page.h"

/* The texts are lines of `secret`, or NULL. */
struct source {
    natsConnection *connection;
    struct buf secret;
    const char *user, *password, *token, *tls, *jwt, *seed;
};

struct reader {
    natsConnection *connection;
    struct buf name; /* as at the source */
    /* from the last stream_ask */
    struct buf spec;
    struct jet_traits traits;
    bool takes_consumer; /* one more changes nothing for the stream's users */
    uint64_t created_us, first, end, messages, subjects, bytes;

    struct buf consumer; /* "STREAM.NAME" of our own one; empty: none */
    uint64_t consumer_next;
    uint64_t delivered; /* by that consumer */
    uint64_t window;    /* how many messages to get at once without it */

    struct offset_set removed; /* as far as it is known */
    uint64_t state_end;
    uint64_t search_due_us; /* for removed messages, while the stream is busy */
};

/* --- login.c --- */
/* Returns NULL, or what is wrong with the secret. The options then refer to `self`. */
const char *login_apply(struct source *self, const char *secret, natsOptions *options);

/* --- api.c; errors are as in source.h --- */
int api_fail(natsConnection *connection, natsStatus status, struct buf *why);
struct span api_payload(const natsMsg *message);
/* "No message found" is an answer, not an error. */
int api_read(const natsMsg *message, struct jet_object *ret_answer, struct buf *why);
/* Send a request to $JS.API.`what``name`. */
int api_ask(natsConnection *connection, const char *what, const char *name, const char *body,
            struct jet_object *ret_answer, struct buf *why);
/* Append each item of a JSON array, and a NUL after it. */
void api_items(struct span array, struct buf *items);
/* A number in the object `part`. */
uint64_t api_number(const struct jet_object *object, const char *part, const char *name);
/* Append the object "config" or "metadata" without what only nats-server needs. */
void api_config(const struct jet_object *outer, const char *part, struct buf *out);
/* Update what the reader knows of its stream. */
int stream_ask(struct reader *self, bool lists_removed, struct buf *why);

/* --- fetch.c: `read` and `peek` of source.h --- */
int fetch_page(struct reader *self, size_t bytes_max, struct page *page, struct buf *why);
int fetch_one(struct reader *self, uint64_t below, struct page *page, struct buf *why);
/* Delete the reader's consumer. */
void fetch_end(struct reader *self);

#endif
