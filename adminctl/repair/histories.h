/* histories: finds where two replicas of a stream begin to have different records. After a disk has
 * had two histories, their logs may even have equal terms. But a record has its time from its
 * leader, in microseconds: replicas that agree on it have the same records up to there. Pure. */
#ifndef ADMINCTL_REPAIR_HISTORIES_H
#define ADMINCTL_REPAIR_HISTORIES_H

#include <stdbool.h>
#include <stdint.h>

#include "adminctl/repair/diagnosis.h"

/* The time of a record in a node's replica; 0: it cannot be read. If the record is a blank, *offset
 * becomes that of the next kept one. */
typedef uint64_t histories_time_fn(void *ud, uint32_t node, uint64_t *offset);

/* The lowest offset at which `other` may have a record that `kept` has not; UINT64_MAX: none. What
 * cannot be compared counts as different. Blanks are not compared. */
uint64_t histories_part(const struct node_answer *kept, const struct node_answer *other,
                        histories_time_fn *time_of, void *ud);

/* --- a stream and its copy in the object store --- */

enum history_likeness { HISTORY_UNKNOWN, HISTORY_EQUAL, HISTORY_OTHER };

/* An end is the offset after the last record. */
struct history_facts {
    uint64_t own_end;
    uint64_t saved_end;
    /* Of the records before the lower end. Unknown if one side has removed its record. */
    enum history_likeness last_common;
    bool own_is_empty;    /* the stream keeps no records */
    bool own_is_restored; /* all its records came from this copy's history */
    bool own_is_uploaded; /* that history has had all its records */
    bool saved_was_here;  /* the stream has had all records that the copy keeps */
};

enum history_verdict {
    HISTORY_SAME,
    HISTORY_AHEAD,  /* the stream has had all records of the copy, and may have more */
    HISTORY_BEHIND, /* the copy can replace the stream, and has more */
    HISTORY_DIVERGED,
};

/* What cannot be compared or proved counts as diverged. */
enum history_verdict histories_compare(const struct history_facts *facts);

#endif
