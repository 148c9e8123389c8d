/* services: see the header. Writes into the folders only as the user of the services. */
#include "adminctl/node/services.h"

#include <poll.h>
#include <pwd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"

#include "adminctl/node/siblings.h"

enum { LOOK_MS = 100, UNIT_NAME_SIZE = 48 };

/* Returns the exit code of a child, or -1. */
static int wait_for(pid_t pid)
{
    int status = 0;
    return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) ? WEXITSTATUS(status)
                                                                           : -1;
}

/* The last words may be NULL. Returns an exit code. */
static int systemctl(const char *verb, const char *unit, const char *option)
{
    pid_t pid = fork();
    if (pid == 0) {
        (void) execlp("systemctl", "systemctl", verb, unit, option, NULL);
        _exit(CTL_FAILED);
    }
    return wait_for(pid) == 0 ? 0
                              : ctl_refuse(ERR_IO, "`systemctl %s %s` fails", verb, or_empty(unit));
}

int services_check(void)
{
    if (access("/run/systemd/system", F_OK) != 0 || getpwnam(SERVICES_USER) == NULL ||
        access(SERVICES_ETC, F_OK) != 0) {
        return ctl_refuse(ERR_NOT_FOUND, "up: --systemd needs systemd, and the installed units");
    }
    return geteuid() == 0 ? 0 : ctl_refuse(ERR_DENIED, "up: --systemd needs root: use sudo");
}

void services_stop_forgotten(const struct disks *before, struct disks *now)
{
    for (size_t i = 1; i < before->count; i++) {
        const struct disk *old = &before->items[i];
        const struct disk *disk = disks_at(now, old->path);
        if (disk == NULL || !uuid_equal(&disk->id, &old->id)) {
            /* it prints its failure */
            (void) systemctl("stop", STR_FORMAT(UNIT_NAME_SIZE, "railgun-%u[-.]*", old->port),
                             NULL);
        }
    }
}

static int join(const struct ctl *ctl, struct disks *disks, const struct disk *disk,
                uint64_t timeout_ms)
{
    pid_t pid = fork();
    if (pid == 0) {
        (void) alarm((unsigned) (timeout_ms / 1000) + 1);
        _exit(disks_become_owner(disks) ? siblings_join(ctl, disks, disk) : CTL_DENIED);
    }
    int code = wait_for(pid);
    return code >= 0 ? code
                     : ctl_refuse(ERR_TIMEOUT,
                                  "the node in %s has not joined: repeat this command when "
                                  "`adminctl cluster status` shows a leader",
                                  disk->path);
}

static int wait_ready(const struct disks *disks, const struct disk *disk, uint64_t until_ms)
{
    while (!siblings_is_ready(disks, disk)) {
        if (ctl_now_ms() > until_ms) {
            return ctl_refuse(ERR_TIMEOUT, "the node in %s is not ready: journalctl -u 'railgun-*'",
                              disk->path);
        }
        (void) poll(NULL, 0, LOOK_MS);
    }
    return 0;
}

/* Let the node of a new disk join and start. Then wait until the node of the disk is ready. */
static int start_disk(const struct ctl *ctl, struct disks *disks, const struct disk *disk,
                      uint64_t timeout_ms)
{
    if (disk->state.is_joining) {
        int result = join(ctl, disks, disk, timeout_ms);
        if (result != 0) {
            return result;
        }
        result = systemctl("start", "railgun.target", "--no-block");
        if (result != 0) {
            return result;
        }
    }
    return wait_ready(disks, disk, ctl_now_ms() + timeout_ms);
}

int services_start(const struct ctl *ctl, struct disks *disks, uint64_t timeout_ms)
{
    int result = systemctl("daemon-reload", NULL, NULL);
    if (result == 0 && siblings_lack_machine(disks)) {
        result = systemctl("restart", "railgun-raftd@0", NULL);
    }
    /* without waiting, because systemd would wait for a disk that is missing */
    result = result == 0 ? systemctl("start", "railgun.target", "--no-block") : result;
    if (result != 0) {
        return result;
    }
    for (const struct disk *disk = disks->items; disk < disks->items + disks->count; disk++) {
        int code = disk->state.fault[0] == '\0' ? start_disk(ctl, disks, disk, timeout_ms) : 0;
        result = code != 0 ? code : result;
    }
    return result;
}
