/* system_trust: see the header. */
#include "common/tls/system_trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/base/authorities.h"

void tls_trust_system(SSL_CTX *context)
{
    bool is_named = secure_getenv("SSL_CERT_FILE") != NULL || secure_getenv("SSL_CERT_DIR") != NULL;
    const char *file = is_named ? NULL : authorities_instead_of(X509_get_default_cert_file());
    if (SSL_CTX_set_default_verify_paths(context) != 1 ||
        (file != NULL && SSL_CTX_load_verify_file(context, file) != 1)) {
        ERR_clear_error();
    }
}
