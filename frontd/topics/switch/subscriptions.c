/* subscriptions: the table of all subscriptions: ids, opening and removing, answers to EsSubscribe,
 * and local members of groups. Owns the subscriptions and the pool of their queues. An id has 16
 * bits for WAIT_ID_BIT and this process (its instance and a random part), NEAR_ID_BIT, 23 for the
 * generation and 24 for the slot, so it is found without a search. A slot is retired when it has
 * used all its generations. A tag (frontd/topics/routes/tags.h) replaces the first 16 bits. */

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/bus/presence.h"
#include "common/run/loop_chores.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/router.view.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/routes/tags.h"
#include "frontd/session/auth.h"
#include "frontd/topics/switch/screen.h"
#include "frontd/topics/switch/sieve.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/private.h"
#include "frontd/topics/switch/subscription_private.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum {
    SLOT_BITS = 24,
    SLOT_MASK = (1 << SLOT_BITS) - 1,
    SLOTS_MIN = 64,
    GENERATIONS = 1 << 23,
    RANDOM_BITS = 10, /* random bits in the upper 16 bits; the rest is the instance */
    LINEAR_MAX = 16,  /* up to this many subscriptions of a session are searched one by one */
};

static void pending_fire(struct wheel_timer *timer, void *ud);
static bool orphans_free_some(void *ud);

static void request_dropped(void *ud, unsigned origin, uint64_t request)
{
    struct subscriptions *self = ud;
    self->frontd->request_events->on_undelivered(self->frontd->responses, origin, request);
}

static void subscriptions_end(void *ud)
{
    struct subscriptions *self = ud;
    INVARIANT(self->counts.count == 0); /* all subscriptions were removed with their sessions */
    INVARIANT(list_is_empty(&self->orphans));
    subscription_queue_pool_destroy(&self->pool);
    mem_free(self->tombstones);
    mem_free(self->slots);
}

struct subscriptions *subscriptions_new(struct owner *owner, struct frontd *frontd)
{
    struct subscriptions *self = OWNER_NEW(owner, struct subscriptions);
    int instance = presence_instance("frontd", frontd->name);
    uint64_t chance = entropy_u64();
    self->frontd = frontd;
    self->pool = subscription_queue_pool_new(&frontd->settings->es_queued_total_bytes_max,
                                             request_dropped, self);
    uint64_t part = chance % ((1U << RANDOM_BITS) - 1) + 1; /* never 0, so that no id is 0 */
    self->id_base = ((uint64_t) instance << RANDOM_BITS | part) << 48 & ~WAIT_ID_BIT;
    self->generation_base = (uint32_t) (chance >> 32);
    list_init(&self->pendings);
    list_init(&self->orphans);
    chore_init(&self->orphans_chore, orphans_free_some, self);
    owner_timer(owner, &self->pending_timer, pending_fire, self);
    self->groups = owner_hash(owner, NULL);
    owner_on_end(owner, subscriptions_end, self);
    return self;
}

struct subscriptions_counts subscriptions_count(const struct subscriptions *self)
{
    struct subscriptions_counts counts = self->counts;
    counts.memory_bytes = subscription_queue_pool_bytes(self->pool);
    return counts;
}

/* --- ids --- */

static uint32_t slot_take(struct subscriptions *self)
{
    if (self->first_free == 0) {
        uint32_t count = self->slot_count == 0 ? (uint32_t) SLOTS_MIN : self->slot_count * 2;
        INVARIANT(count <= SLOT_MASK + 1); /* the settings allow no more subscriptions than slots */
        self->slots = (struct subscription_slot *) mem_resize(self->slots, count,
                                                              sizeof(struct subscription_slot));
        for (uint32_t i = count; i-- > self->slot_count;) {
            self->slots[i] = (struct subscription_slot){.next_free = self->first_free};
            self->first_free = i + 1;
        }
        self->slot_count = count;
    }
    uint32_t slot = self->first_free - 1;
    self->first_free = self->slots[slot].next_free;
    return slot;
}

static void slot_give(struct subscriptions *self, uint32_t slot)
{
    self->slots[slot].subscription = NULL;
    if (++self->slots[slot].uses < GENERATIONS) {
        self->slots[slot].next_free = self->first_free;
        self->first_free = slot + 1;
    }
}

