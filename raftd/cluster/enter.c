/* enter: see the header. */
#include "raftd/cluster/enter.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/daemon/admission.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/store/fs.h"

static const char *remedy_for(int error)
{
    if (error == ERR_QUOTA) {
        return admission_reason(error);
    }
    return error == ERR_DENIED || error == ERR_TIMEOUT
               ? "make a new token on a node of the cluster: adminctl cluster token"
               : "start a node that the token names, and let this one reach it";
}

/* Returns 0 if the directory is new, ERR_ALREADY if it belongs to this cluster. */
static int check_owner(const char *data_dir, const struct uuid *cluster)
{
    char owner[UUID_TEXT_SIZE];
    char wanted[UUID_TEXT_SIZE];
    struct cluster_identity identity;
    admission_owner(data_dir, owner);
    uuid_format(cluster, wanted);
    if (owner[0] == '\0') { /* an identity that cannot be read is reported later */
        return nodes_read_identity(data_dir, &identity) == ERR_NOT_FOUND ? 0 : ERR_ALREADY;
    }
    if (strcmp(owner, wanted) == 0) {
        return ERR_ALREADY;
    }
    log_error(
        "cluster.join_token names another cluster",
        "dir=\"%s\" cluster=%s token_for=%s remedy=\"remove cluster.join_token; or, to join, use "
        "empty data directories for raftd and logd\"",
        data_dir, owner, wanted);
    return ERR_WRONG_CLUSTER;
}

int enter_check_new(const char *data_dir, const char *run_dir)
{
    struct cluster_identity identity;
    if (nodes_read_identity(run_dir, &identity) != 0) {
        return 0;
    }
    log_error("the data directory is empty, but this node was in a cluster",
              "dir=\"%s\" node=%" PRIu32 " remedy=\"mount its disk. If the data are lost: adminctl "
              "node remove %" PRIu32 " on another node, then join with a new folder. To found a "
              "new cluster instead, delete %s/node-key\"",
              data_dir, identity.self.node, identity.self.node, run_dir);
    return ERR_WRONG_CLUSTER;
}

int enter_cluster(const struct enter_options *options)
{
    struct invitation invitation;
    struct buf place = {0};
    const char *dir = options->data_dir;
    if (options->token[0] == '\0') {
        return 0;
    }
    if (invitation_read(span_of(options->token), &invitation) != 0) {
        log_error("cluster.join_token is no join token",
                  "remedy=\"copy all of it again, or make a new one: adminctl cluster token\"");
        return ERR_BAD_CONFIG;
    }
    if (fs_make_dirs(dir) != 0) {
        return 0; /* recovery reports the error */
    }
    int error = check_owner(dir, &invitation.cluster);
    if (error != 0) {
        return error == ERR_ALREADY ? 0 : error;
    }
    error = admission_ask(dir, &invitation, options->cluster_port, options->advertise, &place);
    if (error == 0) {
        log_info("joined a cluster", "dir=\"%s\"", dir);
    } else if (place.size == 0) {
        log_error("the identity of this node cannot be saved", "dir=\"%s\" error=%s", dir,
                  err_name(error));
    } else {
        log_error("the cluster cannot be joined", "address=\"%s\" error=%s remedy=\"%s\"",
                  buf_text(&place), err_name(error), remedy_for(error));
    }
    buf_release(&place);
    return error;
}
