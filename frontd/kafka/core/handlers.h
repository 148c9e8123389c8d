/* handlers: small things that the handlers in the rooms above this one need. */
#ifndef FRONTD_KAFKA_CORE_HANDLERS_H
#define FRONTD_KAFKA_CORE_HANDLERS_H

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/kafka/core/topics.h"

enum {
    KAFKA_REPLY_BYTES = 32 << 20, /* further items of a larger reply get an error */
    OPERATIONS_NOT_ASKED = INT32_MIN,
};

/* The client's address without its port. */
struct span kafka_client_host(const struct kafka_call *call);
/* False for a client that had to log in and did not. */
bool kafka_has_rights(const struct kafka_call *call);
/* Send a Describe or Delete about a stream, or about its group if `group` is not empty. The
 * caller has checked the user's rights. */
void kafka_ask_about(struct kafka_call *call, uint32_t type, struct span stream, struct span group,
                     kafka_answer_fn *answer, void *ud);

#endif
