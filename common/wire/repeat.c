/* repeat: see the header. A request without a row is never sent again once it may have acted. */
#include "common/wire/repeat.h"

#include "common/base/hash.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"

#define BUS(name)  RAILGUN__BUS_TYPE__BUS_##name
#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { ALONE = REPEAT_STAMPED | REPEAT_ALONE };

/* --- requests whose traits depend on the operation --- */

static unsigned of_dedup(struct span body)
{
    return dedup_view(body).forget ? ALONE : REPEAT_READS;
}

static unsigned of_dead_letters(struct span body)
{
    bool lists = dead_letters_view(body).op == RAILGUN__DEAD_LETTERS__OP__LIST;
    return lists ? REPEAT_READS : ALONE;
}

static unsigned of_group_control(struct span body)
{
    switch (group_control_view(body).op) {
    case RAILGUN__GROUP_CONTROL__OP__PAUSE:
    case RAILGUN__GROUP_CONTROL__OP__RESUME:
        return ALONE | REPEAT_IDEMPOTENT;
    case RAILGUN__GROUP_CONTROL__OP__SET_FLOOR:
        return REPEAT_STAMPED | REPEAT_DETACHED;
    case RAILGUN__GROUP_CONTROL__OP__REPORT: /* an absent queue must not hold up the relay */
        return group_control_view(body).has_letters ? REPEAT_IDEMPOTENT : ALONE;
    case RAILGUN__GROUP_CONTROL__OP__DISCARD:
    case RAILGUN__GROUP_CONTROL__OP__END:
        return ALONE | REPEAT_REMOVES;
    default:
        return ALONE;
    }
}

static unsigned of_transact(struct span body)
{
    return transact_view(body).op == RAILGUN__TRANSACT__OP__LIST ? REPEAT_READS : REPEAT_IDEMPOTENT;
}

/* Another erasure of the same removed records does no harm. */
static unsigned of_erase(struct span body)
{
    struct erase_view erase = erase_view(body);
    bool removes = erase.ranges.count + erase.keys.count != 0 || erase.has_filter || erase.all;
    return removes ? ALONE | REPEAT_REMOVES : REPEAT_IDEMPOTENT;
}

/* The other operations are publishes. */
static unsigned of_timers(struct span body)
{
    uint32_t op = timers_view(body).op;
    return op == RAILGUN__TIMERS__OP__GET || op == RAILGUN__TIMERS__OP__LIST ? REPEAT_READS : 0;
}

static unsigned of_access(struct span body)
{
    switch (access_view(body).op) {
    case RAILGUN__ACCESS__OP__WHOAMI:
    case RAILGUN__ACCESS__OP__USERS:
    case RAILGUN__ACCESS__OP__CAN:
    case RAILGUN__ACCESS__OP__QUOTAS:
        return REPEAT_READS;
    default:
        return ALONE;
    }
}

static unsigned of_repair(struct span repair)
{
    uint32_t step = repair_view(repair).step;
    bool changes = step == RAILGUN__REPAIR__STEP__CHOOSE ||
                   step == RAILGUN__REPAIR__STEP__CATCH_UP ||
                   step == RAILGUN__REPAIR__STEP__GIVE_UP;
    return changes ? REPEAT_STAMPED : REPEAT_READS;
}

static unsigned of_cluster(struct span body)
{
    struct cluster_view cluster = cluster_view(body);
    switch (cluster.op) {
    case RAILGUN__CLUSTER__OP__STATUS:
    case RAILGUN__CLUSTER__OP__TOKENS:
    case RAILGUN__CLUSTER__OP__AUTHORITIES:
    case RAILGUN__CLUSTER__OP__STORE:
    case RAILGUN__CLUSTER__OP__CHECK_STORE:
    case RAILGUN__CLUSTER__OP__STORE_KEY:
    case RAILGUN__CLUSTER__OP__STORE_LIST:
    case RAILGUN__CLUSTER__OP__STORE_READ:
    case RAILGUN__CLUSTER__OP__PLAN:
        return REPEAT_READS;
    case RAILGUN__CLUSTER__OP__SET:
        return cluster.settings.size == 0 ? REPEAT_READS : REPEAT_STAMPED;
    case RAILGUN__CLUSTER__OP__REPAIR_STREAM:
        return of_repair(cluster.repair);
    case RAILGUN__CLUSTER__OP__INVITE: /* a token that nobody knows does no harm */
        return REPEAT_IDEMPOTENT;
    case RAILGUN__CLUSTER__OP__RECOVER:
        return 0;
    default:
        return REPEAT_STAMPED;
    }
}

/* --- the table --- */

