/* system_trust: lets OpenSSL find the system's authorities. */
#ifndef COMMON_TLS_SYSTEM_TRUST_H
#define COMMON_TLS_SYSTEM_TRUST_H

#include <openssl/types.h>

/* SSL_CERT_FILE and SSL_CERT_DIR name others. If none can be read, nobody is trusted. */
void tls_trust_system(SSL_CTX *context);
/* The same for a library that makes its own contexts with our OpenSSL. This changes the
 * environment, so call it before there are threads. */
void tls_share_system_trust(void);
/* The files with the same authorities, for a library that has its own OpenSSL. Each may be NULL. */
void tls_system_files(const char *ret_files[2]);

#endif
