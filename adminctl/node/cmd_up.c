/* up: reads and checks the options. machine.h, start.h and temporary.h do the work. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/jet_domain.h"
#include "common/run/address.h"

#include "adminctl/base/command.h"
#include "adminctl/node/machine.h"
#include "adminctl/node/services.h"
#include "adminctl/node/temporary.h"

enum { READY_TIMEOUT_MS = 60000 };

static const char *given_dir;
static const char *given_frontd;
static const char *given_routerd;
static uint64_t given_nodes = 1;
static struct option_texts given_settings;
static struct disks_wish given_disks;
static struct up_options given_options = {.timeout_ms = READY_TIMEOUT_MS};
static const struct option_spec up_specs[] = {
    {"dir", 'd', OPTION_TEXT, &given_dir, "DIR",
     "folder of the node: etc, run, data, log (default ./run)"},
    {"port", 'p', OPTION_TEXT, &given_options.port, "PORT",
     "client port; 0: any free one (default: as last time, at first 7470)"},
    {"listen", 0, OPTION_TEXT, &given_options.listen, "ADDRESS",
     "where clients connect; 0.0.0.0: from everywhere (default: as last time, at first "
     "127.0.0.1; with --join 0.0.0.0 if the cluster listens there)"},
    {"frontd", 0, OPTION_TEXT, &given_frontd, "N",
     "number of frontds, which share the port: 1 to 16 (default: as last time, at first 1)"},
    {"routerd", 0, OPTION_TEXT, &given_routerd, "N",
     "number of routerds: 1 to 16 (default: as last time, at first 1)"},
    {"nats", 0, OPTION_FLAG, &given_options.gateway[SCALE_NATS], NULL,
     "serve NATS clients, from now on"},
    {"kafka", 0, OPTION_FLAG, &given_options.gateway[SCALE_KAFKA], NULL,
     "serve Kafka clients, from now on"},
    {"amqp", 0, OPTION_FLAG, &given_options.gateway[SCALE_AMQP], NULL,
     "serve RabbitMQ's clients (AMQP 0-9-1), from now on"},
    {"nats-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_NATS], "PORT",
     "like --nats, at this port instead of 4222; 0: any free one; off: serve them no more"},
    {"kafka-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_KAFKA], "PORT",
     "like --kafka, at this port instead of 9092; 0 and off as above"},
    {"amqp-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_AMQP], "PORT",
     "like --amqp, at this port instead of 5672; 0 and off as above"},
    {"amqp-tls-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_AMQP_TLS], "PORT",
     "like --amqp, with this second port (default: 5671 if the first is 5672); both accept TLS; 0 "
     "and off as above"},
    {"amqp-monitor-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_AMQP_MONITOR], "PORT",
     "like --amqp, with RabbitMQ's management API at this port (default: the AMQP port plus "
     "10000); 0 and off as above"},
    {"nats-monitor-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_NATS_MONITOR], "PORT",
     "like --nats, with NATS's monitoring pages at this port, such as 8222; 0 and off as above"},
    {"nats-websocket-port", 0, OPTION_TEXT, &given_options.gateway_port[SCALE_NATS_WEBSOCKET],
     "PORT", "like --nats, also over WebSocket at this port; 0 and off as above"},
    {"nats-domain", 0, OPTION_TEXT, &given_options.nats_domain, "NAME",
     "like --nats, with this JetStream domain (default: as last time, at first none)"},
    {"join", 0, OPTION_TEXT, &given_options.join, "TOKEN",
     "become a node of the cluster that made this token (`adminctl cluster token`)"},
    {"cluster-port", 0, OPTION_TEXT, &given_options.cluster_port, "PORT",
     "the first of 100 ports for other nodes (default: as last time, at first 7480)"},
    {"zone", 0, OPTION_TEXT, &given_options.zone, "NAME",
     "nodes that may fail together have the same zone (default: as last time, at first none)"},
    {"disk", 0, OPTION_TEXTS, &given_disks.add, "DIR",
     "run one more node in this empty folder, from now on; repeat it for each disk"},
    {"disk-port", 0, OPTION_NUMBER, &given_disks.port, "PORT",
     "a new disk gets the first 500 free ports from this one on (default 17000)"},
    {"replace-disk", 0, OPTION_TEXTS, &given_disks.replace, "DIR",
     "this folder's data are lost, and it has an empty disk: give it a new node"},
    {"forget-disk", 0, OPTION_TEXTS, &given_disks.forget, "DIR",
     "run no node in this folder any more, after `node remove`; its files stay. For the only disk: "
     "start without it"},
    {"machine", 0, OPTION_TEXT, &given_options.machine, "NAME",
     "name this machine, for ever (default: none; with --disk, the host's name and random digits)"},
    {"systemd", 0, OPTION_FLAG, &given_disks.has_services, NULL,
     "change the disks of the installed services, instead of those of DIR"},
    {"peer", 0, OPTION_TEXT, &given_options.peer, "HOST[:PORT]",
     "where another node of the cluster is now, after all addresses have changed"},
    {"detach", 'D', OPTION_FLAG, &given_options.detach, NULL,
     "run in the background; return when the node is ready"},
    {"timeout", 0, OPTION_DURATION, &given_options.timeout_ms, "TIME",
     "how long --detach waits for that (default 60s); the node goes on starting"},
    {"temporary", 0, OPTION_FLAG, &given_options.is_temporary, NULL,
     "a node for a test, on free ports: print its addresses as JSON, and delete it when standard "
     "input ends"},
    {"nodes", 0, OPTION_NUMBER, &given_nodes, "N",
     "with --temporary: 1 (default) or 3 nodes; the input lines 'kill N' and 'start N' control "
     "them"},
    {"set", 0, OPTION_TEXTS, &given_settings, "SETTING",
     "with --temporary: a setting of a daemon, as DAEMON.KEY=VALUE; may be repeated"},
};

/* Parse a number of instances. Returns 0, or an exit code after printing the error. */
static int read_count(const char *name, const char *text, unsigned *ret_count)
{
    uint64_t number = 0;
    if (text == NULL) {
        return 0;
    }
    if (str_to_u64(span_of(text), &number) < 0 || number < 1 || number > SCALE_MAX) {
        return ctl_usage("up: --%s is 1 to %d, not '%s'", name, SCALE_MAX, text);
    }
    *ret_count = (unsigned) number;
    return 0;
}

