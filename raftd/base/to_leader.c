/* to_leader: see the header. Owns the requests that were passed on. Must never send a request with
 * a deadline twice. */
#include "raftd/base/to_leader.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/repeat.h"
#include "common/wire/stamp.h"

enum {
    LEADER_PASS_MS = 10000, /* how long to wait for the leader's answer */
    LEADER_WAIT_MS = 5000,  /* how long to wait until there is a leader */
    LEADER_LOOK_MS = 20,
};

#define NO_LEADER PHRASE_TOO_FEW_NODES " are reachable"

struct leader {
    struct bus *bus;
    struct loop *loop;
    uint32_t node; /* number of the leader; 0: none is known */
    bool is_here;
    bool is_followed;
    uint32_t via; /* see leader_follow */
    uint64_t revision;
    uint64_t first_revision; /* see leader_note_confirmed; 0: none yet */
    struct list waiting;     /* requests for a leader */
    struct list sent;
    struct wheel_timer timer; /* runs while requests wait */
    leader_handle_fn *handle;
    void *ud;
};

struct passed {
    struct list link;
    struct leader *leader;
    uint16_t type;
    uint64_t subject;
    struct buf meta;
    uint64_t ticket;
    uint64_t deadline_ms; /* as in bus_message */
    uint64_t arrived_ms;
    uint64_t request; /* the bus request, while it is in flight */
    uint32_t node;    /* where it was sent */
};

static void passed_end(struct passed *self)
{
    list_remove(&self->link);
    buf_release(&self->meta);
    mem_free(self);
}

static void passed_refuse(struct passed *self, int error, const char *detail)
{
    (void) bus_reply_error(self->leader->bus, self->ticket, error, detail); /* it may be gone */
    passed_end(self);
}

/* No leader has acted on the request. */
static void passed_wait(struct passed *self)
{
    struct leader *leader = self->leader;
    if (self->deadline_ms != 0) {
        passed_refuse(self, ERR_NOT_LEADER, NO_LEADER);
        return;
    }
    list_move_back(&leader->waiting, &self->link);
    loop_timer_ensure(leader->loop, &leader->timer, LEADER_LOOK_MS);
}

static bool is_harmless(const struct passed *self)
{
    return repeat_is_harmless(repeat_of_request(self->type, buf_span(&self->meta)));
}

/* The leader may have acted on the request. */
static void passed_lose(struct passed *self)
{
    bool is_awaited = loop_now_ms(self->leader->loop) < self->arrived_ms + LEADER_PASS_MS;
    if (self->deadline_ms == 0 && is_awaited && is_harmless(self)) {
        passed_wait(self);
    } else {
        passed_refuse(self, ERR_TIMEOUT, NULL);
    }
}

static void passed_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct passed *self = ud;
    if (outcome == BUS_UNKNOWN) {
        passed_lose(self);
        return;
    }
    if (outcome == BUS_FAILED || reply->status == ERR_NOT_LEADER ||
        reply->status == ERR_GOING_AWAY) {
        passed_wait(self);
        return;
    }
    if (self->type == RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION && reply->status == 0) {
        self->leader->revision = catalog_watch_ok_view(reply->meta).revision;
        leader_note_confirmed(self->leader, self->leader->revision);
    }
    struct bus_outgoing out = {.type = reply->type,
                               .subject = reply->subject,
                               .status = reply->status,
                               .meta = reply->meta};
    (void) bus_reply(self->leader->bus, self->ticket, &out); /* the asker may be gone */
    passed_end(self);
}

/* Forward the request to the leader. Returns false if it must wait. */
static bool passed_try(struct passed *self)
{
    struct leader *leader = self->leader;
    struct bus_outgoing out = {.type = self->type,
                               .subject = self->subject,
                               .meta = buf_span(&self->meta),
                               .expires = self->deadline_ms != 0};
    if (leader->is_here) {
        struct bus_message message = {.type = self->type,
                                      .subject = self->subject,
                                      .meta = buf_span(&self->meta),
                                      .ticket = self->ticket,
                                      .deadline_ms = self->deadline_ms,
                                      .is_request = true};
        leader->handle(leader->ud, &message);
        passed_end(self);
        return true;
    }
    /* The leader computes the change's age from its deadline, so the deadline must stay the
     * same. */
    uint64_t timeout_ms =
        out.expires ? bus_deadline_left_ms(self->deadline_ms, UINT64_MAX) : LEADER_PASS_MS;
    int error = timeout_ms == 0 ? ERR_EXPIRED
                                : bus_request(leader_link(leader), &out, timeout_ms, passed_done,
                                              self, &self->request);
    if (error == ERR_CLOSED || error == ERR_AGAIN) {
        return false;
    }
    if (error != 0) {
        passed_refuse(self, error, NULL);
        return true;
    }
    list_move_back(&leader->sent, &self->link);
    self->node = leader->node;
    return true;
}

