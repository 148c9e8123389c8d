/* saver: see the header. Owns the content and the thread, which lives for one write. */
#include "common/run/saver.h"

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/thread.h"
#include "common/run/small_file.h"

struct saver {
    const char *dir;
    const char *name;
    struct buf content;
    pthread_t thread;
    bool has_thread;
    atomic_int result;
};

struct saver *saver_new(const char *dir, const char *name)
{
    struct saver *self = MEM_NEW(struct saver);
    self->dir = dir;
    self->name = name;
    atomic_init(&self->result, 0);
    return self;
}

static void saver_wait(struct saver *self)
{
    if (self->has_thread) {
        (void) pthread_join(self->thread, NULL); /* cannot fail: nobody else joins it */
        self->has_thread = false;
    }
}

void saver_destroy(struct saver **self)
{
    if (*self != NULL) {
        saver_wait(*self);
        buf_release(&(*self)->content);
        MEM_FREE(*self);
    }
}

/* @thread any */
static void *saver_write(void *ud)
{
    struct saver *self = ud;
    int error = small_file_save(self->dir, self->name, buf_span(&self->content));
    atomic_store(&self->result, error != ERR_AGAIN ? error : ERR_IO);
    return NULL;
}

void saver_begin(struct saver *self, struct span content)
{
    saver_wait(self);
    buf_set(&self->content, content);
    atomic_store(&self->result, ERR_AGAIN);
    self->has_thread = thread_start_masked(&self->thread, saver_write, self) == 0;
    if (!self->has_thread) {
        (void) saver_write(self); /* returns NULL */
    }
}

int saver_result(const struct saver *self)
{
    return atomic_load(&self->result);
}
