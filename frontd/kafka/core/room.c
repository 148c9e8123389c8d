/* room: see the header. Walks over all groups, a few in each step. Must never offer a group that
 * has members, or that somebody has configured. */
#include "frontd/kafka/core/room.h"

#include "common/access/users.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/uncommitted_id.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/rgp/handle.h"
#include "frontd/stream/to_logd.h"

enum {
    STREAM_GROUPS = 10000, /* the limits of logd and raftd */
    CLUSTER_GROUPS = 100000,
    STEP_GROUPS = 4096,
    STEP_ASKS = 128,
    STEP_MS = 25,
    PAUSE_MS = 1000, /* between two walks, and 1 ms more for each request */
    HURRY = 16,      /* so much shorter is the pause while groups come and go */
    ALL_MS = 600000, /* between two walks that name all groups */
    ALL_PER_RETENTION = 16,
    UNCOMMITTED_ASKS = 10000, /* in one walk */
    MEMBERS_MS = 5000, /* between two walks that name the groups which this node coordinates */
};

struct kafka_room {
    struct frontd *frontd;
    struct wheel_timer timer;
    size_t cursor;
    size_t groups;     /* of the cluster, after the last walk */
    uint64_t asks;     /* in this walk */
    uint64_t all_ms;   /* when the last walk began that has named all groups */
    uint64_t retry_ms; /* so long after that, it is repeated if it has failed */
    uint64_t hurries_until_ms;
    uint64_t members_ms; /* when the last walk began that has named this node's groups */
    bool names_all;
    bool names_own;
    bool has_failed;
    struct hash64 *visited; /* by the hash of its path: a group that had members before this walk */
    struct hash64 *visited_next;
    struct hash64 *used;    /* by the hash of a namespace: its groups when the walk began */
    struct hash64 *members; /* by the hash of a group and a topic: 1 + its members in this walk */
};

static bool is_short(uint64_t count, uint64_t limit)
{
    return limit != 0 && count >= limit - limit / 10;
}

static uintptr_t used_by(const struct kafka_room *self, const struct catalog_stream *stream)
{
    return (uintptr_t) hash64_get(self->used, hash_bytes(stream->namespace_, 0));
}

static bool lacks_room(const struct kafka_room *self, const struct catalog_stream *stream)
{
    const struct catalog *catalog = self->frontd->catalog;
    const Railgun__Quota *quota = users_quota(catalog_users(catalog), stream->namespace_);
    return is_short(stream->group_count, STREAM_GROUPS) ||
           is_short(catalog_group_count(catalog), CLUSTER_GROUPS) ||
           (quota != NULL && is_short(used_by(self, stream), quota->groups));
}

static void on_answer(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct kafka_room *self = request->frontd->kafka_room;
    if (self != NULL && (outcome != BUS_OK || reply->status != 0)) {
        self->has_failed = true;
    }
}

static bool is_plain(const struct catalog_group *group)
{
    return group->version == 1 && catalog_group_view(group->message).locked.count == 0;
}

/* How many members of the group read the stream's topic? logd needs the number for its metrics, and
 * to say why a group is stalled. */
static uint32_t count_members(struct kafka_room *self, const struct catalog_stream *stream,
                              const struct catalog_group *group, struct span path)
{
    struct span topic;
    (void) kafka_partition_in(stream->name, stream->spec, &topic); /* all partitions are alike */
    uint64_t key = hash_bytes(topic, hash_bytes(path, 0));
    uintptr_t known = (uintptr_t) hash64_get(self->members, key);
    if (known == 0) {
        known = 1 + describe_kafka_members(self->frontd, stream->namespace_, stream->name,
                                           group->name, NULL);
        (void) hash64_put(self->members, key, (void *) known); /* the key is new */
    }
    return (uint32_t) (known - 1);
}

