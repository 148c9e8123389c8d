/* group_dead: changes the replicated lists of dead letters, and reads and writes them as bytes.
 * Must stay deterministic: only log entries decide. Bytes are checked like untrusted input. */
#include "logd/group/dead.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "logd/group/dead_list.h"
#include "logd/group/rules.h"
#include "logd/group/state.h"

void group_dead_release(struct group_dead *self)
{
    dead_list_release(&self->dying);
    dead_list_release(&self->dead);
    dead_list_release(&self->reopened);
    ranges_destroy(&self->fresh);
    ranges_destroy(&self->decided);
}

/* --- changes --- */

/* The first range in [at, last] that is not acknowledged. */
static bool next_pending(const struct group_state *self, uint64_t at, uint64_t last,
                         struct range *ret_run)
{
    at = at > self->floor ? at : self->floor + 1;
    struct range acked;
    while (at <= last && ranges_find_from(self->acked, at, &acked) && acked.first <= at) {
        at = acked.last + 1;
    }
    if (at > last) {
        return false;
    }
    *ret_run = (struct range){.first = at, .last = last};
    if (ranges_find_from(self->acked, at, &acked) && acked.first <= last) {
        ret_run->last = acked.first - 1;
    }
    return true;
}

/* Mark a pending range as dying. Replayed dead letters in this range keep the offsets of their
 * copies. */
static void die_run(struct group_state *self, const struct dead_letters *letters, uint64_t first,
                    uint64_t last)
{
    struct group_dead *dead = &self->dead;
    struct dead_list again = {0};
    struct dead_letters part = *letters;
    dead_list_cut(&dead->reopened, first, last, &again);
    uint64_t at = first;
    const struct dead_letters *before = NULL;
    do {
        before = dead_list_from(&again, at);
        uint64_t until = before != NULL ? before->first - 1 : last;
        if (at <= until) {
            part.first = at;
            part.last = until;
            part.dlq_first = 0;
            part.dlq_log_group = 0;
            part.round = 0;
            dead_list_put(&dead->dying, &part);
        }
        if (before != NULL) {
            part.first = before->first;
            part.last = before->last;
            part.dlq_first = before->dlq_first;
            part.dlq_log_group = before->dlq_log_group;
            part.round = before->round + 1;
            dead_list_put(&dead->dying, &part);
            at = before->last + 1;
        }
    } while (before != NULL);
    dead_list_release(&again);
}

void group_state_die(struct group_state *self, const struct dead_letters *letters)
{
    struct range run;
    uint64_t at = letters->first;
    if (self->dead.decided != NULL) {
        ranges_clear_range(self->dead.decided, letters->first, letters->last);
    }
    while (next_pending(self, at, letters->last, &run)) {
        die_run(self, letters, run.first, run.last);
        group_state_ack(self, run.first, run.last);
        at = run.last + 1;
    }
}

static void dead_bound(struct dead_list *dead)
{
    if (dead->count > GROUP_DEAD_MAX || dead->text_bytes > GROUP_DEAD_TEXT_MAX) {
        dead_list_remove_lowest(dead, dead->count / 16 + 1);
    }
}

void group_state_moved(struct group_state *self, uint64_t first, uint64_t last, uint64_t dlq_first,
                       uint64_t dlq_log_group)
{
    struct dead_list cut = {0};
    dead_list_cut(&self->dead.dying, first, last, &cut);
    DEAD_LIST_EACH (moved, &cut, 0) {
        struct dead_letters letters = *moved;
        if (dlq_first == 0) {
            self->gap_records += letters.last - letters.first + 1;
            continue;
        }
        letters.dlq_first = dlq_first + (letters.first - first);
        letters.dlq_log_group = dlq_log_group;
        letters.consumer = NULL;
        if ((group_rules(&self->limits, NULL) & RULE_FORGETS_DEAD) == 0) {
            dead_list_put(&self->dead.dead, &letters);
        }
    }
    dead_list_release(&cut);
    dead_bound(&self->dead.dead);
}

