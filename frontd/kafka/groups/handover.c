/* handover: see the header. Owns what is known of each roster, the writes, and the replies that
 * wait for them. Finds changes by comparing, so that the coordinator need not report them. */
#include "frontd/kafka/groups/handover.h"

#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/base/clock.h"
#include "common/gateways/kafka_group.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/kinds.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/core/room.h"
#include "frontd/kafka/groups/empty.h"
#include "frontd/kafka/groups/held.h"
#include "frontd/kafka/groups/rebalances.h"
#include "frontd/kafka/groups/saved.h"

enum {
    LOOK_MS = 1000,
    RETRY_MS = 200,
    GIVE_UP_MS = 5000, /* a claim, or a write for which replies wait */
    ROSTER_BYTES_MAX = 1 << 20,
    ROSTERS_BYTES_MAX = 32 << 20, /* of the cluster */
    SMALL_BYTES = 16 << 10,       /* larger rosters leave half of that to the others */
    YEAR_2020_S = 1577836800,
    SKIPPED_MAX = 2000000000, /* a higher number is no time, and would leave too few generations */
};

struct handover {
    struct frontd *frontd;
    struct span namespace_;
    struct coordinator *coordinator;
    struct hash *held;       /* by name */
    uint64_t streams_serial; /* when rule 8 was last applied */
};

/* A group that this node coordinates. */
struct held {
    struct handover *handover;
    struct buf name;
    struct buf key;
    uint64_t version;        /* of the roster; 0: there is none */
    uint64_t content;        /* a hash of what was written last; 0: no members */
    struct buf write;        /* a CatalogRoster that is not known to be stored */
    struct request *request; /* its `ud` is this struct, or NULL once that is gone */
    uint64_t write_ms;
    uint64_t look_ms;
    bool is_claimed;
    enum { MARK_NONE, MARK_EXISTS, MARK_DELETED } mark; /* for the next write, if it is empty */
    struct list covered;                                /* replies that wait for `write` */
    struct list later;                                  /* replies that wait for the next one */
};

struct held_reply {
    struct list link;
    struct held *held;
    struct kafka_call *call;
    void *state;
    size_t begin;
    handover_fail_fn *fail;
    bool only_waits; /* see handover_await */
};

static void key_make(struct buf *out, struct span namespace_, struct span group)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    LOCAL_BUF(native);
    kafka_group_native(&native, group);
    buf_append(out, name_path(namespace_, buf_span(&native), room));
}

static const struct roster *roster_of(const struct frontd *frontd, const struct buf *key)
{
    return hash_get(catalog_rosters(frontd->catalog)->by_key, buf_span(key));
}

void handover_name(const struct roster *roster, struct buf *out)
{
    struct span name = catalog_roster_view(buf_span(&roster->message)).name;
    if (name.size != 0) {
        buf_append(out, name);
    } else {
        foreign_name_decode(out, name_path_name(roster->key));
    }
}

uint32_t handover_node(const struct frontd *frontd, struct span namespace_, struct span group)
{
    LOCAL_BUF(key);
    key_make(&key, namespace_, group);
    const struct roster *roster = roster_of(frontd, &key);
    return roster != NULL ? roster->node : 0;
}

/* --- one group --- */

static void replies_end(struct list *replies, int error)
{
    LIST_POP_EACH (const struct held_reply, reply, replies, link) {
        reply->call->on_end = NULL;
        reply->call->state = reply->state;
        if (error == 0 && !reply->only_waits) {
            kafka_reply(reply->call);
        } else {
            reply->call->out.bytes.size = reply->begin;
            reply->fail(reply->call, error);
        }
    }
}

/* Find or make it. A new one begins with the roster, if that has no members to load. */
static struct held *held_of(struct handover *self, struct span group)
{
    struct held *held = hash_get(self->held, group);
    if (held != NULL) {
        return held;
    }
    held = MEM_NEW(struct held);
    held->handover = self;
    buf_append(&held->name, group);
    key_make(&held->key, self->namespace_, group);
    const struct roster *roster = roster_of(self->frontd, &held->key);
    held->version = roster != NULL && !roster_has_members(roster) ? roster->version : 0;
    list_init(&held->covered);
    list_init(&held->later);
    (void) hash_put(self->held, buf_span(&held->name), held); /* the key is new */
    return held;
}

