/* list_marks: see the header. Must never leave out an item that the client may lack. */
#include "frontd/rgp/list_marks.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/timer_table.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

#include "frontd/session/session.h"

struct list_marks {
    struct mirror_choice counted;
    struct hash64 *known; /* the marks of the last whole list; each is its own value */
    uint64_t known_sum;
    struct hash64 *seen; /* those of the pages so far */
    struct buf last;     /* the name at which these pages end */
    uint64_t corr;       /* of the last request */
    bool is_asked;       /* it has no answer yet */
};

const char *list_marks_ask(struct list_marks **marks, uint64_t corr, const Railgun__List *list)
{
    struct list_marks *self = *marks != NULL ? *marks : MEM_NEW(struct list_marks);
    struct span after = span_of_field(list->after);
    *marks = self;
    if (after.size != 0 && !span_equal(after, buf_span(&self->last))) {
        return "after: the previous page has ended elsewhere";
    }
    if (list->counted != NULL &&
        !mirror_choice_set(&self->counted, span_of_field(list->counted->streams),
                           span_of_field(list->counted->exclude))) {
        return "counted: the matchers are not valid";
    }
    if (after.size == 0) {
        hash64_destroy(&self->seen);
        self->seen = hash64_new();
        buf_reset(&self->last);
        if (list->known != self->known_sum) {
            hash64_destroy(&self->known);
        }
    }
    self->corr = corr;
    self->is_asked = true;
    return NULL;
}

bool list_marks_counts(const struct list_marks *self, struct span stream, struct span spec)
{
    struct span timers_of =
        timer_table_may_be(stream) ? stream_spec_view(spec).timers_of : span_of("");
    struct span name = mirror_chosen_as(stream, timers_of);
    return mirror_chooses(&self->counted, name) || span_is(name, AMQP_RELAY_STREAM);
}

static void end_list(struct list_marks *self, struct buf *out)
{
    LOCAL_BUF(gone);
    HASH64_EACH (void, mark, self->known) {
        if (hash64_get(self->seen, (uintptr_t) mark) == NULL) {
            bytes_put_u64(buf_reserve(&gone, sizeof(uint64_t)), (uintptr_t) mark);
            buf_advance(&gone, sizeof(uint64_t));
        }
    }
    VIEW_WRITE(out, list_ok, .gone = buf_span(&gone), .keeps_known = self->known != NULL);
    hash64_destroy(&self->known);
    self->known = self->seen;
    self->seen = NULL;
    self->known_sum = 0;
    HASH64_EACH (void, mark, self->known) {
        self->known_sum += (uintptr_t) mark;
    }
    buf_reset(&self->last);
}

void list_marks_answer(struct list_marks *self, uint64_t corr, struct buf *page)
{
    if (self == NULL || !self->is_asked || corr != self->corr) {
        return;
    }
    LOCAL_BUF(out);
    struct list_ok_view whole = list_ok_view(buf_span(page));
    struct span item = {0};
    self->is_asked = false;
    for (struct view_list items = whole.items; view_next_bytes(&items, &item);) {
        uint64_t mark = hash_bytes(item, 0) | 1;
        (void) hash64_put(self->seen, mark, (void *) (uintptr_t) mark); /* items differ */
        if (self->known == NULL || hash64_get(self->known, mark) == NULL) {
            size_t begin = pb_begin(&out, LIST_OK__ITEMS);
            buf_append(&out, item);
            VIEW_WRITE(&out, list_item, .mark = mark);
            pb_end(&out, begin);
        }
    }
    if (whole.more) {
        buf_set(&self->last, list_item_view(view_last_bytes(whole.items)).name);
        VIEW_WRITE(&out, list_ok, .more = true, .last = buf_span(&self->last));
    } else {
        end_list(self, &out);
    }
    VIEW_WRITE(&out, list_ok, .may_be_old = whole.may_be_old);
    buf_set(page, buf_span(&out));
}

void list_marks_destroy(struct list_marks **self)
{
    if (*self != NULL) {
        mirror_choice_release(&(*self)->counted);
        hash64_destroy(&(*self)->known);
        hash64_destroy(&(*self)->seen);
        buf_release(&(*self)->last);
        MEM_FREE(*self);
    }
}
