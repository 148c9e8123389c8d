/* store: see the header. Checks arguments and passes the calls on to the kind of the store. */
#include "tierd/store/store.h"

#include "common/base/clock.h"
#include "common/base/str.h"
#include "tierd/store/private.h"

enum { PART_MAX = 200, PARTS_MAX = 8 };

static const char UNFINISHED[] = ".tmp"; /* as common/store/objects.c names them */

static bool part_is_valid(struct span part)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    size_t end = sizeof(UNFINISHED) - 1;
    if (part.size == 0 || part.size > PART_MAX || part.data[0] == '.' ||
        (part.size >= end && memcmp(part.data + part.size - end, UNFINISHED, end) == 0)) {
        return false;
    }
    for (size_t i = 0; i < part.size; i++) {
        if (part.data[i] == '\0' || strchr(allowed, part.data[i]) == NULL) {
            return false;
        }
    }
    return true;
}

bool store_name_is_valid(const char *name)
{
    if (strlen(name) >= STORE_NAME_SIZE) {
        return false;
    }
    for (unsigned parts = 0; parts < PARTS_MAX; parts++) {
        const char *end = strchrnul(name, '/');
        if (!part_is_valid(span_make(name, (size_t) (end - name)))) {
            return false;
        }
        if (*end == '\0') {
            return true;
        }
        name = end + 1;
    }
    return false;
}

bool store_prefix_is_valid(const char *prefix)
{
    size_t size = strlen(prefix);
    return size == 0 ||
           (size < STORE_NAME_SIZE && str_ends_with(prefix, "/") &&
            store_name_is_valid(STR_FORMAT(STORE_NAME_SIZE, "%.*s", (int) size - 1, prefix)));
}

int store_open(const struct store_options *options, struct buf *problem, struct store **ret_store)
{
    static const char folder[] = "dir:";
    struct store *self = NULL;
    bool is_folder = strncmp(options->address, folder, strlen(folder)) == 0;
    int error = is_folder ? store_open_folder(options->address + strlen(folder), problem, &self)
                          : store_open_s3(options, problem, &self);
    if (error != 0) {
        return error;
    }
    self->kind = is_folder ? &store_folder : &store_s3;
    self->is_stopping = options->is_stopping;
    self->deadline_ms = UINT64_MAX;
    *ret_store = self;
    return 0;
}

void store_close(struct store **self)
{
    if (*self != NULL) {
        buf_release(&(*self)->problem);
        (*self)->kind->close(*self);
        *self = NULL;
    }
}

void store_set_deadline(struct store *self, uint64_t monotonic_ms)
{
    self->deadline_ms = monotonic_ms;
}

uint64_t store_time_left_ms(const struct store *self)
{
    uint64_t now_ms = timesource_monotonic_ms(timesource_system());
    return self->deadline_ms > now_ms ? self->deadline_ms - now_ms : 0;
}

bool store_has_time(const struct store *self)
{
    return store_time_left_ms(self) != 0 &&
           (self->is_stopping == NULL || !atomic_load(self->is_stopping));
}

const char *store_problem(struct store *self)
{
    return buf_text(&self->problem);
}

/* --- calls --- */

static int begin(struct store *self, bool is_valid, uint64_t size)
{
    buf_reset(&self->problem);
    if (!is_valid) {
        buf_append_text(&self->problem, "the name is not valid");
        return ERR_BAD_REQUEST;
    }
    if (size > STORE_OBJECT_MAX) {
        buf_append_text(&self->problem, "an object has more than 64 MiB");
        return ERR_TOO_LARGE;
    }
    if (!store_has_time(self)) {
        buf_append_text(&self->problem, "no time was left for the request");
        return ERR_TIER_UNAVAILABLE;
    }
    return 0;
}

int store_put(struct store *self, const char *name, struct span content)
{
    int error = begin(self, store_name_is_valid(name), content.size);
    return error != 0 ? error : self->kind->put(self, name, content);
}

int store_get(struct store *self, const char *name, uint64_t position, uint64_t size,
              struct buf *out, uint64_t *ret_object_size)
{
    size_t before = out->size;
    int error = begin(self, store_name_is_valid(name), size);
    if (error == 0) {
        error = self->kind->get(self, name, position, size, out, ret_object_size);
    }
    out->size = error != 0 ? before : out->size;
    return error;
}

int store_delete(struct store *self, const char *name)
{
    int error = begin(self, store_name_is_valid(name), 0);
    return error != 0 ? error : self->kind->remove(self, name);
}

int store_list(struct store *self, const struct store_query *query, bool *ret_more)
{
    bool is_valid = store_prefix_is_valid(query->prefix) &&
                    strlen(query->after) < STORE_NAME_SIZE && query->limit != 0 &&
                    query->limit <= STORE_LIST_MAX;
    int error = begin(self, is_valid, 0);
    *ret_more = false;
    return error != 0 ? error : self->kind->list(self, query, ret_more);
}
