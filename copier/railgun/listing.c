/* listing: see the header. */
#include "copier/railgun/listing.h"

#include <stdlib.h>

#include "common/base/bytes.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"

struct row {
    struct span name, encoded;
};

static int compare_rows(const void *a, const void *b)
{
    return span_compare(((const struct row *) a)->name, ((const struct row *) b)->name);
}

/* Keep the items of this ListOk that are not gone. */
static void keep(struct listing *self, struct list_ok_view all)
{
    struct hash64 *gone = hash64_new();
    struct row *rows = MEM_NEW_ARRAY(all.items.count + 1, struct row);
    size_t count = 0;
    for (size_t at = 0; at + sizeof(uint64_t) <= all.gone.size; at += sizeof(uint64_t)) {
        (void) hash64_put(gone, bytes_get_u64(all.gone.data + at), self); /* only a set */
    }
    self->sum = 0;
    VIEW_EACH (list_item, item, all.items) {
        if (hash64_get(gone, item.mark) == NULL) {
            rows[count++] = (struct row){item.name, item.encoded};
            self->sum += item.mark;
        }
    }
    qsort(rows, count, sizeof(*rows), compare_rows);
    buf_reset(&self->items);
    for (size_t i = 0; i < count; i++) {
        pb_append_bytes(&self->items, LIST_OK__ITEMS, rows[i].encoded);
    }
    hash64_destroy(&gone);
    mem_free(rows);
}

int listing_update(struct listing *self, struct rg_client *client, struct span counted,
                   struct span more)
{
    LOCAL_BUF(news);
    struct list_view request = {.kind = RAILGUN__KIND__KIND_STREAM,
                                .counts = true,
                                WITH(known, self->sum),
                                .copies_timers = list_view(more).copies_timers,
                                .promoted = list_view(more).promoted};
    request.counted = span_equal(counted, buf_span(&self->counted)) ? request.counted : counted;
    buf_reset(&self->counted);
    int result = site_list_all(client, request, &news);
    if (result != 0) {
        return result;
    }
    struct list_ok_view answer = list_ok_view(buf_span(&news));
    if (answer.keeps_known) {
        buf_set(&self->counted, counted);
        if (answer.items.count == 0 && answer.gone.size == 0) {
            return 0;
        }
        buf_append(&news, buf_span(&self->items));
    }
    keep(self, list_ok_view(buf_span(&news)));
    return 0;
}
