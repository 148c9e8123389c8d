/* amqp_definitions: RabbitMQ's definitions in JSON, for `adminctl amqp import` and the management
 * API. amqp_import.h and common/access/amqp_users.h turn them into requests, and tell their caller
 * through `definitions_events`. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_DEFINITIONS_H
#define COMMON_GATEWAYS_AMQP_DEFINITIONS_H

#include <jansson.h>

#include "common/base/buf.h"
#include "common/base/hash.h"

/* One thing in the definitions. */
struct part {
    const char *kind;
    const char *name;
    const char *vhost; /* NULL: it belongs to none */
};

enum import_action { IMPORT_KEEP, IMPORT_CREATE, IMPORT_UPDATE };

struct definitions_events {
    /* Take a packed EnsureAll for a vhost, or a packed Access if `vhost` is NULL. Send the requests
     * in their order, and none if any part is refused. */
    void (*add)(void *ud, const char *vhost, struct span request);
    /* The part cannot be translated. */
    void (*refuse)(void *ud, struct part part, const char *reason);
    /* The others may be NULL. */
    bool (*skips)(void *ud, struct part part);
    void (*note)(void *ud, struct part part, enum import_action action);
    void (*remark)(void *ud, const char *text); /* something harmless is left out */
    /* Plan an item of "users" that exists already, or has no vhost. `permissions` has its items by
     * namespace, or is NULL. Without this event, such a user is neither changed nor created. */
    void (*other_user)(void *ud, const json_t *item, json_t *permissions);
};

/* The caller sets the first five members. */
struct definitions {
    const char *title; /* for errors, such as the file's path */
    const char *home;  /* the namespace of the vhost "/" */
    const struct definitions_events *events;
    void *ud;
    /* Follow the management API, which cannot skip. New users belong to `home`. A right to bind
     * queues that would also allow publishing is left out, instead of refused. */
    bool is_from_api;
    json_t *root;
    /* For each vhost's name, an object like `root` with the items of that vhost. Its own entry is
     * in `vhosts`, if the file has one. */
    json_t *by_vhost;
    size_t refusals;
};

/* If these two return false, they have appended a reason. The first sets `root`. */
bool definitions_parse(struct definitions *self, struct span text, struct buf *problem);
/* Check the types of the fields in `root`, and set `by_vhost`. Items without a vhost go to `vhost`.
 * If that is NULL, they go to the vhost that they were exported from, or to "/". */
bool definitions_sort(struct definitions *self, const char *vhost, struct buf *problem);
void definitions_release(struct definitions *self);
/* Append the namespace of a vhost, and return all of `out`. */
const char *definitions_namespace(const struct definitions *self, const char *vhost,
                                  struct buf *out);
/* Is this member of `by_vhost` to be imported? If not, it is skipped or refused. */
bool definitions_take_vhost(struct definitions *self, const char *vhost);

/* These call the events. A part that is skipped is not refused. */
bool definitions_skip(const struct definitions *self, struct part part);
__attribute__((format(printf, 3, 4))) void
definitions_refuse(struct definitions *self, struct part part, const char *format, ...);
void definitions_note(const struct definitions *self, struct part part, enum import_action action);
void definitions_remark(const struct definitions *self, const char *text);

/* --- items --- */

const json_t *item_next(const json_t *list, size_t *cursor);
#define ITEM_EACH(item, of, section)                                                               \
    WALK_EACH (const json_t, item, item_next, json_object_get((of), (section)))
/* "" if it is absent. */
const char *item_text(const json_t *item, const char *field);
bool item_flag(const json_t *item, const char *field, bool usual);
/* Append a checked object as a table of AMQP, and return all of `out`. */
struct span item_table(const json_t *item, const char *field, struct buf *out);
/* Check these fields, whose names are separated by spaces. Each name has one type everywhere. If
 * the result is false, a reason was appended. */
bool item_check(const json_t *item, const char *needed, const char *optional, struct buf *problem);

#endif
