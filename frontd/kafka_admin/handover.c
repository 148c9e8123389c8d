/* handover: see the header. Owns what is known of each roster, the writes, and the replies that
 * wait for them. Finds changes by comparing, so that the coordinator need not report them. */
#include "frontd/kafka_admin/handover.h"

#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/room.h"
#include "frontd/kafka_admin/saved.h"

enum {
    LOOK_MS = 1000,
    RETRY_MS = 200,
    GIVE_UP_MS = 5000, /* a claim, or a write for which replies wait */
    ROSTER_BYTES_MAX = 1 << 20,
    ROSTERS_BYTES_MAX = 32 << 20, /* of the cluster */
    SMALL_BYTES = 16 << 10,       /* larger rosters leave half of that to the others */
};

struct handover {
    struct frontd *frontd;
    struct span namespace_;
    struct coordinator *coordinator;
    struct hash *held; /* by name */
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
    struct list covered; /* replies that wait for `write` */
    struct list later;   /* replies that wait for the next one */
};

struct held_reply {
    struct list link;
    struct held *held;
    struct kafka_call *call;
    void *state;
    size_t begin;
    handover_fail_fn *fail;
};

static void key_make(struct buf *out, struct span namespace_, struct span group)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    LOCAL_BUF(native);
    foreign_name_encode(&native, group);
    buf_append(out, name_path(namespace_, buf_span(&native), room));
}

static const struct roster *roster_of(const struct frontd *frontd, const struct buf *key)
{
    return hash_get(catalog_rosters(frontd->catalog)->by_key, buf_span(key));
}

bool handover_is_on(const struct frontd *frontd)
{
    return catalog_mode(frontd->catalog)->level >= CLUSTER_LEVEL_JOBS;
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
        if (error == 0) {
            kafka_reply(reply->call);
        } else {
            reply->call->out.bytes.size = reply->begin;
            reply->fail(reply->call, error);
        }
    }
}

static struct held *held_new(struct handover *self, struct span group)
{
    struct held *held = MEM_NEW(struct held);
    held->handover = self;
    buf_append(&held->name, group);
    key_make(&held->key, self->namespace_, group);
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
        held->is_claimed = found != 0;
        buf_release(&held->write);
        replies_end(&held->covered, 0);
    } else if (found != held->version) {
        held_drop(held);
        return false;
    }
    return true;
}

/* Make the next write, if the group has changed. */
static void held_prepare(struct held *held)
{
    const struct frontd *frontd = held->handover->frontd;
    const struct roster *old = roster_of(frontd, &held->key);
    size_t others = catalog_rosters(frontd->catalog)->bytes - (old != NULL ? old->message.size : 0);
    struct buf *out = &held->write;
    bool has_members = coordinator_save(held->handover->coordinator, buf_span(&held->name), out);
    size_t room = out->size <= SMALL_BYTES ? ROSTERS_BYTES_MAX : ROSTERS_BYTES_MAX / 2;
    if (out->size > ROSTER_BYTES_MAX || others + out->size > room) {
        buf_release(out);
    }
    uint64_t content = has_members ? hash_bytes(buf_span(out), 0) | 1 : 0;
    list_take_all(&held->covered, &held->later);
    if (content == held->content && (held->is_claimed || held->version == 0)) {
        buf_release(out);
        replies_end(&held->covered, 0);
        return;
    }
    kafka_room_note_members(frontd, buf_span(&held->key));
    held->content = content;
    held->write_ms = loop_now_ms(frontd->loop);
    VIEW_WRITE(out, catalog_roster, WITH(key, buf_span(&held->key)),
               WITH(version, has_members ? entropy_u64() : 0), WITH(after, held->version),
               WITH(node, (uint32_t) frontd->node));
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
    if (!is_writing && held->version == 0) {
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
    held = held_new(self, group);
    const struct roster *roster = roster_of(self->frontd, &held->key);
    if (roster != NULL) {
        held->version = roster->version;
        coordinator_drop(self->coordinator, group);
        coordinator_load(self->coordinator, group, buf_span(&roster->message),
                         loop_now_ms(self->frontd->loop));
    }
    if (handover_is_on(self->frontd)) {
        held_look(held); /* also for a group that is older than level 4 */
    } else {
        held_free(held);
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
    return !handover_is_on(self->frontd) || (held != NULL && held_check(held) && held->is_claimed);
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

void handover_reply(struct handover *self, struct span group, struct kafka_call *call, size_t begin,
                    handover_fail_fn *fail)
{
    if (!handover_is_on(self->frontd)) {
        kafka_reply(call);
        return;
    }
    struct held *held = hash_get(self->held, group);
    struct held_reply *reply = KAFKA_NEW(call, 1, struct held_reply);
    held = held != NULL ? held : held_new(self, group);
    *reply = (struct held_reply){
        .held = held, .call = call, .state = call->state, .begin = begin, .fail = fail};
    list_push_back(&held->later, &reply->link);
    call->state = reply;
    call->on_end = reply_cancel;
    kafka_then(call, reply_look); /* the coordinator may be in the middle of a change */
}

/* --- the whole --- */

struct handover *handover_new(struct frontd *frontd, struct span namespace_,
                              struct coordinator *coordinator)
{
    struct handover *self = MEM_NEW(struct handover);
    *self = (struct handover){frontd, namespace_, coordinator, hash_new()};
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