static int check_options(const struct ctl *ctl, struct up_options *options)
{
    uint64_t port = 0;
    if (options->port != NULL && (str_to_u64(span_of(options->port), &port) < 0 || port > 65535)) {
        return ctl_usage("up: --port is 0 to 65535, not '%s'", options->port);
    }
    if (options->cluster_port != NULL && (str_to_u64(span_of(options->cluster_port), &port) < 0 ||
                                          port < 1 || port > UINT16_MAX - CLUSTER_PORTS)) {
        return ctl_usage("up: --cluster-port is 1 to %d, not '%s'", UINT16_MAX - CLUSTER_PORTS,
                         options->cluster_port);
    }
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        const char *text = options->gateway_port[i];
        if (text != NULL && strcmp(text, "off") != 0 &&
            (strlen(text) >= SCALE_PORT_SIZE || str_to_u64(span_of(text), &port) < 0 ||
             port > UINT16_MAX)) {
            return ctl_usage("up: --%s-port is 0 to 65535, or off, not '%s'", scale_options[i],
                             text);
        }
    }
    union address address;
    socklen_t size = 0;
    if (options->listen != NULL && (strlen(options->listen) >= SCALE_ADDRESS_SIZE ||
                                    address_parse(options->listen, 0, &address, &size) != 0)) {
        return ctl_usage("up: --listen is an IPv4 or IPv6 address, such as 0.0.0.0, not '%s'",
                         options->listen);
    }
    if (options->nats_domain != NULL && !jet_domain_is_valid(options->nats_domain)) {
        return ctl_usage("up: --nats-domain has " JET_DOMAIN_RULE ", not '%s'",
                         options->nats_domain);
    }
    if (options->zone != NULL && !cluster_zone_is_valid(options->zone)) {
        return ctl_usage("up: --zone has at most 63 letters, digits, '.', '_' and '-', not '%s'",
                         options->zone);
    }
    if (options->machine != NULL &&
        (options->machine[0] == '\0' || !cluster_machine_is_valid(options->machine))) {
        return ctl_usage("up: --machine has 1 to 253 letters, digits, '.', '_' and '-', not '%s'",
                         options->machine);
    }
    if (ctl->dir != NULL && ctl->dir[0] == 0) {
        return ctl_usage("up: --dir is empty");
    }
    int result = read_count("frontd", given_frontd, &options->frontd);
    return result != 0 ? result : read_count("routerd", given_routerd, &options->routerd);
}

static int check_services(const struct ctl *ctl)
{
    return ctl->dir != NULL || start_is_needed(&given_options) || start_scales(&given_options)
               ? ctl_usage("up: --systemd takes only --machine and the options for disks; all "
                           "other settings are in " SERVICES_ETC)
               : services_check();
}