static void visit(struct kafka_room *self, const struct catalog_stream *stream,
                  const struct catalog_group *group)
{
    struct frontd *frontd = self->frontd;
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct span path = name_path(stream->namespace_, group->name, room);
    uint64_t retention_ms = frontd->settings->kafka_offsets_ms;
    const struct roster *roster = hash_get(catalog_rosters(frontd->catalog)->by_key, path);
    uint32_t says = 0;
    if (hash64_get(self->visited, hash_bytes(path, 0)) != NULL ||
        hash64_get(self->visited_next, hash_bytes(path, 0)) != NULL) {
        says = RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS;
    } else if (roster_has_members(roster)) {
        bool is_named = self->names_all || (self->names_own && roster->node == frontd->node);
        says = is_named ? RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS : 0;
    } else if (lacks_room(self, stream) && is_plain(group)) {
        says = RAILGUN__LOG_GROUP_CONTROL__KAFKA__MAY_GO;
    } else if (self->names_all && retention_ms != 0 && is_plain(group)) {
        says = RAILGUN__LOG_GROUP_CONTROL__KAFKA__IS_EMPTY;
    }
    if (says == 0 || !to_logd_has_room(frontd->logd)) {
        self->has_failed |= says != 0;
        return;
    }
    struct request *request = frontd_request_new(frontd, on_answer);
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_group_control, WITH(group_id, group->group_id), WITH(kafka, says),
               .retention_ms = retention_ms,
               .members =
                   roster_has_members(roster) ? count_members(self, stream, group, path) : 0);
    to_logd_ask(frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, stream,
                buf_span(&meta), 0);
    self->asks++;
}

/* Tell logd of the partitions that a member has, but in which its group has committed nothing. If
 * the group commits elsewhere, it has probably begun at the end here, so only new records count. */
static void tell_uncommitted(struct kafka_room *self, struct span path,
                             const struct roster_topic_view *held)
{
    struct frontd *frontd = self->frontd;
    struct span namespace_ = name_path_namespace(path);
    struct span name = name_path_name(path);
    const struct catalog_group group = {.name = name};
    struct group_control_view control = {
        .group = name,
        .has_to = catalog_find_group_set(frontd->catalog, namespace_, name)->count != 0};
    struct span rest = kafka_topic_problem(held->name) == NULL ? held->partitions : span_of("");
    for (uint64_t partition = 0; self->asks < UNCOMMITTED_ASKS && to_logd_has_room(frontd->logd) &&
                                 str_to_u64(str_take(&rest, ','), &partition) == 0;) {
        char room[NAME_SIZE_MAX];
        const struct catalog_stream *stream =
            catalog_find_stream(frontd->catalog, namespace_,
                                kafka_partition_name(held->name, (int64_t) partition, room));
        if (stream != NULL && catalog_find_group(frontd->catalog, stream, name) == NULL) {
            LOCAL_BUF(meta);
            VIEW_WRITE(&meta, log_group_control, .group_id = uncommitted_id(name),
                       .kafka = RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS,
                       .control_view = &control,
                       .members = count_members(self, stream, &group, path));
            to_logd_ask(frontd->logd, frontd_request_new(frontd, on_answer),
                        RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, stream, buf_span(&meta), 0);
            self->asks++;
        }
    }
}

static void visit_own_rosters(struct kafka_room *self)
{
    HASH_EACH (const struct roster, roster, catalog_rosters(self->frontd->catalog)->by_key) {
        bool is_own = roster_has_members(roster) && roster->node == self->frontd->node;
        VIEW_EACH (roster_member, member,
                   catalog_roster_view(is_own ? buf_span(&roster->message) : span_of("")).members) {
            VIEW_EACH (roster_topic, held, member.topics) {
                tell_uncommitted(self, roster->key, &held);
            }
        }
    }
}

