/* freshness: see the header. Owns those who wait for a revision, and the question to the
 * catalogue's leader. Must be outdated before it tells anybody that it lacks a revision. */
#include "common/daemon/freshness.h"

#include "common/base/mem.h"
#include "common/bus/nodes.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

enum {
    ANNOUNCE_MS = 500, /* revisions that follow one another are announced together */
    RENEW_MS = 500,
    /* Counted from the question. A change waits longer than this for a daemon that does not
     * answer. */
    LEASE_MS = 1500,
    QUESTION_MS = 6000, /* raftd waits 5 s for a leader */
    RECENT_MAX = 32,
};

/* A state of the catalogue. */
struct version {
    uint64_t revision;
    uint64_t users; /* a checksum of the users and quotas; 0: not known */
};

struct change {
    uint64_t log_group;
    uint64_t revision;
};

struct waiter {
    struct list link;
    uint64_t revision;
    struct buf seen;
    uint64_t until_ms;
    freshness_done_fn *done; /* NULL: the revision was only announced */
    void *ud;
};

/* A question for the leader's revision. */
struct question {
    uint64_t asked_ms;
    uint64_t needed;   /* freshness.needed at that time */
    uint64_t revision; /* the answer; 0: none */
};

struct freshness {
    struct freshness_options options;
    struct version own;
    struct version needed; /* the daemon is outdated without it */
    /* the streams that have changed after revision `since`, oldest first; since 0: not known */
    struct change recent[RECENT_MAX];
    size_t recent_count;
    uint64_t since;
    bool in_snapshot;
    /* While outdated: the log groups of all streams that have changed up to `stale_upto`. */
    struct hash64 *stale;
    uint64_t stale_upto;
    uint64_t moved_ms; /* when it last got a revision, or began to lack one */
    bool is_outdated;
    bool is_stuck;
    bool has_others;     /* the cluster has other nodes */
    struct list waiters; /* oldest first */
    struct wheel_timer wait_timer;
    struct wheel_timer announce_timer;

    struct bus_link *raftd;
    uint64_t request; /* 0: no question is open */
    struct question open;
    struct question answered; /* the daemon does not have its revision yet */
    uint64_t lease_until_ms;
    struct wheel_timer ask_timer;
};

static uint64_t now_ms(const struct freshness *self)
{
    return loop_now_ms(self->options.loop);
}

static bool has_revision(const struct freshness *self, uint64_t revision)
{
    return revision <= self->own.revision || revision <= self->options.revision;
}

/* --- outdated or not --- */

/* The daemon lacks the revision of this LogSeen, and may not wait for it any longer. */
static void need(struct freshness *self, struct span seen)
{
    struct log_seen_view view = log_seen_view(seen);
    struct version version = {view.revision, view.users};
    uint64_t since = view.since;
    if (version.revision > self->needed.revision ||
        (version.revision == self->needed.revision && version.users != 0)) {
        self->needed = version;
    }
    if (since == 0 || version.revision <= self->stale_upto ||
        (since > self->stale_upto && !has_revision(self, since))) {
        return;
    }
    self->stale_upto = version.revision;
    VIEW_EACH (log_seen_change, change, view.changes) {
        if (!has_revision(self, change.revision)) {
            /* only the key matters */
            (void) hash64_put(self->stale, change.log_group, self);
        }
    }
}

static void waiter_free(struct waiter *self)
{
    buf_release(&self->seen);
    mem_free(self);
}

static void note_lack(struct freshness *self)
{
    if (!self->is_outdated && list_is_empty(&self->waiters)) {
        self->moved_ms = now_ms(self);
    }
}

