/* requests: see the header. Must never call a list complete that the store has cut short. */
#include "logd/ship/requests.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/tier.view.h"

enum { LIST_MAX = 1000 };

int request_error(enum bus_outcome outcome, const struct bus_message *reply)
{
    return outcome == BUS_OK ? reply->status : ERR_CLOSED;
}

/* --- listing --- */

static void list_next(struct listing *self);

static void on_names(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct listing *self = ud;
    int error = request_error(outcome, reply);
    if (error != 0) {
        self->done(self->ud, error);
        return;
    }
    struct tier_list_ok_view listed = tier_list_ok_view(reply->meta);
    VIEW_EACH (tier_object, object, listed.objects) {
        if (!span_begins_with(object.name, span_of(self->prefix))) {
            listed.more = false;
            break;
        }
        buf_set(&self->after, object.name);
        self->visit(self->ud, object.name, object.size);
    }
    if (!listed.more) {
        self->done(self->ud, 0);
    } else if (listed.objects.count == 0) {
        self->done(self->ud, ERR_INCOMPLETE);
    } else {
        list_next(self);
    }
}

static void list_next(struct listing *self)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    (void) snprintf(folder, sizeof(folder), "%s", self->prefix);
    strrchr(folder, '/')[1] = '\0';
    int error = (self->is_erasing ? store_list_to_erase : store_list)(
        self->store, folder, buf_text(&self->after), LIST_MAX, on_names, self);
    if (error != 0) {
        self->done(self->ud, error);
    }
}

void listing_start(struct listing *self, const char *prefix)
{
    (void) snprintf(self->prefix, sizeof(self->prefix), "%s", prefix);
    buf_set(&self->after, span_of(prefix));
    list_next(self);
}

void listing_release(struct listing *self)
{
    buf_release(&self->after);
}

/* --- writing --- */

static void end_writing(struct writing *self, int error)
{
    slice_release(&self->content);
    self->done(self->ud, error);
}

static void on_read_back(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct writing *self = ud;
    int error = request_error(outcome, reply);
    if (error == 0 && !span_equal(reply->body.bytes, self->content.bytes)) {
        error = ERR_CORRUPT;
    }
    if (error != 0 && store_is_usable(self->store)) {
        store_delete(self->store, self->name); /* or `restore` would report it as damaged */
    }
    end_writing(self, error);
}

static void on_put(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct writing *self = ud;
    int error = request_error(outcome, reply);
    error = error == 0 ? store_get(self->store, self->name, 0, 0, on_read_back, self) : error;
    if (error != 0) {
        end_writing(self, error);
    }
}

void writing_start(struct writing *self, struct buf *content)
{
    size_t size = 0;
    uint8_t *bytes = buf_detach(content, &size);
    self->bytes = size;
    self->content.owner = payload_wrap(bytes, size, mem_free, bytes);
    if (self->content.owner == NULL) {
        mem_free(bytes);
        end_writing(self, ERR_NO_MEMORY);
        return;
    }
    self->content.bytes = payload_span(self->content.owner);
    int error = store_is_usable(self->store)
                    ? store_put(self->store, self->name, &self->content, on_put, self)
                    : ERR_AGAIN;
    if (error != 0) {
        end_writing(self, error);
    }
}

void writing_release(struct writing *self)
{
    slice_release(&self->content);
}
