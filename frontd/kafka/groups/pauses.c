/* pauses: see the header. Owns a watch for each group with members. A stream without a leader must
 * not hold up heartbeats. */
#include "frontd/kafka/groups/pauses.h"

#include "common/wire/bus.pb-c.h"
#include "common/wire/log.view.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/member.h"
#include "frontd/stream/to_logd.h"

enum {
    ROUND_MS = 1000, /* between two rounds, and 1 ms more for each place in the namespace */
    WAIT_MS = 500,   /* for the answers of a round */
    KEEP_MS = 10000, /* a watch outlives the members by so much */
};

struct pauses {
    struct frontd *frontd;
    struct span namespace_;
    struct coordinator *coordinator;
    struct hash *watches; /* by Kafka's name of the group */
    size_t places;
};

struct watch {
    struct pauses *owner;
    struct buf name;
    struct hash64 *places; /* by the key of the partition */
    struct hash64 *topics; /* by the hash of the name, as of the last round */
    uint64_t sum;          /* of the topics' sums */
    uint64_t round;
    uint64_t began_ms;
    size_t unanswered; /* in this round; 0: it is over */
    struct list waiters;
};

/* The native group in one partition. */
struct place {
    struct watch *watch;
    uint64_t topic;
    uint64_t key;
    uint64_t round;          /* the last one in which it existed */
    struct request *request; /* NULL: none is open. Its number is its round */
    enum { UNHEARD, RUNNING, PAUSED } answer;
    bool is_paused; /* as of the last round */
};

struct topic {
    uint64_t sum;
    bool runs_somewhere;
};

struct waiter {
    struct list link;
    struct kafka_call *call;
    struct group_caller who;
    kafka_step_fn *next;
    void *state;
};

static uint64_t key_of(struct span topic, int64_t partition)
{
    return hash_bytes(topic, (uint64_t) partition + 1);
}

/* --- the result --- */

static const struct topic *topic_in(const struct watch *watch, struct span name)
{
    return watch != NULL && watch->sum != 0 ? hash64_get(watch->topics, hash_bytes(name, 0)) : NULL;
}

uint64_t pauses_of_topic(const struct pauses *self, struct span group, struct span topic)
{
    const struct topic *found = topic_in(hash_get(self->watches, group), topic);
    return found != NULL ? found->sum : 0;
}

bool pauses_has(const struct pauses *self, struct span group, struct span topic, int64_t partition)
{
    const struct watch *watch = hash_get(self->watches, group);
    const struct topic *found = topic_in(watch, topic);
    if (found == NULL) {
        return false;
    }
    const struct place *place = hash64_get(watch->places, key_of(topic, partition));
    return !found->runs_somewhere || (place != NULL && place->is_paused);
}

/* --- rounds --- */

static void place_remove(struct place *self)
{
    if (self->request != NULL) {
        self->request->ud = NULL;
    }
    (void) hash64_remove(self->watch->places, self->key); /* it is this one */
    self->watch->owner->places--;
    mem_free(self);
}

/* Make the topics from the places, and return their sum. */
static uint64_t count_places(struct watch *self, bool has_withheld)
{
    uint64_t sum = 0;
    hash64_destroy_all(&self->topics);
    self->topics = hash64_new();
    HASH64_EACH (struct place, place, self->places) {
        if (place->round != self->round) {
            place_remove(place);
            continue;
        }
        struct topic *topic = hash64_get(self->topics, place->topic);
        if (topic == NULL) {
            topic = MEM_NEW(struct topic);
            (void) hash64_put(self->topics, place->topic, topic); /* it is new */
        }
        place->is_paused = place->answer == PAUSED || (place->answer == UNHEARD && has_withheld);
        topic->sum += place->is_paused ? place->key : 0;
        topic->runs_somewhere |= !place->is_paused;
    }
    HASH64_EACH (struct topic, topic, self->topics) {
        topic->sum += !topic->runs_somewhere;
        sum += topic->sum;
    }
    return sum;
}

static void waiter_end(struct kafka_call *call)
{
    struct waiter *waiter = call->state;
    list_remove(&waiter->link);
}

static void waiter_go_on(struct kafka_call *call)
{
    const struct waiter *waiter = call->state;
    call->state = waiter->state;
    groups_await(call, &waiter->who, waiter->next);
}

static void release_waiters(struct watch *self)
{
    LIST_EACH (struct waiter, waiter, &self->waiters, link) {
        list_remove(&waiter->link);
        waiter->call->on_end = NULL;
        kafka_then(waiter->call, waiter_go_on);
    }
}

static void round_end(struct watch *self)
{
    struct kafka_group *group = hash_get(self->owner->coordinator->groups, buf_span(&self->name));
    uint64_t before = self->sum;
    self->sum = count_places(self, group != NULL && group->withheld != 0);
    self->unanswered = 0;
    if (group != NULL && group->is_incremental) {
        bool is_same = self->sum == before && self->sum == group->withheld;
        group->state = is_same ? group->state : GROUP_PREPARING;
        group->withheld = self->sum;
    } else if (group != NULL && self->sum != before) {
        group->closed_revision = 0;
    }
    release_waiters(self);
}

static void round_count_down(struct watch *self)
{
    if (self->unanswered != 0 && --self->unanswered == 0) {
        round_end(self);
    }
}

static void place_ask_done(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    struct place *self = request->ud;
    if (self == NULL) {
        return;
    }
    self->request = NULL;
    if (outcome == BUS_OK && reply->status == 0) {
        self->answer = group_info_view(reply->meta).paused ? PAUSED : RUNNING;
    }
    if (request->number == self->watch->round) {
        round_count_down(self->watch);
    }
}

