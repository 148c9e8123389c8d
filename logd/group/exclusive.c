/* group_exclusive: chooses the active member, and adds strict order to acknowledgements. Must never
 * let a second member hold messages, nor deliver to a member whose epoch is not committed. */
#include "logd/group/exclusive.h"

#include "logd/group/private.h"

/* --- what members have to be told --- */

static void news_role(struct group *self, struct group_member *member)
{
    member->standing.tell_role = true;
    list_push_once(&self->exclusive.news, &member->standing.of_news);
}

struct group_member *group_news_first(const struct group *self)
{
    return list_is_empty(&self->exclusive.news)
               ? NULL
               : LIST_ENTRY(self->exclusive.news.next, struct group_member, standing.of_news);
}

void group_told(struct group *self, struct group_member *member)
{
    (void) self;
    member->standing.tell_role = false;
    member->standing.rewound = 0;
    list_remove(&member->standing.of_news);
}

void group_news_later(struct group *self, struct group_member *member)
{
    list_move_back(&self->exclusive.news, &member->standing.of_news);
}

/* --- who is active --- */

bool group_member_is_active(const struct group *self, const struct group_member *member)
{
    return self->exclusive.is_active && self->exclusive.chosen == member;
}

bool group_member_is_chosen(const struct group *self, const struct group_member *member)
{
    return self->exclusive.chosen == member;
}

bool group_is_fenced(const struct group *self, const struct group_member *member, uint64_t epoch)
{
    return self->exclusive.is_on && (!group_member_is_active(self, member) ||
                                     (epoch != 0 && epoch != member->standing.epoch));
}

void exclusive_start(struct group *self)
{
    struct group_exclusive *exclusive = &self->exclusive;
    INVARIANT(exclusive->chosen == NULL);
    exclusive->is_on = self->state.limits.is_exclusive;
    exclusive->epoch = max_u64(exclusive->epoch, self->state.epoch.epoch);
    exclusive->is_to_propose = false;
    exclusive->is_begun = false;
    exclusive->order_next = 0;
}

void exclusive_join(struct group *self, struct group_member *member)
{
    member->standing = (struct group_standing){.rank = ++self->exclusive.rank_last};
    list_init(&member->standing.of_news);
    if (self->exclusive.is_on) {
        news_role(self, member);
    }
}

void group_member_set_standing(struct group *self, struct group_member *member, uint32_t priority,
                               struct span name)
{
    self->has_precedence |= priority != 0 && self->state.limits.is_queue;
    member->standing.priority = priority;
    member->standing.name = name;
}

static void exclusive_vacate(struct group *self)
{
    self->exclusive.chosen = NULL;
    self->exclusive.is_active = false;
    self->exclusive.is_to_propose = false;
}

void exclusive_leave(struct group *self, struct group_member *member)
{
    list_remove(&member->standing.of_news);
    if (self->exclusive.chosen == member) {
        exclusive_vacate(self);
    }
}

void group_member_claim(struct group_member *member, uint64_t epoch, enum group_claim claim)
{
    member->standing.claim = epoch != 0 ? claim : GROUP_CLAIM_NONE;
    member->standing.claim_epoch = epoch;
}

static enum group_claim claim_of(const struct group *self, const struct group_standing *standing)
{
    /* An in-memory group that was created again has no epoch yet. */
    uint64_t epoch = self->state.epoch.epoch;
    return standing->claim_epoch == epoch || epoch == 0 ? standing->claim : GROUP_CLAIM_NONE;
}

enum group_claim group_best_claim(const struct group *self)
{
    enum group_claim best = GROUP_CLAIM_NONE;
    MEMBER_EACH (self, member) {
        enum group_claim claim = claim_of(self, &member->standing);
        best = claim > best ? claim : best;
    }
    return best;
}

bool group_is_vacant(const struct group *self)
{
    return self->exclusive.is_on && self->exclusive.chosen == NULL;
}

