/* names: the names that clients gave to response streams. In a namespace, each name belongs to one
 * request of one frontd. Names that a frontd registered before its floor are dead (see table.h).
 * @thread loop */
#ifndef ROUTERD_NAMES_H
#define ROUTERD_NAMES_H

#include "common/base/span.h"

#include "routerd/table.h"

enum { NAME_BYTES_MAX = 255, NAME_KEY_MAX = 1 + 2 * NAME_BYTES_MAX };

/* Make the key of a name, also of an exchange: one byte for the length of the namespace, the
 * namespace, the name. */
struct span name_key(struct span namespace_, struct span name, uint8_t out[NAME_KEY_MAX]);

struct names;
/* Borrows `floors`. */
struct names *names_new(const uint32_t *floors, uint64_t names_max);
void names_destroy(struct names **self);

struct name_owner {
    unsigned frontd;
    uint64_t request;
};

/* Claim a name; its owner may do so again. Returns 0, ERR_RS_IN_USE, ERR_QUOTA or ERR_NO_MEMORY.
 * Namespace and name have at most 255 bytes each. */
int names_claim(struct names *self, struct span namespace_, struct span name,
                const struct name_owner *owner, uint32_t generation);
/* Release a name. Does nothing if it belongs to somebody else. */
void names_release(struct names *self, struct span namespace_, struct span name,
                   const struct name_owner *owner);
/* Find the owner. Returns 0 or ERR_NOT_FOUND. */
int names_resolve(const struct names *self, struct span namespace_, struct span name,
                  struct name_owner *ret_owner);
/* Remove one dead name of this frontd. Returns false if there is none. */
bool names_reap(struct names *self, unsigned frontd);
uint64_t names_count(const struct names *self);

#endif
