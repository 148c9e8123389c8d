/* member: what `consume` and `pipe` share. Their options for a group, joining and leaving it, and
 * taking its messages. */
#ifndef ADMINCTL_MESSAGES_MEMBER_H
#define ADMINCTL_MESSAGES_MEMBER_H

#include <stdatomic.h>

#include "common/base/buf.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "adminctl/base/position.h"

struct member {
    struct ctl *ctl;
    const char *verb; /* the command's name, for messages */

    /* set by MEMBER_OPTIONS */
    const char *group;
    const char *from;
    const char *mode;
    const char *order;
    const char *filter;
    unsigned on_gap; /* enum rg_on_gap */
    uint64_t count;  /* UINT64_MAX: no limit */
    uint64_t idle_ms;
    uint64_t max_work_ms;
    uint64_t rate;
    uint64_t prefetch;
    uint64_t priority;
    struct rg_consume_options options;
    const uint8_t *stream_id; /* NULL: any */
    const char *command;      /* NULL: none */
    uint64_t concurrency;     /* of commands; 0: one at a time */

    /* set by member_join */
    const char *stream; /* as the library calls it: a whole topic, a partition, or a plain stream */
    struct rg_consumer *consumer;
    int wakeup;           /* an eventfd: a message may have come. Only with a command */
    uint64_t dead_before; /* only with --idle: the group's dead letters */

    /* set by the library's thread */
    uint64_t last_event; /* a hash of its text */
    _Atomic bool is_down;
    _Atomic bool is_paused;
    _Atomic int closed_code;  /* why the server ended the consumer */
    _Atomic bool has_skipped; /* damaged records */

    /* set by the caller, for member_report */
    bool was_idle;   /* it ends because of --idle */
    bool has_failed; /* the work on some message, at least once */
    bool needs_all;  /* a dead letter is work that is left undone, too */

    /* set by member_leave */
    int obstacle; /* an rg_err that says why no messages came; 0: none */

    /* set by member_describe */
    bool is_ordered; /* the group has strict order, so a message that fails holds up the others */
    bool is_exclusive;
    bool has_backoff;
    bool lacks_dead_letters;
};

/* Entries for a table of options. */
/* clang-format off */
#define MEMBER_OPTIONS(self)                                                                       \
    {"group", 'g', OPTION_TEXT, &(self)->group, "GROUP",                                           \
     "the group to join; it is created if it does not exist"},                                     \
    {"name", 0, OPTION_TEXT, &(self)->options.consumer, "TEXT",                                    \
     "name of this consumer, shown by `group info`"},                                              \
    {"from", 0, OPTION_TEXT, &(self)->from, "WHERE",                                               \
     "where a new group starts (default: first): " POSITION_HELP},                               \
    {"on-gap", 0, OPTION_CHOICE, &(self)->on_gap, "error|first|latest",                            \
     "what to do if that offset was removed (default: error)"},                                    \
    {"count", 'n', OPTION_NUMBER, &(self)->count, "N", "end after N acknowledged messages"},       \
    {"idle", 0, OPTION_DURATION, &(self)->idle_ms, "TIME", "end after TIME without a message"},    \
    {"max-work", 0, OPTION_DURATION, &(self)->max_work_ms, "TIME",                                 \
     "time limit for one message: it fails, and its command is killed with all its children "      \
     "(default: none)"},                                                                           \
    {"rate", 'r', OPTION_NUMBER, &(self)->rate, "N", "at most N messages a second"},               \
    {"prefetch", 0, OPTION_NUMBER, &(self)->prefetch, "N",                                         \
     "messages to fetch ahead (default: about a second of work; in an exclusive group 4096, "      \
     "or 1 with --exec)"},                                                                         \
    {"mode", 0, OPTION_TEXT, &(self)->mode, "MODE",                                                \
     "shared (default), exclusive or keyed; a group that exists must have this mode"},             \
    {"order", 0, OPTION_TEXT, &(self)->order, "ORDER",                                             \
     "order of an exclusive group: strict (default) or relaxed"},                                  \
    {"filter", 0, OPTION_TEXT, &(self)->filter, "MATCHERS",                                        \
     "only records whose keys match, such as 'eu.*.paid,us.#'; a group that exists must have "     \
     "this filter"},                                                                               \
    {"strict", 0, OPTION_FLAG, &(self)->options.strict, NULL,                                      \
     "not needed: a group with another mode is always refused"}          ,                         \
    {"priority", 0, OPTION_NUMBER, &(self)->priority, "N",                                         \
     "exclusive groups: the waiting consumer with the highest priority is next (default 0)"}
/* clang-format on */

/* Check the options. Returns 0, or another exit code after printing the error. */
int member_check(struct member *self);
/* Join the group in the chosen partitions; the client must be connected. `flags`: as for
 * rg_consume_with. Returns 0, or another exit code after printing the error. */
int member_join(struct member *self, unsigned flags);
/* The partition and the offset that people know for the offset of a message. */
struct rg_place member_place(const struct member *self, uint64_t position);
/* Read the group's configuration. Errors are ignored. */
void member_describe(struct member *self);
/* When to deliver a message again after its command has failed, unless the user says so: the
 * group's back-off, or else a delay that doubles with each attempt. */
uint64_t member_retry_ms(const struct member *self, const struct rg_record *record);
/* Leave the group. If `result` is 0, first give back all messages that were not taken, and wait
 * until the acknowledgements are durable. */
void member_leave(struct member *self, int result);
/* Print why the consumer ended if `result` is an error, or what work is left undone. Returns an
 * exit code. */
int member_report(struct member *self, int result);

#endif
