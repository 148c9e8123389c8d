/* private: what the files of this folder share. */
#ifndef FRONTD_TOPICS_RESPONSES_PRIVATE_H
#define FRONTD_TOPICS_RESPONSES_PRIVATE_H

#include "common/base/hash.h"

#include "frontd/topics/responses/asked.h"
#include "frontd/topics/responses/given.h"
#include "frontd/topics/responses/responses.h"

struct responses {
    struct frontd *frontd;
    unsigned instance; /* the number of this frontd */
    struct asked_set *asked;
    struct given_set *given;
    struct hash64 *resolving; /* replies to names that are being looked up, by token */
    uint64_t last_token;
    uint64_t closed_replies;
};

/* The number of the frontd that keeps this request; ROUTE_LOCAL: this one; NUMBERS_MAX: unknown. */
unsigned responses_origin(const struct responses *self, const struct reply_to *address);

/* Pass a reply to a local request. Returns 0 or ERR_RS_CLOSED. `secret` is NULL if the request was
 * found by name: such replies need no secret. */
int responses_take_reply(struct responses *self, uint64_t request, const uint64_t *secret,
                         const struct slice *message, bool *ret_is_more_wanted);

#endif
