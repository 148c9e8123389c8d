/* slow_checks: checks passwords on one thread, and remembers the right ones as keyed hashes. Equal
 * questions share one check. A check goes on if its clients leave, so that their next try succeeds.
 * Each refusal takes as long as the slowest check, which hides whether the name exists. */
#ifndef FRONTD_LOGIN_SLOW_CHECKS_H
#define FRONTD_LOGIN_SLOW_CHECKS_H

#include "common/access/users.h"

#include "frontd/base/frontd.h"

enum { SLOW_DIGEST_SIZE = 32 };

struct slow_question {
    uint64_t address; /* a hash */
    struct span name; /* "password:NAME" */
    struct span password;
    const Railgun__UserBinding *binding; /* NULL: the name is unknown */
    const Railgun__UserBinding *slowest; /* of all */
};

/* Its owner initialises and ends the first three members. */
struct slow_wait {
    struct list link;                 /* in a list while the check is open */
    struct wheel_timer timer;         /* fires when the answer is due */
    struct buf verifier;              /* after a success: see password_check */
    uint8_t digest[SLOW_DIGEST_SIZE]; /* of the question */
    int result;
};

struct slow_checks;
struct slow_checks *slow_checks_new(struct frontd *frontd);

/* Returns 0, ERR_AUTH_FAILED, ERR_OVERLOADED if there is no place, or ERR_AGAIN: then ask again,
 * but only after the timer has fired. */
int slow_checks_ask(struct slow_checks *self, const struct slow_question *question,
                    struct slow_wait *wait);
/* Forget the passwords that these users no longer have. */
void slow_checks_forget(struct slow_checks *self, const struct users *users);

#endif