static int check_temporary(const struct ctl *ctl, const struct up_options *up)
{
    static const char allowed[] =
        "temporary nodes set timeout port frontd routerd nats kafka "
        "amqp amqp-port amqp-tls-port amqp-monitor-port "
        "nats-port kafka-port nats-monitor-port nats-websocket-port nats-domain";
    if (!up->is_temporary) {
        return options_has(span_of("nodes")) || given_settings.count != 0
                   ? ctl_usage("up: --nodes and --set need --temporary")
                   : 0;
    }
    if (ctl->dir != NULL) {
        return ctl_usage("up: --temporary makes its own folder in TMPDIR: leave out --dir");
    }
    for (size_t i = 0; i < OPTIONS_COUNT(up_specs); i++) {
        struct span name = span_of(up_specs[i].name);
        if (options_has(name) && !text_is_among(name, allowed)) {
            return ctl_usage("up: --temporary does not work with --%s", up_specs[i].name);
        }
    }
    if (given_nodes != 1 && given_nodes != TEMPORARY_NODES_MAX) {
        return ctl_usage("up: --nodes is 1 or 3");
    }
    bool names_port = start_names_port(up->port);
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        names_port = names_port || start_names_port(up->gateway_port[i]);
    }
    return names_port && given_nodes > 1
               ? ctl_usage("up: several nodes cannot share a port: give 0")
               : 0;
}

/* The file may be meant for another OpenSSL than the bundled one. Then frontd could not start. */
static int check_openssl(void)
{
    const char *file = getenv("OPENSSL_CONF");
    if (file == NULL) {
        return 0;
    }
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        return ctl_refuse(ERR_IO, "OpenSSL %s cannot use the settings in '%s': unset OPENSSL_CONF",
                          OpenSSL_version(OPENSSL_VERSION_STRING), file);
    }
    SSL_CTX_free(context);
    return 0;
}

static int cmd_up(struct ctl *ctl)
{
    char dir[NODE_PATH_MAX] = SERVICES_DATA;
    LOCAL_SECRET(token);

    ctl->dir = given_dir != NULL ? given_dir : ctl->dir;
    int result = check_options(ctl, &given_options);
    if (result != 0) {
        return result;
    }
    result = check_temporary(ctl, &given_options);
    if (result != 0) {
        return result;
    }
    result = given_disks.has_services ? check_services(ctl) : check_openssl();
    if (result != 0) {
        return result;
    }
    struct up_options up = given_options;
    if (up.detach || up.is_temporary) {
        /* Close all other descriptors. Otherwise the node would keep files of our caller open, such
         * as the lock file of a script. */
        (void) close_range(STDERR_FILENO + 1, ~0U, 0);
    }
    if (up.is_temporary) {
        return temporary_up(&up, given_nodes, &given_settings);
    }
    if (up.join != NULL) {
        /* Overwrite the token: everybody can read the arguments of a process in /proc. */
        buf_append_text(&token, up.join);
        memset((char *) (uintptr_t) up.join, 'x', token.size);
        up.join = buf_text(&token);
    }
    if (!given_disks.has_services && node_absolute(ctl->dir != NULL ? ctl->dir : "run", dir) < 0) {
        return ctl_usage("up: --dir: the path is too long");
    }
    (void) unsetenv(DISK_VARIABLE); /* each supervisor sets its own */
    return machine_up(ctl, dir, &up, &given_disks);
}

const struct command up_commands[] = {
    {.usage = "adminctl up [--dir DIR] [--port PORT] [--listen ADDRESS] [--frontd N] [--routerd N] "
              "[--nats] [--kafka] [--amqp] [--nats-port PORT] [--kafka-port PORT] "
              "[--amqp-port PORT] [--amqp-tls-port PORT] [--amqp-monitor-port PORT] "
              "[--nats-monitor-port PORT] [--nats-websocket-port PORT] [--nats-domain NAME] "
              "[--disk DIR] [--disk-port PORT] [--replace-disk DIR] [--forget-disk DIR] "
              "[--machine NAME] [--systemd] [--join TOKEN] "
              "[--cluster-port PORT] [--zone NAME] [--peer HOST] [--detach] [--timeout TIME] "
              "[--temporary] [--nodes N] [--set SETTING]",
     .summary = "start a node on this machine",
     .help = "Start a node on this machine: frontd, routerd, logd, tierd, raftd, pushd. Daemons "
             "that die are restarted.\nWithout --detach it runs until Ctrl-C. Configuration files "
             "are written to DIR/etc once; edit them as you like.\nOn a running node, --frontd and "
             "--routerd change the number of these daemons, and --disk adds a node.\nIf a disk is "
             "missing, the other nodes start, and the exit code is 1.",
     OPTIONS(up_specs),
     .run = cmd_up},
    {0},
};
