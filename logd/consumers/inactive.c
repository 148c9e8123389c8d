/* inactive: see the header. Owns groups.inactive. A mark must never outlive a use of its group, so
 * its end is proposed ahead of that turn's acknowledgements. */
#include "logd/consumers/inactive.h"

#include "common/bus/presence.h"
#include "common/gateways/gateway_state.h"
#include "logd/consumers/body.h"
#include "logd/base/kinds.h"
#include "logd/stream/body.h"

enum {
    MARK_MS = 1000,      /* a shorter pause between two members is not logged */
    FIRST_USE_MS = 5000, /* at least so long, a new group waits for the program that made it */
    ASK_AGAIN_MS = 2000, /* until the next request to the catalogue */
};

struct idle {
    uint64_t group_id;
    uint64_t logged_us; /* these two are replicated: see IdleGroup */
    uint32_t repairs;
    uint64_t wanted_us; /* logged_us, once all that is proposed or unlogged is applied */
    struct list unlogged;
    bool is_timed;
    int64_t since_ms;       /* loop time, if is_timed; it may be older than the loop */
    uint64_t kept_until_ms; /* the catalogue is not asked before */
    bool is_expiring;
};

static struct idle *find(const struct groups *self, uint64_t group_id)
{
    return self->inactive.by_id != NULL ? hash64_get(self->inactive.by_id, group_id) : NULL;
}

static struct idle *find_or_add(struct groups *self, uint64_t group_id)
{
    struct idle *idle = find(self, group_id);
    if (self->inactive.by_id == NULL) {
        self->inactive.by_id = hash64_new();
    }
    if (idle == NULL) {
        idle = MEM_NEW(struct idle);
        idle->group_id = group_id;
        list_init(&idle->unlogged);
        (void) hash64_put(self->inactive.by_id, group_id, idle); /* it was not there */
    }
    return idle;
}

/* 0 if the group never expires, or is not known. */
static uint64_t ttl_of(const struct groups *self, uint64_t group_id)
{
    const struct hosted *hosted = groups_find(self, group_id);
    if (groups_is_dropped(self, group_id) || (hosted != NULL && hosted->is_in_memory)) {
        return 0;
    }
    return hosted != NULL ? group_replicated(hosted->group)->limits.inactive_ttl_ms
                          : group_spec_view(groups_known_one(self, group_id).spec).inactive_ttl_ms;
}

static void free_if_needless(struct groups *self, struct idle *idle)
{
    if (idle->logged_us == 0 && idle->wanted_us == 0 && !list_is_linked(&idle->unlogged) &&
        !idle->is_expiring && ttl_of(self, idle->group_id) == 0) {
        mem_free(hash64_remove(self->inactive.by_id, idle->group_id));
    }
}

