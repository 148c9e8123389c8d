/* machine: see the header. Each node gets a *starter*: a process that does for its folder what `up`
 * does for a single node. So each has its own supervisor, and no node depends on another's disk.
 * In the foreground the starters become the supervisors, and this process passes signals on. */
#include "adminctl/node/machine.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/store/fs.h"

#include "adminctl/node/join.h"
#include "adminctl/node/own_disk.h"
#include "adminctl/node/services.h"
#include "adminctl/node/shared_conf.h"
#include "adminctl/node/siblings.h"
#include "adminctl/node/state_folder.h"

enum { LOOK_MS = 20, REPORT_MS = 2000 /* for a starter to report its own timeout */ };

struct machine {
    struct ctl *ctl;
    struct up_options up;
    struct disks disks;
    pid_t starters[DISKS_MAX]; /* 0: none, or it has ended */
    int result;                /* the exit code so far */
};

static void note_result(struct machine *self, int code)
{
    self->result = self->result != 0 ? self->result : code;
}

static bool is_chosen(const struct machine *self, size_t index)
{
    return self->disks.own == 0 || self->disks.own == index;
}

/* --- the list --- */

/* Without a memory, a further disk still knows that `dir` had its first node. */
static void find_by_disks(struct disks *disks, const char *dir, const struct option_texts *given)
{
    struct disks found;
    for (size_t i = 0; disks->count == 0 && i < given->count; i++) {
        char path[DISK_PATH_SIZE];
        if (disks_resolve(given->values[i], path) && disks_read(path, &found) &&
            strcmp(found.items[0].path, dir) == 0) {
            *disks = found;
        }
    }
}

static bool is_unused(const char *dir)
{
    return access(dir, F_OK) != 0 || disk_is_empty(dir);
}

/* A folder that is not remembered may still lack its disk: a new node would then take the place of
 * the real one. Returns an exit code. */
static int find_unmounted(struct disks *disks, const char *given)
{
    char dir[DISK_PATH_SIZE];
    uid_t owner = 0;
    if (!is_unused(given) || !disks_resolve(given, dir) || !disks_find_beside(dir, disks, &owner) ||
        owner == geteuid()) {
        return 0;
    }
    return ctl_refuse(ERR_IO,
                      "the folder %s has a node of the machine %s, but no disk is "
                      "mounted at %s. Mount it, and run `up` as the owner of the nodes "
                      "(user ID %u)",
                      dir, disks->machine, disks->items[disks->own].mount, owner);
}

/* Refuse what cannot be done, before anything is written. */
static int check(struct machine *self, const char *dir, const struct disks_wish *wish)
{
    const struct disks *disks = &self->disks;
    if (disks->count != 0 && disks->has_services != wish->has_services) {
        return ctl_refuse(ERR_LOCKED, "systemd runs the node in %s: adminctl up --systemd", dir);
    }
    if (disks->own != 0 && disks_wish_changes(wish)) {
        return ctl_usage("up: to change disks, give the first node's folder: %s",
                         HINT("--dir '%s'", disks->items[0].path));
    }
    if (disks->count == 0 && wish->add.count == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "the node in %s has no other disks", dir);
    }
    if (disks->count == 0) {
        pid_t owner = node_owner(dir);
        if (owner != 0 && start_differs(dir, &self->up)) {
            return start_refuse_running(dir, owner);
        }
        return wish->has_services ? own_disk_check_services()
                                  : own_disk_check(dir, own_disk_start(dir, self->up.join), true);
    }
    const struct disk *own = &disks->items[disks->own];
    if (disks->own != 0 && own->state.fault[0] == '\0' &&
        (start_scales(&self->up) || start_differs(dir, &self->up))) {
        return ctl_usage("up: all nodes of a machine have the options of the first: %s",
                         HINT("--dir '%s'", disks->items[0].path));
    }
    for (const struct disk *disk = disks->items; disk < disks->items + disks->count; disk++) {
        if (disk->state.pid != 0 && start_differs(disk->path, &self->up)) {
            return start_refuse_running(disks->items[0].path, disk->state.pid);
        }
    }
    return join_check_machine(disks->machine, self->up.machine);
}

/* Only one command at a time may read, change and save a list. Returns a descriptor, or < 0. */
static int lock_lists(void)
{
    char path[NODE_PATH_MAX];
    const char *memory = state_folder_make(path);
    int fd = memory[0] != '\0'
                 ? fs_open_file(NULL, AT_FDCWD, STR_FORMAT(NODE_PATH_MAX, "%s/lock", memory),
                                O_RDWR | O_CREAT)
                 : -1;
    (void) flock(fd, LOCK_EX); /* disks_save warns if there is no such folder */
    return fd;
}

