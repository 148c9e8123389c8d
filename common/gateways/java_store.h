/* java_store: reads the files in which Java keeps certificates and keys: PKCS #12, JKS and PEM. */
#ifndef COMMON_GATEWAYS_JAVA_STORE_H
#define COMMON_GATEWAYS_JAVA_STORE_H

#include "common/base/buf.h"

struct java_store {
    struct span bytes;
    const char *password;     /* "": none */
    const char *key_password; /* "": the same as `password` */
};

/* Append PEM text. Without `key`, that is all trusted certificates. Otherwise it is the first
 * private key, and its chain. Returns NULL, or what is wrong. */
const char *java_store_read(const struct java_store *store, struct buf *certificates,
                            struct buf *key);

#endif