static void look_by(struct groups *self, uint64_t at_ms)
{
    if (self->inactive.by_id != NULL && !self->is_closing) {
        self->inactive.look_ms = min_u64(self->inactive.look_ms, at_ms);
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

static void want(struct groups *self, struct idle *idle, uint64_t since_us)
{
    if (idle->wanted_us != since_us) {
        idle->wanted_us = since_us;
        list_push_once(&self->inactive.unlogged, &idle->unlogged);
    }
}

/* --- events --- */

/* In some groups, a client may work on a message, or wait for its next attempt, without being a
 * member. Such messages are delayed, and the group is in use until the last of them is due. */
static uint64_t in_use_for_ms(const struct groups *self, uint64_t group_id)
{
    const struct hosted *hosted = groups_find(self, group_id);
    if (hosted == NULL || group_member_count(hosted->group) != 0 ||
        !gateway_state_of(GATEWAY_GROUP, groups_known_one(self, group_id).spec)
             .kept_while_delayed) {
        return 0;
    }
    uint64_t due_ms = group_last_due_ms(hosted->group);
    return due_ms - min_u64(due_ms, stream_wait_ms(self->stream));
}

static void begin_again(struct groups *self, struct idle *idle)
{
    idle->is_timed = true;
    idle->since_ms = (int64_t) (groups_now_ms(self) + in_use_for_ms(self, idle->group_id));
    want(self, idle, 0);
}

void inactive_watch(struct groups *self, uint64_t group_id)
{
    if (ttl_of(self, group_id) != 0) {
        (void) find_or_add(self, group_id);
        inactive_look(self);
    }
}

void inactive_use(struct groups *self, uint64_t group_id)
{
    uint64_t ttl_ms = self->is_closing ? 0 : ttl_of(self, group_id);
    if (!self->is_closing && (ttl_ms != 0 || find(self, group_id) != NULL)) {
        begin_again(self, find_or_add(self, group_id));
        look_by(self, groups_now_ms(self) + min_u64(ttl_ms, MARK_MS));
    }
}

void inactive_forget(struct groups *self, uint64_t group_id)
{
    struct idle *idle = find(self, group_id);
    if (idle == NULL) {
        return;
    }
    if (idle->is_expiring) {
        events_note(logd_events(stream_logd(self->stream)), self->stream,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__GROUP_DELETED,
                                    .group = groups_known_one(self, group_id).name});
    }
    idle->is_expiring = false;
    free_if_needless(self, idle);
    look_by(self, groups_now_ms(self) + MARK_MS);
}

void inactive_keep_for_return(struct groups *self)
{
    HASH64_EACH (struct idle, idle, self->inactive.by_id) {
        idle->kept_until_ms = groups_now_ms(self) + GROUPS_RETURN_MS;
    }
}

void inactive_await_nobody(struct groups *self, uint64_t group_id)
{
    struct idle *idle = find(self, group_id);
    if (idle != NULL) {
        idle->kept_until_ms = 0;
    }
}

void inactive_look(struct groups *self)
{
    look_by(self, 0);
}

void groups_resume(struct groups *self)
{
    HASH64_EACH (struct idle, idle, self->inactive.by_id) {
        idle->is_timed = false;
    }
    inactive_keep_for_return(self);
    inactive_look(self);
    aways_prolong(self);
    queue_prolong(self);
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        group_restart_rate(hosted->group, groups_now_ms(self), stream_steady_us(self->stream));
    }
}

void groups_usable_again(struct groups *self)
{
    HASH64_EACH (struct idle, idle, self->inactive.by_id) {
        want(self, idle, 0);
    }
    self->starts_at_ms = 0;
    groups_resume(self);
}

/* --- expiring --- */

/* While raftd cannot be asked, consumers may still join. */
static void ask(struct groups *self, struct idle *idle)
{
    if (group_spec_view(groups_known_one(self, idle->group_id).spec).queue) {
        queue_expire(self);
        return;
    }
    struct span name = groups_known_one(self, idle->group_id).name;
    char *text = mem_text(name.data, name.size);
    idle->is_expiring |=
        logd_expire_group(stream_logd(self->stream), self->stream, idle->group_id, text);
    idle->kept_until_ms = groups_now_ms(self) + (idle->is_expiring ? ASK_AGAIN_MS : 0);
    mem_free(text);
}

bool inactive_expire(struct groups *self, uint64_t group_id)
{
    struct idle *idle = find_or_add(self, group_id);
    ask(self, idle);
    look_by(self, groups_now_ms(self) + ASK_AGAIN_MS);
    return idle->is_expiring;
}

bool inactive_is_expiring(const struct groups *self, uint64_t group_id)
{
    const struct idle *idle = find(self, group_id);
    return idle != NULL && idle->is_expiring;
}

void groups_expiry_refused(struct groups *self, uint64_t group_id)
{
    struct idle *idle = find(self, group_id);
    if (idle != NULL && idle->is_expiring) {
        idle->is_expiring = false;
        idle->kept_until_ms = groups_now_ms(self) + GROUPS_RETURN_MS;
    }
}

