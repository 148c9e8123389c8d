/* system_trust: lets OpenSSL find the system's authorities. */
#ifndef COMMON_TLS_SYSTEM_TRUST_H
#define COMMON_TLS_SYSTEM_TRUST_H

#include <openssl/types.h>

/* SSL_CERT_FILE and SSL_CERT_DIR name others. If none can be read, nobody is trusted. */
void tls_trust_system(SSL_CTX *context);

#endif
