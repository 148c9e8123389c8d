/* ownership: does the object store belong to this cluster? Only then may objects be stored and
 * deleted there. Pure.
 *
 * The object `owner` has the cluster's ID, a random mark and a number. The raftd that leads the
 * catalogue reads it again and again. If it finds what it wrote, it writes the next number. The
 * object also says how long that takes; in earlier releases, it does not.
 *
 * A copy of the data directories has the same ID and mark, but does not know the numbers. If they
 * change, the original is running, and the copy gives up its mark for good. If they stay the same
 * for five such intervals, only this cluster is running. Then it writes a new mark, which older
 * copies do not know.
 *
 * A snapshot of running nodes also has the mark, and its original may be gone. So at level 7 the
 * number begins with a count, which the nodes save on their disks. After a crash, the store has no
 * higher count than the disks, except for the last one. If it has, the disks are an old copy. */
#ifndef RAFTD_STORE_OWNERSHIP_H
#define RAFTD_STORE_OWNERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/uuid.h"

enum {
    OWNER_TEXT = 80,
    OWNER_LOOKS = 5, /* so often, an unknown number must be found again */
    OWNER_TERM = 3,  /* after so many intervals without a successful look, nobody may go on */
    OWNER_COUNTS_AHEAD =
        2, /* a store that is so many counts ahead of the disks proves an old copy */
};

/* The marks of this cluster are in its settings, before they are in the store. */
struct ownership_marks {
    struct uuid cluster;
    uint64_t mark;
    uint64_t old; /* the store may still have it; 0: none */
};

enum ownership_state {
    OWNER_UNKNOWN, /* not sure yet */
    OWNER_THIS,
    OWNER_OTHER, /* only an operator can change that */
};

/* Zeroed, except for the first fields: this node has just started. */
struct ownership {
    uint64_t look_ms;         /* between two looks of this node; 0: not said */
    uint64_t usual_ms;        /* the same of a writer that does not say it */
    char resumed[OWNER_TEXT]; /* `seen` and `looks` before the restart */
    unsigned resumed_looks;
    uint64_t count; /* the highest one that this node knows; 0: none */
    /* The count proves nothing: it was lost, or the disks are marked and a repair compares them. */
    bool adopts_count;
    bool is_behind; /* the disks are an old copy that nobody has marked */
    enum ownership_state state;
    bool takes; /* an operator wants this store, whatever is there */
    /* What was there at the take-over. A late write of that cluster does not undo it. */
    char displaced[OWNER_TEXT];
    char written[OWNER_TEXT];
    char before[OWNER_TEXT]; /* is still there if writing failed */
    char seen[OWNER_TEXT];   /* an unknown number */
    bool has_seen;
    unsigned looks;
    unsigned changes;
};

/* What to do after a look. */
enum ownership_step {
    OWNER_WAIT,
    OWNER_WRITE,    /* write ownership_next */
    OWNER_AGAIN,    /* the last write has failed: write the same text again */
    OWNER_CONTINUE, /* choose a new mark, keep the store's as the old one, then write */
    OWNER_GIVE_UP,  /* choose a new mark, forget the old one, and write nothing */
};

/* Has this cluster written the text, as far as its marks tell? */
bool ownership_has_mark(const struct ownership_marks *marks, const char *text);

/* For OWNER_CONTINUE: the mark that the store has. After a failed write, it is the old one. */
uint64_t ownership_mark_to_keep(const struct ownership *self, const struct ownership_marks *marks);

/* The time between two looks of the node that has written the text. */
uint64_t ownership_interval_ms(const struct ownership *self, const char *text);

/* Is this a text that no cluster has written? It lacks an ID or a mark, or it is the last one of
 * this cluster, cut short or with a few other bytes. Two random numbers differ in more. */
bool ownership_is_damaged(const struct ownership *self, const char *found);

/* `found` is the content of the object; "": there is none. */
enum ownership_step ownership_look(struct ownership *self, const struct ownership_marks *marks,
                                   const char *found);
/* Did the last look find what was written last? */
bool ownership_is_confirmed(const struct ownership *self, const char *found);

/* The text to write now, with a new number. Raise `count` before, but only if a majority of the
 * nodes has saved the present one. */
const char *ownership_next(struct ownership *self, const struct ownership_marks *marks,
                           uint64_t number);
/* Another node of this cluster, which leads, is about to write this text. */
void ownership_follow(struct ownership *self, const char *text);
/* Does a node that follows see the same store? If not, it is a folder that the nodes do not
 * share. */
bool ownership_is_followed(const struct ownership *self, const char *found);

#endif