static bool is_idle(const struct groups *self, uint64_t group_id)
{
    const struct hosted *hosted = groups_find(self, group_id);
    return (hosted == NULL || group_member_count(hosted->group) == 0) &&
           !stream_is_gone(self->stream) && !stream_is_on_hold(self->stream) &&
           groups_why_closed(self, hosted, groups_known_one(self, group_id).spec) == NULL;
}

/* A cluster is restored without gateways. Their clients cannot come before one is started. */
static bool awaits_gateway(const struct groups *self, uint64_t group_id)
{
    struct group_spec_view spec = group_spec_view(groups_known_one(self, group_id).spec);
    if (stream_settings(self->stream)->restored_end == 0 ||
        (!spec.queue && spec.gateway.size == 0)) {
        return false;
    }
    const struct bus *bus = self->stream->logd->bus;
    const struct bus_link *link = NULL;
    for (size_t at = 0; bus != NULL && (link = bus_link_next(bus, &at)) != NULL;) {
        if (strcmp(bus_link_name(link), PRESENCE_GATEWAY_NAME) == 0) {
            return false;
        }
    }
    return bus != NULL;
}

/* The stream's steady time minus the loop's. */
static int64_t clock_ahead_ms(const struct groups *self)
{
    return (int64_t) (stream_steady_us(self->stream) / 1000 - groups_now_ms(self));
}

static void begin_timing(struct groups *self, struct idle *idle)
{
    if (idle->wanted_us == 0 || idle->repairs != stream_repairs(self->stream)) {
        begin_again(self, idle);
        return;
    }
    idle->is_timed = true;
    idle->since_ms = (int64_t) (idle->wanted_us / 1000) - clock_ahead_ms(self);
    idle->kept_until_ms = groups_now_ms(self) + GROUPS_RETURN_MS;
}

/* Returns when to try again. A group that ends before its consumers could be back needs no mark. */
static uint64_t mark(struct groups *self, struct idle *idle, uint64_t ttl_ms, bool must_hurry)
{
    uint64_t now_ms = groups_now_ms(self);
    if (idle->wanted_us != 0 || ttl_ms <= GROUPS_RETURN_MS) {
        return UINT64_MAX;
    }
    if (!must_hurry && llabs((int64_t) now_ms - idle->since_ms) < MARK_MS) {
        return now_ms + MARK_MS;
    }
    want(self, idle, (uint64_t) (idle->since_ms + clock_ahead_ms(self)) * 1000);
    return UINT64_MAX;
}

/* Returns the loop time of the next look at this group. */
static uint64_t look_at(struct groups *self, struct idle *idle, bool must_hurry)
{
    uint64_t now_ms = groups_now_ms(self);
    uint64_t id = idle->group_id;
    uint64_t ttl_ms = ttl_of(self, id);
    if (idle->is_expiring) {
        if (now_ms >= idle->kept_until_ms && !groups_is_dropped(self, id)) {
            ask(self, idle);
        }
        return now_ms + ASK_AGAIN_MS;
    }
    if (groups_known_one(self, id).id == 0 && !logd_has_read_catalog(stream_logd(self->stream))) {
        return now_ms + ASK_AGAIN_MS; /* only the catalogue has the groups without a position */
    }
    bool is_unused = ttl_ms != 0 && is_idle(self, id);
    if (!is_unused || awaits_gateway(self, id)) {
        idle->is_timed = false;
        want(self, idle, 0);
        return is_unused ? now_ms + ASK_AGAIN_MS : UINT64_MAX;
    }
    if (!idle->is_timed) {
        begin_timing(self, idle);
    }
    const struct hosted *hosted = groups_find(self, id);
    int64_t over_ms = idle->since_ms + (int64_t) max_u64(ttl_ms, hosted == NULL ? FIRST_USE_MS : 0);
    uint64_t at_ms = max_u64(over_ms > 0 ? (uint64_t) over_ms : 0, idle->kept_until_ms);
    if (at_ms <= now_ms && (hosted == NULL || !groups_is_changing(self, hosted)) &&
        !groups_is_opening(self, id) && !stream_settings(self->stream)->restoring) {
        ask(self, idle);
    }
    return min_u64(at_ms > now_ms ? at_ms : now_ms + ASK_AGAIN_MS,
                   mark(self, idle, ttl_ms, must_hurry));
}

