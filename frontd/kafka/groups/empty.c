/* empty: see the header. Owns nothing: a write that fails is made again by the next sweep. */
#include "frontd/kafka/groups/empty.h"

#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/base/clock.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/groups/handover.h"
#include "frontd/kafka/groups/saved.h"

#define NAMESPACE_ROSTER "_sys" /* no group has this name */

enum {
    KEEP_MS = 24 * 3600 * 1000,
    CROWDED_BYTES = 8 << 20, /* of all rosters: then none is kept without need */
    SWEEP_WRITES = 256,
};

static struct catalog_roster_view roster_find(const struct frontd *frontd, struct span namespace_,
                                              struct span native)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    const struct roster *roster =
        hash_get(catalog_rosters(frontd->catalog)->by_key, name_path(namespace_, native, room));
    return catalog_roster_view(roster != NULL ? buf_span(&roster->message) : span_of(""));
}

/* A shorter kafka.offsets_retention counts instead of `limit_ms`. */
static bool is_empty_for(const struct frontd *frontd, const struct catalog_roster_view *roster,
                         uint64_t limit_ms)
{
    return roster->node == 0 &&
           clock_real_us() / 1000 >
               roster->emptied_ms + min_u64(limit_ms, frontd->settings->kafka_offsets_ms - 1);
}

struct empty_group empty_find(const struct frontd *frontd, struct span namespace_,
                              struct span native)
{
    struct catalog_roster_view roster = roster_find(frontd, namespace_, native);
    uint32_t last = roster.generation != 0
                        ? roster.generation
                        : roster_find(frontd, namespace_, span_of(NAMESPACE_ROSTER)).generation;
    bool is_known = roster.kind != KIND_DELETED;
    return (struct empty_group){
        .generation = last != 0 ? (int32_t) (last % INT32_MAX) + 1 : 0,
        /* the others have offsets from native consumers, a backup or an earlier release */
        .type = is_known ? roster.protocol_type : span_of("consumer"),
        .is_incremental = is_known && roster.kind == KIND_CONSUMER,
        .is_known = is_known,
        .is_recent = is_known && !is_empty_for(frontd, &roster, EMPTY_RECENT_MS),
    };
}

static bool is_needed(const struct frontd *frontd, const struct catalog_roster_view *roster)
{
    struct span native = name_path_name(roster->key);
    bool is_crowded = catalog_rosters(frontd->catalog)->bytes > CROWDED_BYTES;
    if (!is_empty_for(frontd, roster, is_crowded ? 0 : KEEP_MS) ||
        span_is(native, NAMESPACE_ROSTER)) {
        return true;
    }
    struct span namespace_ = name_path_namespace(roster->key);
    return catalog_find_group_set(frontd->catalog, namespace_, native)->count != 0;
}

static void roster_written(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    (void) request;
    (void) outcome;
    (void) reply;
}

static void roster_write(struct frontd *frontd, const struct catalog_roster_view *change)
{
    LOCAL_BUF(bytes);
    if (to_raftd_has_room(frontd->raftd)) {
        to_raftd_ask(frontd->raftd, frontd_request_new(frontd, roster_written),
                     RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER,
                     catalog_roster_view_write(&bytes, change));
    }
}

void empty_sweep(struct frontd *frontd)
{
    const struct span own_name = span_of(NAMESPACE_ROSTER);
    struct catalog_roster_view highest = {0}; /* of those that are above their namespace's */
    size_t writes = 0;
    HASH_EACH (const struct roster, each, catalog_rosters(frontd->catalog)->by_key) {
        struct catalog_roster_view roster = catalog_roster_view(buf_span(&each->message));
        if (is_needed(frontd, &roster)) {
            continue;
        }
        if (roster.generation >
            roster_find(frontd, name_path_namespace(roster.key), own_name).generation) {
            highest = roster.generation > highest.generation ? roster : highest;
        } else if (writes++ < SWEEP_WRITES) {
            roster_write(frontd,
                         &(struct catalog_roster_view){.key = roster.key, .after = roster.version});
        }
    }
    if (highest.generation != 0) {
        uint8_t room[NAME_PATH_SIZE_MAX];
        struct span namespace_ = name_path_namespace(highest.key);
        roster_write(frontd, &(struct catalog_roster_view){
                                 .key = name_path(namespace_, own_name, room),
                                 .version = entropy_u64(),
                                 .after = roster_find(frontd, namespace_, own_name).version,
                                 .generation = highest.generation});
    }
}