static uint64_t slot_id(const struct session *session, uint32_t slot,
                        const struct subscription_options *options)
{
    const struct subscriptions *self = session->frontd->subscriptions;
    uint64_t generation = (self->generation_base + self->slots[slot].uses) % GENERATIONS;
    uint64_t base = self->id_base | (options->policy == SUBSCRIPTION_WAIT ? WAIT_ID_BIT : 0);
    if (session->outlet->key_start != NULL && options->group.size == 0 &&
        presence_instance("frontd", self->frontd->name) < NUMBERS_OWN_MAX) {
        struct span words = session->outlet->key_start(session, options->number);
        base = words.size != 0 ? (uint64_t) tag_of(words) << TAG_SHIFT : base;
    }
    return base | (options->prefer_near ? NEAR_ID_BIT : 0) | generation << SLOT_BITS | slot;
}

struct subscription *subscriptions_find(const struct subscriptions *self, uint64_t id)
{
    uint32_t slot = (uint32_t) id & SLOT_MASK;
    struct subscription *found = slot < self->slot_count ? self->slots[slot].subscription : NULL;
    return found != NULL && found->registration.id == id ? found : NULL;
}

/* --- per session --- */

struct subscription *session_find_subscription(const struct session *session, uint32_t number)
{
    if (session->subscription_by_number != NULL) {
        return (struct subscription *) hash64_get(session->subscription_by_number, number);
    }
    if (session->subscription_count == 0) {
        return NULL;
    }
    LIST_EACH (struct subscription, self, &session->subscriptions, of_session) {
        if (self->number == number) {
            return self;
        }
    }
    return NULL;
}

static void session_add(struct session *session, struct subscription *self)
{
    list_push_back(&session->subscriptions, &self->of_session);
    session->subscription_count++;
    if (session->subscription_by_number == NULL && session->subscription_count > LINEAR_MAX) {
        session->subscription_by_number = hash64_new();
        LIST_EACH (struct subscription, other, &session->subscriptions, of_session) {
            /* the key was not in the table */
            (void) hash64_put(session->subscription_by_number, other->number, other);
        }
    } else if (session->subscription_by_number != NULL) {
        /* the key was not in the table */
        (void) hash64_put(session->subscription_by_number, self->number, self);
    }
}

static void session_remove(struct session *session, struct subscription *self)
{
    list_remove(&self->of_session);
    if (session->subscription_by_number != NULL) {
        (void) hash64_remove(session->subscription_by_number, self->number);
    }
    if (--session->subscription_count == 0) {
        hash64_destroy(&session->subscription_by_number);
    }
}

/* --- groups --- */

void subscription_track_load(struct subscription *self)
{
    if (self->member != NULL) {
        return;
    }
    struct member *member = MEM_NEW(struct member);
    member->subscription = self;
    member->is_idle = true; /* other frontds assume that a new member is idle */
    list_init(&member->load.of_changed);
    list_init(&member->load.of_told);
    member->load.told_credit = true;
    list_init(&member->of_group);
    self->member = member;
    health_init(self);
}

static void group_join(struct subscription *self)
{
    struct subscriptions *table = self->session->frontd->subscriptions;
    const uint64_t head[] = {(uintptr_t) self->registration.exchange,
                             hash_bytes(self->registration.matchers, table->generation_base)};
    uint8_t key[sizeof(head) + UINT8_MAX];
    struct span name = self->registration.group;
    memcpy(mempcpy(key, head, sizeof(head)), name.data, name.size);
    size_t key_size = sizeof(head) + name.size;
    struct member_group *group = hash_get(table->groups, span_make(key, key_size));
    if (group == NULL) {
        group = (struct member_group *) mem_new(sizeof(*group) + key_size);
        memcpy(group + 1, key, key_size);
        group->key = span_make(group + 1, key_size);
        group->exchange = self->registration.exchange;
        list_init(&group->members);
        (void) hash_put(table->groups, group->key, group); /* the key was not in the table */
    }
    subscription_track_load(self);
    self->member->group = group;
    list_push_back(&group->members, &self->member->of_group);
}

