/* reasons: the list of reasons why a cluster is not healthy, each with its remedy. */
#ifndef RAFTD_HEALTH_REASONS_H
#define RAFTD_HEALTH_REASONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/wire/reason_kinds.h"

enum health_state { HEALTH_OK, HEALTH_DEGRADED, HEALTH_NO_QUORUM };

struct reason {
    enum reason_kind kind;
    enum health_state state; /* HEALTH_OK stands for HEALTH_DEGRADED */
    uint32_t node;           /* 0: none */
    const char *remedy;      /* a literal; NULL: the usual one of its kind */
};

struct reasons;

struct reasons *reasons_new(void);
void reasons_destroy(struct reasons **self);

/* A reason that is in the list with the same text is not added again. */
void reasons_add(struct reasons *self, struct reason reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Add a stream ("namespace/name", borrowed) to a reason. `text` follows the number of streams:
 * "without a leader". */
void reasons_add_stream(struct reasons *self, struct reason reason, const char *text,
                        const char *stream);

/* Is the list nearly full of this kind? Then use one text for all that follow, so that none is
 * lost. */
bool reasons_are_many(const struct reasons *self, enum reason_kind kind);

/* Append the fields of a Health (client.proto). */
void reasons_write(const struct reasons *self, struct buf *out);

const char *reason_name(enum reason_kind kind); /* "daemon_down" */
const char *health_state_name(enum health_state state);

#endif
