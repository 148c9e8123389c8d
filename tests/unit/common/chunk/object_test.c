/* object and key: names of objects, and wrapped keys. */
#include "common/chunk/object.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/chunk/key.h"
#include "common/chunk/stream_head.h"
#include "common/chunk/writer.h"
#include "tests/lib/test.h"

static const struct chunk_object OBJECT = {.stream = {{0x12, 0xab}},
                                           .first = 7,
                                           .last = 300,
                                           .mark = UINT64_MAX,
                                           .last_ts_us = 5,
                                           .raw_bytes = 6,
                                           .random = 1};

TEST(the_name_of_an_object_says_what_it_has)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct chunk_object object;
    chunk_object_name(&OBJECT, name);
    ck_assert_int_eq(chunk_object_parse(span_of(name), &object), 0);
    ck_assert_int_eq(memcmp(&object, &OBJECT, sizeof(object)), 0);
}

TEST(other_names_are_refused)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct chunk_object object;
    chunk_object_name(&OBJECT, name);
    size_t size = strlen(name);
    for (size_t i = 0; i < size; i++) {
        char right = name[i];
        ck_assert_int_eq(chunk_object_parse(span_make(name, i), &object), ERR_BAD_FORMAT);
        name[i] = 'G';
        ck_assert_int_eq(chunk_object_parse(span_make(name, size), &object), ERR_BAD_FORMAT);
        name[i] = right;
    }
}

TEST(names_are_in_the_order_of_their_last_offsets)
{
    char first[CHUNK_OBJECT_NAME_BYTES];
    char second[CHUNK_OBJECT_NAME_BYTES];
    char before[CHUNK_OBJECT_NAME_BYTES];
    struct chunk_object object = OBJECT;
    chunk_object_name(&object, first);
    object.last++;
    object.mark = 0;
    chunk_object_name(&object, second);
    chunk_object_before(&OBJECT.stream, OBJECT.last + 1, before);
    ck_assert_int_lt(strcmp(first, before), 0);
    ck_assert_int_lt(strcmp(before, second), 0);
    chunk_object_before(&OBJECT.stream, OBJECT.last, before);
    ck_assert_int_lt(strcmp(before, first), 0);
}

TEST(a_wrapped_key_needs_the_master_key_and_its_id)
{
    static const uint8_t MASTER[CHUNK_KEY_BYTES] = "the master key";
    static const uint8_t OTHER[CHUNK_KEY_BYTES] = "another master key";
    static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
    static const struct uuid ID = {{1}};
    static const struct uuid OTHER_ID = {{2}};
    uint8_t wrapped[CHUNK_WRAPPED_BYTES] = {0};
    uint8_t key[CHUNK_KEY_BYTES];
    struct span bytes = span_make(wrapped, sizeof(wrapped));
    struct span master = span_make(MASTER, sizeof(MASTER));
    struct span other = span_make(OTHER, sizeof(OTHER));
    struct buf both CLOSED_BY(buf_release) = {0};
    buf_append(&both, other);
    buf_append(&both, master);
    ck_assert_int_eq(chunk_key_wrap(MASTER, &ID, KEY, wrapped), 0);
    ck_assert_int_eq(chunk_key_unwrap(master, &ID, bytes, key), 0);
    ck_assert_int_eq(memcmp(key, KEY, sizeof(key)), 0);
    ck_assert_int_eq(chunk_key_unwrap(other, &ID, bytes, key), ERR_CORRUPT);
    ck_assert_int_eq(chunk_key_unwrap(buf_span(&both), &ID, bytes, key), 0);
    ck_assert_int_eq(memcmp(key, KEY, sizeof(key)), 0);
    ck_assert_int_eq(chunk_key_unwrap(master, &OTHER_ID, bytes, key), ERR_CORRUPT);
    bytes.size--;
    ck_assert_int_eq(chunk_key_unwrap(master, &ID, bytes, key), ERR_CORRUPT);
}