static void tombstone_put(struct subscriptions *self, uint64_t id, struct member_group *group)
{
    if (self->tombstones == NULL) {
        self->tombstones = MEM_NEW_ARRAY(SUBSCRIPTION_TOMBSTONES, struct tombstone);
    }
    self->tombstones[self->next_tombstone] = (struct tombstone){id, group};
    self->next_tombstone = (self->next_tombstone + 1) % SUBSCRIPTION_TOMBSTONES;
}

void subscription_allow_reroute(const struct subscription *self)
{
    const struct registration *member = &self->registration;
    struct frontd *frontd = self->session->frontd;
    if (member->group.size != 0 &&
        (neighbours_count(frontd->neighbours) != 0 || frontd->subscriptions->sieve_count != 0)) {
        reroute_add(frontd, member->id, member->exchange, member->group);
    }
}

static void group_leave(struct subscription *self)
{
    struct member *member = self->member;
    if (member == NULL) {
        return;
    }
    struct subscriptions *table = self->session->frontd->subscriptions;
    struct member_group *group = member->group;
    switch_member_gone(self->session->frontd, self);
    list_remove(&member->of_group);
    health_release(self);
    if (group != NULL && list_is_empty(&group->members)) {
        for (size_t i = 0; table->tombstones != NULL && i < SUBSCRIPTION_TOMBSTONES; i++) {
            if (table->tombstones[i].group == group) {
                table->tombstones[i] = (struct tombstone){0};
            }
        }
        (void) hash_remove(table->groups, group->key);
        mem_free(group);
    } else if (group != NULL) {
        tombstone_put(table, self->registration.id, group);
    }
    MEM_FREE(self->member);
}

static struct member_group *group_of(const struct subscriptions *self, uint64_t id)
{
    const struct subscription *subscription = subscriptions_find(self, id);
    if (subscription != NULL) {
        return subscription->member != NULL ? subscription->member->group : NULL;
    }
    for (size_t i = 0; self->tombstones != NULL && i < SUBSCRIPTION_TOMBSTONES; i++) {
        if (self->tombstones[i].id == id) {
            return self->tombstones[i].group;
        }
    }
    return NULL;
}

struct subscription *subscriptions_other_member(struct subscriptions *self, uint64_t id)
{
    struct member_group *group = group_of(self, id);
    if (group == NULL) {
        return NULL;
    }
    LIST_EACH (struct member, member, &group->members, of_group) {
        struct subscription *other = member->subscription;
        if (other->registration.id != id && subscription_has_credit(other)) {
            list_move_back(&group->members, &member->of_group);
            return other;
        }
    }
    return NULL;
}

struct exchange *subscriptions_exchange_of(const struct subscriptions *self, uint64_t id)
{
    const struct member_group *group = group_of(self, id);
    return group != NULL ? group->exchange : NULL;
}

struct member_load *subscription_load(struct subscription *self)
{
    return self->member != NULL ? &self->member->load : NULL;
}

struct subscription *subscription_of_load(struct member_load *load)
{
    return LIST_ENTRY(load, struct member, load)->subscription;
}

/* --- life cycle --- */

static void pending_watch(struct subscriptions *self)
{
    if (list_is_empty(&self->pendings)) {
        wheel_cancel(loop_wheel(self->frontd->loop), &self->pending_timer);
        return;
    }
    const struct subscription_pending *first =
        LIST_ENTRY(self->pendings.next, struct subscription_pending, of_pending);
    wheel_add(loop_wheel(self->frontd->loop), &self->pending_timer,
              first->since_ms + self->frontd->settings->request_timeout_ms);
}

static void pending_add(struct subscriptions *self, struct subscription *subscription,
                        uint64_t corr)
{
    struct subscription_pending *pending = MEM_NEW(struct subscription_pending);
    pending->subscription = subscription;
    pending->corr = corr;
    pending->since_ms = loop_now_ms(self->frontd->loop);
    list_init(&pending->of_pending);
    bool is_first = list_is_empty(&self->pendings);
    list_push_back(&self->pendings, &pending->of_pending);
    subscription->pending = pending;
    session_corr_open(subscription->session, corr);
    if (is_first) {
        pending_watch(self);
    }
}

