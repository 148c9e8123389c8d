/* down: stops the node in a folder, and the other nodes of its machine if it is the first. */
#include <errno.h>
#include <string.h>

#include "common/base/err.h"
#include "common/daemon/dropped.h"

#include "adminctl/base/command.h"
#include "adminctl/node/bounded.h"
#include "adminctl/node/locate.h"
#include "adminctl/node/stop.h"

static const char *given_dir;
static const char *given_disk;
static const struct option_spec down_specs[] = {
    {"dir", 'd', OPTION_TEXT, &given_dir, "DIR", "folder of the node (default ./run)"},
    {"disk", 0, OPTION_TEXT, &given_disk, "DIR",
     "on a machine with several disks, stop only the node in this folder"},
};

static int refuse_hidden(const struct ctl *ctl, const char *dir)
{
    return ctl_fail(ctl, ERR_DENIED, strerror(EACCES), "cannot read the folder '%s'", dir);
}

static int wait_for_orphans(const char *dir)
{
    return stop_wait_for_orphans(dir)
               ? 0
               : ctl_refuse(ERR_TIMEOUT, "daemons run in %s without a supervisor: kill them", dir);
}

/* A node with a dead disk may have stopped by itself already. `down` then succeeds, too. */
static bool has_dead_disk(const char *dir)
{
    bool is_dead = node_is_unreadable(dir);
    if (is_dead) {
        ctl_note("the disk of %s cannot be read, so its node has stopped", dir);
    }
    return is_dead;
}

/* Has a daemon in this folder dropped messages since the last call? */
static bool has_dropped(const char *dir)
{
    struct place place;
    return place_find(&(struct ctl){.dir = dir}, &place) == 0 && dropped_take(place.run);
}

static int check_dropped(const char *dir)
{
    return has_dropped(dir)
               ? ctl_refuse(ERR_TIMEOUT,
                            "the node in %s has stopped, but it could not store some AMQP messages "
                            "that were sent without confirms: its frontd logs name their senders. "
                            "Jobs whose results are among them will be delivered again",
                            dir)
               : 0;
}

static int down_one(const struct ctl *ctl, const char *dir)
{
    pid_t owner = node_owner(dir);
    if (node_is_hidden(dir)) {
        return refuse_hidden(ctl, dir);
    }
    if (owner != 0) {
        (void) has_dropped(dir); /* that was an earlier stop */
        int code = stop_node(dir, owner);
        return code != 0 ? code : check_dropped(dir);
    }
    int result = wait_for_orphans(dir);
    return result != 0 || has_dead_disk(dir) ? result
                                             : ctl_refuse(ERR_NOT_FOUND, "no node runs in %s", dir);
}

static int down_machine(const struct ctl *ctl, struct disks *disks)
{
    struct disk *chosen = &disks->items[disks->own];
    size_t count = disks->own == 0 && given_disk == NULL ? disks->count : 1;
    bool runs_any = false;
    int result = 0;
    if (disks->has_services) {
        return ctl_refuse(ERR_LOCKED, "systemd runs the node in %s: use systemctl", chosen->path);
    }
    for (struct disk *disk = chosen; disk < chosen + count; disk++) {
        disks_look_at(disks, disk, false);
        runs_any = runs_any || disk->state.pid != 0;
        if (disk->state.is_hidden) {
            result = refuse_hidden(ctl, disk->path);
        } else if (strcmp(disk->state.fault, BOUNDED_HANGS) == 0) {
            result = ctl_refuse(ERR_TIMEOUT, "the folder %s %s. Its node may still run", disk->path,
                                disk->state.fault);
        } else if (result == 0 && disk->state.pid == 0 && disk->state.fault[0] == '\0') {
            result = wait_for_orphans(disk->path);
        } else if (disk->state.fault[0] == '\0') {
            (void) has_dropped(disk->path); /* that was an earlier stop */
        }
    }
    if (!runs_any && result == 0 && !has_dead_disk(chosen->path)) {
        return ctl_refuse(ERR_NOT_FOUND, "no node runs in %s", chosen->path);
    }
    int code = stop_nodes(chosen, count);
    for (const struct disk *disk = chosen; disk < chosen + count; disk++) {
        if (disk->state.pid != 0 && disk->state.fault[0] == '\0') {
            int dropped = check_dropped(disk->path);
            result = result != 0 ? result : dropped;
        }
    }
    return code != 0 ? code : result;
}

static int cmd_down(struct ctl *ctl)
{
    char dir[NODE_PATH_MAX];
    struct disks disks;

    ctl->dir = given_disk != NULL ? given_disk : given_dir != NULL ? given_dir : ctl->dir;
    if (ctl->dir != NULL && ctl->dir[0] == 0) {
        return ctl_usage("down: --%s is empty", given_disk != NULL ? "disk" : "dir");
    }
    int result = node_absolute(ctl->dir != NULL ? ctl->dir : "run", dir);
    if (result < 0) {
        return ctl_fail(ctl, result, NULL, "bad folder");
    }
    (void) disks_find(dir, &disks); /* a copy has no list */
    result = disks.count != 0 ? down_machine(ctl, &disks) : down_one(ctl, dir);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "node", span_of("stopped"));
    output_text(out, "dir", span_of(dir));
    if (disks.count != 0) {
        disks_look(&disks, false);
        disks_put(&disks, out);
    }
    return report_end(&out);
}

const struct command down_commands[] = {
    {.usage = "adminctl down [--dir DIR] [--disk DIR]",
     .summary = "stop a node",
     .help = "Stop the node that `adminctl up` started in DIR, and the nodes on its other disks. "
             "Each daemon finishes its open work first, for at most 30 s.",
     OPTIONS(down_specs),
     .run = cmd_down},
    {0},
};
