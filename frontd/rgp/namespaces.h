/* namespaces: finds the namespaces that are in use. The catalogue has no list of them: a namespace
 * exists as soon as something belongs to it. */
#ifndef FRONTD_RGP_NAMESPACES_H
#define FRONTD_RGP_NAMESPACES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct session;

struct namespace_use {
    char *name;
    uint64_t streams; /* those that the client may see, and their groups */
    uint64_t groups;
    uint64_t exchanges;
    uint64_t users;
    bool hides_streams; /* it has others, too */
};

/* Zeroed is empty. */
struct namespaces {
    struct namespace_use **items; /* sorted by name */
    size_t count;
};

/* Find the namespaces that this client may use: for an operator the default one, and all that have
 * a stream (deleted or not), an exchange, a user or a quota; for others only their own. */
void namespaces_find(struct namespaces *self, const struct session *session);
void namespaces_release(struct namespaces *self);

#endif
