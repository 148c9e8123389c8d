/* answer: builds Error frames, which look the same wherever they are sent from. */
#ifndef FRONTD_BASE_ANSWER_H
#define FRONTD_BASE_ANSWER_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* Append the body of an Error message (client.proto): code, text and detail (may be NULL). The
 * caller may append more fields. */
void answer_error_body(struct buf *out, int error, const char *detail);

/* Append the Error message `error`. If the request may be retried, add a retry delay and a detail,
 * unless `error` already has them. */
void answer_complete_error(struct buf *out, struct span error);

/* Append a whole Error frame with all these fields. */
void answer_error_frame(struct buf *out, uint32_t channel, uint64_t corr, int error,
                        const char *detail);

/* Append the fields of another daemon's answer. Leave out those whose bit is set in `without`
 * (numbers below 64): this daemon adds its own values for them, and a client must not get a
 * singular field twice. */
void answer_append_without(struct buf *out, struct span message, uint64_t without);

/* The field of this name in `body`, which is the message `type` of Frame; 0 if it is absent. For
 * numbers that many messages have, such as `revision`. */
uint64_t answer_find_number(uint32_t type, struct span body, const char *name);

#endif
