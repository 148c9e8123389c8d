/* creds: reads the JWT of a NATS credentials file. Must never pass over a restriction. No I/O. */
#ifndef FRONTD_LOGIN_CREDS_H
#define FRONTD_LOGIN_CREDS_H

#include "common/access/nkey.h"
#include "common/access/rules.h"
#include "common/base/buf.h"

/* The login for which the file must be good. */
struct creds_use {
    uint64_t now_us;
    bool is_websocket;
};

/* Whatever its permissions say, the client may answer each message so often, and for so long. */
struct creds_responses {
    uint64_t count;
    uint64_t ms;
};
enum { CREDS_RESPONSES_COUNT = 1, CREDS_RESPONSES_MS = 120000 }; /* the defaults of nats-server */

struct creds {
    char issuer[NKEY_SIZE + 1];
    char key[NKEY_SIZE + 1]; /* of the file's user */
    bool is_bearer;          /* it needs no signed nonce */
    uint64_t expires_us;     /* 0: never */
    uint64_t payload_max;    /* UINT64_MAX: no limit */
    bool is_scoped;          /* its limits and permissions are those of its signing key */
    struct span account;     /* the JWT of its account; empty: not known */
    struct span claims;      /* these three are parts of the JWT */
    struct span signed_part;
    struct span signature;
};

/* Does not check the signature. After false, `why` has the reason; the keys may be known. */
bool creds_read(struct span jwt, const struct creds_use *use, struct creds *ret_creds,
                struct buf *why);
/* Apply the JWT of the file's account: its scopes, revocations, limits and expiry. Check the file's
 * signature first. The JWT is borrowed. After false, `why` has the reason. */
bool creds_apply_account(struct creds *self, struct span account, const struct creds_use *use,
                         struct buf *why);
/* Why this JWT cannot be stored with the binding "nkey:KEY"; NULL: it can. */
const char *creds_account_problem(struct span account, struct span binding);
/* Takes longer, so check the signature first. The caller owns the rules; NULL: all subjects are
 * allowed. Returns false if the permissions are malformed or too many. */
bool creds_read_permissions(const struct creds *self, struct rules **ret_rules,
                            struct creds_responses *ret_responses);

#endif