static void mark_position(const struct watch *watch, struct span stream)
{
    const struct kafka_group *group =
        coordinator_find(watch->owner->coordinator, buf_span(&watch->name));
    struct group_position *position =
        group != NULL ? hash64_get(group->positions, hash_bytes(stream, 0)) : NULL;
    if (position != NULL) {
        bool is_unassigned = !group->is_incremental && group->state == GROUP_COMPLETING;
        position->paused_in = group->generation - is_unassigned;
    }
}

static void place_ask(struct watch *watch, const struct catalog_group *group)
{
    struct frontd *frontd = watch->owner->frontd;
    const struct catalog_stream *stream = catalog_find_log_group(frontd->catalog, group->log_group);
    struct span topic;
    if (stream == NULL) {
        return;
    }
    int64_t partition = kafka_topic_of(stream, &topic);
    struct place *self = hash64_get(watch->places, key_of(topic, partition));
    if (self == NULL) {
        self = MEM_NEW(struct place);
        *self = (struct place){
            .watch = watch, .topic = hash_bytes(topic, 0), .key = key_of(topic, partition)};
        (void) hash64_put(watch->places, self->key, self); /* it is new */
        watch->owner->places++;
    }
    self->round = watch->round;
    if (self->answer == PAUSED) {
        mark_position(watch, stream->name);
    }
    if (self->request == NULL && to_logd_has_room(frontd->logd)) {
        LOCAL_BUF(meta);
        self->request = frontd_request_new(frontd, place_ask_done);
        self->request->ud = self;
        self->request->number = watch->round;
        watch->unanswered++;
        to_logd_ask(frontd->logd, self->request, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO, stream,
                    VIEW_WRITE(&meta, log_group_ref, WITH(group_id, group->group_id)), 0);
    }
}

static void round_begin(struct watch *self, const struct catalog_group **groups)
{
    self->round++;
    self->began_ms = loop_now_ms(self->owner->frontd->loop);
    self->unanswered = 1; /* until all questions are sent */
    for (; *groups != NULL; groups++) {
        place_ask(self, *groups);
    }
    round_count_down(self);
}

/* --- watches --- */

static struct watch *watch_add(struct pauses *owner, struct span name)
{
    struct watch *self = MEM_NEW(struct watch);
    *self = (struct watch){.owner = owner, .places = hash64_new(), .topics = hash64_new()};
    buf_append(&self->name, name);
    list_init(&self->waiters);
    (void) hash_put(owner->watches, buf_span(&self->name), self); /* it is new */
    return self;
}

static void watch_remove(struct watch *self)
{
    release_waiters(self);
    HASH64_EACH (struct place, place, self->places) {
        place_remove(place);
    }
    (void) hash_remove(self->owner->watches, buf_span(&self->name)); /* it is this one */
    hash64_destroy(&self->places);
    hash64_destroy_all(&self->topics);
    buf_release(&self->name);
    mem_free(self);
}

/* Begin a round if one is due. Before a new assignment it always is. May return NULL. */
static struct watch *watch_renew(struct pauses *self, struct span name, struct span native)
{
    struct watch *watch = hash_get(self->watches, name);
    const struct kafka_group *group = coordinator_find(self->coordinator, name);
    bool assigns = group == NULL || (!group->is_incremental && group->state == GROUP_COMPLETING);
    if (watch == NULL ||
        (watch->unanswered == 0 && (assigns || loop_now_ms(self->frontd->loop) >=
                                                   watch->began_ms + ROUND_MS + self->places))) {
        const struct catalog_group **groups =
            catalog_find_group_set(self->frontd->catalog, self->namespace_, native)->all;
        watch = watch == NULL && groups[0] != NULL ? watch_add(self, name) : watch;
        if (watch != NULL) {
            round_begin(watch, groups);
        }
    }
    return watch;
}

void pauses_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next)
{
    struct span native;
    struct watch *watch = groups_check(call, who->group, &native) == 0
                              ? watch_renew(groups_pauses(call), who->group, native)
                              : NULL;
    if (watch == NULL || watch->unanswered == 0) {
        groups_await(call, who, next);
        return;
    }
    struct waiter *waiter = KAFKA_NEW(call, 1, struct waiter);
    *waiter = (struct waiter){.call = call, .who = *who, .next = next, .state = call->state};
    list_push_back(&watch->waiters, &waiter->link);
    call->state = waiter;
    call->on_end = waiter_end;
}

bool pauses_tick(struct pauses *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    HASH_EACH (struct watch, watch, self->watches) {
        if (watch->unanswered != 0 && now_ms >= watch->began_ms + WAIT_MS) {
            round_end(watch);
        } else if (now_ms >= watch->began_ms + KEEP_MS &&
                   coordinator_find(self->coordinator, buf_span(&watch->name)) == NULL) {
            watch_remove(watch);
        }
    }
    return hash_count(self->watches) != 0;
}

struct pauses *pauses_new(struct frontd *frontd, struct span namespace_,
                          struct coordinator *coordinator)
{
    struct pauses *self = MEM_NEW(struct pauses);
    *self = (struct pauses){frontd, namespace_, coordinator, .watches = hash_new()};
    coordinator->pauses = self;
    coordinator->is_paused = pauses_has;
    return self;
}

void pauses_destroy(struct pauses **self)
{
    HASH_EACH (struct watch, watch, (*self)->watches) {
        watch_remove(watch);
    }
    (*self)->coordinator->pauses = NULL;
    hash_destroy(&(*self)->watches);
    MEM_FREE(*self);
}
