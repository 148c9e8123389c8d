/* fsck: checks the data of a stopped node. See fsck.h. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/err.h"

#include "adminctl/base/command.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/diagnose/fsck.h"
#include "adminctl/node/disks.h"

enum { FOLDERS_MAX = 2 };

static const char *const daemons[FOLDERS_MAX] = {"logd", "raftd"};

struct folders {
    char paths[FOLDERS_MAX][NODE_PATH_MAX];
    size_t count;
};

static void add_folder(struct folders *self, const char *path)
{
    if (fsck_is_data(path)) {
        (void) snprintf(self->paths[self->count++], NODE_PATH_MAX, "%s", path);
    }
}

/* `dir` is a data directory, the folder that has those of logd and raftd, or that of a node. */
static void find_folders(const char *dir, struct folders *self)
{
    char path[NODE_PATH_MAX];
    add_folder(self, dir);
    for (size_t i = 0; i < FOLDERS_MAX && self->count <= i; i++) {
        if (node_path(dir, daemons[i], path) == 0) {
            add_folder(self, path);
        }
    }
    for (size_t i = 0; i < FOLDERS_MAX && self->count <= i; i++) {
        LOCAL_BUF(data);
        node_conf_data_dir(dir, daemons[i], &data);
        add_folder(self, buf_text(&data));
    }
}

struct findings {
    struct output *out;
    unsigned count;
    bool has_harm; /* not all of them are harmless */
};

static void on_finding(void *ud, const struct fsck_finding *finding)
{
    struct findings *self = ud;
    struct output *out = self->out;
    self->count++;
    self->has_harm = self->has_harm || !finding->is_harmless;
    output_object(out, NULL);
    output_text(out, "file", span_of(finding->file));
    output_text(out, "stream", span_of(finding->stream));
    report_number_if(out, "first", finding->first <= finding->last, finding->first);
    report_number_if(out, "last", finding->first <= finding->last, finding->last);
    output_text(out, "problem", span_of(finding->problem));
    output_text(out, "remedy", span_of(finding->remedy));
    output_end(out);
}

static int refuse(const struct ctl *ctl, int error, const char *dir, int pid)
{
    if (error == ERR_LOCKED) {
        return ctl_refuse(error,
                          "process %d uses '%s': stop the node first. `adminctl stream verify` "
                          "checks the records of a running node",
                          pid, dir);
    }
    return ctl_fail(ctl, error, err_reason(error), "cannot check '%s'", dir);
}

/* Returns 0 if the check was possible, or an exit code. */
static int check_node(const struct ctl *ctl, const char *dir, struct findings *findings)
{
    struct folders folders = {0};
    struct stat info;
    if (stat(dir, &info) < 0) {
        return ctl_refuse(err_from_errno(errno), "cannot open '%s': %s", dir, strerror(errno));
    }
    if (!S_ISDIR(info.st_mode)) {
        return ctl_refuse(ERR_USAGE,
                          "'%s' is a file: give the data directory. `adminctl inspect` shows a "
                          "journal file",
                          dir);
    }
    find_folders(dir, &folders);
    if (folders.count == 0) {
        return ctl_refuse(ERR_USAGE,
                          "'%s' has no data of Railgun: give the folder of `adminctl up`, or the "
                          "data_dir of logd or raftd",
                          dir);
    }
    for (size_t i = 0; i < folders.count; i++) {
        int pid = 0;
        int error = fsck_run(folders.paths[i], on_finding, findings, &pid);
        if (error != 0) {
            return refuse(ctl, error, folders.paths[i], pid);
        }
    }
    return 0;
}

static int check_machine(const struct ctl *ctl, struct disks *disks, struct findings *findings)
{
    int result = 0;
    disks_look(disks, false);
    for (size_t i = 0; result == 0 && i < disks->count; i++) {
        const struct disk *disk = &disks->items[i];
        if (disk->state.fault[0] != '\0' && !disk->state.is_hidden) {
            on_finding(findings, &(struct fsck_finding){.file = disk->path,
                                                        .stream = "",
                                                        .first = 1,
                                                        .problem = disk->state.fault,
                                                        .remedy = "its node does not start"});
        } else if (!disk->state.is_joining) {
            result = check_node(ctl, disk->path, findings);
        }
    }
    return result;
}

static int cmd_fsck(struct ctl *ctl)
{
    struct disks disks;
    const char *dir = ctl->arguments[0];
    struct findings findings = {.out = report_list(ctl)};
    bool is_first = dir[0] != '\0' && disks_find(dir, &disks) && disks.count != 0 && disks.own == 0;
    int code = is_first ? check_machine(ctl, &disks, &findings) : check_node(ctl, dir, &findings);
    if (code != 0) {
        output_discard(&findings.out);
        return code;
    }
    if (findings.count == 0 && ctl->format == OUTPUT_TABLE) {
        output_discard(&findings.out);
        return output_write(span_of("no damage found\n")) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    int result = output_finish(&findings.out);
    return result < 0 || findings.has_harm ? CTL_FAILED : CTL_OK;
}

const struct command fsck_commands[] = {
    {.usage = "adminctl fsck DIR",
     .summary = "check the data of a stopped node",
     .help = "Check the data of a stopped node: every record, and all other files. Prints a line "
             "for each damage: the file, the stream and the offsets of its records, and what "
             "happens at the next start or what to do. Changes nothing.\nDIR is the node's folder, "
             "or the data directory of logd or raftd. The folder of a machine's first node "
             "includes its other disks.\nExit code 0: no record is missing, and "
             "nothing else is damaged; 1: damage; others: the check was not possible.",
     .run = cmd_fsck},
    {0},
};