/* Free `pending`, and return its corr. The caller answers EsSubscribe if that was not done yet. */
static uint64_t pending_end(struct subscription *self)
{
    struct subscription_pending *pending = self->pending;
    uint64_t corr = pending->corr;
    session_corr_close(self->session, corr);
    list_remove(&pending->of_pending);
    MEM_FREE(self->pending);
    return corr;
}

/* Takes the sieve, which may be NULL. */
static void subscription_use_sieve(struct subscription *self, struct sieve *sieve)
{
    struct subscriptions *table = self->session->frontd->subscriptions;
    struct sieve *before = subscription_sieve(self);
    table->sieve_count -= before != NULL;
    table->sieve_count += sieve != NULL;
    sieve_destroy(&before);
    self->registration.exclusions = sieve != NULL ? &sieve->exclusions : NULL;
}

void subscription_open(struct session *session, struct exchange *exchange,
                       const struct subscription_options *options)
{
    struct subscriptions *table = session->frontd->subscriptions;
    size_t texts = options->matchers.size + options->group.size;
    struct subscription *self = (struct subscription *) mem_new(sizeof(*self) + texts);
    memcpy(self->texts, options->matchers.data, options->matchers.size);
    span_copy(self->texts + options->matchers.size, options->group);
    uint32_t slot = slot_take(table);
    table->slots[slot].subscription = self;
    table->counts.count++;
    exchange->subscriptions++;
    self->registration.id = slot_id(session, slot, options);
    self->registration.exchange = exchange;
    self->registration.matchers = span_make(self->texts, options->matchers.size);
    self->registration.group = span_make(self->texts + options->matchers.size, options->group.size);
    self->registration.sticky_by_key = options->sticky_by_key;
    list_init(&self->registration.of_registry);
    list_init(&self->registration.of_unconfirmed);
    self->session = session;
    self->number = options->number;
    self->messages_max = options->messages_max;
    self->bytes_max = options->bytes_max;
    self->policy = (uint8_t) options->policy;
    self->is_screened = options->is_screened;
    subscription_use_sieve(self, options->sieve);
    self->no_echo = options->no_echo;
    self->only_watches = options->only_watches;
    self->state = SUBSCRIPTION_REGISTERING;
    list_init(&self->of_session);
    if (options->needs_credit) {
        self->credit = MEM_NEW(struct subscription_credit);
        self->credit->messages = options->credit_messages;
        self->credit->bytes = options->credit_bytes;
    }
    session_add(session, self);
    if (options->group.size != 0) {
        group_join(self);
    }
    pending_add(table, self, options->corr);
    subscription_check_load(self);
    routers_add(session->frontd->routers, &self->registration);
}

/* Afterwards no message finds the subscription, and it counts for no limit of this frontd. */
static void subscription_detach(struct subscription *self)
{
    struct subscriptions *table = self->session->frontd->subscriptions;
    self->state = SUBSCRIPTION_GONE;
    if (self->pending != NULL) {
        (void) pending_end(self); /* the caller has answered EsSubscribe */
    }
    subscription_allow_reroute(self);
    subscription_pass_on_queue(self);
    subscription_drop_queue(self);
    group_leave(self);
    session_remove(self->session, self);
    slot_give(table, (uint32_t) self->registration.id & SLOT_MASK);
    table->counts.count--;
    self->registration.exchange->subscriptions--;
    subscription_use_sieve(self, NULL);
    self->session = NULL;
}

static void subscription_free(struct frontd *frontd, struct subscription *self)
{
    exchanges_unref(frontd->exchanges, &self->registration.exchange);
    mem_free(self->credit);
    mem_free(self);
}

void subscription_remove(struct subscription *self)
{
    struct frontd *frontd = self->session->frontd;
    routers_remove(frontd->routers, &self->registration);
    subscription_detach(self);
    subscription_free(frontd, self);
}

/* Answer EsSubscribe with an error and remove the subscription. */
static void subscription_refuse(struct subscription *self, int error, const char *detail)
{
    struct session *session = self->session;
    uint32_t number = self->number;
    uint64_t corr = pending_end(self);
    subscription_remove(self);
    session_send_error(session, number, corr, error, detail);
}

