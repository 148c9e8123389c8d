/* What a restore or a repair finds in the objects of a stream. */
#include "tests/lib/test.h"

#include "common/base/minmax.h"
#include "common/chunk/saved_objects.h"
#include "common/chunk/writer.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

static const struct chunk_object OBJECT = {.stream = {{1}}, .first = 1, .last = 5, .mark = 7};

static int list_object(void *ud, const char *folder, const char *after, saved_name_fn *visit,
                       void *visit_ud)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    (void) ud;
    (void) folder;
    (void) after;
    chunk_object_name(&OBJECT, name);
    ck_assert(visit(visit_ud, name));
    return 0;
}

static int read_object(void *ud, const char *name, uint64_t begin, size_t size, struct buf *out,
                       char **ret_problem)
{
    const struct buf *object = ud;
    (void) name;
    *ret_problem = NULL;
    buf_set(out, span_make(object->data + begin, min_u64(size, object->size - begin)));
    return 0;
}

TEST(given_up_records_at_the_end_of_an_object_do_not_count_for_its_size)
{
    static const uint8_t key[CHUNK_KEY_BYTES] = {0};
    LOCAL_BUF(object);
    uint64_t kept = 0;
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(
        &(struct chunk_options){.stream = OBJECT.stream, .key = key, .key_id = {{2}}});
    for (uint64_t offset = OBJECT.first; offset <= OBJECT.last; offset++) {
        LOCAL_BUF(batch);
        VIEW_WRITE(&batch, record_batch,
                   WITH_MESSAGE(records, record, .payload = span_make("12345", offset)));
        ck_assert_int_eq(chunk_writer_add(writer, offset, 1, offset, buf_span(&batch)), 0);
        kept += offset < 4 ? batch_measure(buf_span(&batch)).size : 0;
    }
    ck_assert_int_eq(chunk_writer_finish(writer, &object), 0);

    struct saved_mark marks[] = {{1, OBJECT.mark, OBJECT.stream}, {4, 9, OBJECT.stream}};
    struct saved_uploads uploads = {.stream = OBJECT.stream,
                                    .first_offset = 1,
                                    .end = 9,
                                    .saved_us = 9,
                                    .marks = marks,
                                    .mark_count = 2};
    struct saved_objects *objects CLOSED_BY(saved_objects_close) = NULL;
    struct saved_piece piece CLOSED_BY(saved_piece_close) = {0};
    struct saved_copy copy;
    struct saved_reader reader = {list_object, read_object, &object};
    ck_assert_int_eq(saved_objects_open(reader, &uploads, &objects), 0);
    ck_assert_int_eq(saved_find(objects, 1, &piece), 0);
    ck_assert_int_eq(saved_copy_read(objects, &piece, 1, &(struct offset_set){0}, &copy), 0);
    ck_assert_uint_eq(copy.batches.count, 0);
    ck_assert_uint_eq(piece.chunk.sum.records, 3);
    ck_assert_uint_eq(piece.chunk.sum.size, kept);
}
