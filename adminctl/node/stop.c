/* stop: see the header. Kills nothing: the supervisor does that with a daemon that hangs. */
#include "adminctl/node/stop.h"

#include <poll.h>
#include <signal.h>

#include "common/base/err.h"
#include "common/base/str.h"

#include "adminctl/base/scale.h"
#include "adminctl/node/locate.h"

enum { STOP_TIMEOUT_MS = 150000, ORPHANS_TIMEOUT_MS = 35000, TELL_MS = 3000, LOOK_MS = 20 };

int stop_fail_signal(const char *dir, pid_t owner, int error)
{
    if (error == ERR_NOT_FOUND) {
        return ctl_refuse(ERR_LOCKED,
                          "the node in %s runs in another container or on another machine: run "
                          "this command there",
                          dir);
    }
    return ctl_fail_with(error, err_reason(error), NULL, "cannot send a signal to pid %d",
                         (int) owner);
}

static int ask_to_stop(const char *dir, pid_t owner, bool is_alone)
{
    int error = node_signal(dir, owner, is_alone ? 0 : SIGTERM);
    if (error == 0 && is_alone) {
        (void) sigqueue(owner, SIGTERM, (union sigval){0}); /* it fails if the node has ended */
    }
    return error != 0 && node_owner(dir) != 0 ? stop_fail_signal(dir, owner, error) : 0;
}

struct awaited {
    const char *daemon;
    uint64_t tell_at_ms;
};

/* A daemon gives up its lock before it waits for its threads. */
static bool has_process(const struct place *place, const char *daemon)
{
    uint64_t pid = 0;
    const char *lock = STR_FORMAT(NODE_PATH_MAX + 64, "%s/%s-0.lock", place->run, daemon);
    return node_read_number(lock, &pid) == 0 && pid != 0 && kill((pid_t) pid, 0) == 0;
}

/* Name a daemon that takes long to stop. The supervisor stops the last daemon first. */
static void tell_wait(const char *dir, const char *remark, struct awaited *awaited)
{
    struct place place;
    LOCAL_BUF(pids);
    const char *daemon = "the supervisor";
    (void) place_find(&(struct ctl){.dir = dir}, &place); /* else no daemon is named */
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        bool runs = place.is_running[i] || has_process(&place, node_daemons[i]);
        daemon = runs ? node_daemons[i] : daemon;
    }
    if (daemon != awaited->daemon) {
        *awaited = (struct awaited){daemon, ctl_now_ms() + TELL_MS};
    } else if (ctl_now_ms() >= awaited->tell_at_ms) {
        place_put_pids(&place, daemon, &pids);
        ctl_note("waiting for %s%s in %s to stop; %s", daemon, buf_text(&pids), dir, remark);
        awaited->tell_at_ms = UINT64_MAX;
    }
}

static int wait_stopped(const char *dir, pid_t owner, uint64_t begun_ms)
{
    struct awaited awaited = {0};
    while (node_owner(dir) != 0) { /* the system releases the lock when the process ends */
        if (ctl_now_ms() > begun_ms + STOP_TIMEOUT_MS) {
            return ctl_fail_with(ERR_TIMEOUT, "see its logs, or kill it", NULL,
                                 "pid %d has not stopped", (int) owner);
        }
        tell_wait(dir, "a daemon that hangs is killed", &awaited);
        (void) poll(NULL, 0, LOOK_MS);
    }
    return 0;
}

/* A supervisor that ends in order removes its state. */
static bool has_orphans(const char *dir)
{
    struct scale_state state;
    struct place place;
    return scale_state_read(dir, &state) == 0 &&
           place_find(&(struct ctl){.dir = dir}, &place) == 0 && place.running != 0;
}

bool stop_wait_for_orphans(const char *dir)
{
    struct awaited awaited = {0};
    uint64_t until_ms = ctl_now_ms() + ORPHANS_TIMEOUT_MS;
    while (has_orphans(dir)) {
        if (ctl_now_ms() > until_ms) {
            return false;
        }
        tell_wait(dir, "its supervisor was killed", &awaited);
        (void) poll(NULL, 0, LOOK_MS);
    }
    return true;
}

int stop_node(const char *dir, pid_t owner)
{
    int result = ask_to_stop(dir, owner, false);
    return result != 0 ? result : wait_stopped(dir, owner, ctl_now_ms());
}

int stop_nodes(const struct disk *disks, size_t count)
{
    int codes[DISKS_MAX] = {0};
    int result = 0;
    uint64_t begun_ms = ctl_now_ms();
    for (size_t i = 0; i < count; i++) {
        if (disks[i].state.pid != 0) {
            codes[i] = ask_to_stop(disks[i].path, disks[i].state.pid, true);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (disks[i].state.pid != 0 && codes[i] == 0) {
            codes[i] = wait_stopped(disks[i].path, disks[i].state.pid, begun_ms);
        }
        result = codes[i] != 0 ? codes[i] : result;
    }
    return result;
}
