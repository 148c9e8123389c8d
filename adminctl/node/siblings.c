/* siblings: see the header. A disk must not join before the catalogue has the machine of the node
 * that invites it: the two would count as two machines, and streams could gain replicas. */
#include "adminctl/node/siblings.h"

#include <poll.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/store/fs.h"

#include "adminctl/base/health.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/request.h"
#include "adminctl/node/join.h"
#include "adminctl/node/shared_conf.h"

enum {
    ANSWER_MS = 10000,
    LOOK_MS = 100,
    ALONE_MS = 5000, /* the other nodes begin to start within this time */
    NAMED_MS = 30000,
    TOKEN_MS = 300000,
    JOIN_TRIES = 3,
    WAITING = -1,
};

static bool connect_to(const struct disks *disks, const struct disk *disk, struct ctl *ret_ctl)
{
    char run_dir[NODE_PATH_MAX];
    *ret_ctl = (struct ctl){.timeout_ms = ANSWER_MS, .is_quiet = true};
    ret_ctl->server =
        STR_FORMAT(NODE_PATH_MAX, "unix:%s/clients-0.sock", disks_run_dir(disks, disk, run_dir));
    bool is_connected = disk->state.fault[0] == '\0' && ctl_connect(ret_ctl) == 0;
    ret_ctl->server = NULL;
    return is_connected;
}

const Railgun__ClusterNodeInfo *siblings_ask(const struct disks *disks, const struct disk *disk,
                                             Railgun__ClusterOk **ret_status)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, own);
    struct ctl ctl;
    bool answers = connect_to(disks, disk, &ctl) &&
                   ask_describe(&ctl, NULL, NULL, NULL, &own) == 0 &&
                   health_ask_once(&ctl, NULL, ret_status) == 0;
    rg_close(&ctl.client);
    for (size_t i = 0; answers && i < (*ret_status)->n_nodes; i++) {
        if ((*ret_status)->nodes[i]->node == own->node->node) {
            return (*ret_status)->nodes[i];
        }
    }
    return NULL;
}

bool siblings_is_ready(const struct disks *disks, const struct disk *disk)
{
    struct ctl ctl;
    bool is_ready = connect_to(disks, disk, &ctl) && ctl_node_is_up(&ctl);
    rg_close(&ctl.client);
    return is_ready;
}

bool siblings_lack_machine(const struct disks *disks)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    bool is_needed = false;
    for (size_t i = 1; i < disks->count; i++) {
        is_needed = is_needed || disks->items[i].state.is_joining;
    }
    if (!is_needed || !disks->items[0].state.is_running) {
        return false;
    }
    const Railgun__ClusterNodeInfo *first = siblings_ask(disks, &disks->items[0], &status);
    return first == NULL || first->machine == NULL;
}

struct invitation_wait {
    struct buf token;
    uint64_t token_ms;
    uint64_t tell_at_ms;
    const struct disk *host; /* the node that was asked last */
};

/* Returns 0 if the token may be used now, WAITING, or an exit code. */
static int ask_host(const struct disks *disks, struct invitation_wait *wait)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    LOCAL_MESSAGE(Railgun__ClusterOk, invited);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    const Railgun__ClusterNodeInfo *host = siblings_ask(disks, wait->host, &status);
    if (host != NULL && status->no_quorum && ctl_now_ms() >= wait->tell_at_ms) {
        ctl_note("a new disk waits until the catalogue has a majority: see %s",
                 HINT("adminctl --dir '%s' cluster status", wait->host->path));
        wait->tell_at_ms = UINT64_MAX;
    }
    if (host != NULL && health_is_old_level(status) && ctl_now_ms() >= wait->tell_at_ms) {
        health_tell_old_level(wait->host->path, status);
        wait->tell_at_ms = UINT64_MAX;
    }
    if (host == NULL || status->no_quorum || health_is_old_level(status)) {
        return WAITING;
    }
    /* The token comes first: before it has made one, a single node is not in the catalogue. */
    if (wait->token.size == 0) {
        struct ctl ctl;
        Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__INVITE),
                                    WITH(ttl_ms, TOKEN_MS), WITH(uses, 1)};
        int error = connect_to(disks, wait->host, &ctl)
                        ? ASK_QUIETLY(&ctl, &request, &invited, &refusal)
                        : ERR_CLOSED;
        rg_close(&ctl.client);
        const struct err_info *info = err_find(error);
        if (refusal != NULL && info != NULL && info->class_ != ERR_CLASS_RETRY &&
            info->class_ != ERR_CLASS_UNSURE) {
            return ctl_refuse(error, "the node in %s cannot admit others: %s", wait->host->path,
                              refusal->detail != NULL ? refusal->detail : err_text(error));
        }
        buf_append_text(&wait->token, error == 0 ? or_empty(invited->token) : "");
        wait->token_ms = ctl_now_ms();
    }
    if (wait->token.size != 0 && strcmp(or_empty(host->machine), disks->machine) == 0) {
        return 0;
    }
    return ctl_now_ms() < wait->token_ms + NAMED_MS
               ? WAITING
               : ctl_refuse(ERR_DIFFERS, "the node in %s does not name the machine %s: restart it",
                            wait->host->path, disks->machine);
}

