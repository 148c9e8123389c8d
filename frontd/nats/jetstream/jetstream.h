/* jetstream: the JetStream API on a NATS connection. It turns messages into frames for the
 * connection's session, and their answers into messages. It keeps nothing durable. */
#ifndef FRONTD_NATS_JETSTREAM_JETSTREAM_H
#define FRONTD_NATS_JETSTREAM_JETSTREAM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/wire/es.h"

#include "frontd/gateway/gateway.h"
#include "frontd/nats/wire/nats_wire.h"

/* Channels and corrs from this number on belong to JetStream. */
enum { JET_NUMBERS_FROM = 1 << 30 };

/* What the connection does for JetStream. These functions never call it back. */
struct jet_host {
    /* Write a message for a subscription of this connection that matches `to`. Returns false if
     * there is none. Without a message, it only looks. */
    bool (*send)(struct gateway_client *client, struct span to, const struct nats_message *message);
    /* Is there a subscription with exactly this subject and queue group (empty: none)? */
    bool (*is_bound)(struct gateway_client *client, struct span subject, struct span queue);
    /* May this node's catalogue lack streams and consumers, so that waiting does not help? */
    bool (*is_isolated)(struct gateway_client *client);
    /* What can the client read in headers inside an answer? `send` converts all others. */
    enum nats_charset (*charset)(struct gateway_client *client);
    /* A request has failed because this node is cut off. Another node might serve it. */
    void (*miss)(struct gateway_client *client);
    /* Report that a PUB without a reply subject has failed. */
    void (*refuse)(struct gateway_client *client, struct span subject, const char *reason);
};

/* What all connections of a frontd share. The owner must end after them. */
struct jetstream;
struct jetstream *jetstream_new(struct frontd *frontd, struct owner *owner);

/* The answers that this gateway's API has given in a namespace; if that is empty, in all. */
struct jet_api_counts {
    uint64_t total;
    uint64_t errors;
};
struct jet_api_counts jetstream_api_counts(const struct jetstream *self, struct span namespace_);

/* If a subject has our domain or API prefix, append the subject that it stands for. */
bool jet_subject_map(const struct frontd *frontd, struct span subject, struct buf *out);

/* JetStream for one connection whose Hello was accepted. */
struct jet;
struct jet *jet_new(struct jetstream *shared, struct gateway_client *client,
                    const struct jet_host *host);
void jet_destroy(struct jet **self); /* accepts NULL */
/* The server is about to close the connection: tell the client that its pulls end. */
void jet_shutdown(struct jet *self);
/* The same for its other open requests. */
void jet_abandon(struct jet *self);
/* Would a message lose a part of its effect if the connection ended now? */
bool jet_is_busy(const struct jet *self);
/* Do acknowledgements wait for earlier publishes? */
bool jet_holds_acks(const struct jet *self);

enum jet_result {
    JET_NONE,   /* an ordinary message */
    JET_STORED, /* a stream takes and answers it; subscribers get it too, if the user may */
    JET_TAKEN,  /* it was for the API: do nothing more */
    JET_AGAIN,  /* nothing was done: pass it again when the client is woken */
};
/* Call it for each PUB and HPUB. */
enum jet_result jet_publish(struct jet *self, const struct nats_message *message);
/* Would a stream take a message with this subject? */
bool jet_stores(struct jet *self, struct span subject);
/* Call it after a subscription was added or removed. */
void jet_interest(struct jet *self, struct span subject);
/* Only start the push consumers that deliver there. */
void jet_start_pushes(struct jet *self, struct span subject);
/* End the pull requests that `subject:` rules no longer allow. */
void jet_rights_changed(struct jet *self);
/* If this is a copy of a push consumer's message, set *message to the original. If there is no such
 * consumer, the subject becomes empty, and the caller must drop the message. */
bool jet_copy_read(struct jet *self, const struct es_message *native, struct nats_message *message);
/* Send the records and acknowledgements that were collected. Call it when the input is taken. */
void jet_flush(struct jet *self);
/* Call it for each frame whose channel or corr belongs to JetStream, and that no call takes. */
void jet_output(struct jet *self, const struct gateway_answer *frame);

#endif
