/* scram: the server's side of SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802), with a token as the
 * password. Whoever makes a token also makes its verifiers, from which nobody can log in.
 *
 * The salt must be sent before the token is known, and a user has several tokens. So it follows
 * from the user's name alone, and is the same if there is no such user. Tokens are random, so they
 * need no other salt. No I/O. */
#ifndef COMMON_ACCESS_SCRAM_H
#define COMMON_ACCESS_SCRAM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* StoredKey and ServerKey for SHA-256, then for SHA-512. */
enum { SCRAM_VERIFIERS_SIZE = 2 * 32 + 2 * 64 };
enum { SCRAM_ITERATIONS = 4096 }; /* the fewest that clients accept */

/* Takes some milliseconds: not for the loop of a daemon. */
void scram_make_verifiers(struct span user, struct span token,
                          uint8_t ret_verifiers[SCRAM_VERIFIERS_SIZE]);

/* One login. */
struct scram;
/* Returns NULL for any other mechanism. */
struct scram *scram_new(struct span mechanism);
void scram_destroy(struct scram **self); /* accepts NULL */

/* Take the client's next message. Returns true if it was the first one, and `answer` has got the
 * reply. Otherwise the exchange is over, or malformed: scram_verify decides. */
bool scram_take(struct scram *self, struct span message, struct buf *answer);
/* The name that the client has given. It may be any bytes. */
struct span scram_user(const struct scram *self);
/* Has the client proved that it has the token of these verifiers? */
bool scram_verify(struct scram *self, struct span verifiers);
/* The server's last message, after scram_verify has returned true. */
struct span scram_signature(const struct scram *self);

#endif