static void pending_fire(struct wheel_timer *timer, void *ud)
{
    struct subscriptions *self = ud;
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    (void) timer;
    while (!list_is_empty(&self->pendings)) {
        struct subscription_pending *pending =
            LIST_ENTRY(self->pendings.next, struct subscription_pending, of_pending);
        if (now_ms < pending->since_ms + self->frontd->settings->request_timeout_ms) {
            break;
        }
        subscription_refuse(pending->subscription, ERR_NO_QUORUM, "routerd is not reachable");
    }
    pending_watch(self);
}

void subscription_cancel(struct subscription *self)
{
    if (self->pending != NULL) {
        subscription_refuse(self, ERR_RS_CANCELLED, "the subscription was cancelled");
    } else {
        subscription_remove(self);
    }
}

static bool orphans_free_some(void *ud)
{
    struct subscriptions *self = ud;
    for (unsigned i = 0; i < CHORE_ITEMS && !list_is_empty(&self->orphans); i++) {
        struct subscription *orphan =
            LIST_ENTRY(list_pop_front(&self->orphans), struct subscription, of_session);
        routers_remove(self->frontd->routers, &orphan->registration);
        subscription_free(self->frontd, orphan);
    }
    return !list_is_empty(&self->orphans);
}

void subscriptions_free_orphans(struct subscriptions *self)
{
    chore_stop(&self->orphans_chore);
    while (orphans_free_some(self)) {
    }
}

/* May the routerds learn later that it has ended? Not if it would take messages or a place from
 * others, or if other frontds follow its load. */
static bool may_be_orphan(const struct subscription *self)
{
    return self->member == NULL && self->registration.exchange->subscriptions_max == 0;
}

void subscriptions_session_closed(struct session *session)
{
    struct subscriptions *table = session->frontd->subscriptions;
    hash64_destroy(&session->subscription_by_number); /* quicker than one by one */
    while (session->subscription_count != 0) {
        struct subscription *self =
            LIST_ENTRY(session->subscriptions.next, struct subscription, of_session);
        if (session->subscription_count > CHORE_ITEMS && may_be_orphan(self)) {
            subscription_detach(self);
            list_push_back(&table->orphans, &self->of_session);
            chore_start(loop_chores(session->frontd->loop), &table->orphans_chore);
        } else {
            subscription_remove(self);
        }
    }
}

/* End a subscription that the client has not cancelled. */
static void subscription_end(struct subscription *self, int error, const char *detail)
{
    if (self->pending != NULL) {
        subscription_refuse(self, error, detail);
        return;
    }
    const struct err_info *info = err_find(error);
    LOCAL_BUF(body);
    VIEW_WRITE(&body, cancel, WITH(code, (uint32_t) (info != NULL ? info->number : 0)),
               WITH(detail, span_of(detail)));
    session_send(self->session, self->number, 0, BODY(CANCEL), buf_span(&body));
    subscription_remove(self);
}

void subscriptions_exchange_gone(struct subscriptions *self, struct exchange *exchange, int error)
{
    for (uint32_t i = 0; i < self->slot_count; i++) {
        struct subscription *subscription = self->slots[i].subscription;
        if (subscription != NULL && subscription->registration.exchange == exchange) {
            subscription_end(subscription, error, "the exchange was deleted");
        }
    }
}

/* --- changed rights --- */

static bool subscription_is_allowed(const struct subscription *self)
{
    if (self->session->outlet->subject_of != NULL) {
        /* The gateway has judged the subject, and shows none if it has ended the subscription. */
        return self->session->outlet->subject_of(self->session, self->number).size != 0;
    }
    struct view_list matchers = route_subscription_view(self->registration.matchers).matchers;
    for (struct span matcher; view_next_bytes(&matchers, &matcher);) {
        bool is_mark = self->is_screened && span_begins_with(matcher, span_of(SCREEN_MARK));
        if (!is_mark && !auth_allows_topic(self->session, ACCESS_SUB, matcher)) {
            return false;
        }
    }
    return true;
}