static void choose_groups(struct kafka_room *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    uint64_t retention_ms = self->frontd->settings->kafka_offsets_ms;
    uint64_t every_ms =
        retention_ms != 0 ? min_u64(ALL_MS, retention_ms / ALL_PER_RETENTION) : ALL_MS;
    self->names_all = self->all_ms == 0 ||
                      now_ms - self->all_ms >= (self->has_failed ? self->retry_ms : every_ms);
    if (self->names_all) {
        self->retry_ms = self->has_failed ? min_u64(2 * self->retry_ms + PAUSE_MS, every_ms) : 0;
        self->all_ms = now_ms;
        self->has_failed = false;
    }
    self->names_own = now_ms - self->members_ms >= MEMBERS_MS &&
                      hash_count(catalog_rosters(self->frontd->catalog)->by_key) != 0;
    self->members_ms = self->names_own ? now_ms : self->members_ms;
    hash64_destroy(&self->members);
    self->members = hash64_new();
    hash64_destroy(&self->visited);
    self->visited = self->visited_next;
    self->visited_next = hash64_new();
}

void kafka_room_note_members(const struct frontd *frontd, struct span path)
{
    struct kafka_room *self = frontd->kafka_room;
    if (self != NULL) {
        (void) hash64_put(self->visited_next, hash_bytes(path, 0), self); /* it may be there */
    }
}

/* Returns false if a walk would find nothing to do. */
static bool begin_walk(struct kafka_room *self)
{
    const struct catalog *catalog = self->frontd->catalog;
    const struct catalog_stream *stream;
    choose_groups(self);
    if (self->names_own) {
        visit_own_rosters(self);
    }
    bool is_needed = self->names_all || self->names_own || hash64_count(self->visited) != 0;
    hash64_destroy(&self->used);
    self->used = hash64_new();
    for (size_t at = 0; (stream = catalog_walk_streams(catalog, &at)) != NULL;) {
        if (stream->group_count != 0) {
            uintptr_t used = used_by(self, stream) + stream->group_count;
            (void) hash64_put(self->used, hash_bytes(stream->namespace_, 0), (void *) used);
            is_needed = is_needed || lacks_room(self, stream);
        }
    }
    return is_needed;
}

static void step(struct wheel_timer *timer, void *ud)
{
    struct kafka_room *self = ud;
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    uint64_t asks_max = self->asks + STEP_ASKS;
    /* Without most voters, the catalogue may not show all members. */
    bool goes_on = frontd->logd != NULL && !to_logd_is_cut_off(frontd->logd) &&
                   catalog_is_known(frontd->catalog) && !catalog_has_old_level(frontd->catalog) &&
                   (self->cursor != 0 || begin_walk(self));
    self->has_failed |= !goes_on && self->cursor != 0;
    for (unsigned i = 0; goes_on && i < STEP_GROUPS && self->asks < asks_max; i++) {
        const struct catalog_group *group =
            catalog_walk_groups(frontd->catalog, &self->cursor, &stream);
        goes_on = group != NULL;
        if (goes_on) {
            visit(self, stream, group);
        }
    }
    uint64_t pause_ms = STEP_MS;
    if (!goes_on) {
        size_t groups = catalog_group_count(frontd->catalog);
        uint64_t now_ms = loop_now_ms(frontd->loop);
        self->hurries_until_ms =
            groups != self->groups ? now_ms + PAUSE_MS : self->hurries_until_ms;
        pause_ms = (PAUSE_MS + self->asks) / (now_ms < self->hurries_until_ms ? HURRY : 1);
        self->groups = groups;
        self->cursor = self->asks = 0;
    }
    loop_timer_start(frontd->loop, timer, pause_ms);
}

static void room_end(void *ud)
{
    struct kafka_room *self = ud;
    hash64_destroy(&self->used);
    hash64_destroy(&self->members);
    hash64_destroy(&self->visited);
    hash64_destroy(&self->visited_next);
    self->frontd->kafka_room = NULL;
}

void kafka_room_start(struct frontd *frontd, struct owner *owner)
{
    struct kafka_room *self = OWNER_NEW(owner, struct kafka_room);
    self->frontd = frontd;
    self->visited_next = hash64_new();
    frontd->kafka_room = self;
    owner_timer(owner, &self->timer, step, self);
    loop_timer_start(frontd->loop, &self->timer, PAUSE_MS);
    owner_on_end(owner, room_end, self);
}
