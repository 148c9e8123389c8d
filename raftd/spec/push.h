/* spec_push: the rules of a push's fields that the table cannot express. All functions accept any
 * kind of specification. */
#ifndef RAFTD_SPEC_PUSH_H
#define RAFTD_SPEC_PUSH_H

#include "common/wire/catalog.pb-c.h"
#include "raftd/spec/spec.h"

bool spec_is_push(const struct spec *self);
/* The value of such a field is never shown. The secret of a mirror is one, too. */
bool spec_push_is_secret(const struct spec *self, unsigned field);
/* Such a field is no difference: another user may ensure the same push. */
bool spec_push_is_maker(const struct spec *self, unsigned field);

/* Make a requested push exclusive, unless the request says otherwise. */
void spec_push_imply(struct spec *wanted);
/* Returns 0, or ERR_BAD_CONFIG with path and reason in `problem`. */
int spec_push_check(const struct spec *wanted, struct buf *problem);
bool spec_push_has_headers(const struct spec *self);
/* Would the stored secret headers go to another URL? Who sets a URL must know them. */
bool spec_push_leaks_headers(const struct spec *current, const struct spec *wanted,
                             uint64_t locked);
/* `self` is `before` with the changes of `wanted`. Keep a replaced secret as the old one, and take
 * the maker even if it is locked. */
void spec_push_merged(struct spec *self, const struct spec *before, const struct spec *wanted);

/* The fields of a push that each site has for itself, one bit each: the secrets, and the maker who
 * answers for them. None if the request is for another URL, or for no push. */
uint64_t spec_push_of_site(const struct spec *current, const struct spec *wanted);

/* Move the secrets out of the message's specification, into its own fields; and read them back. */
void spec_push_move_secrets(Railgun__CatalogGroup *message);
void spec_push_take_secrets(struct spec *self, const Railgun__CatalogGroup *message);

#endif
