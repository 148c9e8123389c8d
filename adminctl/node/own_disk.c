/* own_disk: see the header. The data of raftd and logd count beside the node's folder, because they
 * may have disks of their own. */
#include "adminctl/node/own_disk.h"

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/daemon/admission.h"

#include "adminctl/base/node_conf.h"
#include "adminctl/node/disks.h"
#include "adminctl/node/state_folder.h"

enum part { PART_FOLDER, PART_RAFTD, PART_LOGD, PARTS };

static const char *path_of(const char *dir, enum part part, struct buf *out)
{
    if (part != PART_FOLDER) {
        node_conf_data_dir(dir, part == PART_RAFTD ? "raftd" : "logd", out);
    }
    return out->size != 0 ? buf_text(out) : dir;
}

static bool is_set(const char *dir, const char *key)
{
    LOCAL_SECRET(value);
    node_conf_value(STR_FORMAT(NODE_PATH_MAX, "%s/etc", dir), "raftd", key, &value);
    return value.size != 0;
}

enum disk_start own_disk_start(const char *dir, const char *token)
{
    LOCAL_BUF(path);
    bool joins = token != NULL || is_set(dir, "cluster.join_token") || is_set(dir, "cluster.seeds");
    return disk_start_of(admission_is_new(path_of(dir, PART_RAFTD, &path)), joins);
}

/* `only` is the folder of a machine's only node, or NULL. */
static int check(const char *notes, const char *folder, enum disk_start start, const char *only)
{
    LOCAL_BUF(why);
    int error = disk_notes_check(notes, folder, start, &why);
    if (error == 0) {
        return 0;
    }
    buf_append_text(&why, ". Mount it, and repeat this command. ");
    if (only == NULL) {
        buf_append_text(&why, "To do without it, delete its lines in that file");
    } else if (error == ERR_DIFFERS) {
        buf_printf(&why, "If its data are lost, add --join TOKEN; or, for a new cluster, %s",
                   HINT("--replace-disk '%s'", only));
    } else {
        buf_printf(&why, "To start without that disk and its data, add %s",
                   HINT("--forget-disk '%s'", only));
    }
    return ctl_refuse(ERR_IO, "%s", buf_text(&why));
}

int own_disk_check(const char *dir, enum disk_start start, bool is_only)
{
    char memory[NODE_PATH_MAX];
    const char *notes = state_folder_find(memory);
    int result = 0;
    for (enum part part = 0; result == 0 && part < PARTS; part++) {
        LOCAL_BUF(path);
        result = check(notes, path_of(dir, part, &path), start, is_only ? dir : NULL);
    }
    return result;
}

int own_disk_check_services(void)
{
    return check(SERVICES_NOTES, SERVICES_DATA "/raftd", DISK_START_AGAIN, NULL);
}

void own_disk_note(const char *dir)
{
    char memory[NODE_PATH_MAX];
    const char *notes = state_folder_find(memory);
    bool is_noted = true;
    for (enum part part = 0; is_noted && part < PARTS; part++) {
        LOCAL_BUF(path);
        const char *folder = path_of(dir, part, &path);
        notes = disk_notes_is_needed(notes, folder) ? state_folder_make(memory) : notes;
        is_noted = disk_notes_write(notes, folder);
    }
    if (!is_noted) {
        ctl_note("warning: cannot note the disk of %s in '%s', so only /etc/fstab can show that it "
                 "is not mounted. Set XDG_STATE_HOME to a folder on the system's disk",
                 dir, notes);
    }
}
