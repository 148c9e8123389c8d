/* creds: reads the JWT of a NATS credentials file. Must never pass over a restriction. No I/O. */
#ifndef FRONTD_LOGIN_CREDS_H
#define FRONTD_LOGIN_CREDS_H

#include "common/access/nkey.h"
#include "common/access/rules.h"
#include "common/base/buf.h"

/* The login for which the file must be good. */
struct creds_use {
    uint64_t now_us;
    uint64_t payload_max; /* of the gateway */
    bool is_websocket;
};

struct creds {
    char issuer[NKEY_SIZE + 1];
    char key[NKEY_SIZE + 1]; /* of the file's user */
    bool is_bearer;          /* it needs no signed nonce */
    uint64_t expires_us;     /* 0: never */
    struct rules *rules;     /* owned; NULL: it allows all subjects */
    struct span signed_part; /* these two are parts of the JWT */
    struct span signature;
};

/* Does not check the signature. If it returns false, `why` has the reason, and there are no rules;
 * the keys may be known. */
bool creds_read(struct span jwt, const struct creds_use *use, struct creds *ret_creds,
                struct buf *why);

#endif
