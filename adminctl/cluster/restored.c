/* restored: declares the data directories of a stopped node old copies. Snapshots of all nodes from
 * one moment look like a power failure, so no node could find that out by itself. Must never change
 * a directory while its daemon runs, which would not notice. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/daemon/witness.h"
#include "common/store/fs.h"

#include "adminctl/base/command.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/node/disks.h"

enum { FOLDERS_MAX = 2 };

struct folders {
    struct buf paths[FOLDERS_MAX];
    int locks[FOLDERS_MAX]; /* negative: none */
    size_t count;
};

/* Add the folder if it is a data directory. */
static bool add_folder(struct folders *self, const char *path)
{
    char journal[NODE_PATH_MAX];
    struct stat info;
    if (node_path(path, "journal", journal) != 0 ||
        (stat(journal, &info) != 0 && errno != EACCES)) {
        return false;
    }
    self->locks[self->count] = -1;
    buf_append_text(&self->paths[self->count++], path);
    return true;
}

/* `dir` is a data directory, the folder that has those of logd and raftd, or that of a node. */
static void find_folders(struct folders *self, const char *dir)
{
    static const char *const daemons[FOLDERS_MAX] = {"logd", "raftd"};
    char path[NODE_PATH_MAX];
    if (add_folder(self, dir)) {
        return;
    }
    for (size_t i = 0; i < FOLDERS_MAX; i++) {
        LOCAL_BUF(data);
        if (node_path(dir, daemons[i], path) != 0 || !add_folder(self, path)) {
            node_conf_data_dir(dir, daemons[i], &data);
            (void) add_folder(self, buf_text(&data)); /* a node may have lost one of the two */
        }
    }
}

/* Keep the daemons from starting meanwhile. Returns 0 or an exit code. */
static int lock_folders(struct folders *self)
{
    for (size_t i = 0; i < self->count; i++) {
        char path[NODE_PATH_MAX];
        const char *folder = buf_text(&self->paths[i]);
        (void) node_path(folder, "lock", path); /* it is shorter than that of the journal */
        self->locks[i] = open(path, O_RDONLY | O_CLOEXEC);
        if (self->locks[i] >= 0 && flock(self->locks[i], LOCK_SH | LOCK_NB) != 0) {
            return ctl_refuse(ERR_LOCKED,
                              "a daemon uses '%s': stop the node, put the copy back, and run this "
                              "command before you start it",
                              folder);
        }
    }
    return 0;
}

static int declare(struct ctl *ctl, struct folders *self)
{
    for (size_t i = 0; i < self->count; i++) {
        int error = witness_declare_restored(buf_text(&self->paths[i]));
        if (error != 0) {
            return ctl_fail(ctl, error, "run this command as the user of the daemons, or as root",
                            "cannot write into '%s/journal': %s", buf_text(&self->paths[i]),
                            err_reason(error));
        }
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < self->count; i++) {
        output_object(out, NULL);
        output_text(out, "dir", buf_span(&self->paths[i]));
        output_text(out, "state", span_of("old copy"));
        output_end(out);
    }
    ctl_note("start the node. If all nodes were restored, then run: adminctl cluster recover, "
             "adminctl stream repair --all, and adminctl cluster resume; a lone node needs only "
             "the repair. Until then, the cluster is on hold. Pushes stay paused until adminctl "
             "push resume");
    return report_end(&out);
}

static int restored_node(struct ctl *ctl)
{
    struct folders folders = {0};
    const char *dir = ctl->arguments[0];
    find_folders(&folders, dir);
    if (folders.count == 0) {
        return ctl_refuse(ERR_USAGE,
                          "'%s' has no data of Railgun: give the folder of `adminctl up`, or the "
                          "data_dir of logd or raftd",
                          dir);
    }
    int result = lock_folders(&folders);
    if (result == 0 && node_owner(dir) != 0) { /* its daemons may be restarting */
        result =
            ctl_refuse(ERR_LOCKED, "the node in '%s' runs: stop it first with adminctl down", dir);
    }
    result = result == 0 ? declare(ctl, &folders) : result;
    struct disks disks;
    if (result == 0 && disks_read(dir, &disks) && disks.count > 1) {
        ctl_note("this machine has %zu disks: run this for each folder that was restored",
                 disks.count);
    }
    for (size_t i = 0; i < folders.count; i++) {
        fs_close(folders.locks[i]);
        buf_release(&folders.paths[i]);
    }
    return result;
}

const struct command restored_commands[] = {
    {.usage = "adminctl node restored DIR",
     .summary = "say that a stopped node's data come from a backup",
     .help =
         "Say that the data of a stopped node were put back from a snapshot or backup. They "
         "then count as an old copy: the node's replicas take no part, so that no offset is "
         "used again unnoticed. They are replaced where the other nodes have a majority; the "
         "rest waits for `cluster recover` and `stream repair`. A lone node starts on hold, until "
         "`cluster resume`.\nDIR is the node's folder, or "
         "the data directory of logd or raftd.",
     .run = restored_node},
    {0},
};
