/* given: see the header. Tells each frontd once per turn about its requests that will not be
 * answered. It does this in a deferred call, because connections end after the end-of-turn hooks.
 * Must never report the loss of a client before the replies that the client has sent. */
#include "frontd/topics/responses/given.h"

#include "common/base/bits.h"
#include "common/base/bytes.h"
#include "common/base/invariant.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/switch/switch.h"

enum {
    SPARE_MAX = 4096,
    TELL_BYTES_MAX = 64 << 10, /* size of the request numbers in one message */
};

/* Request numbers to report to one neighbour at the end of the turn, 8 bytes each. */
struct tell {
    struct buf lost;
    struct buf undelivered;
};

struct given_set {
    struct frontd *frontd;
    struct hash *by_key;
    struct list by_age; /* oldest first */
    struct list spare;
    size_t spare_count;
    struct bits to_tell; /* neighbours with pending reports; if there are any, tell_all follows */
    struct tell *tells;  /* by neighbour */
    unsigned tell_count;
};

static void tell_all(void *ud);

static void given_set_end(void *ud)
{
    struct given_set *self = ud;
    loop_defer_cancel(self->frontd->loop, tell_all, self);
    LIST_EACH (struct given, given, &self->by_age, of_age) {
        given_forget(given);
    }
    LIST_EACH (struct given, given, &self->spare, of_age) {
        mem_free(given);
    }
    for (unsigned i = 0; i < self->tell_count; i++) {
        buf_release(&self->tells[i].lost);
        buf_release(&self->tells[i].undelivered);
    }
    mem_free(self->tells);
    bits_release(&self->to_tell);
}

struct given_set *given_set_new(struct owner *owner, struct frontd *frontd)
{
    struct given_set *self = OWNER_NEW(owner, struct given_set);
    self->frontd = frontd;
    self->by_key = owner_hash(owner, NULL);
    list_init(&self->by_age);
    list_init(&self->spare);
    owner_on_end(owner, given_set_end, self);
    return self;
}

uint64_t given_set_count(const struct given_set *self)
{
    return hash_count(self->by_key);
}

/* --- entries --- */

static struct span key_span(const struct given_key *key)
{
    _Static_assert(sizeof(struct given_key) == 24, "no padding in a key");
    return span_make(key, sizeof(*key));
}

struct given *given_find(const struct given_set *self, const struct given_key *key)
{
    return (struct given *) hash_get(self->by_key, key_span(key));
}

void given_forget(struct given *self)
{
    struct given_set *set = self->set;
    (void) hash_remove(set->by_key, key_span(&self->key));
    if (self->member != 0) {
        open_requests_remove(set->frontd->open_requests, self->member);
    }
    list_remove(&self->of_session);
    list_remove(&self->of_request);
    list_remove(&self->of_age);
    wheel_cancel(loop_wheel(set->frontd->loop), &self->timer);
    if (set->spare_count == SPARE_MAX) {
        mem_free(self);
        return;
    }
    list_push_front(&set->spare, &self->of_age);
    set->spare_count++;
}

void given_forget_all(struct list *of_request)
{
    while (!list_is_empty(of_request)) {
        given_forget(LIST_ENTRY(of_request->next, struct given, of_request));
    }
}

static void given_expired(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    given_forget((struct given *) ud);
}

static struct given *given_new(struct given_set *self)
{
    struct list *node = NULL;
    struct given *given = NULL;
    if (given_set_count(self) >= self->frontd->settings->open_requests_max) {
        given_forget(LIST_ENTRY(self->by_age.next, struct given, of_age));
    }
    node = list_pop_front(&self->spare);
    if (node != NULL) {
        self->spare_count--;
        given = LIST_ENTRY(node, struct given, of_age);
    } else {
        given = MEM_NEW(struct given);
        given->set = self;
        wheel_timer_init(&given->timer, given_expired, given);
    }
    list_init(&given->of_session);
    list_init(&given->of_request);
    list_init(&given->of_age);
    return given;
}

void given_add(struct given_set *self, struct session *session, const struct given_key *key,
               struct list *of_request, uint32_t timeout_ms, uint64_t member)
{
    struct given *given = given_find(self, key);
    if (given != NULL) {
        given->count++;
        return;
    }
    given = given_new(self);
    given->key = *key;
    given->session = session;
    given->count = 1;
    given->replying = 0;
    given->member = member;
    if (member != 0) {
        open_requests_add(self->frontd->open_requests, member);
    }
    (void) hash_put(self->by_key, key_span(&given->key), given); /* the key was not in the table */
    list_push_back(&session->awaiting, &given->of_session);
    list_push_back(&self->by_age, &given->of_age);
    if (of_request != NULL) {
        list_push_back(of_request, &given->of_request);
    } else {
        loop_timer_start(self->frontd->loop, &given->timer, timeout_ms);
    }
}