TEST(a_wrapped_key_names_its_master_key)
{
    static const uint8_t MASTER[CHUNK_KEY_BYTES] = "the master key";
    static const uint8_t OTHER[CHUNK_KEY_BYTES] = "another master key";
    static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
    uint8_t wrapped[CHUNK_WRAPPED_BYTES] = {0};
    uint8_t name[CHUNK_MASTER_NAME_BYTES];
    ck_assert_int_eq(chunk_key_wrap(MASTER, &OBJECT.stream, KEY, wrapped), 0);
    chunk_master_name(MASTER, name);
    ck_assert_int_eq(memcmp(wrapped, name, sizeof(name)), 0);
    chunk_master_name(OTHER, name);
    ck_assert_int_ne(memcmp(wrapped, name, sizeof(name)), 0);
}

TEST(a_stream_head_needs_the_master_key)
{
    static const uint8_t MASTER[CHUNK_KEY_BYTES] = "the master key";
    static const uint8_t OTHER[CHUNK_KEY_BYTES] = "another master key";
    static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
    static const struct uuid ID = {{1}};
    struct buf object CLOSED_BY(buf_release) = {0};
    struct buf state CLOSED_BY(buf_release) = {0};
    uint8_t wrapped[CHUNK_WRAPPED_BYTES] = {0};
    ck_assert_int_eq(chunk_key_wrap(MASTER, &ID, KEY, wrapped), 0);
    ck_assert_int_eq(stream_head_write(span_make(MASTER, sizeof(MASTER)), &ID,
                                       span_make(wrapped, sizeof(wrapped)), span_of("the state"),
                                       &object),
                     0);
    ck_assert_int_eq(stream_head_read(span_make(OTHER, sizeof(OTHER)), buf_span(&object), &state),
                     ERR_DENIED);
    ck_assert_int_eq(stream_head_read(span_make(MASTER, sizeof(MASTER)), buf_span(&object), &state),
                     0);
    ck_assert(span_is(buf_span(&state), "the state"));
    for (size_t i = 0; i < object.size; i++) { /* no changed state is ever returned */
        buf_reset(&state);
        object.data[i] ^= 1;
        ck_assert(stream_head_read(span_make(MASTER, sizeof(MASTER)), buf_span(&object), &state) !=
                      0 ||
                  span_is(buf_span(&state), "the state"));
        object.data[i] ^= 1;
    }
}

TEST(a_stream_head_with_a_damaged_key_does_not_ask_for_another_master_key)
{
    static const uint8_t MASTERS[2 * CHUNK_KEY_BYTES] = "the newest master key";
    static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
    static const struct uuid ID = {{1}};
    struct span masters = span_make(MASTERS, sizeof(MASTERS));
    struct buf object CLOSED_BY(buf_release) = {0};
    struct buf state CLOSED_BY(buf_release) = {0};
    uint8_t wrapped[CHUNK_WRAPPED_BYTES] = {0};
    ck_assert_int_eq(chunk_key_wrap(MASTERS + CHUNK_KEY_BYTES, &ID, KEY, wrapped), 0);
    ck_assert_int_eq(stream_head_write(masters, &ID, span_make(wrapped, sizeof(wrapped)),
                                       span_of("the state"), &object),
                     0);
    object.data[50] ^= 1;
    ck_assert_int_eq(stream_head_read(masters, buf_span(&object), &state), ERR_CORRUPT);
}

/* The head of an object that cannot be read is made from its name. */
TEST(a_guessed_head_has_all_offsets_and_bytes_of_the_object)
{
    static const struct uuid STREAM = {{3}};
    struct chunk_object object = {
        .first = 100, .last = 1000099, .last_ts_us = 5, .raw_bytes = 100 << 20};
    struct buf head CLOSED_BY(buf_release) = {0};
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    uint64_t next = 100;
    uint64_t bytes = 0;
    ck_assert_int_eq(chunk_guess_head(&object, &STREAM, 900000, &head), 0);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&head), NULL), 0);
    ck_assert_uint_eq(chunk.last, 899999);
    while (chunk_block_next(&chunk, &block)) {
        ck_assert_uint_eq(block.first, next);
        next += block.records;
        bytes += block.raw_bytes;
    }
    ck_assert_uint_eq(next, 900000);
    ck_assert_uint_gt(bytes, 99 << 20);
    chunk_close(&chunk);
    ck_assert_int_eq(chunk_guess_head(&object, &STREAM, 100, &head), ERR_OUT_OF_RANGE);
    object.raw_bytes = UINT64_MAX;
    ck_assert_int_eq(chunk_guess_head(&object, &STREAM, 900000, &head), ERR_OUT_OF_RANGE);
}
