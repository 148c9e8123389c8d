/* authorities: see the header. */
#include "common/base/authorities.h"

#include <stddef.h>
#include <unistd.h>

static const char *const FILES[] = {
    "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch */
    "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Amazon Linux */
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
    "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    "/etc/ssl/cert.pem",
    NULL,
};

const char *authorities_of_system(void)
{
    const char *const *file = FILES;
    while (*file != NULL && access(*file, R_OK) != 0) {
        file++;
    }
    return *file;
}

const char *authorities_instead_of(const char *built_in)
{
    return built_in == NULL || access(built_in, F_OK) == 0 ? NULL : authorities_of_system();
}