/* --- the marks --- */

static int propose(struct groups *self)
{
    struct inactive *all = &self->inactive;
    LOCAL_BUF(entry);
    size_t count = 0;
    LIST_EACH (const struct idle, idle, &all->unlogged, unlogged) {
        if (entry.size >= GROUPS_ENTRY_BYTES) {
            break;
        }
        VIEW_WRITE(&entry, entry_acks,
                   WITH_MESSAGE(idle, idle_group, .group_id = idle->group_id,
                                .since_us = idle->wanted_us,
                                .repairs = stream_repairs(self->stream)));
        count++;
    }
    int error =
        stream_propose_control(self->stream, LOG_KIND_ACKS, buf_span(&entry), &all->proposed);
    for (; error == 0 && count != 0; count--) {
        (void) list_pop_front(&all->unlogged);
        self->acks_proposed = all->proposed;
    }
    return error;
}

uint64_t inactive_turn(struct groups *self, uint64_t now_ms)
{
    struct inactive *all = &self->inactive;
    /* Before a shutdown, `now_ms` is far ahead. That must make no group expire. */
    bool must_hurry = now_ms > groups_now_ms(self) || self->is_settling;
    if (must_hurry || now_ms >= all->look_ms) {
        all->look_ms = UINT64_MAX;
        HASH64_EACH (struct idle, idle, all->by_id) {
            all->look_ms = min_u64(all->look_ms, look_at(self, idle, must_hurry));
            INVARIANT(idle->wanted_us == 0 || idle->is_timed || all->look_ms != UINT64_MAX);
            free_if_needless(self, idle);
        }
    }
    int error = 0;
    while (error == 0 && !list_is_empty(&all->unlogged)) {
        error = propose(self);
    }
    return min_u64(all->look_ms, error != 0 ? groups_now_ms(self) + MARK_MS : UINT64_MAX);
}

static void take_logged(struct idle *idle)
{
    list_remove(&idle->unlogged);
    idle->wanted_us = idle->logged_us;
    idle->is_timed = false;
}

void inactive_apply(struct groups *self, uint64_t index, struct view_list marks)
{
    VIEW_EACH (idle_group, each, marks) {
        struct idle *idle = find_or_add(self, each.group_id);
        idle->logged_us = each.since_us;
        idle->repairs = each.repairs;
        if (index > self->inactive.proposed) {
            take_logged(idle);
            self->inactive.look_ms = 0;
        }
        free_if_needless(self, idle);
    }
}

void inactive_follow(struct groups *self)
{
    self->inactive.proposed = 0;
    HASH64_EACH (struct idle, idle, self->inactive.by_id) {
        take_logged(idle);
        idle->is_expiring = false;
        free_if_needless(self, idle);
    }
}

void inactive_unload(struct groups *self)
{
    HASH64_EACH (struct idle, idle, self->inactive.by_id) {
        idle->logged_us = 0;
    }
    inactive_follow(self);
}

void groups_save_idle(const struct groups *self, struct buf *state)
{
    HASH64_EACH (const struct idle, idle, self != NULL ? self->inactive.by_id : NULL) {
        if (idle->logged_us != 0) {
            VIEW_WRITE(state, stream_state,
                       WITH_MESSAGE(idle, idle_group, .group_id = idle->group_id,
                                    .since_us = idle->logged_us, .repairs = idle->repairs));
        }
    }
}

void groups_load_idle(struct groups *self, struct view_list marks)
{
    if (self != NULL) {
        inactive_apply(self, UINT64_MAX, marks);
    }
}