/* Returns 0 if nodes may be started, even if some folders were refused; or an exit code. */
static int prepare(struct machine *self, const char *given, const struct disks_wish *wish,
                   const struct disks *beside)
{
    struct disks *disks = &self->disks;
    char dir[DISK_PATH_SIZE] = "";
    int result = disks_wish_check(wish, given);
    if (result != 0) {
        return result;
    }
    LOCAL_FD(lock_fd, lock_lists());
    (void) lock_fd;
    (void) disks_resolve(given, dir); /* it was checked */
    (void) disks_find(dir, disks);    /* again, with the lock */
    if (disks->count == 0) {
        *disks = *beside;
    }
    find_by_disks(disks, dir, &wish->add);
    disks_take_newest(disks);
    disks_look(disks, true);
    result = check(self, dir, wish);
    if (result == 0 && disks->count == 0) {
        disks->has_services = wish->has_services;
        result = disks_begin(disks, dir, self->up.machine);
    }
    if (result != 0 || disks->own != 0) {
        return result;
    }
    struct disks before = *disks;
    note_result(self, disks_change(disks, wish));
    if (disks->has_services) {
        services_stop_forgotten(&before, disks);
    }
    return disks->items[0].state.fault[0] == '\0' ? disks_save(disks) : disks_remember(disks);
}

static void refuse_failed(struct machine *self)
{
    char memory[NODE_PATH_MAX];
    size_t failed = 0;
    for (size_t i = 0; i < self->disks.count; i++) {
        LOCAL_BUF(text);
        if (is_chosen(self, i) && self->disks.items[i].state.fault[0] != '\0') {
            disks_put_fault(&self->disks, &self->disks.items[i], &text);
            note_result(self, ctl_refuse(ERR_IO, "a node is not started: %s", buf_text(&text)));
            failed++;
        }
    }
    if (failed == self->disks.count && !self->disks.has_services) {
        ctl_note("if all these data are lost, give --replace-disk for each folder; or delete %s to "
                 "forget them",
                 disks_memory(self->disks.items[0].path, memory));
    }
}

/* --- the starters --- */

/* Its supervisor starts it again, with the machine's name. */
static void restart_raftd(const struct disk *first)
{
    struct bus_dir dir;
    if (first->state.pid != 0 && node_signal(first->path, first->state.pid, 0) == 0 &&
        bus_dir_open(&dir, STR_FORMAT(NODE_PATH_MAX, "%s/run", first->path)) == 0) {
        uint32_t pid = bus_dir_pid(&dir, "raftd-0");
        if (pid != 0) {
            (void) kill((pid_t) pid, SIGTERM); /* it may have just ended */
        }
        bus_dir_close(&dir);
    }
}

static int start_one(struct machine *self, const struct disk *disk)
{
    const struct disk *first = &self->disks.items[0];
    LOCAL_BUF(problem);
    int lock_fd = -1;
    int copy_result = 0;
    fs_never_make(disk->path);
    self->ctl->server = NULL;
    if (disk->state.pid != 0) {
        return start_scale_running(self->ctl, disk->path, &self->up);
    }
    /* An old copy of the node, with the same mark, may lie under the mount point. */
    int result = own_disk_check(disk->path, DISK_START_AGAIN, false);
    result = result == 0 ? start_lock(disk->path, &lock_fd) : result;
    if (result == 0 && disk->state.is_joining) {
        self->up.has_joined = !join_is_member(disk->path, NULL); /* else: before a crash */
        result = siblings_join(self->ctl, &self->disks, disk);
    } else if (result == 0 && disk != first && first->state.fault[0] == '\0' &&
               !shared_conf_copy(first, disk, &problem)) {
        /* The node starts anyway, because its logd may be needed to free the space. */
        copy_result = ctl_refuse(ERR_IO, "the node in %s keeps its old configuration: %s",
                                 disk->path, buf_text(&problem));
    }
    self->up.is_further = disk != first;
    self->up.join = disk == first ? self->up.join : NULL;
    self->up.machine = self->disks.machine;
    result = result != 0 ? result : start_locked(self->ctl, disk->path, &self->up, lock_fd);
    return result != 0 || !self->up.detach ? result : copy_result;
}

/* In the background, a starter may outlive this command, so it must not keep our output open. Its
 * errors go to `error_fd`. */
static void run_starter(struct machine *self, const struct disk *disk, int error_fd)
{
    sigset_t blocked;
    (void) sigemptyset(&blocked);
    (void) sigaddset(&blocked, SIGHUP); /* until it is a supervisor */
    (void) sigprocmask(SIG_SETMASK, &blocked, NULL);
    if (self->up.detach) {
        int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
        (void) dup2(null_fd, STDIN_FILENO);
        (void) dup2(null_fd, STDOUT_FILENO);
        (void) dup2(error_fd, STDERR_FILENO);
        (void) setsid();
    } else {
        (void) prctl(PR_SET_PDEATHSIG, SIGTERM);
    }
    closefrom(STDERR_FILENO + 1);
    _exit(start_one(self, disk));
}

