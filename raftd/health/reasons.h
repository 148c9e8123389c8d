/* reasons: the list of reasons why a cluster is not healthy, each with its remedy. */
#ifndef RAFTD_HEALTH_REASONS_H
#define RAFTD_HEALTH_REASONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

/* Causes come before their effects: this is the order in which people see them. */
enum reason_kind {
    REASON_REMOVED,
    REASON_NO_CATALOG_LEADER,
    REASON_RECOVERY_OPEN,
    REASON_NODE_DOWN,
    REASON_DAEMON_DOWN,
    REASON_DAEMON_NOT_READY,
    REASON_LINK_CUT,
    REASON_OLD_COPY,
    REASON_DISK_CONFLICT,
    REASON_DISK_FULL,
    REASON_DISK_SLOW,
    REASON_RECORDS_DAMAGED,
    REASON_STORE_LOST,
    REASON_STORE_DOWN,
    REASON_STORE_BEHIND,
    REASON_CLOCK_WRONG,
    REASON_CERTIFICATE_UNUSABLE,
    REASON_AUTHORITY_OLD,
    REASON_ON_HOLD,
    REASON_NODE_DRAINED,
    REASON_NO_STREAM_LEADER,
    REASON_CATALOG_BEHIND,
    REASON_REPLICA_MISSING,
    REASON_REPLICA_BEHIND,
    REASON_REMOVED_SET_LARGE,
    REASON_OUTPUTS_WAIT,
    REASON_TRANSACTION_HANGS,
    REASON_KEYS_FULL,
    REASON_PUSH_LOST,
    REASON_MIRROR_STOPPED,
    REASON_MIRROR_BEHIND,
    REASON_MIRROR_SPLIT,
    REASON_OLD_LEVEL,
    REASON_KINDS
};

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
