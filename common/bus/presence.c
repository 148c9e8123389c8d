/* presence: reads the names of the lock files in the run directory and asks whether each is locked.
 * Owns its descriptors of the directory and of inotify, and a timer. It takes no lock and writes
 * nothing.
 *
 * inotify only says when to look. It reports a starting daemon, which writes its pid into its lock
 * file, and an ending one, whose files the kernel closes. The kernel releases the lock shortly
 * after that, so there are further looks, ever less often. If no inotify instance or watch is free
 * (fs.inotify.max_user_instances, max_user_watches), only the timer notices changes, a little
 * later. */
#include "common/bus/presence.h"

#include <sys/inotify.h>

#include "common/base/backoff.h"
#include "common/base/mem.h"
#include "common/bus/dir.h"
#include "common/bus/head.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

enum {
    PRESENCE_AGAIN_MS = 5,
    PRESENCE_LOOK_MS = 250, /* time between two looks without inotify */
    PRESENCE_IDLE_MS = 5000,
};

static const char presence_suffix[] = ".lock";

struct presence {
    struct loop *loop;
    struct bus_dir dir;
    char *kind;
    int inotify_fd;
    struct loop_fd *watch;
    struct wheel_timer timer;
    uint64_t wait_ms; /* time until the next look */
    uint64_t mask;
    bool looking;
    presence_fn *on_change;
    void *ud;
};

/* Parse a name like "frontd-3", which has `size` bytes. Returns the number, or -1. */
static int presence_parse(const char *kind, const char *name, size_t size)
{
    size_t at = strlen(kind) + 1;
    unsigned instance = 0;

    if (size <= at || size > at + 2 || strncmp(name, kind, at - 1) != 0 || name[at - 1] != '-' ||
        (name[at] == '0' && size > at + 1)) {
        return -1;
    }
    for (; at < size; at++) {
        if (name[at] < '0' || name[at] > '9') {
            return -1;
        }
        instance = 10 * instance + (unsigned) (name[at] - '0');
    }
    return instance < PRESENCE_INSTANCES_MAX ? (int) instance : -1;
}

int presence_instance(const char *kind, const char *name)
{
    return presence_parse(kind, name, strlen(name));
}

/* Get the instance from the name of a lock file: "frontd-3.lock" -> 3; -1: another name. */
static int presence_lock_instance(const char *kind, const char *file)
{
    size_t size = strlen(file);
    size_t suffix = sizeof(presence_suffix) - 1;
    if (size <= suffix || strcmp(file + size - suffix, presence_suffix) != 0) {
        return -1;
    }
    return presence_parse(kind, file, size - suffix);
}

static uint64_t presence_bit(unsigned instance)
{
    return (uint64_t) 1 << instance;
}

/* Find out who is live. Instances that cannot be checked keep their state. */
static uint64_t presence_read(const struct presence *self)
{
    uint64_t mask = 0;
    struct fs_list files = fs_list_open(self->dir.fd, ".");
    while (fs_list_next(&files)) {
        int instance = presence_lock_instance(self->kind, files.name);
        if (instance >= 0) {
            char name[BUS_NAME_MAX + 1];
            /* cannot fail: the name fits */
            (void) snprintf(name, sizeof(name), "%s-%d", self->kind, instance);
            bool was_live = presence_is_live(self, (unsigned) instance);
            if (bus_dir_is_locked(&self->dir, name, was_live)) {
                mask |= presence_bit((unsigned) instance);
            }
        }
    }
    return fs_list_close(&files) == 0 ? mask : self->mask;
}

void presence_look(struct presence *self)
{
    if (self->looking) {
        return;
    }
    self->looking = true;
    uint64_t mask = presence_read(self);
    for (unsigned i = 0; i < PRESENCE_INSTANCES_MAX; i++) {
        if (((self->mask ^ mask) & presence_bit(i)) != 0) {
            self->mask ^= presence_bit(i);
            self->on_change(self->ud, i, presence_is_live(self, i));
        }
    }
    self->looking = false;
}

static void presence_on_timer(struct wheel_timer *timer, void *ud)
{
    struct presence *self = ud;
    presence_look(self);
    loop_timer_start(self->loop, timer, self->wait_ms);
    uint64_t wait_max_ms = self->watch != NULL ? PRESENCE_IDLE_MS : PRESENCE_LOOK_MS;
    self->wait_ms = backoff_next(self->wait_ms, 0, wait_max_ms);
}

static void presence_on_inotify(void *ud, unsigned events)
{
    struct presence *self = ud;
    _Alignas(struct inotify_event) char told[8192];
    (void) events;
    /* Any event means that it is time to check. Which file it names, and whether events were lost,
     * does not matter. Further events are read in the next turn. */
    ssize_t size = read(self->inotify_fd, told, sizeof(told));
    if (size > 0) {
        presence_look(self);
        self->wait_ms = PRESENCE_AGAIN_MS;
        loop_timer_start(self->loop, &self->timer, self->wait_ms);
    }
}

/* Without inotify, only the timer notices changes. */
static void presence_start_inotify(struct presence *self, const char *run_dir)
{
    self->inotify_fd = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
    if (self->inotify_fd < 0) {
        return;
    }
    if (inotify_add_watch(self->inotify_fd, run_dir,
                          IN_CREATE | IN_DELETE | IN_MODIFY | IN_CLOSE_WRITE | IN_ONLYDIR) >= 0) {
        self->watch =
            loop_fd_add(self->loop, self->inotify_fd, LOOP_READ, presence_on_inotify, self);
    }
    if (self->watch == NULL) {
        (void) close(self->inotify_fd);
        self->inotify_fd = -1;
    }
}

struct presence *presence_new(struct loop *loop, const char *run_dir, const char *kind,
                              presence_fn *on_change, void *ud)
{
    struct presence *self = MEM_NEW(struct presence);
    self->loop = loop;
    self->inotify_fd = -1;
    self->wait_ms = PRESENCE_AGAIN_MS;
    self->kind = mem_strdup(kind);
    self->on_change = on_change;
    self->ud = ud;
    wheel_timer_init(&self->timer, presence_on_timer, self);
    if (bus_dir_open(&self->dir, run_dir) != 0) {
        presence_destroy(&self);
        return NULL;
    }
    presence_start_inotify(self, run_dir);
    loop_timer_start(loop, &self->timer, 0);
    return self;
}

void presence_destroy(struct presence **self)
{
    struct presence *presence = *self;
    *self = NULL;
    if (presence == NULL) {
        return;
    }
    wheel_cancel(loop_wheel(presence->loop), &presence->timer);
    loop_fd_remove(&presence->watch);
    fs_close(presence->inotify_fd);
    bus_dir_close(&presence->dir);
    MEM_FREE(presence->kind);
    mem_free(presence);
}

bool presence_is_live(const struct presence *self, unsigned instance)
{
    return instance < PRESENCE_INSTANCES_MAX && (self->mask & presence_bit(instance)) != 0;
}

uint64_t presence_mask(const struct presence *self)
{
    return self->mask;
}

bool presence_is_gateway(const char *run_dir, const char *name)
{
    static const char *const protocols[] = {"nats", "kafka", "amqp"};
    bool is_so = false;
    for (size_t i = 0; !is_so && i < sizeof(protocols) / sizeof(protocols[0]); i++) {
        LOCAL_BUF(path);
        buf_printf(&path, "%s/%s.%s.address", run_dir, name, protocols[i]);
        is_so = access(buf_text(&path), F_OK) == 0;
    }
    return is_so;
}
