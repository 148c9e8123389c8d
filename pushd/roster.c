/* roster: see the header. While frontd does not answer, the pushes stay as they are. */
#include "pushd/roster.h"

#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/store/fs.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "pushd/copiers.h"

enum { ASK_MS = 500, START_MS = 30000 };

struct roster {
    struct push_context *context;
    roster_problem_fn *on_problem;
    void *ud;
    struct task task;
    struct wheel_timer timer;
    struct hash64 *pushes; /* by the ID of the group */
    struct copiers *copiers;
    uint64_t quiet_until_ms; /* frontd may still be starting; 0: it has answered */
    uint64_t revision;       /* of the catalogue that they come from; 0: ask for all */

    /* used by the worker: */
    struct rg_client *client;
    int error;
    struct buf problem;
    struct buf pages; /* the fields of all PushPages */
    uint64_t pages_revision;
};

/* Append the page after the group *after, and advance that; to 0 after the last page. */
static int ask_page(struct roster *self, uint64_t *after)
{
    LOCAL_BUF(request);
    void *answer = NULL;
    size_t size = 0;
    struct push_query_view query = {WITH(revision, self->revision), WITH(after, *after)};
    VIEW_WRITE(&request, list, .kind = RAILGUN__KIND__KIND_GROUP, .to_serve_view = &query);
    int error =
        rg_raw_request(self->client, FRAME__LIST, request.data, request.size, NULL, &answer, &size);
    struct push_page_view page = push_page_view(list_ok_view(span_make(answer, size)).to_serve);
    if (*after == 0) { /* what changes between two pages is asked for again */
        self->pages_revision = page.revision;
    }
    *after = page.more ? push_entry_view(view_last_bytes(page.entries)).group_id : 0;
    buf_append(&self->pages, page.encoded);
    rg_free(answer);
    return error;
}

static void ask_work(void *ud)
{
    struct roster *self = ud;
    uint64_t after = 0;
    copiers_report(self->copiers, self->context->clients);
    int error = self->client == NULL
                    ? clients_take(self->context->clients, NAME_NAMESPACE, &self->client)
                    : 0;
    do {
        error = error != 0 ? error : ask_page(self, &after);
    } while (error == 0 && after != 0);
    self->error = error;
    buf_reset(&self->problem);
    if (error != 0) {
        buf_printf(&self->problem, "cannot ask frontd for the pushes: %s", rg_last_error(NULL));
    }
}

/* The catalogue forgets a deleted stream, but the receiver still has its position in it. */
static void find_predecessor(struct memory *memory, struct target *target)
{
    const Railgun__PushEntry *entry = target->entry;
    uint64_t key = hash_bytes(span_of(entry->namespace_), 0);
    key = hash_bytes(span_of(entry->spec->push->url), hash_bytes(span_of(entry->stream), key));
    uint64_t id = hash_bytes(span_of(target->stream_id), 0);
    uint64_t before = memory_get(memory, key);
    /* pushd may restart before the push has reported that it has one */
    uint64_t mark = hash_bytes(span_of(target->stream_id), key + entry->group_id);
    target->has_predecessor = (before != 0 && before != id) || memory_get(memory, mark) != 0;
    memory_put(memory, key, id);
    memory_put(memory, mark, target->has_predecessor);
}

static void take_pages(struct roster *self, struct view_list entries)
{
    struct hash64 *before = self->pushes;
    struct push *push = NULL;
    self->pushes = hash64_new();
    for (struct span entry; view_next_bytes(&entries, &entry);) {
        struct target target;
        if (target_read(entry, &target) != 0) {
            continue; /* it is shown as unserved */
        }
        uint64_t id = target.entry->group_id;
        find_predecessor(self->context->memory, &target);
        push = hash64_remove(before, id);
        if (push != NULL) {
            push_update(push, &target);
        } else {
            push = push_new(self->context, &target);
        }
        (void) hash64_put(self->pushes, id, push); /* each ID comes once */
    }
    for (size_t cursor = 0; (push = hash64_next(before, &cursor)) != NULL;) {
        push_close(&push);
    }
    hash64_destroy(&before);
    memory_save(self->context->memory);
}

static void on_asked(void *ud)
{
    struct roster *self = ud;
    struct push_page_view pages = push_page_view(buf_span(&self->pages));
    if (self->error == 0) {
        posts_allow_loopback(self->context->posts, pages.only_loopback);
    }
    if (self->error == 0 && self->pages_revision != self->revision) {
        copiers_set(self->copiers, pages.mirrors);
        if (self->context->settings->is_enabled) {
            take_pages(self, pages.entries);
        }
    }
    copiers_look(self->copiers, loop_now_ms(self->context->loop));
    self->revision = self->error == 0 ? self->pages_revision : 0;
    buf_erase(&self->pages);
    self->quiet_until_ms = self->error == 0 ? 0 : self->quiet_until_ms;
    if (loop_now_ms(self->context->loop) >= self->quiet_until_ms) {
        self->on_problem(self->ud, buf_text(&self->problem));
    }
    loop_timer_start(self->context->loop, &self->timer, ASK_MS);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct roster *self = ud;
    (void) timer;
    task_work(&self->task, ask_work);
}

struct roster *roster_new(struct push_context *context, roster_problem_fn *on_problem, void *ud)
{
    struct roster *self = MEM_NEW(struct roster);
    char programs[PATH_MAX] = "";
    (void) fs_program_dir(programs); /* without it, the copiers are reported as missing */
    self->copiers = copiers_new(programs, context->settings->daemon.run_dir);
    self->context = context;
    self->on_problem = on_problem;
    self->ud = ud;
    self->quiet_until_ms = loop_now_ms(context->loop) + START_MS;
    self->pushes = hash64_new();
    task_init(&self->task, context->tasks, on_asked, self);
    wheel_timer_init(&self->timer, on_timer, self);
    loop_timer_start(context->loop, &self->timer, 0);
    return self;
}

void roster_destroy(struct roster **self)
{
    struct roster *roster = *self;
    if (roster != NULL) {
        wheel_cancel(loop_wheel(roster->context->loop), &roster->timer);
        task_release(&roster->task);
        hash64_destroy(&roster->pushes);
        copiers_destroy(&roster->copiers);
        buf_release(&roster->problem);
        buf_erase(&roster->pages);
    }
    MEM_FREE(*self);
}