static bool needs_starter(const struct machine *self, size_t index)
{
    const struct disk_state *state = &self->disks.items[index].state;
    return is_chosen(self, index) && state->fault[0] == '\0' &&
           (state->pid == 0 || (start_scales(&self->up) && !state->is_joining));
}

static void fork_starter(struct machine *self, size_t index, int error_fd)
{
    pid_t pid = fork();
    if (pid == 0) {
        run_starter(self, &self->disks.items[index], error_fd);
    }
    if (pid < 0) {
        note_result(self, ctl_refuse(ERR_IO, "cannot fork: %s", strerror(errno)));
    }
    self->starters[index] = pid > 0 ? pid : 0;
}

/* Returns whether some still run. */
static bool reap(struct machine *self)
{
    bool runs_any = false;
    for (size_t i = 0; i < self->disks.count; i++) {
        int status = 0;
        if (self->starters[i] != 0 && waitpid(self->starters[i], &status, WNOHANG) != 0) {
            bool was_stopped = !self->up.detach && WIFSIGNALED(status) &&
                               (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT);
            self->starters[i] = 0;
            note_result(self, WIFEXITED(status) ? WEXITSTATUS(status)
                              : was_stopped     ? CTL_OK
                                                : CTL_FAILED);
        }
        runs_any = runs_any || self->starters[i] != 0;
    }
    return runs_any;
}

static void run_in_foreground(struct machine *self)
{
    sigset_t signals;
    (void) sigemptyset(&signals);
    (void) sigaddset(&signals, SIGTERM);
    (void) sigaddset(&signals, SIGINT);
    (void) sigaddset(&signals, SIGHUP);
    (void) sigaddset(&signals, SIGCHLD);
    (void) sigprocmask(SIG_BLOCK, &signals, NULL);
    for (size_t i = 0; i < self->disks.count; i++) {
        int port = self->disks.items[i].port;
        if (needs_starter(self, i) && port != 0) {
            ctl_note("the node in %s has the ports %d (clients), %d (Kafka), %d (NATS), %d (AMQP), "
                     "and %d to %d (other nodes)",
                     self->disks.items[i].path, port, port + DISK_PORT_KAFKA, port + DISK_PORT_NATS,
                     port + DISK_PORT_AMQP, port + DISK_PORT_CLUSTER,
                     port + DISK_PORT_CLUSTER + CLUSTER_PORTS - 1);
        }
        if (needs_starter(self, i)) {
            fork_starter(self, i, -1);
        }
    }
    while (reap(self)) {
        int number = sigwaitinfo(&signals, NULL);
        for (size_t i = 0; number > 0 && number != SIGCHLD && i < self->disks.count; i++) {
            if (self->starters[i] != 0) {
                (void) kill(self->starters[i], number);
            }
        }
    }
}

/* Print what the starters say, until they have ended. */
static void wait_for_starters(struct machine *self, int error_fd, uint64_t until_ms)
{
    for (bool waits = true; waits;) {
        char text[4096];
        waits = reap(self) && ctl_now_ms() < until_ms;
        while (poll(&(struct pollfd){.fd = error_fd, .events = POLLIN}, 1, LOOK_MS) > 0) {
            ssize_t size = read(error_fd, text, sizeof(text));
            (void) output_write_to(STDERR_FILENO, span_make(text, size > 0 ? (size_t) size : 0));
        }
    }
}

static void run_in_background(struct machine *self)
{
    int ends[2];
    uint64_t until_ms = ctl_now_ms() + self->up.timeout_ms + REPORT_MS;
    if (pipe2(ends, O_CLOEXEC) < 0) {
        note_result(self, ctl_refuse(ERR_IO, "cannot make a pipe: %s", strerror(errno)));
        return;
    }
    for (size_t i = 0; i < self->disks.count; i++) {
        if (needs_starter(self, i)) {
            fork_starter(self, i, ends[1]);
        }
        if (i == 0 && self->disks.items[0].state.pid != 0) {
            /* It takes the new numbers of daemons first, or it would give the others old ones. */
            wait_for_starters(self, ends[0], until_ms);
        }
    }
    wait_for_starters(self, ends[0], until_ms);
    for (size_t i = 0; i < self->disks.count; i++) {
        if (self->starters[i] != 0) {
            note_result(self, ctl_refuse(ERR_TIMEOUT,
                                         "the node in %s is not ready: it goes on starting in the "
                                         "background. `adminctl status` shows what it waits for",
                                         self->disks.items[i].path));
        }
    }
    fs_close(ends[0]);
    fs_close(ends[1]);
}

