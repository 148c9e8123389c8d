/* locate: see the header. Changes nothing. */
#include "adminctl/node/locate.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/bus/dir.h"

#include "adminctl/node/child.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/scale.h"

/* "": the services of the package */
static const char *place_dir(const struct ctl *ctl)
{
    if (ctl->dir != NULL) {
        return ctl->dir;
    }
    if (access("run/etc", F_OK) == 0 || access(SERVICES_DATA, F_OK) < 0) {
        return "run";
    }
    bool is_from_up =
        access(SERVICES_DATA "/data/raftd", F_OK) == 0 && access(SERVICES_DATA "/raftd", F_OK) < 0;
    return is_from_up ? SERVICES_DATA : "";
}

static int find_folders(const char *dir, struct place *self)
{
    const char *const daemons[] = {"logd", "raftd"};
    if (dir[0] == '\0') {
        (void) snprintf(self->run, sizeof(self->run), SERVICES_RUN);
        (void) snprintf(self->etc, sizeof(self->etc), SERVICES_ETC);
        for (size_t i = 0; i < 2; i++) {
            (void) snprintf(self->data[i], NODE_PATH_MAX, SERVICES_DATA "/%s", daemons[i]);
        }
        return 0;
    }
    int result = node_absolute(dir, self->dir);
    result = result == 0 ? node_path(self->dir, "run", self->run) : result;
    result = result == 0 ? node_path(self->dir, "etc", self->etc) : result;
    for (size_t i = 0; i < 2 && result == 0; i++) {
        LOCAL_BUF(data);
        node_conf_data_dir(self->dir, daemons[i], &data);
        result = data.size != 0 ? str_copy(self->data[i], NODE_PATH_MAX, buf_span(&data))
                                : node_path(self->dir, "data", self->data[i]);
    }
    return result;
}

/* A daemon writes its pid into this file when it starts. */
static void read_lock(struct place *self, size_t daemon, const char *name)
{
    struct stat info;
    uint64_t pid = 0;
    const char *path = STR_FORMAT(NODE_PATH_MAX + 64, "%s/%s.lock", self->run, name);
    if (node_read_number(path, &pid) == 0 && stat(path, &info) == 0) {
        self->pid = (pid_t) pid;
        self->started_s[daemon] = info.st_mtime;
    }
}

static void find_daemons(struct place *self)
{
    struct bus_dir dir;
    if (bus_dir_open(&dir, self->run) < 0) {
        return;
    }
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        for (unsigned instance = 0; instance < SCALE_MAX && !self->is_running[i]; instance++) {
            const char *name = STR_FORMAT(CHILD_NAME_SIZE, "%s-%u", node_daemons[i], instance);
            if (bus_dir_is_locked(&dir, name, false)) {
                self->is_running[i] = true;
                self->running++;
                read_lock(self, i, name);
            }
        }
    }
    bus_dir_close(&dir);
}

static int find(const char *dir, struct place *ret_place)
{
    *ret_place = (struct place){0};
    int result = find_folders(dir, ret_place);
    if (result == 0) {
        find_daemons(ret_place);
    }
    return result;
}

int place_find(const struct ctl *ctl, struct place *ret_place)
{
    return find(place_dir(ctl), ret_place);
}

void place_of_disk(const struct disks *disks, const struct disk *disk, struct place *ret_place)
{
    /* cannot fail: the path is absolute and short */
    (void) find(disks->has_services && disk->port == 0 ? "" : disk->path, ret_place);
}

void place_find_disks(struct ctl *ctl, bool tries_writing, struct disks *ret_disks)
{
    (void) disks_find(place_dir(ctl), ret_disks); /* a copy has no list */
    disks_look(ret_disks, tries_writing);
    if (ret_disks->count == 0 || ret_disks->items[ret_disks->own].state.fault[0] == '\0' ||
        ctl->dir == NULL || ctl->server != NULL) {
        return;
    }
    for (size_t i = 0; i < ret_disks->count; i++) {
        const struct disk *disk = &ret_disks->items[i];
        if (disk->state.is_running && disk->state.fault[0] == '\0') {
            ctl->dir = disk->path;
            ret_disks->own = i;
            return;
        }
    }
}

bool place_put_failing(const struct place *self, struct buf *out)
{
    struct scale_state state;
    bool is_failing = self->dir[0] != '\0' && scale_state_read(self->dir, &state) == 0 &&
                      state.pid == node_owner(self->dir) && state.failing[0] != '\0';
    buf_append_text(out, is_failing ? state.failing : "");
    return is_failing;
}

void place_put_pids(const struct place *self, const char *name, struct buf *out)
{
    struct bus_dir dir;
    bool is_kind = strchr(name, '-') == NULL;
    unsigned found = 0;
    if (bus_dir_open(&dir, self->run) < 0) {
        return;
    }
    for (unsigned instance = 0; instance < (is_kind ? SCALE_MAX : 1); instance++) {
        const char *numbered = STR_FORMAT(CHILD_NAME_SIZE, "%s-%u", name, instance);
        uint32_t pid = bus_dir_pid(&dir, is_kind ? numbered : name);
        if (pid != 0) {
            buf_printf(out, "%s%u", found++ == 0 ? " (pid " : ", ", (unsigned) pid);
        }
    }
    buf_append_text(out, found != 0 ? ")" : "");
    bus_dir_close(&dir);
}
