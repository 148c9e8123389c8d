/* join: see the header. */
#include "adminctl/node/join.h"

#include <netinet/in.h>
#include <poll.h>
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

bool join_hold_port(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *) &address, sizeof(address)) != 0) {
        fs_close(fd);
        return false;
    }
    return true;
}

bool join_port_is_free(uint16_t port)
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
static int choose_port(const char *etc, const char *given, uint16_t *ret_port)
{
    uint64_t number = CLUSTER_PORT_DEFAULT;
    LOCAL_BUF(configured);
    node_conf_value(etc, "raftd", "cluster.port", &configured);
    const char *text = given[0] != '\0' ? given : buf_text(&configured);
    if (text[0] != '\0') {
        (void) str_to_u64(span_of(text), &number); /* raftd reports an invalid number */
    }
    if (!join_port_is_free((uint16_t) number)) {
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

static int join_new(const struct ctl *ctl, const struct join_options *options, const char *data_dir,
                    const struct invitation *invitation)
{
    LOCAL_BUF(advertise);
    LOCAL_BUF(configured);
    LOCAL_BUF(place);
    uint16_t cluster_port = 0;
    node_conf_value(options->etc, "raftd", "cluster.advertise", &advertise);
    node_conf_value(options->etc, "raftd", "cluster.machine", &configured);
    const char *machine = options->machine[0] != '\0' ? options->machine : buf_text(&configured);
    int result = join_check_machine(machine, NULL);
    result = result == 0 ? choose_port(options->etc, options->port, &cluster_port) : result;
    if (result != 0) {
        return result;
    }
    int error = ERR_NO_QUORUM;
    (void) fs_make_dirs(data_dir); /* admission_ask reports that it is missing */
    for (int i = 0; i < JOIN_ROUNDS && error == ERR_NO_QUORUM; i++) {
        (void) poll(NULL, 0, i > 0 ? JOIN_PAUSE_MS : 0);
        buf_reset(&place);
        error = admission_ask(data_dir, invitation, cluster_port, buf_text(&advertise), machine,
                              &place);
    }
    return error != 0 ? explain(ctl, error, buf_text(&place), data_dir) : 0;
}

int join_cluster(const struct ctl *ctl, const struct join_options *options)
{
    struct invitation invitation;
    LOCAL_BUF(configured);
    if (invitation_read(span_of(options->token), &invitation) != 0) {
        return ctl_refuse(ERR_USAGE,
                          "up: --join: this is no join token, or a part of it is missing or "
                          "changed. Copy all of it again, or make a new one on a node of the "
                          "cluster: adminctl cluster token");
    }
    node_conf_data_dir(options->dir, "raftd", &configured);
    const char *data_dir = options->data_dir != NULL ? options->data_dir : buf_text(&configured);
    bool is_member = false;
    int result = check_folder(ctl, options->dir, data_dir, &invitation, &is_member);
    return result == 0 && !is_member ? join_new(ctl, options, data_dir, &invitation) : result;
}

bool join_is_member(const char *dir, const char *token)
{
    struct invitation invitation;
    struct cluster_identity identity;
    LOCAL_BUF(data_dir);
    node_conf_data_dir(dir, "raftd", &data_dir);
    return nodes_read_identity(buf_text(&data_dir), &identity) == 0 &&
           (token == NULL || (invitation_read(span_of(token), &invitation) == 0 &&
                              uuid_equal(&identity.cluster, &invitation.cluster)));
}

int join_check_machine(const char *known, const char *given)
{
    if (!cluster_machine_is_valid(known)) {
        return ctl_refuse(ERR_BAD_CONFIG,
                          "cluster.machine: at most 253 letters, digits, '.', '_' and '-'");
    }
    if (known[0] != '\0' && given != NULL && strcmp(known, given) != 0) {
        return ctl_refuse(ERR_IMMUTABLE,
                          "this machine is named %s, which cannot change: leave out --machine",
                          known);
    }
    return 0;
}
