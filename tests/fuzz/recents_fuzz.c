/* recents_fuzz: objects with recent changes, as a restore and a repair read them. A walk must visit
 * only consecutive records.
 * Input: fields of protobuf, each of which becomes an object. 1: the object itself. 2: a
 * RecentPart, which gets a checksum. 3: a RecentPart whose field 100 is the rest of its
 * RecentContent; it gets the stream's ID, and is encrypted with its key. */
#include "common/chunk/recents.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/invariant.h"
#include "common/chunk/key.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { OBJECT = 1, FORGED = 2, ENCRYPTED = 3, CONTENT = 100 };

static const uint8_t MASTER[CHUNK_KEY_BYTES] = "the master key";
static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
static const struct uuid ID = {{1}};

static void put_forged(struct span message, struct buf *object)
{
    uint8_t crc[sizeof(uint32_t)];
    bytes_put_u32(crc, crc32c_extend(0, message));
    size_t begin = pb_begin(object, RECENT_OBJECT__PARTS);
    buf_append(object, message);
    buf_append(object, span_make(crc, sizeof(crc)));
    pb_end(object, begin);
}

static void put_encrypted(struct span message, struct buf *object)
{
    struct recent_part part = {
        .stream = ID,
        .series = pb_find_varint(message, RECENT_PART__SERIES),
        .state = {.first = pb_find_varint(message, RECENT_PART__FIRST),
                  .end = pb_find_varint(message, RECENT_PART__END),
                  .repairs = pb_find_varint(message, RECENT_PART__REPAIRS),
                  .applied_index = pb_find_varint(message, RECENT_PART__APPLIED_INDEX)}};
    /* after an error, the object lacks the part */
    (void) recent_put_part(object, &part, KEY, span_of("state"), pb_find_bytes(message, CONTENT));
}

static bool check_batch(void *ud, const struct chunk_batch *batch)
{
    uint64_t *next = ud;
    struct batch_record record;
    struct span rest = batch->batch;
    uint32_t count = 0;
    while (batch_next(&rest, &record) == 1) { /* it stops at a malformed record */
        count++;
    }
    INVARIANT(batch->base == *next && batch->count != 0 && count <= batch->count);
    *next += batch->count;
    return true;
}

/* The stream has a head without records. */
static void read_stream(struct recents *recents)
{
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    struct buf head = {0};
    struct buf state = {0};
    uint64_t next = 1;
    struct recents_walk walk = {next, 0, check_batch, &next};
    INVARIANT(chunk_key_wrap(MASTER, &ID, KEY, wrapped) == 0);
    pb_append_bytes(&head, STREAM_HEAD__KEY_ID, uuid_span(&ID));
    pb_append_bytes(&head, STREAM_HEAD__WRAPPED, span_make(wrapped, sizeof(wrapped)));
    size_t begin = pb_begin(&state, STATE_CONTENT__STREAM);
    pb_append_varint(&state, STREAM_STATE__NEXT_OFFSET, next);
    pb_end(&state, begin);
    (void) recents_take_state(recents, &ID, span_make(MASTER, sizeof(MASTER)), buf_span(&head),
                              &state); /* either history may be walked */
    recents_walk(recents, &ID, &walk);
    INVARIANT(walk.next == next && recents_next(recents, &ID, 1) > 1);
    struct saved_set set = {0};
    if (saved_set_read(&set, buf_span(&state)) == 0 && !saved_set_end_at(&set, next)) {
        recents_offer(recents, &ID, &set);
    }
    INVARIANT(set.chosen.total <= set.newest.total);
    saved_set_release(&set);
    buf_release(&head);
    buf_release(&state);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct recents *recents = recents_new(""); /* without a folder, in memory */
    struct span rest = span_make(data, size);
    struct pb_field field;
    struct buf object = {0};
    while (pb_next(&rest, &field) == 1 && field.type == PB_BYTES) {
        buf_reset(&object);
        if (field.number == OBJECT) {
            buf_append(&object, field.bytes);
        } else if (field.number == FORGED) {
            put_forged(field.bytes, &object);
        } else if (field.number == ENCRYPTED) {
            put_encrypted(field.bytes, &object);
        }
        (void) recent_has_newer_format(buf_span(&object)); /* either is right */
        INVARIANT(recents_add(recents, "any", buf_span(&object)) == 0);
    }
    read_stream(recents);
    buf_release(&object);
    recents_destroy(&recents);
    return 0;
}