/* --- reports to other frontds --- */

static void tell_send(struct given_set *self, unsigned neighbour, struct buf *numbers,
                      bool is_undelivered)
{
    LOCAL_BUF(meta);
    if (numbers->size == 0) {
        return;
    }
    pb_append_bytes(&meta, RS_LOST__REQUESTS, buf_span(numbers));
    VIEW_WRITE(&meta, rs_lost, .undelivered = is_undelivered);
    /* fails without a session: then the other frontd has no open requests to be told about */
    (void) neighbours_tell(self->frontd->neighbours, neighbour, RAILGUN__BUS_TYPE__BUS_RS_LOST,
                           buf_span(&meta));
    buf_release(numbers);
}

static void tell_add(struct given_set *self, uint64_t origin, uint64_t request, uint32_t times,
                     bool is_undelivered)
{
    if (origin >= NUMBERS_MAX) {
        return;
    }
    unsigned neighbour = (unsigned) origin;
    while (self->tell_count <= neighbour) {
        self->tells = mem_resize(self->tells, self->tell_count + 1, sizeof(struct tell));
        self->tells[self->tell_count++] = (struct tell){0};
    }
    struct buf *numbers =
        is_undelivered ? &self->tells[neighbour].undelivered : &self->tells[neighbour].lost;
    uint8_t number[8];
    bytes_put_u64(number, request);
    if (bits_next(&self->to_tell, 0) < 0) {
        loop_defer(self->frontd->loop, tell_all, self);
    }
    bits_add(&self->to_tell, neighbour);
    for (uint32_t i = 0; i < times; i++) {
        buf_append(numbers, span_make(number, sizeof(number)));
        if (numbers->size >= TELL_BYTES_MAX) {
            tell_send(self, neighbour, numbers, is_undelivered);
        }
    }
}

static void tell_all(void *ud)
{
    struct given_set *self = ud;
    for (int next; (next = bits_next(&self->to_tell, 0)) >= 0;) {
        unsigned neighbour = (unsigned) next;
        bits_remove(&self->to_tell, neighbour);
        tell_send(self, neighbour, &self->tells[neighbour].undelivered, true);
        tell_send(self, neighbour, &self->tells[neighbour].lost, false);
    }
}

void given_tell_undelivered(struct given_set *self, unsigned origin, uint64_t request)
{
    tell_add(self, origin, request, 1, true);
}

void given_tell_lost(struct given_set *self, unsigned origin, uint64_t request)
{
    tell_add(self, origin, request, 1, false);
}

/* --- replies and end of sessions --- */

void given_replying(struct given_set *self, const struct given_key *key)
{
    struct given *given = given_find(self, key);
    if (given != NULL) {
        given->replying++;
    }
}

void given_replied(struct given_set *self, const struct given_key *key, bool is_more_wanted)
{
    struct given *given = given_find(self, key);
    if (given == NULL || given->replying == 0) {
        return; /* the request was forgotten, and perhaps received again */
    }
    given->replying--;
    if (!is_more_wanted) {
        given_forget(given);
    } else if (given->session == NULL && given->replying == 0) {
        tell_add(self, key->origin, key->request, given->count, false);
        given_forget(given);
    }
}

void given_session_closed(struct given_set *self, struct session *session)
{
    LIST_POP_EACH (struct given, given, &session->awaiting, of_session) {
        INVARIANT(given->key.origin != ROUTE_LOCAL);
        if (given->replying != 0) {
            given->session = NULL; /* the loss is reported after the reply has arrived */
            continue;
        }
        tell_add(self, given->key.origin, given->key.request, given->count, false);
        given_forget(given);
    }
}

void given_neighbour_lost(struct given_set *self, unsigned neighbour)
{
    LIST_EACH (struct given, given, &self->by_age, of_age) {
        if (given->key.origin == neighbour) {
            given_forget(given);
        }
    }
    if (neighbour < self->tell_count) {
        buf_release(&self->tells[neighbour].lost);
        buf_release(&self->tells[neighbour].undelivered);
    }
}
