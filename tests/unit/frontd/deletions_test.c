/* Which publishes pass a quota and a full disk. */
#include "frontd/stream/deletions.h"

#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "tests/lib/test.h"

/* Is this record a deletion, if it follows a tombstone? Without a payload it is one, too. */
static bool deletes(const char *key, const char *payload, size_t header_size)
{
    static const char filling[4096];
    LOCAL_BUF(spec);
    LOCAL_BUF(batch);
    LOCAL_BUF(extras);
    VIEW_WRITE(&spec, stream_spec, .table = true);
    batch_extras_append(&extras, &(struct batch_record){.is_null = true});
    batch_append(&batch, span_of(""), span_of(""), span_of("first"), buf_span(&extras));
    buf_reset(&extras);
    batch_header_append(&extras, span_of("h"), span_make(filling, header_size));
    batch_extras_append(&extras,
                        &(struct batch_record){.is_null = *payload == 0, .replaces = true});
    batch_append(&batch, span_of(payload), span_of(""), span_of(key), buf_span(&extras));
    ck_assert(!deletions_only(buf_span(&batch), span_of("")));
    return deletions_only(buf_span(&batch), buf_span(&spec));
}

TEST(only_small_tombstones_and_deleted_objects_count_as_deletions)
{
    ck_assert(deletes("a", "", 100));
    ck_assert(!deletes("a", "", 4000));
    ck_assert(!deletes("", "", 0));
    ck_assert(!deletes("a", "{\"deleted\":true}", 0));
    ck_assert(deletes("$O.files.M.YQ==", "{\"deleted\":true}", 0));
    ck_assert(deletes("$O.files.M.YQ==", "{\"deleted\": true}", 0));
    ck_assert(!deletes("$O.files.M.YQ==", "{\"deleted\":false}", 0));
    ck_assert(!deletes("$O.files.M.YQ==", "{\"metadata\":{\"deleted\":true}}", 0));
    ck_assert(deletes("$O.files.M.YQ==", "{\"metadata\":{\"deleted\":0},\"deleted\":true}", 0));
    ck_assert(!deletes("$O.files.M.YQ==", "{\"deleted\":", 0));
}
