/* scram: the server's side of SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), for passwords
 * and tokens. Whoever makes one of these also makes its verifiers, from which nobody can log in.
 *
 * The salt must be sent before a token is known, and a user has several tokens. So their salt
 * follows from the user's name alone. Tokens are random, so they need no other salt. No I/O. */
#ifndef COMMON_ACCESS_SCRAM_H
#define COMMON_ACCESS_SCRAM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum {
    /* Of a token: StoredKey and ServerKey for SHA-256, then for SHA-512. */
    SCRAM_VERIFIERS_SIZE = 2 * 32 + 2 * 64,
    SCRAM_ITERATIONS = 4096,      /* the fewest that clients accept */
    SCRAM_ITERATIONS_MAX = 16384, /* as in Kafka */
    SCRAM_SALT_SIZE = 18,         /* of those that we make; its base64 has no padding */
    SCRAM_SALT_SIZE_MAX = 256,
    SCRAM_KEY_SIZE_MAX = 64,
};

/* --- keys. `bits` names the hash: 256 or 512. Each key has so many bits. --- */

struct scram_keys {
    uint8_t stored[SCRAM_KEY_SIZE_MAX];
    uint8_t server[SCRAM_KEY_SIZE_MAX];
};

struct scram_keys scram_keys_of_salted(uint32_t bits, const uint8_t *salted);
/* These two take some milliseconds: not for the loop of a daemon. */
struct scram_keys scram_keys_of(uint32_t bits, struct span password, struct span salt,
                                uint32_t iterations);
void scram_make_verifiers(struct span user, struct span token,
                          uint8_t ret_verifiers[SCRAM_VERIFIERS_SIZE]);
void scram_token_salt(uint32_t bits, struct span user, uint8_t ret_salt[SCRAM_SALT_SIZE]);

/* Append a name of SASL (RFC 5801, section 4), in which "=2C" stands for a comma and "=3D" for "=".
 * Returns false if it is empty, or has any other "=". */
bool scram_read_name(struct span text, struct buf *name);

/* --- one login: call these in order, and stop after `false` --- */

struct scram;
struct scram *scram_new(uint32_t bits);
void scram_destroy(struct scram **self); /* accepts NULL */

/* Returns false if the client's first message is malformed. */
bool scram_take_first(struct scram *self, struct span message);
/* The name that the client has given, without its escapes. It may be any bytes but NUL. */
struct span scram_user(const struct scram *self);
/* Write the server's first message to the empty `answer`. */
void scram_challenge(struct scram *self, struct span salt, uint32_t iterations, struct buf *answer);
void scram_take_last(struct scram *self, struct span message);
/* Has the client proved that it has the password of these keys, or the token of these verifiers?
 * They may be called at any time, and several times. */
bool scram_verify(struct scram *self, struct span stored_key, struct span server_key);
bool scram_verify_token(struct scram *self, struct span verifiers);
/* The server's last message, after one of them has returned true. */
struct span scram_signature(const struct scram *self);

#endif
