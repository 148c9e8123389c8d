/* definitions: a file that RabbitMQ has exported, and its parts that are refused or skipped. */
#ifndef ADMINCTL_AMQP_DEFINITIONS_H
#define ADMINCTL_AMQP_DEFINITIONS_H

#include <jansson.h>

#include "common/base/buf.h"
#include "common/base/hash.h"

#include "adminctl/base/options.h"

struct definitions {
    const char *path;
    json_t *root;
    /* For each vhost's name, an object like `root` with the items of that vhost. Its own entry is
     * in `vhosts`, if the file has one. */
    json_t *by_vhost;
    const char *home; /* the namespace of the vhost "/" */
    const struct option_texts *skips;
    bool is_skip_used[OPTION_TEXTS_MAX];
    size_t refusals;
};

/* Read `path`, and check the types of the fields. Items without a vhost go to the one that they
 * were exported from, or to "/" if `has_namespace`. Returns 0, or an exit code after printing the
 * error. */
int definitions_load(struct definitions *self, bool has_namespace);
void definitions_release(struct definitions *self);
/* Append the namespace of a vhost, and return all of `out`. */
const char *definitions_namespace(const struct definitions *self, const char *vhost,
                                  struct buf *out);

/* What --skip names: KIND:NAME, or KIND:NAME@VHOST. */
struct part {
    const char *kind;
    const char *name;
    const char *vhost; /* NULL: it belongs to none */
};
bool definitions_skip(struct definitions *self, struct part part);
/* Unless the part is skipped, count it, and print the reason with the option that skips it. */
__attribute__((format(printf, 3, 4))) void
definitions_refuse(struct definitions *self, struct part part, const char *format, ...);

/* --- items --- */

const json_t *item_next(const json_t *list, size_t *cursor);
#define ITEM_EACH(item, of, section)                                                               \
    WALK_EACH (const json_t, item, item_next, json_object_get((of), (section)))
/* "" if it is absent. */
const char *item_text(const json_t *item, const char *field);
bool item_flag(const json_t *item, const char *field, bool usual);
/* Append an object as a table of AMQP, and return all of `out`. */
struct span item_table(const json_t *item, const char *field, struct buf *out);

#endif
