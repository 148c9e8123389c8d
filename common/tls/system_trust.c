/* system_trust: see the header. */
#include "common/tls/system_trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/authorities.h"

/* The file that OpenSSL would not find by itself, or NULL. */
static const char *missed_file(void)
{
    bool is_named = secure_getenv("SSL_CERT_FILE") != NULL || secure_getenv("SSL_CERT_DIR") != NULL;
    return is_named ? NULL : authorities_instead_of(X509_get_default_cert_file());
}

void tls_share_system_trust(void)
{
    const char *file = missed_file();
    if (file != NULL) {
        (void) setenv("SSL_CERT_FILE", file, 1); /* else nobody is trusted */
    }
}

void tls_system_files(const char *ret_files[2])
{
    const char *named = secure_getenv("SSL_CERT_FILE");
    const char *built_in = X509_get_default_cert_file();
    ret_files[0] = named != NULL ? named : missed_file();
    ret_files[1] = access(built_in, R_OK) == 0 ? built_in : NULL;
}

void tls_trust_system(SSL_CTX *context)
{
    const char *file = missed_file();
    if (SSL_CTX_set_default_verify_paths(context) != 1 ||
        (file != NULL && SSL_CTX_load_verify_file(context, file) != 1)) {
        ERR_clear_error();
    }
}