static void held_free(struct held *held)
{
    replies_end(&held->covered, KAFKA_NOT_COORDINATOR);
    replies_end(&held->later, KAFKA_NOT_COORDINATOR);
    if (held->request != NULL) {
        held->request->ud = NULL;
    }
    (void) hash_remove(held->handover->held, buf_span(&held->name));
    buf_release(&held->name);
    buf_release(&held->key);
    buf_release(&held->write);
    mem_free(held);
}

static void held_drop(struct held *held)
{
    coordinator_drop(held->handover->coordinator, buf_span(&held->name));
    held_free(held);
}

/* Compare with the catalogue. Returns false if the group is lost, and `held` is freed. */
static bool held_check(struct held *held)
{
    const struct roster *roster = roster_of(held->handover->frontd, &held->key);
    uint64_t found = roster != NULL ? roster->version : 0;
    if (held->write.size != 0 && found == catalog_roster_view(buf_span(&held->write)).version) {
        held->version = found;
        held->is_claimed = roster_has_members(roster);
        buf_release(&held->write);
        replies_end(&held->covered, 0);
    } else if (found != held->version) {
        held_drop(held);
        return false;
    }
    return true;
}

/* The fields of a roster that stay without its members. */
static struct catalog_roster_view summary_of(struct span roster)
{
    struct catalog_roster_view all = catalog_roster_view(roster);
    return (struct catalog_roster_view){
        .kind = all.kind, .generation = all.generation, .protocol_type = all.protocol_type};
}

/* Append the group's members, if they fit. Returns false if it has none. */
static bool members_write(const struct held *held, const struct roster *old, struct buf *out)
{
    size_t others = catalog_rosters(held->handover->frontd->catalog)->bytes -
                    (old != NULL ? old->message.size : 0);
    LOCAL_BUF(all);
    bool has_members = coordinator_save(held->handover->coordinator, buf_span(&held->name), &all);
    size_t room = all.size <= SMALL_BYTES ? ROSTERS_BYTES_MAX : ROSTERS_BYTES_MAX / 2;
    if (all.size > ROSTER_BYTES_MAX || others + all.size > room) {
        const struct catalog_roster_view summary = summary_of(buf_span(&all));
        catalog_roster_view_write(out, &summary);
    } else {
        buf_append(out, buf_span(&all));
    }
    if (has_members) {
        size_t size = out->size;
        held_append(coordinator_find(held->handover->coordinator, buf_span(&held->name)), out);
        bool fits =
            out->size - size <= ROSTER_BYTES_MAX / 2 && others + out->size <= ROSTERS_BYTES_MAX;
        out->size = fits ? out->size : size;
    }
    return has_members;
}

static void empty_write(const struct held *held, const struct roster *old, struct buf *out)
{
    struct catalog_roster_view empty =
        summary_of(old != NULL ? buf_span(&old->message) : span_of(""));
    if (held->mark == MARK_DELETED) {
        empty = (struct catalog_roster_view){.generation = empty.generation};
    } else if (empty.kind == KIND_DELETED) {
        empty.kind = KIND_CLASSIC;
    }
    empty.version = entropy_u64();
    empty.emptied_ms = clock_real_us() / 1000;
    catalog_roster_view_write(out, &empty);
}

