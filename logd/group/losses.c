/* group_losses: ranks the messages that a member has lost, and counts their failures (suspects.h).
 * Owns the ranks, and what is needed to undo a loss. While the group isolates, it must never count
 * a failure for a message that the program is known not to have begun. */

#include "common/base/mem.h"
#include "logd/group/private.h"

enum {
    LOSSES_MAX = 4096,
    RETURN_MS = 500, /* a dead letter waits so long for a program that has only been cut off */
    TURNS_MAX = 32,  /* so many last attempts may wait for each other */
    HAS_FAILED = 1 << 8,
};

/* What the loss of one member has changed. */
struct loss {
    struct list node;
    uint64_t identity;
    struct ranges *before; /* value: the former rank, plus HAS_FAILED if a failure was counted */
};

/* What a member was doing when it lost messages. */
struct scene {
    struct group_member *member;
    struct loss *loss; /* NULL: it cannot be undone */
    uint64_t avoid;
    bool is_lease; /* its time is over, and its program never says what it does */
    bool held_one;
    bool began_one;
    bool tried_one;
    bool has_blamed;
};

struct verdict {
    enum suspect_rank rank;
    bool has_failed;
};

static void loss_destroy(struct group_suspects *suspects, struct loss *loss)
{
    list_remove(&loss->node);
    suspects->loss_count--;
    ranges_destroy(&loss->before);
    mem_free(loss);
}

static struct loss *loss_new(struct group_suspects *suspects, uint64_t identity)
{
    struct loss *loss = MEM_NEW(struct loss);
    *loss = (struct loss){.identity = identity, .before = ranges_new()};
    list_push_back(&suspects->losses, &loss->node);
    if (++suspects->loss_count > LOSSES_MAX) {
        loss_destroy(suspects, LIST_ENTRY(suspects->losses.next, struct loss, node));
    }
    return loss;
}

void suspects_release(struct group *self)
{
    if (self->suspects.ranks != NULL) {
        LIST_EACH (struct loss, loss, &self->suspects.losses, node) {
            loss_destroy(&self->suspects, loss);
        }
    }
    INVARIANT(self->suspects.loss_count == 0);
    ranges_destroy(&self->suspects.ranks);
    ranges_destroy(&self->suspects.lasted);
    ranges_destroy(&self->suspects.line);
    group_dues_release(&self->suspects.line_dues);
    suspects_end_wait(self);
    self->suspects.first_until_ms = 0;
    self->suspects.last_tries_ms = 0;
}

void suspects_forget(struct group *self, uint64_t first, uint64_t last)
{
    if (self->suspects.ranks != NULL) {
        ranges_clear_range(self->suspects.ranks, first, last);
        ranges_clear_range(self->suspects.lasted, first, last);
        lineup_remove(self, first, last);
        if (ranges_count(self->suspects.ranks) == 0) {
            suspects_release(self);
        }
    }
}

/* --- judging --- */

static struct verdict no_failure(enum suspect_rank rank, enum suspect_rank least)
{
    return (struct verdict){rank > least ? rank : least, false};
}

static struct verdict verdict_of(const struct scene *scene, enum suspect_rank rank, bool is_begun)
{
    const struct group_member *member = scene->member;
    const struct group_suspicion *suspicion = &member->suspicion;
    bool may_fail = is_begun && !suspicion->is_among_others;
    if (member->identity == 0 && scene->held_one) {
        return (struct verdict){RANK_PRIME, may_fail || !member->tells_busy};
    }
    if (may_fail && scene->held_one && rank >= RANK_SUSPECT) {
        return (struct verdict){RANK_PRIME, true};
    }
    if (is_begun && rank >= RANK_SUSPECT && suspicion->is_in_handler && !suspicion->is_collecting) {
        return (struct verdict){RANK_PRIME, false};
    }
    if (may_fail && rank == RANK_BATCH) {
        return (struct verdict){RANK_BATCH, true};
    }
    if (may_fail && rank >= RANK_SUSPECT && suspicion->is_collecting) {
        /* A program that still asks for more may have put thousands into a queue of its own. */
        return member->is_busy ? (struct verdict){RANK_BATCH, true}
                               : (struct verdict){rank, !scene->has_blamed};
    }
    if (rank == RANK_CLEAR || (member->identity != 0 && !is_begun)) {
        return no_failure(rank, RANK_LOST);
    }
    if (rank >= RANK_SUSPECT && scene->tried_one) {
        return no_failure(rank, RANK_PRIME);
    }
    bool is_likely = member->identity == 0 || scene->began_one || rank == RANK_BEGUN;
    return no_failure(rank, is_likely ? RANK_SUSPECT : RANK_BEGUN);
}

/* A lease of one message has failed. If one attempt is left, plan a turn for it that is as long as
 * the lease. Returns how long the message must wait for that. */
static uint64_t turn_plan(struct group *self, const struct group_member *member, uint64_t offset)
{
    struct range held;
    bool dies_next;
    (void) deaths_part(self, offset, offset, 2, &dies_next); /* one message is one part */
    if (!dies_next || !ranges_find(member->held, offset, &held)) {
        return 0;
    }
    uint64_t now_ms = self->now_ms;
    uint64_t turn_ms = min_u64(now_ms - min_u64(held.value, now_ms), self->state.limits.isolate_ms);
    uint64_t wait_ms = max_u64(self->suspects.last_tries_ms, now_ms) - now_ms;
    wait_ms = wait_ms < TURNS_MAX * turn_ms ? wait_ms : 0;
    self->suspects.last_tries_ms = now_ms + wait_ms + turn_ms;
    return wait_ms;
}

