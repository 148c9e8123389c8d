/* binding: the names of outside identities, "KIND:NAME" (UserBinding in client.proto). */
#ifndef COMMON_ACCESS_BINDING_H
#define COMMON_ACCESS_BINDING_H

#include "common/base/buf.h"
#include "common/base/span.h"

enum { BINDING_NAME_MAX = 1024 }; /* bytes, with the kind */
enum { BINDING_ACCOUNT_MAX = 256 << 10 };
#define BINDING_OF_LEVEL_7       "a key with its account's JWT"
#define BINDING_CLAIM_OF_LEVEL_7 "a binding of a claim"

enum binding_kind {
    BINDING_NONE,
    BINDING_PASSWORD,
    BINDING_CERT,
    BINDING_OIDC,
    BINDING_NKEY,
    BINDING_CLAIM
};

/* *ret_name is what follows the colon; the pointer may be NULL. */
enum binding_kind binding_kind_of(struct span binding, struct span *ret_name);

/* Append the spelling under which the identity is stored. Returns NULL, or what is wrong with the
 * name. Never show a wrong name: it may be a secret that was pasted by mistake. */
const char *binding_normalize(struct span binding, struct buf *out);

#endif