static void start_timers(struct freshness *self)
{
    uint64_t due_ms = UINT64_MAX;
    if (!list_is_empty(&self->waiters)) {
        due_ms = LIST_ENTRY(self->waiters.next, struct waiter, link)->until_ms;
    }
    if (self->is_outdated && !self->is_stuck && self->moved_ms + FRESHNESS_GRACE_MS < due_ms) {
        due_ms = self->moved_ms + FRESHNESS_GRACE_MS;
    }
    if (due_ms != UINT64_MAX) {
        wheel_add(loop_wheel(self->options.loop), &self->wait_timer, due_ms);
    } else {
        wheel_cancel(loop_wheel(self->options.loop), &self->wait_timer);
    }
    bool must_ask = self->is_outdated || (self->options.is_logd && self->has_others);
    if (must_ask && self->raftd != NULL && self->request == 0 &&
        !wheel_timer_is_running(&self->ask_timer)) {
        uint64_t at_ms = self->open.asked_ms + RENEW_MS;
        wheel_add(loop_wheel(self->options.loop), &self->ask_timer,
                  at_ms > now_ms(self) ? at_ms : now_ms(self));
    }
}

/* Use the leader's answer, if the daemon has its revision. Returns true if a lease begins. */
static bool take_answer(struct freshness *self)
{
    struct question answered = self->answered;
    bool had_lease = now_ms(self) < self->lease_until_ms;
    if (answered.revision == 0 || answered.revision > self->own.revision) {
        return false;
    }
    self->answered.revision = 0;
    self->lease_until_ms = answered.asked_ms + LEASE_MS;
    if (answered.needed == self->needed.revision) {
        /* If that revision is higher, it is from before the catalogue was restored. */
        self->needed = (struct version){0};
    }
    return !had_lease;
}

static void set_stuck(struct freshness *self, bool is_stuck)
{
    if (is_stuck && !self->is_stuck) {
        log_warn("the catalogue here is outdated",
                 "revision=%" PRIu64 " newest=%" PRIu64 " action=\"%s\" remedy=\"check this node's "
                 "raftd, and its connection to the other nodes\"",
                 self->own.revision, self->needed.revision,
                 self->options.is_logd ? "other nodes lead the streams, or requests wait"
                                       : "tokens are refused if users have changed");
    } else if (!is_stuck && self->is_stuck) {
        log_info("the catalogue here is updated again", "revision=%" PRIu64, self->own.revision);
    }
    self->is_stuck = is_stuck;
}

/* Draw all conclusions from what is known now. */
static void look(struct freshness *self)
{
    struct list ended;
    bool was_outdated = self->is_outdated;
    bool is_leased_anew = take_answer(self);
    list_init(&ended);
    LIST_EACH (struct waiter, waiter, &self->waiters, link) {
        if (!has_revision(self, waiter->revision)) {
            if (waiter->until_ms > now_ms(self)) {
                continue;
            }
            need(self, buf_span(&waiter->seen));
        }
        list_move_back(&ended, &waiter->link);
    }
    self->is_outdated = !has_revision(self, self->needed.revision);
    if (!self->is_outdated && self->stale_upto != 0) {
        hash64_destroy(&self->stale);
        self->stale = hash64_new();
        self->stale_upto = 0;
    }
    set_stuck(self, self->is_outdated && now_ms(self) >= self->moved_ms + FRESHNESS_GRACE_MS);
    start_timers(self);
    if (was_outdated || self->is_outdated || is_leased_anew) {
        self->options.on_change(self->options.ud);
    }
    LIST_POP_EACH (struct waiter, waiter, &ended, link) {
        if (waiter->done != NULL) {
            waiter->done(waiter->ud, has_revision(self, waiter->revision));
        }
        waiter_free(waiter);
    }
}

static void on_wait_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    look(ud);
}

void freshness_wait(struct freshness *self, struct span seen, freshness_done_fn *done, void *ud)
{
    uint64_t revision = log_seen_view(seen).revision;
    bool has_it = has_revision(self, revision);
    if (!has_it && !self->is_stuck) {
        struct waiter *waiter = MEM_NEW(struct waiter);
        *waiter = (struct waiter){.revision = revision,
                                  .until_ms = now_ms(self) + FRESHNESS_GRACE_MS,
                                  .done = done,
                                  .ud = ud};
        buf_append(&waiter->seen, seen);
        note_lack(self);
        list_push_back(&self->waiters, &waiter->link);
        start_timers(self);
        return;
    }
    if (!has_it) {
        need(self, seen);
        look(self);
    }
    if (done != NULL) {
        done(ud, has_it);
    }
}

struct asker {
    struct bus *bus;
    uint64_t ticket;
};