static void leader_look(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct leader *self = ud;
    struct list due;
    list_take_all(&due, &self->waiting);
    while (!list_is_empty(&due)) {
        struct passed *passed = LIST_ENTRY(due.next, struct passed, link);
        if (passed_try(passed)) {
            continue;
        }
        if (loop_now_ms(self->loop) < passed->arrived_ms + LEADER_WAIT_MS) {
            passed_wait(passed);
            continue;
        }
        passed_refuse(passed, ERR_NO_QUORUM, NO_LEADER);
    }
}

static void on_end(void *ud)
{
    struct leader *self = ud;
    LIST_EACH (struct passed, passed, &self->sent, link) {
        bus_request_cancel(self->bus, passed->request);
        passed_end(passed);
    }
    while (!list_is_empty(&self->waiting)) {
        passed_end(LIST_ENTRY(self->waiting.next, struct passed, link));
    }
}

struct leader *leader_new(struct owner *owner, struct bus *bus, struct loop *loop,
                          leader_handle_fn *handle, void *ud)
{
    struct leader *self = OWNER_NEW(owner, struct leader);
    owner_on_end(owner, on_end, self);
    self->bus = bus;
    self->loop = loop;
    self->handle = handle;
    self->ud = ud;
    list_init(&self->waiting);
    list_init(&self->sent);
    owner_timer(owner, &self->timer, leader_look, self);
    return self;
}

bool link_is_other_raftd(const struct bus_link *link)
{
    return bus_link_node(link) != 0 && strcmp(bus_link_name(link), "raftd-0") == 0;
}

struct bus_link *leader_link_to(const struct bus *bus, uint32_t node)
{
    WALK_EACH (struct bus_link, link, bus_link_next, bus) {
        if (bus_link_node(link) == node && strcmp(bus_link_name(link), "raftd-0") == 0) {
            return link;
        }
    }
    return NULL;
}

static void leader_change(struct leader *self, uint32_t node, bool is_here)
{
    /* The last leader answers only when its own disk has the change, which may take very long. */
    LIST_EACH (struct passed, passed, &self->sent, link) {
        bool is_left = is_here || (node != 0 && node != passed->node);
        if (is_left && (is_harmless(passed) || stamp_read(buf_span(&passed->meta)).origin != 0)) {
            bus_request_cancel(self->bus, passed->request);
            passed_lose(passed);
        }
    }
    self->node = node;
    self->is_here = is_here;
}

void leader_set(struct leader *self, uint32_t node, bool is_here)
{
    if (!self->is_followed || node != 0 || is_here) {
        self->is_followed = false;
        leader_change(self, node, is_here);
    }
}

void leader_follow(struct leader *self, uint32_t node, uint32_t via)
{
    self->is_followed = true;
    self->via = via;
    leader_change(self, node, false);
}

bool leader_is_followed(const struct leader *self)
{
    return self->is_followed;
}

uint32_t leader_node(const struct leader *self)
{
    return self->node;
}

uint64_t leader_revision(const struct leader *self)
{
    return self->revision;
}

void leader_note_confirmed(struct leader *self, uint64_t revision)
{
    if (self->first_revision == 0) {
        self->first_revision = revision;
    }
}

bool leader_was_reached(const struct leader *self, uint64_t own_revision)
{
    return self->first_revision != 0 && own_revision >= self->first_revision;
}

struct bus_link *leader_link(const struct leader *self)
{
    if (self->node == 0 || self->is_here) {
        return NULL;
    }
    struct bus_link *link = leader_link_to(self->bus, self->node);
    return link != NULL || !self->is_followed ? link : leader_link_to(self->bus, self->via);
}

void leader_tell(struct leader *self, uint16_t type, struct span meta)
{
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        if (link_is_other_raftd(link)) {
            /* if this fails, the address is sent again until the catalogue has it */
            (void) bus_tell(link, type, meta);
        }
    }
}

static struct passed *passed_new(struct leader *self, const struct bus_message *message)
{
    struct passed *passed = MEM_NEW(struct passed);
    passed->leader = self;
    passed->type = message->type;
    passed->subject = message->subject;
    buf_append(&passed->meta, message->meta);
    passed->ticket = message->ticket;
    passed->deadline_ms = message->deadline_ms;
    passed->arrived_ms = loop_now_ms(self->loop);
    list_push_back(&self->waiting, &passed->link);
    return passed;
}

void leader_pass(struct leader *self, const struct bus_message *message)
{
    struct passed *passed = passed_new(self, message);
    if (!passed_try(passed)) {
        passed_wait(passed);
    }
}

void leader_pass_later(struct leader *self, const struct bus_message *message)
{
    passed_wait(passed_new(self, message));
}
