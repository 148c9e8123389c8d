/* reason_kinds: the kinds of reasons why a cluster is not healthy, with their usual remedies. */
#ifndef COMMON_WIRE_REASON_KINDS_H
#define COMMON_WIRE_REASON_KINDS_H

#include <stdbool.h>

/* Causes come before their effects: this is the order in which people see them. */
enum reason_kind {
    REASON_REMOVED,
    REASON_OTHER_CLUSTER,
    REASON_NO_CATALOG_LEADER,
    REASON_RECOVERY_OPEN,
    REASON_OLD_LEVEL,
    REASON_NODE_DOWN,
    REASON_NODE_REPLACED,
    REASON_DAEMON_DOWN,
    REASON_DAEMON_NOT_READY,
    REASON_LINK_CUT,
    REASON_OLD_COPY,
    REASON_DISK_CONFLICT,
    REASON_DISK_FULL,
    REASON_DISK_SLOW,
    REASON_SEAL_BEHIND,
    REASON_RECORDS_DAMAGED,
    REASON_STORE_LOST,
    REASON_STORE_DOWN,
    REASON_STORE_BEHIND,
    REASON_CLOCK_WRONG,
    REASON_CERTIFICATE_UNUSABLE,
    REASON_ISSUER_UNREACHABLE,
    REASON_LOGINS_SLOW,
    REASON_AUTHORITY_OLD,
    REASON_ON_HOLD,
    REASON_NODE_DRAINED,
    REASON_NO_STREAM_LEADER,
    REASON_CATALOG_BEHIND,
    REASON_REPLICA_MISSING,
    REASON_REPLICA_BEHIND,
    REASON_SHARED_MACHINE,
    REASON_REMOVED_SET_LARGE,
    REASON_OUTPUTS_WAIT,
    REASON_TIMERS_LATE,
    REASON_RELAY_LATE,
    REASON_PUBLISHERS_BLOCKED,
    REASON_TRANSACTION_HANGS,
    REASON_FREEZE_OPEN,
    REASON_PROMOTE_OPEN,
    REASON_RESTORE_OPEN,
    REASON_KEYS_FULL,
    REASON_PUSH_LOST,
    REASON_MIRROR_STOPPED,
    REASON_MIRROR_BEHIND,
    REASON_MIRROR_SPLIT,
    REASON_ERASURE_OVERDUE,
    REASON_KINDS
};

struct reason_info {
    const char *name;
    bool may_pass;      /* it is normal for a moment, after a start or a change */
    const char *remedy; /* # stands for the node's number */
};

extern const struct reason_info reason_kinds[REASON_KINDS];

#endif