static void answer_asker(void *ud, bool has_it)
{
    struct asker *asker = ud;
    LOCAL_BUF(meta);
    pb_append_varint(&meta, LOG_SEEN_OK__IS_OUTDATED, !has_it);
    bus_answer(asker->bus, asker->ticket, RAILGUN__BUS_TYPE__BUS_LOG_SEEN, buf_span(&meta));
    mem_free(asker);
}

void freshness_answer(struct freshness *self, const struct bus_message *message)
{
    struct asker *asker = MEM_NEW(struct asker);
    *asker = (struct asker){self->options.bus, message->ticket};
    freshness_wait(self, message->meta, answer_asker, asker);
}

bool freshness_lacks_stream(const struct freshness *self, uint64_t log_group)
{
    return self->is_outdated &&
           (self->stale_upto < self->needed.revision || hash64_get(self->stale, log_group) != NULL);
}

bool freshness_is_stuck(const struct freshness *self)
{
    return self->is_stuck;
}

bool freshness_lacks_users(const struct freshness *self)
{
    return self->is_outdated && (self->needed.users == 0 || self->needed.users != self->own.users);
}

bool freshness_is_leased(const struct freshness *self)
{
    return !self->is_outdated && (now_ms(self) < self->lease_until_ms || !self->has_others);
}

/* --- the leader's revision --- */

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct freshness *self = ud;
    self->request = 0;
    /* Keep an answer that may still give a lease. Otherwise a daemon that is always a little behind
     * would get none. */
    bool is_free =
        self->answered.revision == 0 || now_ms(self) >= self->answered.asked_ms + LEASE_MS;
    if (outcome == BUS_OK && reply->status == 0 && is_free) {
        self->answered = self->open;
        self->answered.revision = catalog_watch_ok_view(reply->meta).revision;
    }
    if (outcome == BUS_OK) {
        look(self);
    } else {
        start_timers(self);
    }
}

static void on_ask_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct freshness *self = ud;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    self->open = (struct question){.asked_ms = now_ms(self), .needed = self->needed.revision};
    if (bus_request(self->raftd, &out, QUESTION_MS, on_answer, self, &self->request) != 0) {
        self->request = 0;
        start_timers(self);
    }
}

void freshness_set_raftd(struct freshness *self, struct bus_link *link)
{
    self->raftd = link;
    start_timers(self);
}

/* --- other daemons --- */

void freshness_put_question(const struct freshness *self, uint64_t revision, struct buf *out)
{
    bool has_it = revision <= self->own.revision;
    pb_append_varint(out, LOG_SEEN__REVISION, has_it ? self->own.revision : revision);
    if (!has_it || self->in_snapshot) {
        return;
    }
    VIEW_WRITE(out, log_seen, WITH(users, self->own.users), WITH(since, self->since));
    for (size_t i = 0; i < self->recent_count; i++) {
        /* Each declaration passes here, so this avoids clearing a view for each change. */
        size_t begin = pb_begin(out, LOG_SEEN__CHANGES);
        pb_append_varint(out, LOG_SEEN_CHANGE__LOG_GROUP, self->recent[i].log_group);
        pb_append_varint(out, LOG_SEEN_CHANGE__REVISION, self->recent[i].revision);
        pb_end(out, begin);
    }
}

/* Send this daemon's revision, if the other one wants it. Returns false if that has failed. */
static bool tell(const struct freshness *self, struct bus_link *link, bool is_first)
{
    const char *name = bus_link_name(link);
    LOCAL_BUF(meta);
    if (strncmp(name, "logd-", 5) != 0 &&
        (!self->options.is_logd || strncmp(name, "frontd-", 7) != 0)) {
        return true;
    }
    freshness_put_question(self, self->own.revision, &meta);
    pb_append_varint(&meta, LOG_SEEN__IS_FIRST, is_first);
    return bus_tell(link, RAILGUN__BUS_TYPE__BUS_REVISION, buf_span(&meta)) == 0;
}

