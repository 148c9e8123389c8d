/* enter: see the header. */
#include "raftd/join/enter.h"

#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/daemon/admission.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/store/fs.h"

static const char REMINDER_FILE[] = "in-a-cluster";

static const char *remedy_for(int error)
{
    if (error == ERR_QUOTA || error == ERR_UNSUPPORTED || error == ERR_DIFFERS) {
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
    struct cluster_identity identity;
    admission_owner(data_dir, owner);
    const char *wanted = UUID_TEXT(cluster);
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

void enter_remind(const char *reminder_dir)
{
    if (reminder_dir[0] == '\0') {
        return;
    }
    LOCAL_FD(dir_fd, fs_open_dir(reminder_dir));
    int error = dir_fd < 0 ? dir_fd : 0;
    if (error == 0 && !fs_has_file(dir_fd, REMINDER_FILE)) {
        error = fs_write_file(NULL, dir_fd, REMINDER_FILE,
                              span_of("While this file exists, raftd founds no new cluster.\n"));
    }
    if (error != 0) {
        log_warn("cluster.reminder_dir cannot be written",
                 "dir=\"%s\" error=%s remedy=\"create it, for this user\"", reminder_dir,
                 err_name(error));
    }
}

/* If this file exists, add its path to the list. */
static void add_sign(struct buf *signs, const char *dir, const char *name, const char *shown)
{
    LOCAL_BUF(path);
    buf_printf(&path, "%s/%s", dir, name);
    if (dir[0] != '\0' && access(buf_text(&path), F_OK) == 0) {
        buf_printf(signs, "%s%s/%s", signs->size != 0 ? " and " : "", dir, shown);
    }
}

void enter_find_signs(const struct enter_options *options, const char *run_dir,
                      const char *reminder_dir, struct buf *signs)
{
    LOCAL_BUF(parent);
    const char *data_dir = options->data_dir;
    const char *slash = strrchr(data_dir, '/');
    buf_append(&parent, span_make(data_dir, slash != NULL ? (size_t) (slash - data_dir) : 0));
    if (!uuid_is_nil(&options->cluster)) {
        buf_append_text(signs, "the setting cluster.id");
    }
    add_sign(signs, run_dir, "node-key", "node-key");
    add_sign(signs, reminder_dir, REMINDER_FILE, REMINDER_FILE);
    add_sign(signs, buf_text(&parent), "logd/cluster-id", "logd");
}

int enter_check_new(const char *data_dir, const char *signs)
{
    if (signs[0] == '\0') {
        return 0;
    }
    log_error("the data directory is empty, but this node was in a cluster",
              "dir=\"%s\" remedy=\"mount its disk. If the data are lost: join again with an empty "
              "folder. A single node needs a backup. To found a new cluster instead, move away "
              "%s\"",
              data_dir, signs);
    return ERR_WRONG_CLUSTER;
}

int enter_cluster(const struct enter_options *options)
{
    struct invitation invitation;
    LOCAL_BUF(place);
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
    if (!uuid_is_nil(&options->cluster) && !uuid_equal(&options->cluster, &invitation.cluster)) {
        log_error("cluster.join_token names another cluster",
                  "cluster.id=%s token_for=%s remedy=\"correct one of the two settings\"",
                  UUID_TEXT(&options->cluster), UUID_TEXT(&invitation.cluster));
        return ERR_WRONG_CLUSTER;
    }
    error = admission_ask(dir, &invitation, options->cluster_port, options->advertise,
                          options->machine, &place);
    if (error == 0) {
        log_info("joined a cluster", "dir=\"%s\"", dir);
    } else if (place.size == 0) {
        log_error("the identity of this node cannot be saved", "dir=\"%s\" error=%s", dir,
                  err_name(error));
    } else {
        log_error("the cluster cannot be joined", "address=\"%s\" error=%s remedy=\"%s\"",
                  buf_text(&place), err_name(error), remedy_for(error));
    }
    return error;
}
