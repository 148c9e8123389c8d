/* announce: tells the gateway of this machine's node where its second port for Kafka is published.
 * Owns the file ADVERTISE_FILE, which the gateway reads whenever it names its broker there. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/run/advertise.h"

#include "adminctl/base/command.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/node/locate.h"

/* Everybody may read the file, because root may write it for a gateway of another user. */
static int write_address(const char *run_dir, const char *address)
{
    const char *path = STR_FORMAT(NODE_PATH_MAX + 16, "%s/" ADVERTISE_FILE, run_dir);
    int result = node_conf_update(path, span_of(address));
    if (result == 0 && fchmodat(AT_FDCWD, path, 0644, AT_SYMLINK_NOFOLLOW) < 0) {
        result = err_from_errno(errno);
    }
    return result;
}

static int cmd_announce(struct ctl *ctl)
{
    struct advertised given;
    struct place place;
    char address[ADVERTISE_TEXT_SIZE];
    uint64_t port = 0;
    const char *problem = advertise_parse(ctl->arguments[0], &given);
    if (problem != NULL || given.host[0] == '\0') {
        return ctl_usage("node announce: '%s': %s", ctl->arguments[0],
                         problem != NULL ? problem : "the address is empty");
    }
    if (ctl->server != NULL) {
        return ctl_usage("node announce: run it where the node runs, without --server");
    }
    int result = place_find(ctl, &place);
    const char *port_file = STR_FORMAT(
        NODE_PATH_MAX + 64, "%s/" PRESENCE_GATEWAY_NAME ".kafka_published.port", place.run);
    if (result != 0 || place.running == 0 || node_read_number(port_file, &port) != 0) {
        return ctl_refuse(
            ERR_NOT_FOUND,
            "found no second port for Kafka in %s: the node must be ready, with Kafka "
            "and kafka_published.enabled, and you must be its user",
            place.run);
    }
    advertise_format(&given, (uint16_t) port, address, sizeof(address));
    result = write_address(place.run, address);
    if (result != 0) {
        return ctl_fail(ctl, result, err_reason(result), "cannot write into '%s'", place.run);
    }
    struct output *out = report_object(ctl);
    output_number(out, "port", port);
    output_text(out, "announces", span_of(address));
    return report_end(&out);
}

const struct command announce_commands[] = {
    {.usage = "adminctl node announce ADDRESS",
     .summary = "say where Kafka's second port is published",
     .help =
         "Say at which HOST:PORT clients reach the second port for Kafka, such as the port that "
         "Docker has chosen. Only the clients of that port are told this address. It replaces "
         "kafka_published.advertise at once, until `adminctl up` starts the node again.\nRun it "
         "where the node runs. For TLS, HOST must be localhost or in tls.names.",
     .run = cmd_announce},
    {0},
};
