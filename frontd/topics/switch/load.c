/* load: exchanges the load of group members and of subscriptions with the policy WAIT with other
 * frontds. Idle ones are neither sent nor stored. Must never keep more than LOADS_MAX entries. */
#include "common/base/bytes.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/private.h"

enum {
    TELL_MS = 50,
    TELL_URGENT_MS = 2, /* publishers slow down, or continue, when they learn of it */
    LOADS_MAX = 1 << 20,
    LOADS_IN_MESSAGE = 1024,
    QUEUED_STEP = 64 << 10, /* smaller changes of a queue are not sent */
};

/* A member on another frontd that is not idle. */
struct switch_load {
    uint64_t id;
    uint64_t queued;
    unsigned frontd;
    bool has_credit;
    enum member_state state;
};

/* An EsLoad message that is being built. */
struct telling {
    struct frontd *frontd;
    int neighbour; /* the frontd that gets the message; -1: all */
    struct buf ids;
    struct buf queued;
    struct buf has_credit;
    struct buf states;
    unsigned count;
};

static void tell_fire(struct wheel_timer *timer, void *ud)
{
    struct switch_state *self = ud;
    (void) timer;
    switch_tell_loads(self->frontd);
}

static void switch_end(void *ud)
{
    struct switch_state *self = ud;
    bits_release(&self->cut_nodes);
}

struct switch_state *switch_new(struct owner *owner, struct frontd *frontd)
{
    struct switch_state *self = OWNER_NEW(owner, struct switch_state);
    self->frontd = frontd;
    prng_init(&self->prng, entropy_u64());
    self->loads = owner_hash64(owner, mem_free);
    self->reroute = reroute_new(owner, frontd);
    list_init(&self->changed);
    list_init(&self->told);
    owner_timer(owner, &self->timer, tell_fire, self);
    owner_buf(owner, &self->gone);
    owner_buf(owner, &self->scratch);
    owner_on_end(owner, switch_end, self);
    return self;
}

/* --- members on other frontds --- */

bool switch_load_of(const struct switch_state *self, uint64_t id, struct switch_pick *ret_pick)
{
    const struct switch_load *load = hash64_get(self->loads, id);
    *ret_pick = (struct switch_pick){.id = id};
    if (load != NULL) {
        ret_pick->queued = load->queued;
        ret_pick->state = load->state;
    }
    return load == NULL || load->has_credit;
}

static void load_put(struct switch_state *self, const struct switch_load *told)
{
    struct switch_load *load = hash64_get(self->loads, told->id);
    bool is_idle = told->queued == 0 && told->has_credit;
    if (is_idle && load != NULL) {
        inlets_resume(self->frontd->inlets, told->id);
    }
    if (is_idle && told->state == MEMBER_READY) {
        mem_free(hash64_remove(self->loads, told->id));
        return;
    }
    if (load == NULL) {
        if (hash64_count(self->loads) >= LOADS_MAX) {
            return; /* the member counts as idle; if it is not, its frontd picks another one */
        }
        load = MEM_NEW(struct switch_load);
        (void) hash64_put(self->loads, told->id, load); /* the key was not in the table */
    }
    *load = *told;
}

void switch_on_load(struct frontd *frontd, unsigned from, const struct bus_message *message)
{
    struct es_load_view loads = es_load_view(message->meta);
    struct switch_load told = {.frontd = from};
    uint64_t has_credit = 0;
    uint64_t state = 0;
    while (view_next_number(&loads.ids, &told.id) &&
           view_next_number(&loads.queued, &told.queued) &&
           view_next_number(&loads.has_credit, &has_credit)) {
        bool has_state = view_next_number(&loads.states, &state) && state <= MEMBER_SILENT;
        told.has_credit = has_credit != 0;
        told.state = has_state ? (enum member_state) state : MEMBER_READY;
        load_put(frontd->switching, &told);
    }
}

void switch_note_cut(struct frontd *frontd, uint32_t node, bool is_cut)
{
    if (is_cut) {
        bits_add(&frontd->switching->cut_nodes, node);
    } else {
        bits_remove(&frontd->switching->cut_nodes, node);
    }
}

/* --- our members --- */

static const struct member_load IDLE = {.told_credit = true};

static void telling_send(struct telling *self)
{
    LOCAL_BUF(meta);
    if (self->count == 0) {
        return;
    }
    pb_append_bytes(&meta, ES_LOAD__IDS, buf_span(&self->ids));
    pb_append_bytes(&meta, ES_LOAD__QUEUED, buf_span(&self->queued));
    pb_append_bytes(&meta, ES_LOAD__HAS_CREDIT, buf_span(&self->has_credit));
    pb_append_bytes(&meta, ES_LOAD__STATES, buf_span(&self->states));
    unsigned cursor = 0;
    int neighbour = self->neighbour;
    if (neighbour < 0) {
        neighbour = neighbours_next(self->frontd->neighbours, &cursor);
    }
    while (neighbour >= 0) {
        /* fails if there is no session; when one begins, switch_neighbour_up sends all loads */
        (void) neighbours_tell(self->frontd->neighbours, (unsigned) neighbour,
                               RAILGUN__BUS_TYPE__BUS_ES_LOAD, buf_span(&meta));
        neighbour = self->neighbour < 0 ? neighbours_next(self->frontd->neighbours, &cursor) : -1;
    }
    buf_reset(&self->ids);
    buf_reset(&self->queued);
    buf_reset(&self->has_credit);
    buf_reset(&self->states);
    self->count = 0;
}