void group_state_reopen(struct group_state *self, uint64_t first, uint64_t last)
{
    struct group_dead *dead = &self->dead;
    struct dead_list cut = {0};
    dead_list_cut(&dead->dead, first, last, &cut);
    DEAD_LIST_EACH (letters, &cut, 0) {
        group_state_uncover(self, letters->first, letters->last);
        dead_list_put(&dead->reopened, letters);
        group_state_try(self, letters->first, letters->last,
                        (struct group_tries){.attempt = letters->attempts});
        if (dead->fresh == NULL) {
            dead->fresh = ranges_new();
        }
        ranges_set(dead->fresh, letters->first, letters->last, 0);
    }
    dead_list_release(&cut);
}

void group_state_forget_dead(struct group_state *self, uint64_t first, uint64_t last)
{
    dead_list_cut(&self->dead.dead, first, last, NULL);
}

void group_dead_acked(struct group_dead *self, uint64_t first, uint64_t last)
{
    if (self->reopened.count > 0) {
        dead_list_cut(&self->reopened, first, last, NULL);
    }
}

void group_dead_seek(struct group_dead *self, uint64_t floor)
{
    dead_list_cut(&self->dying, floor + 1, UINT64_MAX, NULL);
    dead_list_cut(&self->dead, floor + 1, UINT64_MAX, NULL);
    dead_list_release(&self->reopened);
    ranges_destroy(&self->fresh);
    self->seeks++;
}

/* --- bytes --- */

void dead_letters_append(struct buf *out, uint32_t number, const struct dead_letters *letters)
{
    size_t dead = pb_begin(out, number);
    VIEW_WRITE(out, dead, WITH(first, letters->first), WITH(last, letters->last),
               .reason = letters->reason, .failed = letters->failed, .attempts = letters->attempts,
               .has_last_error = letters->error != NULL,
               .last_error = span_or_empty(letters->error),
               .has_consumer = letters->consumer != NULL,
               .consumer = span_or_empty(letters->consumer), .round = letters->round,
               .copy_first = letters->dlq_first, .copy_log_group = letters->dlq_log_group);
    pb_end(out, dead);
}

static void append_moved(struct buf *out, uint32_t number, const struct dead_list *list)
{
    DEAD_LIST_EACH (letters, list, 0) {
        size_t buried = pb_begin(out, number);
        VIEW_WRITE(out, buried, WITH(first, letters->first), WITH(last, letters->last),
                   .dlq_first = letters->dlq_first, .reason = letters->reason,
                   .failed = letters->failed, .attempts = letters->attempts,
                   .has_last_error = letters->error != NULL,
                   .last_error = span_or_empty(letters->error), .round = letters->round,
                   .dlq_log_group = letters->dlq_log_group);
        pb_end(out, buried);
    }
}

void group_dead_encode(const struct group_dead *self, struct buf *out)
{
    DEAD_LIST_EACH (letters, &self->dying, 0) {
        dead_letters_append(out, GROUP_STATE__DYING, letters);
    }
    append_moved(out, GROUP_STATE__DEAD, &self->dead);
    append_moved(out, GROUP_STATE__REOPENED, &self->reopened);
}

/* Copy a text, cut to the length that is kept; the caller frees it. */
static int text_read(struct span bytes, char **text)
{
    if (!pb_is_text(bytes)) {
        return ERR_BAD_FORMAT;
    }
    if (bytes.size > GROUP_DEAD_ERROR_MAX) {
        bytes.size = GROUP_DEAD_ERROR_MAX;
        while (bytes.size > 0 && (bytes.data[bytes.size] & 0xc0) == 0x80) {
            bytes.size--; /* do not cut inside a UTF-8 character */
        }
    }
    if (bytes.size > 0) {
        *text = mem_text(bytes.data, bytes.size);
    }
    return 0;
}

static int dead_read(struct span bytes, struct dead_letters *letters, struct span *error,
                     struct span *consumer)
{
    struct dead_view view;
    int result = dead_view_read(bytes, &view);
    *letters = (struct dead_letters){.first = view.first,
                                     .last = view.last,
                                     .reason = view.reason,
                                     .failed = view.failed,
                                     .attempts = view.attempts,
                                     .round = view.round,
                                     .dlq_first = view.copy_first,
                                     .dlq_log_group = view.copy_log_group};
    *error = view.last_error;
    *consumer = view.consumer;
    return result;
}

static int buried_read(struct span bytes, struct dead_letters *letters, struct span *error)
{
    struct buried_view view;
    int result = buried_view_read(bytes, &view);
    *letters = (struct dead_letters){.first = view.first,
                                     .last = view.last,
                                     .reason = view.reason,
                                     .failed = view.failed,
                                     .attempts = view.attempts,
                                     .round = view.round,
                                     .dlq_first = view.dlq_first,
                                     .dlq_log_group = view.dlq_log_group};
    *error = view.last_error;
    return result;
}

