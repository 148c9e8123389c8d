/* The outbox, and how far a restore sets a group back. */
#include "common/wire/fields.h"
#include "common/wire/offset_set.h"
#include "common/wire/pb.h"
#include "common/wire/rewind.h"
#include "logd/records/outbox.h"
#include "tests/lib/test.h"

enum { GROUP = 70, TARGET = 1025 };

struct box {
    struct outbox outbox;
    struct outboxes all;
    uint64_t index;
};

static void box_begin(struct box *self)
{
    *self = (struct box){0};
    list_init(&self->all.targets);
    outbox_init(&self->outbox, &self->all);
}

static void box_end(struct box *self)
{
    outbox_clear(&self->outbox);
    ck_assert_uint_eq(self->all.bytes, 0);
    ck_assert(list_is_empty(&self->all.targets));
}

/* A transaction for the message after this floor. */
static void add(struct box *self, uint64_t floor)
{
    struct buf entry CLOSED_BY(buf_release) = {0};
    size_t part = pb_begin(&entry, ENTRY_TXN__ACKS);
    pb_append_varint(&entry, ENTRY_ACKS__OF_GROUP__GROUP_ID, GROUP);
    range_append(&entry, ENTRY_ACKS__OF_GROUP__ACKED, floor + 1, floor + 1);
    pb_end(&entry, part);
    pb_append_varint(&entry, ENTRY_TXN__FLOOR, floor);
    part = pb_begin(&entry, ENTRY_TXN__OUTPUTS);
    pb_append_varint(&entry, TXN_OUTPUT__LOG_GROUP, TARGET);
    pb_append_bytes(&entry, TXN_OUTPUT__STREAM_ID, span_of("sixteen bytes..."));
    pb_append_varint(&entry, TXN_OUTPUT__COUNT, 1);
    pb_append_bytes(&entry, TXN_OUTPUT__BATCH, span_of("batch"));
    pb_end(&entry, part);
    struct slice bytes = {.bytes = buf_span(&entry)};
    ck_assert_int_eq(outbox_apply_txn(&self->outbox, ++self->index, &bytes), 0);
}

/* Like add; then the target stores the output. */
static void store(struct box *self, uint64_t floor, uint64_t next_offset, uint64_t uploaded)
{
    struct buf entry CLOSED_BY(buf_release) = {0};
    add(self, floor);
    outbox_append_stored(outbox_find(&self->outbox, TARGET),
                         &(struct outbox_stored){self->index, next_offset, uploaded, false, false},
                         ENTRY_ACKS__FORWARDED, &entry);
    outbox_apply_forwarded(&self->outbox, buf_span(&entry));
}

static uint64_t end_of(void *ud, struct span stream_id)
{
    ck_assert(span_is(stream_id, "sixteen bytes..."));
    return *(uint64_t *) ud;
}

/* After a restart, and a restore in which the target ends before `end`. */
static uint64_t restored_floor(struct box *self, uint64_t end)
{
    struct buf state CLOSED_BY(buf_release) = {0};
    outbox_write(&self->outbox, true, &state);
    ck_assert_int_eq(outbox_read(&self->outbox, buf_span(&state)), 0);
    buf_reset(&state);
    outbox_write(&self->outbox, false, &state);
    ck_assert_uint_eq(rewind_floor(buf_span(&state), GROUP + 1, end_of, &end), UINT64_MAX);
    return rewind_floor(buf_span(&state), GROUP, end_of, &end);
}

TEST_WITH(box, a_restore_goes_back_to_the_lowest_floor_of_outputs_that_wait)
{
    add(box, 7);
    add(box, 3); /* a dead letter was replayed */
    add(box, 8);
    ck_assert_uint_eq(restored_floor(box, 1000), 3);
    outbox_forget_group(&box->outbox, GROUP);
    ck_assert_uint_eq(outbox_after(outbox_find(&box->outbox, TARGET), 2)->first, 9);
}

TEST_WITH(box, a_restore_goes_back_to_the_inputs_of_stored_outputs_that_were_not_uploaded)
{
    store(box, 10, 101, 0);
    store(box, 20, 102, 0);
    store(box, 15, 103, 0);
    store(box, 30, 104, 0);
    ck_assert_uint_eq(restored_floor(box, 100), 10);
    ck_assert_uint_eq(restored_floor(box, 101), 15);
    ck_assert_uint_eq(restored_floor(box, 104), UINT64_MAX);
    store(box, 40, 105, 103);
    ck_assert_uint_eq(restored_floor(box, 103), 15);
    ck_assert_uint_eq(restored_floor(box, 104), 40);
    store(box, 50, 106, 106);
    ck_assert_ptr_null(outbox_find(&box->outbox, TARGET));
}

TEST_WITH(box, a_target_is_listed_for_the_node_until_it_has_uploaded_its_outputs)
{
    add(box, 7);
    ck_assert_ptr_eq(LIST_PEEK(&box->all.targets, struct outbox_target, in_all),
                     outbox_find(&box->outbox, TARGET));
    store(box, 8, 102, 0);
    ck_assert_uint_eq(restored_floor(box, 100), 7);
    const struct outbox_target *target = LIST_PEEK(&box->all.targets, struct outbox_target, in_all);
    ck_assert(target != NULL && target->outbox == &box->outbox);
    store(box, 9, 103, 103);
    ck_assert(list_is_empty(&box->all.targets));
}

TEST(an_answer_confirms_no_more_outputs_than_were_sent)
{
    struct buf answer CLOSED_BY(buf_release) = {0};
    pb_append_varint(&answer, FORWARD_OK__RECEIVED, 9);
    ck_assert_uint_eq(outbox_read_answer(buf_span(&answer), 5).index, 5);
    ck_assert_uint_eq(outbox_read_answer(buf_span(&answer), 12).index, 9);
}