static void telling_end(struct telling *self)
{
    telling_send(self);
    buf_release(&self->ids);
    buf_release(&self->queued);
    buf_release(&self->has_credit);
    buf_release(&self->states);
}

static void telling_add(struct telling *self, uint64_t id, const struct member_load *load)
{
    bytes_put_u64(buf_reserve(&self->ids, 8), id);
    buf_advance(&self->ids, 8);
    uint8_t *at = buf_reserve(&self->queued, PB_VARINT_SIZE_MAX);
    buf_advance(&self->queued, (size_t) (pb_put_varint(at, load->told_queued) - at));
    buf_append_byte(&self->has_credit, load->told_credit ? 1 : 0);
    buf_append_byte(&self->states, load->told_state);
    if (++self->count == LOADS_IN_MESSAGE) {
        telling_send(self);
    }
}

/* A member that is not idle must not look idle, so its queue is reported as at least 1 byte. */
static void telling_add_member(struct telling *self, struct subscription *member,
                               struct member_load *load)
{
    load->told_queued = subscription_queued_bytes(member);
    load->told_credit = subscription_is_willing(member);
    load->told_state = (uint8_t) health_state(member);
    if (subscription_is_idle(member)) {
        load->told_queued = 0;
    } else if (load->told_queued == 0 && load->told_credit) {
        load->told_queued = 1;
    }
    telling_add(self, subscription_id(member), load);
}

static void tell_later(struct switch_state *self)
{
    if (!wheel_timer_is_running(&self->timer) && neighbours_count(self->frontd->neighbours) != 0) {
        loop_timer_start(self->frontd->loop, &self->timer, TELL_MS);
    }
}

/* Has the load changed much since it was last sent? */
static bool load_is_old(struct subscription *member, const struct member_load *load)
{
    uint64_t queued = subscription_is_idle(member) ? 0 : subscription_queued_bytes(member);
    return subscription_is_willing(member) != load->told_credit ||
           queued > load->told_queued * 2 + QUEUED_STEP ||
           queued * 2 + QUEUED_STEP < load->told_queued;
}

void switch_tell_loads(struct frontd *frontd)
{
    struct switch_state *self = frontd->switching;
    struct telling telling = {.frontd = frontd, .neighbour = -1};
    self->is_urgent = false;
    for (size_t at = 0; at + 8 <= self->gone.size; at += 8) {
        telling_add(&telling, bytes_get_u64(self->gone.data + at), &IDLE);
    }
    buf_reset(&self->gone);
    LIST_EACH (struct member_load, load, &self->told, of_told) {
        struct subscription *member = subscription_of_load(load);
        if (!list_is_linked(&load->of_changed) && load_is_old(member, load)) {
            telling_add_member(&telling, member, load);
        }
    }
    LIST_POP_EACH (struct member_load, load, &self->changed, of_changed) {
        struct subscription *member = subscription_of_load(load);
        if (!subscription_is_idle(member) || health_state(member) != MEMBER_READY) {
            telling_add_member(&telling, member, load);
            list_move_back(&self->told, &load->of_told);
        } else if (list_is_linked(&load->of_told)) {
            telling_add(&telling, subscription_id(member), &IDLE);
            list_remove(&load->of_told);
        }
    }
    telling_end(&telling);
    if (!list_is_empty(&self->told)) {
        tell_later(self);
    }
}

void switch_tell_soon(struct frontd *frontd)
{
    struct switch_state *self = frontd->switching;
    if (!self->is_urgent) {
        self->is_urgent = true;
        loop_timer_start(frontd->loop, &self->timer, TELL_URGENT_MS);
    }
}

void switch_load_changed(struct frontd *frontd, struct subscription *member)
{
    struct switch_state *self = frontd->switching;
    struct member_load *load = subscription_load(member);
    list_push_once(&self->changed, &load->of_changed);
    if ((subscription_id(member) & WAIT_ID_BIT) != 0) {
        switch_tell_soon(frontd);
    }
    tell_later(self);
}

void switch_member_gone(struct frontd *frontd, struct subscription *member)
{
    struct switch_state *self = frontd->switching;
    struct member_load *load = subscription_load(member);
    list_remove(&load->of_changed);
    if (list_is_linked(&load->of_told)) {
        list_remove(&load->of_told);
        if (neighbours_count(frontd->neighbours) != 0) {
            bytes_put_u64(buf_reserve(&self->gone, 8), subscription_id(member));
            buf_advance(&self->gone, 8);
            tell_later(self);
        }
    }
}

void switch_neighbour_up(struct frontd *frontd, unsigned neighbour)
{
    struct switch_state *self = frontd->switching;
    struct telling telling = {.frontd = frontd, .neighbour = (int) neighbour};
    LIST_EACH (struct member_load, load, &self->told, of_told) {
        telling_add(&telling, subscription_id(subscription_of_load(load)), load);
    }
    telling_end(&telling);
    if (!list_is_empty(&self->changed) || !list_is_empty(&self->told)) {
        tell_later(self);
    }
}

void switch_neighbour_lost(struct frontd *frontd, unsigned neighbour)
{
    struct hash64 *loads = frontd->switching->loads;
    HASH64_EACH (struct switch_load, load, loads) {
        if (load->frontd == neighbour) {
            mem_free(hash64_remove(loads, load->id));
        }
    }
}