static bool is_before(const struct group *self, const struct group_standing *one,
                      const struct group_standing *other)
{
    enum group_claim claim = claim_of(self, one);
    enum group_claim other_claim = claim_of(self, other);
    if (one->is_put_back != other->is_put_back) {
        return !one->is_put_back;
    }
    if ((claim == GROUP_CLAIM_ALWAYS) != (other_claim == GROUP_CLAIM_ALWAYS)) {
        return claim == GROUP_CLAIM_ALWAYS;
    }
    if (one->priority != other->priority) {
        return one->priority > other->priority;
    }
    if (claim != other_claim) {
        return claim > other_claim;
    }
    return one->rank < other->rank;
}

/* The chosen member becomes active when its new epoch is committed. */
static void epoch_begin(struct group *self)
{
    struct group_exclusive *exclusive = &self->exclusive;
    exclusive->epoch = max_u64(exclusive->epoch, self->state.epoch.epoch) + 1;
    exclusive->is_active = false;
    exclusive->is_to_propose = true;
    exclusive->chosen->standing.epoch = exclusive->epoch;
}

void exclusive_renew_epoch(struct group *self)
{
    if (self->exclusive.chosen != NULL) {
        epoch_begin(self);
    }
}

bool group_choose_active(struct group *self)
{
    struct group_exclusive *exclusive = &self->exclusive;
    struct group_member *best = NULL;
    if (!self->is_started || !exclusive->is_on || exclusive->chosen != NULL) {
        return false;
    }
    MEMBER_EACH (self, member) {
        if (!member->is_draining && !member->is_busy && !member->is_away &&
            (best == NULL || is_before(self, &member->standing, &best->standing))) {
            best = member;
        }
    }
    if (best == NULL) {
        return false;
    }
    exclusive->chosen = best;
    epoch_begin(self);
    best->standing.is_put_back = false;
    return true;
}

void exclusive_applied(struct group *self)
{
    struct group_exclusive *exclusive = &self->exclusive;
    if (exclusive->chosen == NULL || exclusive->is_active ||
        self->state.epoch.epoch != exclusive->epoch) {
        return;
    }
    exclusive->is_active = true;
    exclusive->is_begun = true;
    exclusive->order_next = self->floor + 1;
    news_role(self, exclusive->chosen);
    group_member_changed(self, exclusive->chosen);
}

bool group_epoch_began(struct group *self)
{
    bool is_begun = self->exclusive.is_begun;
    self->exclusive.is_begun = false;
    return is_begun;
}

/* Take back what the member holds from `first` on, and make it ready. Counts no failure. */
static void give_back_from(struct group *self, struct group_member *member, uint64_t first)
{
    struct range held;
    while (ranges_find_from(member->held, first, &held)) {
        group_take_back(self, member, max_u64(first, held.first), held.last, 0);
    }
}

bool group_put_back(struct group *self, struct group_member *member)
{
    if (self->exclusive.chosen != member) {
        return false;
    }
    give_back_from(self, member, 0);
    exclusive_vacate(self);
    member->standing.is_put_back = true;
    member->standing.rank = ++self->exclusive.rank_last;
    member->standing.rewound = 0; /* a standby holds nothing anyway */
    news_role(self, member);
    group_member_changed(self, member);
    INVARIANT_SLOW(group_check_step(self));
    return true;
}

/* The group has become exclusive, or is no longer exclusive: members give back what they hold. */
void exclusive_reconfigured(struct group *self)
{
    bool is_on = self->state.limits.is_exclusive;
    self->exclusive.order_next = 0; /* strict order may have been switched on or off */
    if (!self->is_started || self->exclusive.is_on == is_on) {
        return;
    }
    exclusive_vacate(self);
    self->exclusive.is_on = is_on;
    MEMBER_EACH (self, member) {
        if (is_on) {
            give_back_from(self, member, 0);
            news_role(self, member);
        }
    }
}

/* --- strict order --- */

