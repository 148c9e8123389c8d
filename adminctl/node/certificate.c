/* certificate: see the header. Only reads. */
#include "adminctl/node/certificate.h"

#include <errno.h>
#include <unistd.h>

#include "common/tls/company.h"

#include "adminctl/base/node_conf.h"

static void path_read(const char *dir, const char *key, struct buf *path, struct buf *problem)
{
    static const char mark[] = "$NODE_DIR/";
    LOCAL_BUF(given);
    node_conf_read(dir, "frontd", key, &given);
    bool is_below = strncmp(buf_text(&given), mark, strlen(mark)) == 0;
    buf_printf(path, "%s%s", is_below ? dir : "",
               buf_text(&given) + (is_below ? strlen(mark) - 1 : 0));
    if (problem->size == 0 && buf_text(path)[0] == '/' && access(buf_text(path), R_OK) < 0) {
        buf_printf(problem, "%s: cannot read %s: %s", key, buf_text(path), strerror(errno));
    }
}

void certificate_check(const char *dir, struct buf *problem)
{
    LOCAL_BUF(chain);
    LOCAL_BUF(key);
    path_read(dir, "tls.certificate", &chain, problem);
    path_read(dir, "tls.key", &key, problem);
    if (problem->size == 0 && buf_text(&chain)[0] == '/' && buf_text(&key)[0] == '/') {
        struct tls_context *server = tls_server_new();
        struct company *company = company_new(server, buf_text(&chain), buf_text(&key));
        (void) company_look(company, time(NULL)); /* the first look always finds a change */
        buf_append_text(problem, company_problem(company));
        company_destroy(&company);
        tls_context_free(&server);
    }
}
