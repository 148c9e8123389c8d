/* reply_to: writes and reads reply addresses, and refuses invalid ones. */
#include "frontd/topics/responses/reply_to.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

static bool is_same(const struct reply_to *a, const struct reply_to *b)
{
    return a->node == b->node && a->frontd == b->frontd && a->request == b->request &&
           a->secret == b->secret;
}

TEST(an_address_is_read_as_it_was_written)
{
    uint8_t out[REPLY_TO_SIZE_MAX];
    struct prng prng;
    prng_init(&prng, 1);
    for (unsigned i = 0; i < 10000; i++) {
        uint32_t node = i % 2 == 0 ? 0 : (uint32_t) prng_next(&prng);
        struct reply_to address = {node, (unsigned) prng_below(&prng, 256), prng_next(&prng),
                                   prng_next(&prng)};
        struct reply_to read = {0};
        struct span text = span_make(out, reply_to_write(&address, out));
        ck_assert_int_eq(reply_to_read(text, &read), 0);
        ck_assert(is_same(&read, &address));
        ck_assert(reply_to_is_address(text));
    }
}

/* While a lone node is upgraded, its old and new frontds read each other's addresses. */
TEST(without_other_nodes_an_address_is_what_it_always_was)
{
    uint8_t out[REPLY_TO_SIZE_MAX];
    struct reply_to address = {0, 1, 10, UINT64_C(0x1b2d25adec6e6bc0)};
    struct span text = span_make(out, reply_to_write(&address, out));
    ck_assert(span_equal(text, span_of("$AQoAAAAAAAAAwGtu7K0lLRs")));
}

TEST(an_address_is_never_a_name)
{
    uint8_t out[REPLY_TO_SIZE_MAX];
    struct reply_to address = {0, 0, 1, 2};
    ck_assert_ptr_nonnull(name_check(span_make(out, reply_to_write(&address, out))));
    ck_assert(!reply_to_is_address(span_of("a.name")));
    ck_assert(!reply_to_is_address((struct span){0}));
}

static void change_each_byte(const struct reply_to *address)
{
    uint8_t out[REPLY_TO_SIZE_MAX];
    size_t size = reply_to_write(address, out);
    for (size_t at = 0; at < size; at++) {
        uint8_t old = out[at];
        for (unsigned value = 0; value < 256; value++) {
            struct reply_to read = {0};
            out[at] = (uint8_t) value;
            int result = reply_to_read(span_make(out, size), &read);
            if (value == old) {
                ck_assert(result == 0 && is_same(&read, address));
            } else {
                ck_assert(result == ERR_BAD_REQUEST || !is_same(&read, address));
            }
        }
        out[at] = old;
    }
}

TEST(an_address_with_a_changed_byte_is_never_the_same_address)
{
    struct reply_to address = {0, 7, UINT64_C(0x0123456789abcdef), UINT64_C(0xfedcba9876543210)};
    change_each_byte(&address);
    address.node = 3;
    change_each_byte(&address);
}

TEST(an_address_of_another_length_is_refused)
{
    uint8_t out[REPLY_TO_SIZE_MAX + 1] = {0};
    struct reply_to read;
    for (uint32_t node = 0; node < 2; node++) {
        struct reply_to address = {node, 1, 2, 3};
        size_t written = reply_to_write(&address, out);
        memset(out + written, 'A', sizeof(out) - written); /* 'A' encodes 0 */
        for (size_t size = 0; size <= sizeof(out); size++) {
            /* the first bytes of a long address are a valid short one */
            bool is_valid = size == written || size == REPLY_TO_ALONE_SIZE;
            int result = reply_to_read(span_make(out, size), &read);
            ck_assert_int_eq(result, is_valid ? 0 : ERR_BAD_REQUEST);
        }
    }
}