static struct span exclusions_of(const struct sieve *sieve)
{
    return sieve != NULL ? buf_span(&sieve->exclusions) : span_of("");
}

static void subscription_renew_sieve(struct subscription *self)
{
    struct registration *registration = &self->registration;
    struct sieve *sieve =
        sieve_new(self->session, self->number, registration->matchers, registration->group);
    if (!span_equal(exclusions_of(sieve), exclusions_of(subscription_sieve(self)))) {
        routers_renew(self->session->frontd->routers, registration);
    }
    subscription_use_sieve(self, sieve);
}

void subscriptions_check_rights(struct session *session)
{
    /* A member that ends passes its queue on. That reorders the list, and no other member that ends
     * may take any of it. */
    struct list denied;
    list_init(&denied);
    LIST_EACH (struct subscription, self, &session->subscriptions, of_session) {
        subscription_renew_sieve(self);
        if (!subscription_is_allowed(self)) {
            self->state = SUBSCRIPTION_GONE;
            list_move_back(&denied, &self->of_session);
        }
    }
    while (!list_is_empty(&denied)) {
        subscription_end(LIST_ENTRY(denied.next, struct subscription, of_session), ERR_DENIED,
                         AUTH_RIGHT_LOST);
    }
}

bool subscriptions_use_reserved_inbox(const struct session *session)
{
    LIST_EACH (struct subscription, self, &session->subscriptions, of_session) {
        struct view_list matchers = route_subscription_view(self->registration.matchers).matchers;
        for (struct span matcher; view_next_bytes(&matchers, &matcher);) {
            if (topic_is_inbox(matcher) && auth_is_reserved(session, RULES_TOPIC, matcher)) {
                return true;
            }
        }
    }
    return false;
}

/* --- routerds' answers --- */

void subscriptions_on_confirmed(void *subscriptions, struct registration *registration)
{
    struct subscription *self = LIST_ENTRY(registration, struct subscription, registration);
    (void) subscriptions;
    if (self->state != SUBSCRIPTION_REGISTERING) {
        return;
    }
    uint64_t corr = pending_end(self);
    self->state = SUBSCRIPTION_OPEN;
    LOCAL_BUF(body);
    VIEW_WRITE(&body, es_subscribe_ok, WITH(subscription, registration->id),
               WITH(max_messages, self->messages_max), WITH(max_bytes, self->bytes_max));
    session_send(self->session, self->number, corr, BODY(ES_SUBSCRIBE_OK), buf_span(&body));
    if (self->queue != NULL) {
        /* Messages that were dropped before the confirmation are not reported. */
        subscription_queue_gap_told(self->queue);
    }
    subscription_flush_all(self);
    subscription_check_load(self);
}

void subscriptions_on_rejected(void *subscriptions, struct registration *registration, int error,
                               struct span detail)
{
    struct subscription *self = LIST_ENTRY(registration, struct subscription, registration);
    LOCAL_BUF(text);
    (void) subscriptions;
    buf_append(&text, detail);
    if (self->session != NULL) { /* not an orphan */
        subscription_end(self, error, buf_text(&text));
    }
}

void subscriptions_on_cut(void *subscriptions, uint32_t node, bool is_cut)
{
    struct subscriptions *self = subscriptions;
    LOCAL_BUF(body);
    const char *detail = node == 0 ? "this frontd stood still, and was left out meanwhile"
                                   : STR_FORMAT(64, "node %" PRIu32 " %s", node,
                                                is_cut ? "is cut off" : "was cut off and is back");
    switch_note_cut(self->frontd, node, is_cut);
    VIEW_WRITE(&body, group_event, WITH(type, RAILGUN__GROUP_EVENT__TYPE__EVENT_MISSED),
               WITH(detail, span_of(detail)));
    for (uint32_t i = 0; i < self->slot_count; i++) {
        struct subscription *to = self->slots[i].subscription;
        if (to != NULL && to->state == SUBSCRIPTION_OPEN) {
            session_send(to->session, to->number, 0, BODY(GROUP_EVENT), buf_span(&body));
        }
    }
}

/* --- questions from others --- */

uint64_t subscription_id(const struct subscription *self)
{
    return self->registration.id;
}
