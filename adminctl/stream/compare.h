/* compare: finds out whether the replicas of a stream have the same records. Gets from all replicas
 * the checksum of the same small part, compares them, and goes on with the next part. The caller's
 * functions (struct compare_events) ask the nodes and receive the findings. */
#ifndef ADMINCTL_STREAM_COMPARE_H
#define ADMINCTL_STREAM_COMPARE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { COMPARE_REPLICAS_MAX = 16 };

enum compare_state {
    COMPARE_OK,        /* the records were read, and are the same as in the other replicas */
    COMPARE_BEHIND,    /* the replica does not have these records yet */
    COMPARE_DOWN,      /* the node does not answer */
    COMPARE_DAMAGED,   /* the records cannot be read */
    COMPARE_DIFFERENT, /* the first record differs; those after it were not compared */
};

/* What a replica says about the records [first, next). */
struct compare_part {
    uint64_t first;    /* above the one asked for, if the records before it were removed */
    uint64_t next;     /* equal to `first` if the replica has no records there yet */
    uint32_t checksum; /* 0: the replica has left these records to the object store */
    bool is_damaged;
    bool is_unusable; /* the replica is not in use, because its log is damaged */
    uint32_t removed; /* checksum of the removed offsets, which `checksum` leaves out */
    uint64_t applied_index;
};

struct compare_events {
    /* Ask a replica for the first part of [first, before). Returns 0; 1 if its node does not
     * answer; or a negative number, which ends the comparison. */
    int (*ask)(void *ud, uint32_t node, uint64_t first, uint64_t before,
               struct compare_part *ret_part);
    /* Wait a moment, because a replica lags. */
    void (*wait)(void *ud);
    /* The state of the records from `first` to `last` in a replica. `last` is below `first` if the
     * stream is empty. */
    void (*found)(void *ud, uint32_t node, enum compare_state state, uint64_t first, uint64_t last);
    /* All records below this offset are compared. */
    void (*progress)(void *ud, uint64_t next);
    void *ud;
};

/* Compare the records [first, end). Put the node that leads the stream first: if there is no
 * majority, the others are compared with it. Returns 0 or the negative number of `ask`. */
int compare_replicas(const struct compare_events *events, const uint32_t *nodes, size_t count,
                     uint64_t first, uint64_t end);

#endif