/* Make the next write, if the group has changed. */
static void held_prepare(struct held *held)
{
    const struct frontd *frontd = held->handover->frontd;
    const struct roster *old = roster_of(frontd, &held->key);
    struct span name = buf_span(&held->name);
    struct buf *out = &held->write;
    bool has_members = members_write(held, old, out);
    uint64_t content = has_members ? hash_bytes(buf_span(out), 0) | 1 : 0;
    list_take_all(&held->covered, &held->later);
    if (content == held->content && held->mark == MARK_NONE &&
        (held->is_claimed || !roster_has_members(old))) {
        buf_release(out);
        replies_end(&held->covered, 0);
        return;
    }
    if (has_members || roster_has_members(old)) {
        kafka_room_note_members(frontd, buf_span(&held->key));
    }
    if (has_members) {
        VIEW_WRITE(out, catalog_roster, WITH(version, entropy_u64()),
                   WITH(node, (uint32_t) frontd->node));
    } else {
        empty_write(held, old, out);
    }
    rebalances_log(buf_span(&held->key), old != NULL ? buf_span(&old->message) : span_of(""),
                   buf_span(out));
    held->content = content;
    held->mark = MARK_NONE;
    held->write_ms = loop_now_ms(frontd->loop);
    VIEW_WRITE(out, catalog_roster, WITH(key, buf_span(&held->key)), WITH(after, held->version),
               .name = kafka_group_is_long(name) ? name : span_of(""));
}

static void held_look(struct held *held);

static void write_ended(struct request *request)
{
    struct held *held = request->ud;
    if (held != NULL) {
        held->request = NULL;
        if (held_check(held) && held->write.size == 0) {
            held_look(held);
        }
    }
}

static void write_answered(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != 0 || request->frontd->raftd == NULL) {
        if (request->ud != NULL) {
            ((struct held *) request->ud)->request = NULL; /* the next look repeats it */
        }
        return;
    }
    request->resume = write_ended;
    to_raftd_when(request->frontd->raftd, request, catalog_watch_ok_view(reply->meta).revision);
}

/* Do what is due. May free `held`. */
static void held_look(struct held *held)
{
    struct frontd *frontd = held->handover->frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (!held_check(held)) {
        return;
    }
    if (held->write.size == 0) {
        held_prepare(held);
    }
    bool is_writing = held->write.size != 0;
    bool is_needed =
        !held->is_claimed || !list_is_empty(&held->covered) || !list_is_empty(&held->later);
    held->look_ms = now_ms + (is_writing ? RETRY_MS : LOOK_MS);
    if (!is_writing &&
        coordinator_find(held->handover->coordinator, buf_span(&held->name)) == NULL) {
        held_free(held);
    } else if (is_writing && is_needed && now_ms >= held->write_ms + GIVE_UP_MS) {
        held_drop(held);
    } else if (is_writing && held->request == NULL && to_raftd_has_room(frontd->raftd)) {
        held->request = frontd_request_new(frontd, write_answered);
        held->request->ud = held;
        to_raftd_ask(frontd->raftd, held->request, RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER,
                     buf_span(&held->write));
    }
}

/* --- for the handlers --- */

void handover_take(struct handover *self, struct span group)
{
    struct held *held = hash_get(self->held, group);
    if (held != NULL && held_check(held)) {
        return;
    }
    held = held_of(self, group);
    const struct roster *roster = roster_of(self->frontd, &held->key);
    if (roster_has_members(roster)) {
        held->version = roster->version;
        coordinator_drop(self->coordinator, group);
        coordinator_load(self->coordinator, group, buf_span(&roster->message),
                         loop_now_ms(self->frontd->loop));
    }
    held_look(held);
}

/* Rule 8. */
static void skip_lost_generations(struct handover *self)
{
    const struct catalog *catalog = self->frontd->catalog;
    const struct catalog_stream *stream = NULL;
    bool has_changed = self->streams_serial != catalog_streams_serial(catalog);
    self->streams_serial = catalog_streams_serial(catalog);
    for (size_t at = 0;
         has_changed && (stream = catalog_walk_kind(catalog, STREAMS_WITH_EPOCHS, &at)) != NULL;) {
        if (!span_equal(stream->namespace_, self->namespace_)) {
            continue;
        }
        int64_t seconds =
            (int64_t) (stream_spec_view(stream->spec).epochs_above / 1000000) - YEAR_2020_S;
        if (seconds <= SKIPPED_MAX) {
            coordinator_skip_generations(self->coordinator, (int32_t) seconds);
        }
    }
}

