/* join: see the header. */
#include "adminctl/node/join.h"

#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/daemon/admission.h"
#include "common/daemon/nodes.h"

#include "adminctl/base/node_conf.h"
#include "common/store/fs.h"

enum {
    JOIN_ROUNDS = 10, /* number of attempts while the cluster has no leader */
    JOIN_PAUSE_MS = 1000,
};

static const char NEW_TOKEN[] = "Make a new one on a node of the cluster: adminctl cluster token";

static bool port_is_free(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int yes = 1;
    LOCAL_FD(fd, socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (fd < 0) {
        return true; /* the daemons will report the problem */
    }
    /* as the daemons do */
    (void) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    return bind(fd, (struct sockaddr *) &address, sizeof(address)) == 0;
}

/* Returns 0 if the node may join or is a member already, or an exit code. */
static int check_folder(const struct ctl *ctl, const char *dir, const char *data_dir,
                        const struct invitation *invitation, bool *ret_is_member)
{
    char owner[UUID_TEXT_SIZE];
    struct cluster_identity identity;
    int error = nodes_read_identity(data_dir, &identity);
    if (error == 0 && uuid_equal(&identity.cluster, &invitation->cluster)) {
        *ret_is_member = true;
        return 0;
    }
    if (error != 0 && error != ERR_NOT_FOUND) {
        return ctl_fail(ctl, error, err_reason(error), "cannot read node-key in '%s'", data_dir);
    }
    admission_owner(data_dir, owner);
    const char *wanted = UUID_TEXT(&invitation->cluster);
    if (error == 0 || owner[0] != '\0') {
        return ctl_refuse(ERR_WRONG_CLUSTER,
                          "the node in %s belongs to another cluster (%s, the token is for %s). To "
                          "join, use a new folder: --dir. To keep this node as it is, start it "
                          "without --join",
                          dir, owner, wanted);
    }
    return 0;
}

/* Choose the range of ports that this node will use for other nodes. *ret_port is its first port.
 * Returns 0 or an exit code. */
static int choose_port(const char *dir, const char *given, uint16_t *ret_port)
{
    uint64_t number = CLUSTER_PORT_DEFAULT;
    LOCAL_BUF(configured);
    node_conf_read(dir, "raftd", "cluster.port", &configured);
    const char *text = given[0] != '\0' ? given : buf_text(&configured);
    if (text[0] != '\0') {
        (void) str_to_u64(span_of(text), &number); /* raftd reports an invalid number */
    }
    if (!port_is_free((uint16_t) number)) {
        return ctl_refuse(ERR_LOCKED,
                          "port %u is in use, perhaps by another node on this machine: choose 100 "
                          "free ports, for example with --cluster-port %u",
                          (unsigned) number, (unsigned) number + CLUSTER_PORTS);
    }
    *ret_port = (uint16_t) number;
    return 0;
}

static int explain(const struct ctl *ctl, int error, const char *place, const char *data_dir)
{
    if (place[0] == '\0') {
        return ctl_fail(ctl, error, err_reason(error), "cannot write into '%s'", data_dir);
    }
    switch (error) {
    case ERR_CLOSED:
        return ctl_refuse(
            ERR_CLOSED,
            "nobody listens at the address in the token: %s. The token is no longer valid, "
            "the node is down, or a firewall is between. %s",
            place, NEW_TOKEN);
    case ERR_DENIED:
        return ctl_refuse(
            ERR_DENIED,
            "the cluster does not accept this token: it is wrong, expired, revoked or "
            "used up. %s",
            NEW_TOKEN);
    case ERR_TIMEOUT:
        return ctl_refuse(ERR_TIMEOUT,
                          "%s does not answer as the token says: it belongs to another cluster, "
                          "or is overloaded. %s",
                          place, NEW_TOKEN);
    default:
        return ctl_fail(ctl, error, admission_reason(error), "cannot join the cluster through %s",
                        place);
    }
}

static int join_new(const struct ctl *ctl, const char *dir, const char *data_dir,
                    const struct invitation *invitation, const char *port)
{
    LOCAL_BUF(advertise);
    LOCAL_BUF(machine);
    LOCAL_BUF(place);
    uint16_t cluster_port = 0;
    int result = choose_port(dir, port, &cluster_port);
    if (result != 0) {
        return result;
    }
    node_conf_read(dir, "raftd", "cluster.advertise", &advertise);
    const char *named = getenv("RAILGUN_RAFTD_CLUSTER_MACHINE"); /* it overrides the file */
    if (named != NULL) {
        buf_append_text(&machine, named);
    } else {
        node_conf_read(dir, "raftd", "cluster.machine", &machine);
    }
    if (!cluster_machine_is_valid(buf_text(&machine))) {
        return ctl_refuse(ERR_BAD_CONFIG,
                          "cluster.machine: at most 253 letters, digits, '.', '_' and '-'");
    }
    int error = ERR_NO_QUORUM;
    for (int i = 0; i < JOIN_ROUNDS && error == ERR_NO_QUORUM; i++) {
        (void) poll(NULL, 0, i > 0 ? JOIN_PAUSE_MS : 0);
        buf_reset(&place);
        error = admission_ask(data_dir, invitation, cluster_port, buf_text(&advertise),
                              buf_text(&machine), &place);
    }
    if (error != 0) {
        result = explain(ctl, error, buf_text(&place), data_dir);
    }
    return result;
}

int join_cluster(const struct ctl *ctl, const char *dir, const char *token, const char *port)
{
    struct invitation invitation;
    LOCAL_BUF(data_dir);
    if (invitation_read(span_of(token), &invitation) != 0) {
        return ctl_refuse(ERR_USAGE,
                          "up: --join: this is no join token, or a part of it is missing or "
                          "changed. Copy all of it again, or make a new one on a node of the "
                          "cluster: adminctl cluster token");
    }
    node_conf_data_dir(dir, "raftd", &data_dir);
    bool is_member = false;
    int result = check_folder(ctl, dir, buf_text(&data_dir), &invitation, &is_member);
    if (result == 0 && !is_member) {
        result = join_new(ctl, dir, buf_text(&data_dir), &invitation, port);
    }
    return result;
}