static const struct row {
    uint16_t type;  /* 0: frontd answers the frame itself, or with other requests */
    uint32_t field; /* 0: no frame corresponds to the request */
    unsigned traits;
    unsigned (*traits_of)(struct span body); /* instead of `traits` */
} rows[] = {
    /* logd */
    {BUS(LOG_READ), BODY(READ), .traits = REPEAT_READS},
    {BUS(LOG_READ_STATE), BODY(READ_STATE), .traits = REPEAT_READS},
    {BUS(LOG_STREAM_INFO), BODY(DESCRIBE), .traits = REPEAT_READS},
    {BUS(LOG_GROUP_INFO), .traits = REPEAT_READS},
    {BUS(LOG_PENDING), BODY(PENDING), .traits = REPEAT_READS},
    {BUS(LOG_COUNTS), BODY(LIST), .traits = REPEAT_READS},
    {BUS(LOG_VERIFY), BODY(VERIFY), .traits = REPEAT_READS},
    {BUS(LOG_REPAIR), .traits = REPEAT_READS},
    {BUS(LOG_SEEN), .traits = REPEAT_READS},
    {BUS(LOG_WATCH), .traits = REPEAT_READS},
    {BUS(LOG_ATTACH), .traits = REPEAT_READS | REPEAT_STAMPED}, /* a member ends with its session */
    {BUS(LOG_TIMERS), BODY(TIMERS), .traits_of = of_timers},
    {BUS(LOG_TRANSACT), BODY(TRANSACT), .traits_of = of_transact},
    {BUS(LOG_DEDUP), BODY(DEDUP), .traits_of = of_dedup},
    {BUS(LOG_GROUP_CONTROL), BODY(GROUP_CONTROL), .traits_of = of_group_control},
    {BUS(LOG_DEAD_LETTERS), BODY(DEAD_LETTERS), .traits_of = of_dead_letters},
    {BUS(LOG_PURGE), BODY(PURGE), .traits = ALONE | REPEAT_REMOVES},
    {BUS(LOG_REMOVE), BODY(REMOVE), .traits = ALONE | REPEAT_REMOVES},
    {BUS(LOG_SETTLE), BODY(SETTLE), .traits = REPEAT_STAMPED | REPEAT_DETACHED},
    {BUS(LOG_TXN), .traits = REPEAT_STAMPED},
    {BUS(LOG_TXN_LEASED), .traits = REPEAT_STAMPED},
    {BUS(LOG_COPY), BODY(COPY), .traits = REPEAT_STAMPED},
    {BUS(LOG_RESTORE), BODY(RESTORE), .traits = REPEAT_IDEMPOTENT},
    /* raftd */
    {BUS(CATALOG_REVISION), .traits = REPEAT_READS},
    {BUS(CATALOG_ENSURE), BODY(ENSURE), .traits = REPEAT_STAMPED | REPEAT_IDEMPOTENT},
    {BUS(CATALOG_ENSURE_ALL), BODY(ENSURE_ALL), .traits = REPEAT_STAMPED | REPEAT_IDEMPOTENT},
    {BUS(CATALOG_UNDELETE), BODY(UNDELETE), .traits = REPEAT_STAMPED | REPEAT_IDEMPOTENT},
    {BUS(CATALOG_LOCK), BODY(LOCK), .traits = REPEAT_STAMPED | REPEAT_IDEMPOTENT},
    {BUS(CATALOG_DELETE), BODY(DELETE), .traits = REPEAT_STAMPED | REPEAT_REMOVES},
    {BUS(CATALOG_ERASE), .traits = REPEAT_IDEMPOTENT},
    {BUS(CATALOG_ERASURES), BODY(ERASURES), .traits = REPEAT_READS},
    {BUS(CATALOG_ROSTER), .traits = REPEAT_STAMPED},
    {BUS(CATALOG_ACCESS), BODY(ACCESS), .traits_of = of_access},
    {BUS(CATALOG_CLUSTER), BODY(CLUSTER), .traits_of = of_cluster},
    /* others */
    {BUS(STATUS), .traits = REPEAT_READS},
    {BUS(CONNECTIONS), .traits = REPEAT_IDEMPOTENT},
    {.field = BODY(ERASE), .traits_of = of_erase},
    {.field = BODY(PING), .traits = REPEAT_READS},
    {.field = BODY(PREVIEW), .traits = REPEAT_READS},
};

static unsigned look_up(uint16_t type, uint32_t field, struct span body)
{
    for (const struct row *row = rows; row != rows + sizeof(rows) / sizeof(rows[0]); row++) {
        if ((type != 0 && row->type == type) || (field != 0 && row->field == field)) {
            return row->traits_of != NULL ? row->traits_of(body) : row->traits;
        }
    }
    return 0;
}

unsigned repeat_of_request(uint16_t type, struct span meta)
{
    /* These two wrap the client's message. */
    struct span body = type == BUS(LOG_GROUP_CONTROL)  ? log_group_control_view(meta).control
                       : type == BUS(LOG_DEAD_LETTERS) ? log_dead_letters_view(meta).ask
                                                       : meta;
    return look_up(type, 0, body);
}

unsigned repeat_of_frame(uint32_t field, struct span body)
{
    return look_up(0, field, body);
}

static struct repeat_object object_named(struct span name, struct span group)
{
    return (struct repeat_object){hash_bytes(name, 0) | 1,
                                  group.size != 0 ? hash_bytes(group, 0) | 1 : 0};
}

struct repeat_object repeat_object_of(uint16_t type, struct span meta)
{
    if (type == BUS(CATALOG_ENSURE)) {
        struct ensure_view ensure = ensure_view(catalog_ensure_view(meta).ensure);
        return object_named(ensure.name, ensure.group);
    }
    if (type == BUS(CATALOG_DELETE)) {
        struct delete_view deletion = delete_view(catalog_delete_view(meta).delete_);
        return object_named(deletion.name, deletion.group);
    }
    if (type == BUS(CATALOG_LOCK)) {
        struct lock_view lock = lock_view(catalog_lock_view(meta).lock);
        return object_named(lock.name, lock.group);
    }
    if (type == BUS(CATALOG_UNDELETE)) {
        struct undelete_view undelete = undelete_view(catalog_undelete_view(meta).undelete);
        return undelete.has_new_name ? (struct repeat_object){0}
                                     : object_named(undelete.name, span_of(""));
    }
    return (struct repeat_object){0};
}
