/* copiers: see the header. Owns the children. A copier stores nothing, so it may be killed at any
 * moment. A secret must never be in a child's arguments or environment. */
#include "pushd/copiers.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "common/store/fs.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

/* After so many failures in a row, they are reported, and the starts are RETRY_MS apart. */
enum { FAILURES_FEW = 3, RETRY_MS = 5000 };

struct copier {
    struct buf entry;
    struct buf namespace_;
    struct buf stream;  /* that stands for the mirror */
    struct buf problem; /* that waits to be reported */
    const char *program;
    pid_t pid; /* 0: it does not run */
    int fd;    /* its input and output */
    uint64_t started_ms;
    uint64_t heard_ms;
    unsigned failures;
};

struct copiers {
    char *programs;
    const char *run_dir;
    struct hash *all; /* by their entries */
};

/* Returns the status, as waitpid gives it. */
static int copier_kill(struct copier *self)
{
    int status = 0;
    if (self->pid != 0) { /* these cannot fail: it is our child, and no signal has a handler */
        (void) kill(self->pid, SIGKILL);
        (void) waitpid(self->pid, &status, 0);
        fs_close(self->fd);
    }
    self->pid = 0;
    return status;
}

/* Returns 0 or an errno. */
static int copier_start(struct copier *self, const struct copiers *copiers)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return errno;
    }
    uint8_t size[4];
    bytes_put_u32(size, (uint32_t) self->entry.size);
    /* The socket has room for both. If not, the child stays silent, and is replaced. */
    (void) send(ends[0], size, sizeof(size), MSG_DONTWAIT);
    (void) send(ends[0], self->entry.data, self->entry.size, MSG_DONTWAIT);

    LOCAL_BUF(path);
    buf_printf(&path, "%s/%s", copiers->programs, self->program);
    const char *arguments[] = {buf_text(&path), copiers->run_dir, NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    (void) posix_spawnattr_init(&attributes); /* these fail only without memory */
    (void) posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK); /* block no signal */
    (void) posix_spawn_file_actions_init(&files);
    (void) posix_spawn_file_actions_adddup2(&files, ends[1], STDIN_FILENO);
    (void) posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
    (void) posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    int error = posix_spawn(&self->pid, arguments[0], &files, &attributes,
                            (char **) (uintptr_t) arguments, environ);
    (void) posix_spawn_file_actions_destroy(&files);
    (void) posix_spawnattr_destroy(&attributes);
    fs_close(ends[1]);
    fs_close(error != 0 ? ends[0] : -1);
    self->fd = ends[0];
    return error;
}

static void copier_failed(struct copier *self, const char *reason, int status)
{
    if (++self->failures <= FAILURES_FEW) {
        log_warn("a copier has failed", "mirror=%s/%s reason=\"%s\" exit_code=%d signal=%d",
                 buf_text(&self->namespace_), buf_text(&self->stream) + strlen(MIRROR_PREFIX),
                 reason, WEXITSTATUS(status), WTERMSIG(status));
    }
    if (self->failures >= FAILURES_FEW && self->problem.size == 0) {
        buf_printf(&self->problem, "%s fails on a node: %s", self->program, reason);
    }
}

static void copier_watch(struct copier *self, uint64_t now_ms)
{
    char beats[4096];
    ssize_t size;
    while ((size = recv(self->fd, beats, sizeof(beats), MSG_DONTWAIT)) > 0) {
        self->heard_ms = now_ms;
    }
    if (size == 0 || errno != EAGAIN) {
        copier_failed(self, "it has ended: see the log of pushd", copier_kill(self));
    } else if (now_ms - self->heard_ms > MIRROR_SILENCE_MS) {
        copier_failed(self, "it hangs", copier_kill(self));
    } else if (self->heard_ms - self->started_ms > RETRY_MS) {
        self->failures = 0;
    }
}

void copiers_look(struct copiers *self, uint64_t now_ms)
{
    HASH_EACH (struct copier, copier, self->all) {
        if (copier->pid != 0) {
            copier_watch(copier, now_ms);
        }
        bool waits = copier->failures >= FAILURES_FEW && now_ms - copier->started_ms < RETRY_MS;
        if (copier->pid != 0 || waits) {
            continue;
        }
        copier->started_ms = copier->heard_ms = now_ms;
        int error = copier_start(copier, self);
        if (error != 0) {
            copier_failed(copier,
                          error == ENOENT ? "it is missing: install its package on all nodes"
                                          : strerrordesc_np(error),
                          0);
        }
    }
}

void copiers_report(struct copiers *self, struct clients *clients)
{
    HASH_EACH (struct copier, copier, self->all) {
        struct rg_client *client = NULL;
        void *answer = NULL;
        size_t size = 0;
        if (copier->problem.size != 0 &&
            clients_take(clients, buf_text(&copier->namespace_), &client) == 0) {
            LOCAL_BUF(request);
            VIEW_WRITE(&request, copy, .stream = buf_span(&copier->stream),
                       .problem = buf_span(&copier->problem));
            /* if this fails, the next failure is reported */
            (void) rg_raw_request(client, FRAME__COPY, request.data, request.size, NULL, &answer,
                                  &size);
            rg_free(answer);
            clients_return(clients, &client);
            buf_reset(&copier->problem);
        }
    }
}

void copiers_set(struct copiers *self, struct view_list entries)
{
    struct hash *before = self->all;
    self->all = hash_new();
    VIEW_EACH (mirror_entry, entry, entries) {
        const char *program = mirror_copier(mirror_spec_view(entry.spec).from);
        struct copier *copier = hash_remove(before, entry.encoded);
        if (copier == NULL) {
            copier = MEM_NEW(struct copier);
            copier->program = program != NULL ? program : "the copier of a newer release";
            buf_append(&copier->entry, entry.encoded);
            buf_append(&copier->namespace_, entry.namespace_);
            buf_append_text(&copier->stream, MIRROR_PREFIX);
            buf_append(&copier->stream, entry.name);
        }
        (void) hash_put(self->all, buf_span(&copier->entry), copier); /* each comes once */
    }
    HASH_EACH (struct copier, copier, before) {
        (void) copier_kill(copier);
        buf_erase(&copier->entry);
        buf_release(&copier->namespace_);
        buf_release(&copier->stream);
        buf_release(&copier->problem);
        mem_free(copier);
    }
    hash_destroy(&before);
}

struct copiers *copiers_new(const char *programs, const char *run_dir)
{
    struct copiers *self = MEM_NEW(struct copiers);
    *self = (struct copiers){mem_strdup(programs), run_dir, hash_new()};
    return self;
}

void copiers_destroy(struct copiers **self)
{
    copiers_set(*self, (struct view_list){0});
    hash_destroy(&(*self)->all);
    mem_free((*self)->programs);
    MEM_FREE(*self);
}
