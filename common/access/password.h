/* password: makes, imports and checks the verifiers in a binding of the kind `password`. A password
 * is bytes without NUL. As in Kafka and NATS, it is not normalised. No I/O. @thread any */
#ifndef COMMON_ACCESS_PASSWORD_H
#define COMMON_ACCESS_PASSWORD_H

#include "common/access/scram.h"
#include "common/wire/client.pb-c.h"

enum { PASSWORD_SIZE_MAX = 1024, PASSWORD_BCRYPT_SIZE = 60, PASSWORD_SALTED_SIZE_MAX = 4 + 64 };

bool password_is_valid(struct span password);

/* The memory to which a binding points after the next three functions. */
struct password_room {
    Railgun__UserScram scram[2];
    Railgun__UserScram *list[2];
    uint8_t salts[2][SCRAM_SALT_SIZE_MAX];
    struct scram_keys keys[2];
    char bcrypt[PASSWORD_BCRYPT_SIZE + 1];
    uint8_t salted[PASSWORD_SALTED_SIZE_MAX];
};

/* These four return NULL, or a reason for people. */

/* Give an empty binding both verifiers of SCRAM, with one new salt. Takes some milliseconds. */
const char *password_make(struct span password, struct password_room *room,
                          Railgun__UserBinding *binding);
/* Give it the verifiers in a text: a hash of bcrypt or RabbitMQ, or what Kafka's tools use. */
const char *password_import(struct span text, struct password_room *room,
                            Railgun__UserBinding *binding);
/* Add one verifier from SCRAM's SaltedPassword, whose size tells the hash. */
const char *password_add_salted(struct span salted, struct span salt, uint32_t iterations,
                                struct password_room *room, Railgun__UserBinding *binding);
/* Why these verifiers must not be stored. */
const char *password_problem(const Railgun__UserBinding *binding);

/* Are its verifiers from password_make, and so of one password? Their common salt shows it. */
bool password_is_pair(const Railgun__UserBinding *binding);

/* The StoredKey or hash in the binding that the password fits; empty: none. Takes up to
 * seconds: not for the loop of a daemon. */
struct span password_check(const Railgun__UserBinding *binding, struct span password);
/* Roughly how many microseconds password_check takes for a wrong password. */
uint64_t password_cost(const Railgun__UserBinding *binding);
/* Does the binding still have this result of password_check? */
bool password_has_verifier(const Railgun__UserBinding *binding, struct span verifier);

#endif
