/* cert: the certificate authorities of the cluster. */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"
#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "adminctl/base/verbs.h"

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
        report_columns(out, &one->base, "pin created=created_us:time");
        output_end(out);
    }
    return report_end(&out);
}

static int cert_ls(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl cert ls",
        "List the certificate authorities of the cluster, the oldest first. Connection strings "
        "name one by its pin: railgun://HOST:PORT/?ca=PIN."};
    struct options_result args;
    return !options_read(&help, NULL, 0, argc, argv, 0, 0, &args)
               ? args.exit_code
               : cert_show(ctl, RAILGUN__CLUSTER__OP__AUTHORITIES, NULL,
                           "list the certificate authorities");
}

static int cert_ca(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl cert ca",
        "Print the certificates of the authorities (PEM), for clients that do not use our library: "
        "they must trust these. The certificates of the nodes name their host, their advertised "
        "addresses, and localhost."};
    struct options_result args;
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (!options_read(&help, NULL, 0, argc, argv, 0, 0, &args)) {
        return args.exit_code;
    }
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

static int cert_rotate(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl cert rotate",
        "Add a certificate authority, and list all. Connection strings with the pin of an older "
        "one go on working until you retire it: adminctl cert retire PIN."};
    struct options_result args;
    return !options_read(&help, NULL, 0, argc, argv, 0, 0, &args)
               ? args.exit_code
               : cert_show(ctl, RAILGUN__CLUSTER__OP__ADD_AUTHORITY, NULL,
                           "add a certificate authority");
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

static int cert_retire(struct ctl *ctl, int argc, char **argv)
{
    const char *confirm = NULL;
    const struct option_spec specs[] = {
        {"yes", 'y', OPTION_TEXT, &confirm, "PIN", "repeat the pin, to end even the newest one"},
    };
    const struct command_help help = {
        "adminctl cert retire PIN [--yes PIN]",
        "End a certificate authority for ever, and list the others. Clients whose connection "
        "string has its pin cannot connect any more; open connections stay. The newest one, whose "
        "pin new connection strings have, needs --yes PIN."};
    struct options_result args;
    bool is_newest = false;
    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    const char *pin = args.arguments[0];
    if (confirm != NULL && strcmp(confirm, pin) != 0) {
        return ctl_usage("cert retire: --yes is not the same pin as %s", pin);
    }
    int result = confirm == NULL ? find_newest(ctl, pin, &is_newest) : 0;
    if (result != 0) {
        return result;
    }
    if (is_newest) {
        return ctl_usage("cert retire: this is the newest authority, whose pin new connection "
                         "strings have. To end it all the same: --yes %s",
                         pin);
    }
    return cert_show(ctl, RAILGUN__CLUSTER__OP__RETIRE_AUTHORITY, pin,
                     "retire the certificate authority");
}

int cmd_cert(struct ctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {
        {"ls", cert_ls, "list the certificate authorities of the cluster"},
        {"ca", cert_ca, "print their certificates"},
        {"rotate", cert_rotate, "add an authority"},
        {"retire", cert_retire, "end an authority"},
    };
    return VERBS_RUN("cert", verbs, ctl, argc, argv);
}
