/* things: what the words of a command line name, and which such things exist. Completion offers
 * them, and errors suggest them. */
#ifndef ADMINCTL_BASE_THINGS_H
#define ADMINCTL_BASE_THINGS_H

#include "adminctl/base/command.h"

/* A stream comes before what belongs to it. */
enum thing {
    THING_NONE,
    THING_STREAM,
    THING_DELETED_STREAM,
    THING_GROUP,
    THING_PUSH,
    THING_EXCHANGE,
    THING_MIRROR,
    THING_USER,
    THING_NODE,
    THING_MACHINE,
    THING_NAMESPACE,
    THING_KEY,
    THING_TIMER,
    THING_ROLE,
    THING_CONTEXT,
    THING_CONNECTION,
};

/* The placeholder of an argument in the usage, such as "STREAM" or "NODE|--local". Empty: the
 * command has no such argument. */
struct span things_placeholder(const struct command *row, int index);
enum thing things_of_argument(const struct command *row, int index);
/* `row` may be NULL. */
enum thing things_of_option(const struct command *row, const struct option_spec *spec);

struct things_search {
    enum thing thing;
    const char *prefix;     /* names that begin otherwise may be left out */
    const char *stream;     /* of groups, pushes, keys and timers */
    const char *namespace_; /* NULL: that of the connection */
    uint64_t until_ms;      /* by ctl_now_ms; a long list ends then */
    bool is_for_typing;     /* Kafka's own names, and a topic without its partitions */
    /* `about` may be NULL. */
    void (*visit)(void *ud, const char *name, const char *about);
    void *ud;
};
/* Connects if necessary; `ctl` must be quiet. Returns whether all names were visited. */
bool things_list(struct ctl *ctl, const struct things_search *search);

#endif
