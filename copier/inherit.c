/* inherit: gives a copy what a Railgun source knows of records that are gone: their message IDs,
 * and the stream IDs by which their dead letters name the stream. logd keeps the cursor. */
#include "copier/copy.h"

enum { ANCESTORS_BYTES_MAX = 16 * sizeof(struct uuid) };

static int inherit_ancestors(struct copy *self)
{
    struct copy_info_view source = copy_info_view(buf_span(&self->attempt.info.copy));
    LOCAL_BUF(ids);
    for (size_t at = 0; at + sizeof(struct uuid) <= source.ancestors.size;
         at += sizeof(struct uuid)) {
        struct span id = span_make(source.ancestors.data + at, sizeof(struct uuid));
        if (!span_equal(id, source.source_id)) {
            buf_append(&ids, id);
        }
    }
    if (source.source_id.size == sizeof(struct uuid)) {
        buf_append(&ids, source.source_id);
    }
    buf_consume(&ids, ids.size > ANCESTORS_BYTES_MAX ? ids.size - ANCESTORS_BYTES_MAX : 0);
    return span_equal(buf_span(&ids), self->info.ancestors)
               ? 0
               : copy_tell(self, (struct copy_view){WITH(ancestors, buf_span(&ids))});
}

int inherit(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    const struct attempt *attempt = &self->attempt;
    if (type->ids == NULL) {
        return 0;
    }
    int result = inherit_ancestors(self);
    for (bool has_more = true; result == 0 && has_more;) {
        LOCAL_BUF(bytes);
        result = type->ids(attempt->reader, self->info.ids, self->next, &bytes, &self->why);
        struct copied_ids_view ids = copied_ids_view(buf_span(&bytes));
        has_more = ids.more;
        if (ids.has_cursor && (ids.has_rows || !span_equal(ids.cursor, self->info.ids))) {
            result = copy_tell(self, (struct copy_view){.source_id = buf_span(&attempt->info.id),
                                                        .version = attempt->info.version,
                                                        .ids = ids.encoded});
        }
    }
    return result;
}
