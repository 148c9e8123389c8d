/* encoded: publishes records that are encoded already, because an rg_message cannot say all that
 * other protocols can. Not part of the public API. */
#ifndef CLIENT_PUBLISH_ENCODED_H
#define CLIENT_PUBLISH_ENCODED_H

#include "common/base/span.h"

struct rg_client;
struct rg_expect;
struct rg_published;

/* Like rg_publish_batch, for the bytes of a RecordBatch. `is_large`: as Publish.large. */
int publish_encoded(struct rg_client *client, const char *stream, struct span batch, bool is_large,
                    const struct rg_expect *expect, struct rg_published *ret_published);

#endif