static void note_lasted(struct group *self, const struct group_trial *trial)
{
    uint64_t last = trial->first;
    uint64_t before_ms = group_value_at(self->suspects.lasted, trial->first, &last);
    ranges_set(self->suspects.lasted, trial->first, last,
               max_u64(before_ms, self->now_ms - trial->since_ms));
}

/* Judge the messages from `first` on that are alike, at most up to `last`. */
static void judge_alike(struct group *self, struct scene *scene, uint64_t first, uint64_t last)
{
    const struct group_limits *limits = &self->state.limits;
    struct group_member *member = scene->member;
    enum suspect_rank rank = (enum suspect_rank) group_value_at(self->suspects.ranks, first, &last);
    bool is_begun = group_value_at(member->suspicion.begun, first, &last) != 0;
    bool dies;
    last = deaths_part(self, first, is_begun && !scene->has_blamed ? first : last, 1, &dies);
    struct verdict verdict = limits->on_crash == GROUP_CRASH_COUNT
                                 ? (struct verdict){RANK_CLEAR, true}
                                 : verdict_of(scene, rank, is_begun);
    scene->has_blamed |= verdict.has_failed;
    ranges_set(self->suspects.ranks, first, last, verdict.rank);
    if (scene->loss != NULL) {
        ranges_set(scene->loss->before, first, last, rank + (verdict.has_failed ? HAS_FAILED : 0U));
    }
    bool is_tried = first == member->suspicion.trial.first;
    if (verdict.rank == RANK_PRIME && is_tried) {
        note_lasted(self, &member->suspicion.trial);
    }
    if (verdict.rank >= RANK_SUSPECT && (verdict.rank != rank || is_tried) && !verdict.has_failed) {
        self->suspects.first_until_ms = 0; /* its worker is empty when it has started again */
    }
    bool never_dies = !group_limits_failures(self);
    uint64_t wait_ms = 0;
    if (verdict.has_failed && dies) {
        wait_ms = scene->loss != NULL ? RETURN_MS : 0;
    } else if (verdict.has_failed && verdict.rank == RANK_PRIME && scene->is_lease) {
        wait_ms = turn_plan(self, member, first);
    }
    if (verdict.has_failed && rank >= RANK_SUSPECT && never_dies) { /* others must go first */
        struct group_nack nack = {.backoff_ms_max =
                                      verdict.rank == RANK_BATCH ? limits->isolate_ms : 0};
        group_do_nack(self, member, &nack, first, last);
    } else if (wait_ms != 0) {
        group_delay(self, member, true, first, last, self->clock_ms + wait_ms);
    } else {
        group_give_back(self, member, first, last, verdict.has_failed, scene->avoid);
    }
}

void losses_judge(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                  bool is_gone)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_suspicion *suspicion = &member->suspicion;
    struct scene scene = {
        .member = member,
        .avoid = is_gone ? 0 : member->number,
        .is_lease = !is_gone && !member->tells_busy,
        .held_one = ranges_total(member->held) == 1 && !suspicion->had_others,
        .began_one = suspicion->begun != NULL && ranges_total(suspicion->begun) == 1,
        .tried_one = suspicion->trial.first != 0 && suspicion->trial.first == suspicion->trial.last,
    };
    struct range held;
    while (ranges_find_from(member->held, first, &held) && held.first <= last) {
        if (suspects->ranks == NULL) { /* also after a dead letter, if it had the last rank */
            INVARIANT(scene.loss == NULL);
            suspects->ranks = ranges_new();
            suspects->lasted = ranges_new();
            suspects->line = ranges_new();
            suspects->line_dues.shift = GROUP_AVOID_BITS;
            list_init(&suspects->losses);
        }
        if (scene.loss == NULL && is_gone && member->identity != 0) {
            scene.loss = loss_new(suspects, member->identity);
        }
        judge_alike(self, &scene, max_u64(held.first, first), min_u64(held.last, last));
    }
    suspicion->had_others = true;
}

/* --- undoing --- */

static void undo_failure(struct group *self, uint64_t offset)
{
    struct range delayed;
    if (offset < self->cursor && !group_is_settled(self, offset)) {
        group_count_try(self, offset, offset, 0, -1);
        if (ranges_find(self->delayed, offset, &delayed)) { /* a new counter would end its delay */
            ranges_set(self->delayed_new, offset, offset, 0);
        }
    }
}

static void undo(struct group *self, struct range before)
{
    struct range now;
    uint64_t at = before.first;
    while (at <= before.last && ranges_find_from(self->suspects.ranks, at, &now) &&
           now.first <= before.last) {
        uint64_t last = min_u64(now.last, before.last);
        at = max_u64(now.first, at);
        ranges_set(self->suspects.ranks, at, last, min_u64(now.value, before.value % HAS_FAILED));
        lineup_sort(self, at, last);
        for (; before.value >= HAS_FAILED && at <= last; at++) {
            undo_failure(self, at);
        }
        at = last + 1;
    }
}

void group_identify(struct group *self, struct group_member *member, uint64_t identity)
{
    member->identity = identity;
    if (identity == 0) {
        return;
    }
    MEMBER_EACH (self, other) { /* the program may notice a cut before the server does */
        other->suspicion.has_returned |= other != member && other->identity == identity;
    }
    if (self->suspects.ranks == NULL) {
        return;
    }
    LIST_EACH (struct loss, loss, &self->suspects.losses, node) {
        if (loss->identity == identity) {
            RANGE_EACH (before, loss->before) {
                undo(self, before);
            }
            loss_destroy(&self->suspects, loss);
        }
    }
}
