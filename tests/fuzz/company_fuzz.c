/* company_fuzz: any bytes as the file with a company's certificate and key. Either the server
 * presents a certificate, or there is a problem that names the file. */
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/invariant.h"
#include "common/tls/company.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[32];
    struct buf names = {0};
    int fd = memfd_create("company", MFD_CLOEXEC);
    ssize_t written = write(fd, data, size);
    INVARIANT(fd >= 0 && written == (ssize_t) size);
    (void) snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    struct tls_context *server = tls_server_new();
    struct company *company = company_new(server, path, path);
    bool is_changed = company_look(company, time(NULL));
    const char *problem = company_problem(company);
    INVARIANT(is_changed);
    INVARIANT(problem[0] != '\0' ? strstr(problem, path) != NULL
                                 : tls_server_expiry_s(server, true) != 0);
    company_names(company, &names);
    buf_release(&names);
    company_destroy(&company);
    tls_context_free(&server);
    (void) close(fd); /* the file is only in memory */
    return 0;
}