bool exclusive_is_strict(const struct group *self)
{
    return self->exclusive.is_on && !self->state.limits.is_relaxed;
}

bool exclusive_waits(const struct group *self)
{
    struct range delayed;
    struct range ready;
    return exclusive_is_strict(self) && ranges_lowest(self->delayed, &delayed) &&
           (!ranges_lowest(self->ready, &ready) || delayed.first < ready.first);
}

bool exclusive_is_able(const struct group *self, const struct group_member *member)
{
    if (!self->exclusive.is_on) {
        return true;
    }
    return group_member_is_active(self, member) &&
           (self->state.limits.is_relaxed || ranges_total(member->held) < member->standing.window);
}

uint64_t exclusive_cut(const struct group *self, const struct group_member *member, uint64_t count)
{
    return exclusive_is_strict(self)
               ? min_u64(count, member->standing.window - ranges_total(member->held))
               : count;
}

void exclusive_granted(struct group_member *member)
{
    member->standing.window = max_u64(member->standing.window, member->credit_messages);
}

void exclusive_before_ack(struct group *self, struct group_member *member, uint64_t first,
                          uint64_t last)
{
    struct range held;
    if (exclusive_is_strict(self) && !member->is_transactional && first > 1 &&
        ranges_find_from(member->held, first, &held) && held.first <= last) {
        group_ack_up_to(self, member, first - 1);
    }
}

uint64_t exclusive_before_return(const struct group *self, const struct group_member *member,
                                 uint64_t first, uint64_t last)
{
    struct range held;
    if (!exclusive_is_strict(self)) {
        return 0;
    }
    bool is_held = ranges_find_from(member->held, first, &held) && held.first <= last;
    return is_held ? max_u64(first, held.first) : self->cursor;
}

void exclusive_after_return(struct group *self, struct group_member *member, uint64_t from)
{
    struct range held;
    struct group_standing *standing = &member->standing;
    if (!exclusive_is_strict(self)) {
        return;
    }
    if (ranges_find(member->held, from, &held)) {
        from = self->cursor; /* the nack was refused, so the member still holds the message */
    }
    give_back_from(self, member, from);
    standing->rewound = standing->rewound == 0 ? from : min_u64(standing->rewound, from);
    self->exclusive.order_next = min_u64(self->exclusive.order_next, from);
    list_push_once(&self->exclusive.news, &member->standing.of_news);
}

/* --- checks --- */

void exclusive_check_delivery(struct group *self, const struct group_member *member, uint64_t first,
                              uint64_t last)
{
    struct group_exclusive *exclusive = &self->exclusive;
    struct range ready;
    if (!exclusive->is_on) {
        return;
    }
    if (!group_member_is_active(self, member)) {
        exclusive->faults++;
    }
    if (exclusive_is_strict(self)) {
        if (first < exclusive->order_next ||
            (ranges_lowest(self->ready, &ready) && ready.first < first) ||
            (ranges_lowest(self->delayed, &ready) && ready.first < first)) {
            exclusive->faults++;
        }
        exclusive->order_next = last + 1;
    }
}

void exclusive_check_ack(struct group *self, const struct group_member *member)
{
    if (self->exclusive.is_on && !group_member_is_active(self, member)) {
        self->exclusive.faults++;
    }
}

uint64_t group_exclusive_faults(struct group *self)
{
    uint64_t faults = self->exclusive.faults;
    self->exclusive.faults = 0;
    return faults;
}

bool exclusive_check(const struct group *self)
{
    const struct group_exclusive *exclusive = &self->exclusive;
    if (!exclusive->is_on) {
        return exclusive->chosen == NULL;
    }
    uint64_t held = exclusive->is_active ? ranges_total(exclusive->chosen->held) : 0;
    return held == self->held && self->state.epoch.epoch <= exclusive->epoch &&
           (!exclusive->is_active || self->state.epoch.epoch == exclusive->epoch);
}
