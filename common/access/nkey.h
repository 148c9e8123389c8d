/* nkey: the public keys of NATS. One is a kind, an Ed25519 key and a checksum, in base32. */
#ifndef COMMON_ACCESS_NKEY_H
#define COMMON_ACCESS_NKEY_H

#include "common/base/span.h"

enum { NKEY_SIZE = 56 };

/* 'U' for a user's key, 'A' for an account's key or signing key, and 0 for any other text. Each key
 * has only one spelling. */
char nkey_kind(struct span key);
/* Has the owner of the key signed the message? `signature` is in base64 or base64url. */
bool nkey_has_signed(struct span key, struct span message, struct span signature);

#endif
