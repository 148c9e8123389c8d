/* group_dead: the dead letters of a group, as far as they are replicated. Part of group_state:
 * changes only when log entries are applied. A message is
 *
 *   dying      to be copied into the dead-letter stream
 *   dead       a dead letter: its copy is in the dead-letter stream
 *   reopened   a replayed dead letter: pending again, and its copy still exists
 *
 *              Dead                Buried                 replayed
 *   pending ─────────► dying ─────────────────► dead ────────────────► reopened
 *                        │ Buried, not found      │ dropped, too many
 *                        ▼                        ▼
 *                       gap                   forgotten
 *
 * `Dead` and `Buried` are log entries (log.proto). A reopened message is forgotten when it is
 * acknowledged. After another `Dead`, it is dying again.
 *
 * Dying and dead messages count as acknowledged. A message that dies again after a replay has a
 * higher `round`, and so its own ID in the dead-letter stream. A seek removes all of this above its
 * position: those messages count as never delivered. */
#ifndef LOGD_GROUP_DEAD_H
#define LOGD_GROUP_DEAD_H

#include "common/base/ranges.h"
#include "common/wire/log.view.h"

struct group_state;

enum {
    /* most ranges of dead letters; if there are more, the lowest sixteenth is forgotten */
    GROUP_DEAD_MAX = 100000,
    /* most bytes of texts in dead letters; above this, the lowest sixteenth is forgotten, too */
    GROUP_DEAD_TEXT_MAX = 4 << 20,
    GROUP_DEAD_ERROR_MAX = 256, /* bytes kept of an error text and of a consumer's name */
};

/* Messages [first, last] that became dead letters for the same reason. */
struct dead_letters {
    uint64_t first;
    uint64_t last;
    /* offset of the first copy in the dead-letter stream; 0: there are no copies. Dying messages
     * can only have copies from an earlier round */
    uint64_t dlq_first;
    uint64_t dlq_log_group; /* the log group of that stream; 0: unknown */
    uint32_t reason;        /* Dead.Reason */
    uint32_t failed;
    uint32_t attempts;
    uint32_t round; /* how often the message was a dead letter before */
    char *error;    /* NULL: none */
    char *consumer; /* NULL: none; kept only while dying */
};

/* Ranges in order of offset, without overlap. A zeroed struct is empty. */
struct dead_list {
    struct ranges *index; /* each value points to a struct dead_letters; NULL: the list is empty */
    size_t count;
    uint64_t total; /* messages in all ranges */
    size_t text_bytes;
};

void dead_list_release(struct dead_list *self);
/* Returns the first range that ends at or after `offset`, or NULL. */
const struct dead_letters *dead_list_from(const struct dead_list *self, uint64_t offset);
/* Visit the ranges that end at or after `offset`. The list must not change meanwhile. */
#define DEAD_LIST_EACH(letters, list, offset)                                                      \
    for (const struct dead_letters *letters = dead_list_from((list), (offset)); letters != NULL;   \
         letters = dead_list_from((list), letters->last + 1))
/* Returns the lowest offset; 0: the list is empty. */
uint64_t dead_list_lowest(const struct dead_list *self);
/* Returns the range that contains `offset`, or NULL. */
const struct dead_letters *dead_list_find(const struct dead_list *self, uint64_t offset);
/* How many offsets of [first, last] the list contains. */
uint64_t dead_list_count_in(const struct dead_list *self, uint64_t first, uint64_t last);
bool dead_list_invariant(const struct dead_list *self);

struct group_dead {
    struct dead_list dying;
    struct dead_list dead;
    struct dead_list reopened;
    /* not saved; only for the leader: */
    struct ranges *fresh;   /* reopened messages for group_take_reopened; NULL: none */
    struct ranges *decided; /* dying messages whose entry is not applied yet; NULL: none */
    uint64_t seeks;         /* seeks applied since the process started */
};

void group_dead_release(struct group_dead *self);

/* --- changes: messages that are not in the expected state are ignored --- */

/* Pending → dying. Uses first, last, reason, failed, attempts and the texts of `letters`. */
void group_state_die(struct group_state *self, const struct dead_letters *letters);
/* Dying → dead. With dlq_first 0 the messages are lost, which is counted as a gap. */
void group_state_moved(struct group_state *self, uint64_t first, uint64_t last, uint64_t dlq_first,
                       uint64_t dlq_log_group);
/* Dead → pending. The messages keep their number of attempts, and have no failures. */
void group_state_reopen(struct group_state *self, uint64_t first, uint64_t last);
/* Forget dead letters: they can no longer be replayed. */
void group_state_forget_dead(struct group_state *self, uint64_t first, uint64_t last);
/* group_state calls group_dead_acked when [first, last] was acknowledged, and group_dead_seek when
 * everything above `floor` counts as new. */
void group_dead_acked(struct group_dead *self, uint64_t first, uint64_t last);
void group_dead_seek(struct group_dead *self, uint64_t floor);

/* --- bytes --- */

void group_dead_encode(const struct group_dead *self, struct buf *out);
/* Apply the dead letters of a GroupState, or of an OfGroup; the latter is only checked if `self` is
 * NULL. Return 0 or ERR_BAD_FORMAT. */
int group_dead_decode(struct group_dead *self, const struct group_state_view *state);
int group_dead_apply(struct group_state *self, const struct entry_acks__of_group_view *acks);
/* Append a Dead as field `number`. */
void dead_letters_append(struct buf *out, uint32_t number, const struct dead_letters *letters);

bool group_dead_invariant(const struct group_state *self);

#endif
