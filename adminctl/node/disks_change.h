/* disks_change: adds folders to a machine's list, replaces their disks, and forgets them. */
#ifndef ADMINCTL_NODE_DISKS_CHANGE_H
#define ADMINCTL_NODE_DISKS_CHANGE_H

#include "adminctl/base/options.h"
#include "adminctl/node/disks.h"

struct disks_wish {
    struct option_texts add; /* a folder that is in the list already stays as it is */
    struct option_texts replace;
    struct option_texts forget;
    uint64_t port;     /* where the search for a block of ports begins; 0: the default */
    bool has_services; /* --systemd */
};

static inline bool disks_wish_changes(const struct disks_wish *self)
{
    return self->add.count + self->replace.count + self->forget.count != 0;
}

/* Returns 0, or an exit code after printing what is wrong with the paths. Writes nothing. */
int disks_wish_check(const struct disks_wish *self, const char *dir);

/* Begin a list with the first node, and mark its folder. `machine` may be NULL. Returns 0, or an
 * exit code after printing the error. */
int disks_begin(struct disks *self, const char *dir, const char *machine);
/* Mark the folders, and change the list, which disks_look has seen and the caller then saves.
 * Prints each refusal, and goes on with the next folder. Returns the exit code of the last one. */
int disks_change(struct disks *self, const struct disks_wish *wish);

#endif
