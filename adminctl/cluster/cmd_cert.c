/* cert: the certificate authorities of the cluster. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/request.h"

static const char columns[] = "pin created=created_us:time";

static int cert_ask(struct ctl *ctl, Railgun__Cluster__Op op, const char *pin, const char *what,
                    Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, op), .pin = borrowed(pin)};
    int result = op != RAILGUN__CLUSTER__OP__AUTHORITIES ? access_connect_root(ctl, NULL) : 0;
    return result != 0 ? result : ASK(ctl, &request, what, ret_answer);
}

/* Send the request, and print the certificate authorities that its answer lists. */
static int cert_show(struct ctl *ctl, Railgun__Cluster__Op op, const char *pin, const char *what)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = cert_ask(ctl, op, pin, what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < answer->n_authorities; i++) {
        const Railgun__AuthorityInfo *one = answer->authorities[i];
        output_object(out, NULL);
        report_columns(out, &one->base, columns);
        output_end(out);
    }
    return report_end(&out);
}

static int cert_ca(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = cert_ask(ctl, RAILGUN__CLUSTER__OP__AUTHORITIES, NULL,
                          "get the certificates of the authorities", &answer);
    if (result != 0) {
        return result;
    }
    for (size_t i = 0; i < answer->n_authorities && result == 0; i++) {
        const char *text = answer->authorities[i]->certificate;
        result = output_write(span_or_empty(text)) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    return result;
}

static int cert_rotate(struct ctl *ctl)
{
    return cert_show(ctl, RAILGUN__CLUSTER__OP__ADD_AUTHORITY, NULL, "add a certificate authority");
}

/* Is this the newest authority? New connection strings have its pin. Returns 0 or an exit code. */
static int find_newest(struct ctl *ctl, const char *pin, bool *ret_is_newest)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = cert_ask(ctl, RAILGUN__CLUSTER__OP__AUTHORITIES, NULL,
                          "list the certificate authorities", &answer);
    if (result == 0 && answer->n_authorities > 1) { /* the node refuses to end the last one */
        const char *newest = answer->authorities[answer->n_authorities - 1]->pin;
        *ret_is_newest = newest != NULL && strcmp(newest, pin) == 0;
    }
    return result;
}

static const char *given_confirm;
static const struct option_spec cert_retire_specs[] = {
    {"yes", 'y', OPTION_TEXT, &given_confirm, "PIN", "repeat the pin, to end even the newest one"},
};

static int cert_retire(struct ctl *ctl)
{
    bool is_newest = false;
    const char *pin = ctl->arguments[0];
    if (given_confirm != NULL && strcmp(given_confirm, pin) != 0) {
        return ctl_usage("cert retire: --yes is not the same pin as %s", pin);
    }
    int result = given_confirm == NULL ? find_newest(ctl, pin, &is_newest) : 0;
    if (result != 0) {
        return result;
    }
    if (is_newest) {
        return ctl_usage("cert retire: this is the newest authority, whose pin new connection "
                         "strings have. To end it all the same: %s",
                         HINT("--yes %s", pin));
    }
    return cert_show(ctl, RAILGUN__CLUSTER__OP__RETIRE_AUTHORITY, pin,
                     "retire the certificate authority");
}

const struct command cert_commands[] = {
    {.usage = "adminctl cert VERB ...",
     .summary = "list and change the certificate authorities for TLS"},
    {.usage = "adminctl cert ls",
     .summary = "list the certificate authorities of the cluster",
     .help = "List the certificate authorities of the cluster, the oldest first. Connection "
             "strings name one by its pin: railgun://HOST:PORT/?ca=PIN.",
     .what = "list the certificate authorities",
     .request = "cluster op=authorities",
     .part = "authorities",
     .columns = columns},
    {.usage = "adminctl cert ca",
     .summary = "print their certificates",
     .help = "Print the certificates of the authorities (PEM), for clients that do not use our "
             "library: they must trust these. The certificates of the nodes name their host, their "
             "advertised addresses, and localhost.",
     .run = cert_ca},
    {.usage = "adminctl cert rotate",
     .summary = "add an authority",
     .help = "Add a certificate authority, and list all. Connection strings with the pin of an "
             "older one go on working until you retire it: adminctl cert retire PIN.",
     .run = cert_rotate},
    {.usage = "adminctl cert retire PIN [--yes PIN]",
     .summary = "end an authority",
     .help = "End a certificate authority for ever, and list the others. Clients whose connection "
             "string has its pin cannot connect any more; open connections stay. The newest one, "
             "whose pin new connection strings have, needs --yes PIN.",
     OPTIONS(cert_retire_specs),
     .run = cert_retire},
    {0},
};