int32_t handover_begin(struct handover *self, struct span group)
{
    skip_lost_generations(self);
    const struct held *held = held_of(self, group);
    int32_t stored =
        empty_find(self->frontd, self->namespace_, name_path_name(buf_span(&held->key))).generation;
    return (int32_t) max_u64((uint64_t) stored,
                             catalog_roster_view(buf_span(&held->write)).generation);
}

void handover_set_exists(struct handover *self, struct span group, bool exists)
{
    bool has_room = catalog_rosters(self->frontd->catalog)->bytes < ROSTERS_BYTES_MAX / 2;
    if (has_room || !exists) {
        struct held *held = held_of(self, group);
        held->mark = exists ? MARK_EXISTS : MARK_DELETED;
        held_look(held);
    }
}

void handover_drop(struct handover *self, struct span group)
{
    struct held *held = hash_get(self->held, group);
    coordinator_drop(self->coordinator, group);
    if (held != NULL) {
        held_free(held);
    }
}

bool handover_borrow(struct handover *self, struct span group)
{
    LOCAL_BUF(key);
    key_make(&key, self->namespace_, group);
    const struct roster *roster = roster_of(self->frontd, &key);
    handover_drop(self, group);
    if (roster != NULL) {
        coordinator_load(self->coordinator, group, buf_span(&roster->message),
                         loop_now_ms(self->frontd->loop));
    }
    return coordinator_find(self->coordinator, group) != NULL;
}

bool handover_is_claimed(struct handover *self, struct span group)
{
    struct held *held = hash_get(self->held, group);
    return held != NULL && held_check(held) && held->is_claimed;
}

void handover_hurry(struct handover *self, struct span group)
{
    struct held *held = hash_get(self->held, group);
    if (held != NULL) {
        held_look(held);
    }
}

static void reply_look(struct kafka_call *call)
{
    if (call->on_end != NULL) { /* it still waits */
        held_look(((struct held_reply *) call->state)->held);
    }
}

static void reply_cancel(struct kafka_call *call)
{
    list_remove(&((struct held_reply *) call->state)->link);
}

static void reply_add(struct handover *self, struct span group, struct held_reply wanted)
{
    struct kafka_call *call = wanted.call;
    struct held_reply *reply = KAFKA_NEW(call, 1, struct held_reply);
    *reply = wanted;
    reply->held = held_of(self, group);
    reply->state = call->state;
    list_push_back(&reply->held->later, &reply->link);
    call->state = reply;
    call->on_end = reply_cancel;
    kafka_then(call, reply_look); /* the coordinator may be in the middle of a change */
}

void handover_reply(struct handover *self, struct span group, struct kafka_call *call, size_t begin,
                    handover_fail_fn *fail)
{
    reply_add(self, group, (struct held_reply){.call = call, .begin = begin, .fail = fail});
}

void handover_await(struct handover *self, struct span group, struct kafka_call *call,
                    handover_fail_fn *done)
{
    reply_add(self, group,
              (struct held_reply){
                  .call = call, .begin = call->out.bytes.size, .fail = done, .only_waits = true});
}

/* --- the whole --- */

struct handover *handover_new(struct frontd *frontd, struct span namespace_,
                              struct coordinator *coordinator)
{
    struct handover *self = MEM_NEW(struct handover);
    *self = (struct handover){frontd, namespace_, coordinator, .held = hash_new()};
    return self;
}

void handover_destroy(struct handover **self)
{
    HASH_EACH (struct held, each, (*self)->held) {
        held_free(each);
    }
    hash_destroy(&(*self)->held);
    MEM_FREE(*self);
}

bool handover_tick(struct handover *self)
{
    HASH_EACH (struct held, each, self->held) {
        if (loop_now_ms(self->frontd->loop) >= each->look_ms) {
            held_look(each);
        }
    }
    return hash_count(self->held) != 0;
}