/* --- the command --- */

/* The first members are those of a single node. */
static int print(struct machine *self, const char *done)
{
    const struct disk *own = &self->disks.items[self->disks.own];
    struct scale scale = {0};
    LOCAL_BUF(mistake); /* the start has reported it */
    for (size_t i = 0; i < self->disks.count; i++) {
        if (self->disks.items[i].state.fault[0] == '\0') {
            disks_look_at(&self->disks, &self->disks.items[i], false);
        }
    }
    struct output *out = report_object(self->ctl);
    if (own->state.pid != 0 && scale_read(own->path, &scale, &mistake) == 0) {
        output_text(out, "node", span_of(self->result == 0 ? done : "running"));
        start_put(own->path, &scale, out);
    }
    output_text(out, "machine", span_of(self->disks.machine));
    disks_put(&self->disks, out);
    note_result(self, report_end(&out));
    return self->result;
}

static int run(struct machine *self, const struct disks_wish *wish)
{
    const struct disk *own = &self->disks.items[self->disks.own];
    bool starts_any = false;
    for (size_t i = 0; i < self->disks.count; i++) {
        pid_t owner = self->disks.items[i].state.pid;
        starts_any = starts_any || (needs_starter(self, i) && owner == 0);
        /* as --frontd does, a change of a running machine returns when it is done */
        self->up.detach = self->up.detach || (is_chosen(self, i) && owner != 0);
    }
    if (!starts_any && self->result == 0 && !start_scales(&self->up) && wish->forget.count == 0) {
        return start_refuse_running(own->path, own->state.pid);
    }
    if (siblings_lack_machine(&self->disks)) {
        restart_raftd(&self->disks.items[0]);
    }
    (void) signal(SIGCHLD, SIG_DFL); /* if our caller ignores it, there would be no exit codes */
    if (!self->up.detach) {
        run_in_foreground(self);
        return self->result;
    }
    run_in_background(self);
    return print(self, !starts_any && start_scales(&self->up) ? "scaled" : "ready");
}

static bool names_only(const struct option_texts *given, const char *dir)
{
    char own[DISK_PATH_SIZE];
    char path[DISK_PATH_SIZE];
    return given->count == 0 || (given->count == 1 && disks_resolve(dir, own) &&
                                 disks_resolve(given->values[0], path) && strcmp(own, path) == 0);
}

/* For a machine with one disk, which has no list. Returns 0 or an exit code. */
static int check_single(const struct ctl *ctl, const char *dir, const struct up_options *up,
                        const struct disks_wish *wish)
{
    enum disk_start start = own_disk_start(dir, up->join);
    if (!names_only(&wish->replace, dir) || !names_only(&wish->forget, dir)) {
        return ctl_refuse(ERR_NOT_FOUND, "the node in %s has no other disks", dir);
    }
    if (wish->replace.count != 0) {
        return start == DISK_START_AGAIN
                   ? ctl_refuse(ERR_IO,
                                "the folder %s has a node: --replace-disk needs an empty one", dir)
                   : own_disk_check(dir, DISK_START_EMPTY, true);
    }
    /* ./run is often deleted, and some file systems have another ID after a reboot. */
    start = ctl->dir == NULL ? DISK_START_AGAIN : start;
    return wish->forget.count != 0 ? 0 : own_disk_check(dir, start, true);
}

int machine_up(struct ctl *ctl, const char *dir, const struct up_options *up,
               const struct disks_wish *wish)
{
    struct machine self = {.ctl = ctl, .up = *up};
    if (!disks_find(dir, &self.disks)) {
        return ctl_refuse(ERR_IO,
                          "the folder %s has a node that %s/etc/disks expects elsewhere, or that "
                          "file is damaged: each disk has it. A copy "
                          "cannot run beside its original. If a further disk was moved, name it "
                          "with --disk, and the first node with --dir",
                          dir, dir);
    }
    struct disks beside = {0};
    int result = self.disks.count == 0 ? find_unmounted(&beside, dir) : 0;
    if (self.disks.count + beside.count == 0 && wish->add.count == 0 && !wish->has_services) {
        result = check_single(ctl, dir, up, wish);
        return result != 0 ? result : start_single(ctl, dir, up);
    }
    result = result == 0 ? prepare(&self, dir, wish, &beside) : result;
    if (result != 0) {
        return result;
    }
    refuse_failed(&self);
    if (wish->has_services) {
        note_result(&self, services_start(ctl, &self.disks, up->timeout_ms));
        return print(&self, "ready");
    }
    return run(&self, wish);
}