/* Read a Dead, a Buried or an OffsetRange. The caller frees the texts of *ret_letters. */
static int letters_read(struct span bytes, bool is_buried, struct dead_letters *ret_letters)
{
    struct dead_letters letters = {0};
    struct span text = {0};
    struct span consumer = {0};
    int error = is_buried ? buried_read(bytes, &letters, &text)
                          : dead_read(bytes, &letters, &text, &consumer);
    if (error != 0 || letters.first == 0 || letters.first > letters.last ||
        letters.last > GROUP_OFFSET_MAX || letters.dlq_first > GROUP_OFFSET_MAX ||
        text_read(text, &letters.error) != 0 || text_read(consumer, &letters.consumer) != 0) {
        dead_letters_release(&letters);
        return ERR_BAD_FORMAT;
    }
    *ret_letters = letters;
    return 0;
}

static int list_decode(struct dead_list *list, struct view_list items, bool is_buried)
{
    for (struct span item; view_next_bytes(&items, &item);) {
        __attribute__((cleanup(dead_letters_release))) struct dead_letters letters = {0};
        if (letters_read(item, is_buried, &letters) != 0 ||
            dead_list_count_in(list, letters.first, letters.last) > 0) {
            return ERR_BAD_FORMAT;
        }
        dead_list_put(list, &letters);
    }
    return 0;
}

int group_dead_decode(struct group_dead *self, const struct group_state_view *state)
{
    int error = list_decode(&self->dying, state->dying, false);
    error = error == 0 ? list_decode(&self->dead, state->dead, true) : error;
    return error == 0 ? list_decode(&self->reopened, state->reopened, true) : error;
}

static int letters_apply(struct group_state *self, uint32_t number, struct span bytes)
{
    struct dead_letters letters;
    /* an OffsetRange can be read as a Buried: `first` and `last` have the same numbers in both */
    int error = letters_read(bytes, number != ENTRY_ACKS__OF_GROUP__DEAD, &letters);
    if (error != 0) {
        return error;
    }
    if (self != NULL) {
        switch (number) {
        case ENTRY_ACKS__OF_GROUP__DEAD:
            group_state_die(self, &letters);
            break;
        case ENTRY_ACKS__OF_GROUP__BURIED:
            group_state_moved(self, letters.first, letters.last, letters.dlq_first,
                              letters.dlq_log_group);
            break;
        case ENTRY_ACKS__OF_GROUP__REPLAYED:
            group_state_reopen(self, letters.first, letters.last);
            break;
        default:
            group_state_forget_dead(self, letters.first, letters.last);
            break;
        }
    }
    dead_letters_release(&letters);
    return 0;
}

int group_dead_apply(struct group_state *self, const struct entry_acks__of_group_view *acks)
{
    struct view_list lists[] = {acks->dead, acks->buried, acks->replayed, acks->dropped};
    int error = 0;
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        for (struct span item; error == 0 && view_next_bytes(&lists[i], &item);) {
            error = letters_apply(self, lists[i].number, item);
        }
    }
    return error;
}

/* --- checks --- */

static bool all_settled(const struct group_state *self, const struct dead_list *list,
                        bool is_settled)
{
    DEAD_LIST_EACH (letters, list, 0) {
        struct range run;
        bool is_pending = next_pending(self, letters->first, letters->last, &run);
        bool is_whole = is_pending && run.first == letters->first && run.last == letters->last;
        if (is_settled ? is_pending : !is_whole) {
            return false;
        }
    }
    return true;
}

bool group_dead_invariant(const struct group_state *self)
{
    const struct group_dead *dead = &self->dead;
    DEAD_LIST_EACH (letters, &dead->dying, 0) {
        if (dead_list_count_in(&dead->dead, letters->first, letters->last) > 0) {
            return false;
        }
    }
    return dead_list_invariant(&dead->dying) && dead_list_invariant(&dead->dead) &&
           dead_list_invariant(&dead->reopened) && all_settled(self, &dead->dying, true) &&
           all_settled(self, &dead->dead, true) && all_settled(self, &dead->reopened, false);
}
