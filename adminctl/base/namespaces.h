/* namespaces: for commands that cover all namespaces, and the command `namespace`. Functions return
 * 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BASE_NAMESPACES_H
#define ADMINCTL_BASE_NAMESPACES_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Zeroed is empty. */
struct namespaces {
    struct namespace_item {
        char *name;
        uint64_t streams;
        bool hides_streams; /* the user's rules hide further ones */
    } * items;              /* sorted by name */
    size_t count;
    bool is_only_own; /* the user is no operator */
    size_t capacity;
};

/* For `what`, see ask. */
int namespaces_list(struct ctl *ctl, const char *what, struct namespaces *ret_all);
void namespaces_release(struct namespaces *self);

/* Add the cluster's numbers of streams and groups. For a person, a Kafka topic counts once. */
void namespaces_put_totals(struct ctl *ctl, struct output *out, const Railgun__NodeInfo *node);

/* Make a context like `ctl` that is connected in this namespace. NULL: use the connection of `ctl`.
 * The name is borrowed. Call namespaces_leave in any case. */
int namespaces_enter(struct ctl *ctl, const char *namespace_, struct ctl *ret_inside);
void namespaces_leave(const struct ctl *ctl, struct ctl *inside);

/* Call `visit` for each stream of each namespace, or only of that of --namespace. It gets a context
 * in the stream's namespace, and returns 0, or an exit code after printing the error. The walk goes
 * on unless several streams fail in a row. Returns 0 only if no stream failed or was left out. */
typedef int namespaces_stream_fn(void *ud, struct ctl *inside, const char *stream);
int namespaces_each_stream(struct ctl *ctl, namespaces_stream_fn *visit, void *ud);

/* Call `visit` for each item on all pages of a list, until it returns an exit code. */
typedef int namespaces_item_fn(void *ud, const Railgun__ListItem *item);
int namespaces_walk(struct ctl *ctl, const Railgun__List *request, const char *what,
                    namespaces_item_fn *visit, void *ud);

/* Append all items of a list to `out`, as one ListOk. */
int namespaces_fetch(struct ctl *ctl, const Railgun__List *request, const char *what,
                     struct buf *out);

/* Write "VERB stream 'NAME'" into `out`, with the namespace unless it is the default one. */
enum { NAMESPACES_WHAT_SIZE = 600 };
const char *namespaces_what(const struct ctl *ctl, const char *verb, const char *stream,
                            char out[NAMESPACES_WHAT_SIZE]);

#endif
