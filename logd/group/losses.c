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
    REPEATS_NEEDED = 2,   /* rule 4 */
    UNEXPLAINED_MAX = 10, /* rule 5 */
    SHUFFLE_MS = 64,
    SPREAD_MS_MIN = 2000, /* see spread_ms */
    SPREAD_MS_MAX = 10000,
    SPREAD_MS_IN_ORDER = 250,
    SPREAD_PER_LASTED = 8,
    SPREAD_PER_TOLERANCE = 32,
    TOLERANCE_MS_MIN = 25,
};

/* What the crashes beside other work have shown about one message. */
struct history {
    uint64_t lasted_ms;   /* from its start to the last crash, plus 1; 0: unknown */
    unsigned repeats;     /* so many crashes before that one came equally soon, in a row */
    unsigned unexplained; /* crashes as a suspect that have counted for no message */
    bool is_unproven;     /* the last crash has counted, although the message was not alone */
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
    uint64_t culprit; /* by rule 4; 0: none */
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
    ranges_destroy(&self->suspects.histories);
    ranges_destroy(&self->suspects.line);
    group_dues_release(&self->suspects.line_dues);
    self->suspects.pause = (struct group_pause){0};
    self->suspects.first_until_ms = 0;
    self->suspects.last_tries_ms = 0;
}

void suspects_forget(struct group *self, uint64_t first, uint64_t last)
{
    if (self->suspects.ranks != NULL) {
        ranges_clear_range(self->suspects.ranks, first, last);
        ranges_clear_range(self->suspects.histories, first, last);
        lineup_remove(self, first, last);
        if (ranges_count(self->suspects.ranks) == 0) {
            suspects_release(self);
        }
    }
}

/* --- histories --- */

/* Return the history of `at`. Lowers *last to where it changes. */
static struct history history_at(const struct group *self, uint64_t at, uint64_t *last)
{
    uint64_t value = group_value_at(self->suspects.histories, at, last);
    return (struct history){value >> 17, value >> 9 & UINT8_MAX, value >> 1 & UINT8_MAX, value & 1};
}

static void history_set(struct group *self, uint64_t first, uint64_t last, struct history history)
{
    ranges_set(self->suspects.histories, first, last,
               history.lasted_ms << 17 | min_u64(history.repeats, UINT8_MAX) << 9 |
                   min_u64(history.unexplained, UINT8_MAX) << 1 | history.is_unproven);
}

bool suspects_is_unproven(const struct group *self, uint64_t offset)
{
    return history_at(self, offset, &(uint64_t){offset}).is_unproven;
}

static bool keeps_order(const struct group *self)
{
    return self->keys != NULL || exclusive_is_strict(self);
}

/* Return over which time the next start of a suspect is spread. That time is much longer than the
 * difference up to which two crashes count as equally soon. It is short in a group that keeps an
 * order, because other messages may wait behind the suspect. */
static uint64_t spread_ms(const struct group *self, struct history history)
{
    if (keeps_order(self)) {
        return min_u64(SPREAD_MS_IN_ORDER, self->state.limits.isolate_ms / 2);
    }
    return min_u64(max_u64(SPREAD_PER_LASTED * history.lasted_ms, SPREAD_MS_MIN),
                   min_u64(self->state.limits.isolate_ms / 2, SPREAD_MS_MAX));
}

/* Add this crash to the history of a message that was begun at `begun_ms`. */
static struct history history_after(const struct group *self, struct history history,
                                    uint64_t begun_ms)
{
    uint64_t lasted_ms = self->now_ms - min_u64(begun_ms, self->now_ms) + 1;
    uint64_t apart_ms =
        max_u64(lasted_ms, history.lasted_ms) - min_u64(lasted_ms, history.lasted_ms);
    uint64_t tolerance_ms =
        max_u64(spread_ms(self, history) / SPREAD_PER_TOLERANCE, TOLERANCE_MS_MIN);
    bool repeats = history.lasted_ms != 0 && apart_ms <= tolerance_ms;
    return (struct history){lasted_ms, repeats ? history.repeats + 1 : 0, history.unexplained,
                            false};
}

/* Note how long each begun message of a crashed member has lasted. Return the only one that has
 * lasted equally long often enough, or 0. */
static uint64_t note_crash(struct group *self, const struct group_member *member)
{
    uint64_t culprit = 0;
    uint64_t candidates = 0;
    RANGE_EACH (begun, member->suspicion.begun) {
        for (uint64_t at = begun.first, last; at <= begun.last; at = last + 1) {
            last = begun.last;
            struct history history = history_after(self, history_at(self, at, &last), begun.value);
            if (group_value_at(self->suspects.ranks, at, &last) != RANK_SUSPECT) {
                history.repeats = 0; /* it has not started at a random time */
            }
            history_set(self, at, last, history);
            if (history.repeats >= REPEATS_NEEDED) {
                culprit = at;
                candidates += range_length(at, last);
            }
        }
    }
    return candidates == 1 ? culprit : 0;
}

/* --- judging --- */

static enum suspect_rank rank_after(const struct scene *scene, enum suspect_rank rank,
                                    bool is_begun)
{
    bool names_all = scene->member->identity != 0;
    if (!names_all) {
        return rank == RANK_CLEAR && !scene->held_one ? RANK_LOST : RANK_SUSPECT;
    }
    if (rank == RANK_CLEAR || !is_begun) {
        return rank == RANK_CLEAR ? RANK_LOST : rank;
    }
    return rank == RANK_LOST && !scene->began_one ? RANK_BEGUN : RANK_SUSPECT;
}

