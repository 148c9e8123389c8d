/* waits: requests that are answered when their log entry is applied, in order of its index. */
#ifndef LOGD_BASE_WAITS_H
#define LOGD_BASE_WAITS_H

#include <stdint.h>

#include "common/base/list.h"

struct logd;

struct waits {
    struct list all;
    size_t count;
};

void waits_add(struct waits *self, uint64_t ticket, uint64_t index);
/* The index that the oldest request waits for; UINT64_MAX: there is none. */
uint64_t waits_first(const struct waits *self);
/* Remove the oldest request, and return its ticket. */
uint64_t waits_take(struct waits *self);
/* End the requests that wait for the entry `from` or a later one: with this error, or without an
 * answer if `error` is 0. */
void waits_refuse(struct waits *self, struct logd *logd, uint64_t from, int error);

#endif
