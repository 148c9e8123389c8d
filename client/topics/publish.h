/* publish: checks and encodes a message; for publishing and requests. */
#ifndef CLIENT_TOPICS_PUBLISH_H
#define CLIENT_TOPICS_PUBLISH_H

#include "client/base/client.h"

/* Returns 0, or ERR_BAD_REQUEST, noted for rg_last_error. */
int ephemeral_check_name(const char *what, const char *text);
int ephemeral_check_topic(struct span topic);
/* Check everything except the topic. Leaves the encoded headers in `scratch`. *ret_size: encoded
 * size. */
int ephemeral_check(const struct server_limits *limits, const struct rg_es_message *message,
                    struct span topic, struct buf *scratch, size_t *ret_size);
/* Append the message as a `messages` field, with headers that are already encoded. */
void ephemeral_append(struct buf *out, const struct rg_es_message *message, struct span topic,
                      const struct buf *headers);
struct server_limits ephemeral_limits(struct rg_client *client);

#endif