/* Has a message that was at work failed? Otherwise the crash may be noted as unexplained. */
static bool has_failed(const struct scene *scene, enum suspect_rank rank, uint64_t offset,
                       struct history *history)
{
    const struct group_member *member = scene->member;
    bool is_alone = scene->held_one && !member->suspicion.is_among_others;
    if (rank != RANK_SUSPECT) {
        return is_alone && member->identity == 0;
    }
    history->is_unproven =
        !is_alone &&
        (scene->culprit != 0 ? scene->culprit == offset : ++history->unexplained > UNEXPLAINED_MAX);
    return is_alone || history->is_unproven;
}

/* Plan how long the next suspect waits. If its process has other consumers, their suspects must
 * start at another time. Otherwise it only waits for a member with which it can be alone. */
static void pause_plan(struct group *self, const struct scene *scene, struct history history)
{
    struct group_pause pause = {.ends_early = !scene->member->suspicion.is_among_others};
    uint64_t isolate_ms = self->state.limits.isolate_ms;
    pause.length_ms = pause.ends_early ? isolate_ms - prng_below(&self->prng, isolate_ms / 2 + 1)
                                       : prng_below(&self->prng, spread_ms(self, history) + 1);
    self->suspects.pause = pause;
}

void losses_spread_starts(struct group *self, uint64_t offset)
{
    struct history history = history_at(self, offset, &(uint64_t){offset});
    if (history.repeats != 0) {
        self->suspects.pause.length_ms = prng_below(&self->prng, spread_ms(self, history) + 1);
    }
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

/* Take back [first, last], for which the crash counts. `rank` is the one before it. */
static void take_failed(struct group *self, const struct scene *scene, enum suspect_rank rank,
                        struct range run, bool dies)
{
    uint64_t wait_ms = 0;
    if (dies) {
        wait_ms = scene->loss != NULL ? RETURN_MS : 0;
    } else if (scene->is_lease && scene->held_one && suspects_are_isolated(self)) {
        wait_ms = turn_plan(self, scene->member, run.first);
    }
    if (rank == RANK_SUSPECT && !group_limits_failures(self)) { /* others must go first */
        group_do_nack(self, scene->member, &(struct group_nack){0}, run.first, run.last);
    } else if (wait_ms != 0) {
        group_delay(self, scene->member, true, run.first, run.last, self->clock_ms + wait_ms);
    } else {
        group_give_back(self, scene->member, run.first, run.last, true, scene->avoid);
    }
}

/* Judge the messages from `first` on that are alike, at most up to `last`. */
static void judge_alike(struct group *self, const struct scene *scene, uint64_t first,
                        uint64_t last)
{
    struct group_member *member = scene->member;
    bool counts_all = self->state.limits.on_crash == GROUP_CRASH_COUNT;
    enum suspect_rank rank = (enum suspect_rank) group_value_at(self->suspects.ranks, first, &last);
    bool is_begun = group_value_at(member->suspicion.begun, first, &last) != 0;
    struct history history = history_at(self, first, &last);
    bool dies;
    last = deaths_part(self, first, is_begun ? first : last, 1, &dies);
    /* A member without an identity names a message only if no other one waits behind it. */
    bool was_at_work =
        is_begun || !member->tells_busy || (member->identity == 0 && !scene->held_one);
    bool fails = counts_all || (was_at_work && has_failed(scene, rank, first, &history));
    enum suspect_rank new_rank = counts_all ? RANK_CLEAR : rank_after(scene, rank, is_begun);
    ranges_set(self->suspects.ranks, first, last, new_rank);
    history_set(self, first, last, history);
    if (scene->loss != NULL) {
        ranges_set(scene->loss->before, first, last, rank + (fails ? HAS_FAILED : 0U));
    }
    if (new_rank == RANK_SUSPECT && was_at_work) {
        pause_plan(self, scene, history);
    }
    if (fails) {
        take_failed(self, scene, rank, (struct range){first, last, 0}, dies);
    } else if (rank == RANK_SUSPECT && was_at_work && !scene->held_one &&
               !exclusive_is_strict(self)) { /* they must not meet in the same order again */
        group_delay(self, member, false, first, last,
                    self->clock_ms + 1 + prng_below(&self->prng, SHUFFLE_MS));
    } else {
        group_give_back(self, member, first, last, false, scene->avoid);
    }
}

static void ranks_ensure(struct group_suspects *suspects)
{
    if (suspects->ranks == NULL) {
        suspects->ranks = ranges_new();
        suspects->histories = ranges_new();
        suspects->line = ranges_new();
        suspects->line_dues.shift = GROUP_AVOID_BITS;
        list_init(&suspects->losses);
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
    };
    struct range held;
    /* Other groups of the member's process must draw other times. */
    prng_init(&self->prng, prng_below(&self->prng, UINT64_MAX) ^ member->identity);
    if (is_gone && suspicion->begun != NULL) { /* deadlines all come equally soon */
        ranks_ensure(suspects);
        scene.culprit = note_crash(self, member);
    }
    while (ranges_find_from(member->held, first, &held) && held.first <= last) {
        INVARIANT(suspects->ranks != NULL || scene.loss == NULL);
        ranks_ensure(suspects); /* also after a dead letter, if it had the last rank */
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

/* The loss was no crash, so it must not bring these messages nearer to rule 5. */
static void undo_unexplained(struct group *self, uint64_t first, uint64_t last)
{
    for (uint64_t at = first, end; at <= last; at = end + 1) {
        end = last;
        struct history history = history_at(self, at, &end);
        history.unexplained -= history.unexplained != 0;
        history_set(self, at, end, history);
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
        undo_unexplained(self, at, last);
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
