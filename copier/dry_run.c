/* dry_run: asks the source all that copying would ask, except for records. adminctl starts it, and
 * shows the result. It has no connection to the site of the copies. */
#include <stdio.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "copier/entries.h"

enum { THREADS_MAX = 16, TRIES = 3 };

struct run {
    struct entry **entries;
    size_t count;
    atomic_size_t next;
};

static void *work(void *ud)
{
    struct run *self = ud;
    for (size_t i; (i = self->next++) < self->count;) {
        struct copy *copy = &self->entries[i]->copy;
        do {
            copy_turn(copy);
        } while (copy->failures != 0 && copy->failures < TRIES);
    }
    return NULL;
}

static void plan_all(struct source_list *self, struct buf *out)
{
    pthread_t threads[THREADS_MAX];
    size_t started = 0;
    struct run run = {0};
    run.entries = entries_sorted(self, NULL, &run.count);
    for (size_t i = 0; i < run.count; i++) {
        struct entry *entry = run.entries[i];
        entry->copy.sight = (struct sight){.job = JOB_PLAN, .since_us = self->asked_us};
        buf_set(&entry->copy.refusal, buf_span(&entry->refusal));
        buf_set(&entry->copy.bindings, buf_span(&entry->bindings));
    }
    while (started + 1 < min_u64(self->mirror.type->threads, THREADS_MAX) &&
           thread_start_masked(&threads[started], work, &run) == 0) {
        started++;
    }
    (void) work(&run);
    while (started != 0) {
        (void) pthread_join(threads[--started], NULL); /* it is ours */
    }
    for (size_t i = 0; i < run.count; i++) {
        struct copy *copy = &run.entries[i]->copy;
        if (copy->failures != 0) {
            remarks_add(&copy->remarks, REMARK(MISSING), "%s", buf_text(&copy->why));
        }
        remarks_append(out, copy->name, buf_span(&copy->remarks));
    }
    vhost_remark(self, out);
    buf_append(out, buf_span(&self->remarks));
    mem_free(run.entries);
}

int dry_run(struct source_list *self)
{
    LOCAL_BUF(out);
    self->asked_us = client_now_us();
    int result = entries_list_source(self, &out);
    if (result == 0) {
        buf_reset(&out);
        plan_all(self, &out);
    } else {
        (void) copy_problem(&out);
    }
    bool is_written =
        fwrite(buf_text(&out), 1, out.size, stdout) == out.size && fflush(stdout) == 0;
    return is_written ? result != 0 : 2;
}