static void on_announce_timer(struct wheel_timer *timer, void *ud)
{
    const struct freshness *self = ud;
    WALK_EACH (struct bus_link, link, bus_link_next, self->options.bus) {
        if (!tell(self, link, false)) {
            loop_timer_start(self->options.loop, timer, ANNOUNCE_MS);
        }
    }
}

void freshness_greet(struct freshness *self, struct bus_link *link)
{
    if (self->has_others) {
        (void) tell(self, link, true); /* a new session has credit */
    }
}

void freshness_hear(struct freshness *self, struct span seen)
{
    if (!log_seen_view(seen).is_first) {
        freshness_wait(self, seen, NULL, NULL);
    } else if (!has_revision(self, log_seen_view(seen).revision)) {
        note_lack(self);
        need(self, seen);
        look(self);
    }
}

/* --- this daemon's catalogue --- */

static void note_change(struct freshness *self, uint64_t log_group, uint64_t revision)
{
    size_t at = 0;
    while (at < self->recent_count && self->recent[at].log_group != log_group) {
        at++;
    }
    if (at == RECENT_MAX) {
        at = 0;
        self->since = self->recent[0].revision;
    }
    if (at < self->recent_count) {
        self->recent_count--;
        memmove(&self->recent[at], &self->recent[at + 1],
                (self->recent_count - at) * sizeof(self->recent[0]));
    }
    self->recent[self->recent_count++] = (struct change){log_group, revision};
}

/* A snapshot does not say what has changed, and a deleted group does not name its stream. */
static void note_changes(struct freshness *self, struct catalog_changes_view changes,
                         uint64_t revision)
{
    if (!self->in_snapshot && self->since != 0 && changes.groups_deleted.count == 0) {
        VIEW_EACH (catalog_stream, stream, changes.streams) {
            note_change(self, stream.log_group, revision);
        }
        for (uint64_t log_group = 0; view_next_number(&changes.streams_deleted, &log_group);) {
            note_change(self, log_group, revision);
        }
        VIEW_EACH (catalog_group, group, changes.groups) {
            note_change(self, group.log_group, revision);
        }
    } else {
        self->since = revision;
        self->recent_count = 0;
    }
}

void freshness_apply(struct freshness *self, struct span changes)
{
    struct catalog_changes_view head;
    if (catalog_changes_view_read(changes, &head) != 0) {
        return;
    }
    if (head.users_checksum != 0) {
        self->own.users = head.users_checksum;
    }
    self->moved_ms = now_ms(self);
    self->has_others = bus_next_node(self->options.bus, 0) != 0;
    self->in_snapshot = self->in_snapshot || head.reset || head.more;
    if (head.more) {
        return;
    }
    note_changes(self, head, head.revision);
    self->in_snapshot = false;
    self->own.revision = head.revision;
    if (self->options.is_logd && self->has_others &&
        !wheel_timer_is_running(&self->announce_timer)) {
        loop_timer_start(self->options.loop, &self->announce_timer, ANNOUNCE_MS);
    }
    look(self);
}

struct freshness *freshness_new(const struct freshness_options *options)
{
    struct freshness *self = MEM_NEW(struct freshness);
    self->options = *options;
    self->stale = hash64_new();
    list_init(&self->waiters);
    wheel_timer_init(&self->wait_timer, on_wait_timer, self);
    wheel_timer_init(&self->announce_timer, on_announce_timer, self);
    wheel_timer_init(&self->ask_timer, on_ask_timer, self);
    return self;
}

void freshness_destroy(struct freshness **self)
{
    struct freshness *freshness = *self;
    if (freshness == NULL) {
        return;
    }
    LIST_POP_EACH (struct waiter, waiter, &freshness->waiters, link) {
        if (waiter->done == answer_asker) {
            mem_free(waiter->ud);
        } else if (waiter->done != NULL) {
            waiter->done(waiter->ud, false);
        }
        waiter_free(waiter);
    }
    wheel_cancel(loop_wheel(freshness->options.loop), &freshness->wait_timer);
    wheel_cancel(loop_wheel(freshness->options.loop), &freshness->announce_timer);
    wheel_cancel(loop_wheel(freshness->options.loop), &freshness->ask_timer);
    hash64_destroy(&freshness->stale);
    MEM_FREE(*self);
}