static int wait_for_token(struct disks *disks, const struct disk *disk,
                          struct invitation_wait *wait)
{
    for (uint64_t seen_ms = ctl_now_ms(); ctl_now_ms() < seen_ms + ALONE_MS;) {
        for (struct disk *host = disks->items; host < disks->items + disks->count; host++) {
            if (host->state.is_joining || host->state.fault[0] != '\0') {
                continue;
            }
            disks_look_at(disks, host, false);
            if (host->state.pid != 0 || host->state.is_running) {
                wait->host = host;
                int result = ask_host(disks, wait);
                if (result != WAITING) {
                    return result;
                }
                seen_ms = ctl_now_ms();
            }
        }
        (void) poll(NULL, 0, LOOK_MS);
    }
    return ctl_refuse(ERR_CLOSED, "the node in %s cannot join: no other node of this machine runs",
                      disk->path);
}

/* So that the numbers of the nodes have the order of their disks. Nothing depends on that. */
static void wait_for_turn(const struct disks *disks, const struct disk *disk)
{
    uint64_t until_ms = ctl_now_ms() + ANSWER_MS;
    for (const struct disk *at = disks->items; at < disk; at++) {
        struct disk earlier = *at;
        bool waits = earlier.state.is_joining && earlier.state.fault[0] == '\0';
        while (waits && ctl_now_ms() < until_ms) {
            disks_look_at(disks, &earlier, false);
            waits = earlier.state.is_joining && earlier.state.pid != 0;
            (void) poll(NULL, 0, waits ? LOOK_MS : 0);
        }
    }
}

static int join_with(const struct ctl *ctl, const struct disks *disks, const struct disk *disk,
                     struct invitation_wait *wait)
{
    char settings[NODE_PATH_MAX];
    struct scale scale = {0};
    LOCAL_BUF(problem);
    if (disks->has_services ? !disk_is_there(disk->path, &disk->id, &problem)
                            : !shared_conf_copy(wait->host, disk, &problem)) {
        return ctl_refuse(ERR_IO, "cannot use %s: %s", disk->path, buf_text(&problem));
    }
    (void) scale_read(disk->path, &scale, &problem); /* the start reports a mistake */
    const struct join_options options = {
        .dir = disk->path,
        .etc = disks->has_services
                   ? SERVICES_ETC
                   : STR_FORMAT(NODE_PATH_MAX, "%s/etc", node_settings_dir(disk->path, settings)),
        .data_dir = disks->has_services && disk->port == 0 ? SERVICES_DATA "/raftd" : NULL,
        .token = buf_text(&wait->token),
        .port = disk->port != 0 ? STR_FORMAT(8, "%d", disk->port + DISK_PORT_CLUSTER)
                                : scale.cluster_port,
        .machine = disks->machine,
    };
    return join_cluster(ctl, &options);
}

/* If the cluster's answer is lost, the token is used up. The next one gives the same node. */
static int join_with_new_tokens(const struct ctl *ctl, struct disks *disks, const struct disk *disk)
{
    for (int tries = 1;; tries++) {
        struct invitation_wait wait = {.tell_at_ms = ctl_now_ms() + ALONE_MS};
        bool may_pass = false;
        int result = wait_for_token(disks, disk, &wait);
        if (result == 0) {
            wait_for_turn(disks, disk);
            result = join_with(ctl, disks, disk, &wait);
            may_pass = result == CTL_UNAVAILABLE || result == CTL_DENIED;
        }
        buf_erase(&wait.token);
        if (!may_pass || tries == JOIN_TRIES) {
            return result;
        }
        ctl_note("the node in %s tries again, with a new token", disk->path);
    }
}

int siblings_join(const struct ctl *ctl, struct disks *disks, const struct disk *disk)
{
    int result = join_with_new_tokens(ctl, disks, disk);
    if (result != 0) {
        return result;
    }
    LOCAL_FD(dir_fd, fs_open_dir(disk->path));
    int error = dir_fd < 0 ? dir_fd : fs_unlink(NULL, dir_fd, DISK_JOINING_FILE);
    error = error == 0 ? fs_sync_dir(NULL, dir_fd) : error;
    return error == 0 ? 0
                      : ctl_fail(ctl, error, err_reason(error), "cannot write into %s", disk->path);
}
