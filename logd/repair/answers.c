/* answers: see the header. Owns the answers, and one request to the store at a time. */
#include "logd/repair/answers.h"

#include "common/base/err.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/tier.view.h"
#include "logd/ship/requests.h"

enum { LIST_MAX = 1000, READ_BYTES_MIN = 16 << 10 /* enough for most heads */ };

struct answer {
    struct list link;
    char name[CHUNK_OBJECT_NAME_BYTES]; /* of an object or a folder */
    uint64_t position;
    bool is_refused;
    struct buf bytes; /* of a folder: names, each with its NUL */
};

struct answers {
    struct store *store;
    bool only_lists;
    void (*done)(void *ud, int error);
    void *ud;
    struct list folders;
    struct list objects;
    struct answer *open; /* the last one that was asked for */
};

/* Returns NULL after adding an empty one. */
static const struct answer *find(struct answers *self, struct list *list, const char *name,
                                 uint64_t position)
{
    LIST_EACH (const struct answer, each, list, link) {
        if (each->position == position && strcmp(each->name, name) == 0) {
            return each;
        }
    }
    self->open = MEM_NEW(struct answer);
    self->open->position = position;
    (void) str_copy(self->open->name, sizeof(self->open->name), span_of(name)); /* it fits */
    list_push_back(list, &self->open->link);
    return NULL;
}

static int waits(int error)
{
    return error == 0 ? ERR_AGAIN : ERR_TIER_UNAVAILABLE;
}

static void on_names(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct answers *self = ud;
    struct buf *names = &self->open->bytes;
    size_t last = 0;
    int error = request_error(outcome, reply);
    struct tier_list_ok_view page = tier_list_ok_view(error == 0 ? reply->meta : (struct span){0});
    VIEW_EACH (tier_object, object, page.objects) {
        last = names->size;
        buf_append(names, object.name);
        buf_append_byte(names, 0);
    }
    bool goes_on = page.more && page.objects.count != 0;
    if (goes_on) {
        error = store_list(self->store, self->open->name, (const char *) names->data + last,
                           LIST_MAX, on_names, self);
    }
    if (!goes_on || error != 0) {
        self->done(self->ud, error);
    }
}

static int list_folder(void *ud, const char *folder, const char *after, saved_name_fn *visit,
                       void *visit_ud)
{
    struct answers *self = ud;
    const struct answer *answer = find(self, &self->folders, folder, 0);
    if (answer == NULL) {
        return waits(store_list(self->store, folder, after, LIST_MAX, on_names, self));
    }
    const char *names = (const char *) answer->bytes.data;
    for (size_t at = 0; at < answer->bytes.size && visit(visit_ud, names + at);) {
        at += strlen(names + at) + 1;
    }
    return 0;
}

static void on_bytes(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct answers *self = ud;
    int error = request_error(outcome, reply);
    if (error == 0) {
        buf_append(&self->open->bytes, reply->body.bytes);
    }
    self->open->is_refused = store_has_refused(self->store, error);
    self->done(self->ud, error == ERR_NOT_FOUND || self->open->is_refused ? 0 : error);
}

static int read_object(void *ud, const char *name, uint64_t begin, size_t size, struct buf *out,
                       char **ret_problem)
{
    struct answers *self = ud;
    static const struct answer refusal = {.is_refused = true};
    uint64_t position = begin + out->size;
    if (out->size >= size) {
        return 0;
    }
    const struct answer *answer =
        self->only_lists ? &refusal : find(self, &self->objects, name, position);
    if (answer == NULL) {
        return waits(store_get(self->store, name, position,
                               max_u64(size - out->size, READ_BYTES_MIN), on_bytes, self));
    }
    buf_append(out, buf_span(&answer->bytes));
    *ret_problem = answer->is_refused ? mem_strdup("it was not read") : NULL;
    return 0;
}

struct saved_reader answers_reader(struct answers *self)
{
    return (struct saved_reader){list_folder, read_object, self};
}

void answers_only_list(struct answers *self)
{
    self->only_lists = true;
}

static void free_all(struct list *list)
{
    LIST_POP_EACH (struct answer, each, list, link) {
        buf_release(&each->bytes);
        mem_free(each);
    }
}

void answers_forget(struct answers *self)
{
    free_all(&self->objects);
}

struct answers *answers_new(struct store *store, void (*done)(void *ud, int error), void *ud)
{
    struct answers *self = MEM_NEW(struct answers);
    *self = (struct answers){.store = store, .done = done, .ud = ud};
    list_init(&self->folders);
    list_init(&self->objects);
    return self;
}

void answers_destroy(struct answers **self)
{
    if (*self != NULL) {
        free_all(&(*self)->folders);
        free_all(&(*self)->objects);
        MEM_FREE(*self);
    }
}
