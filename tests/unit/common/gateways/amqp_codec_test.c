/* Tests of AMQP's tables and methods. */
#include "common/gateways/amqp_method.h"

#include "tests/unit/common/gateways/amqp_bytes.h"

TEST(each_type_of_field_has_its_size_and_is_written_as_it_was_read)
{
    const struct span values[] = {BYTES("V"),         BYTES("t1"),          BYTES("b1"),
                                  BYTES("B1"),        BYTES("s12"),         BYTES("u12"),
                                  BYTES("I1234"),     BYTES("i1234"),       BYTES("f1234"),
                                  BYTES("D12345"),    BYTES("l12345678"),   BYTES("L12345678"),
                                  BYTES("d12345678"), BYTES("T12345678"),   BYTES("S\0\0\0\2ab"),
                                  BYTES("x\0\0\0\0"), BYTES("A\0\0\0\2VV"), BYTES("F\0\0\0\3\1kV")};
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        LOCAL_BUF(table);
        LOCAL_BUF(again);
        buf_append_text(&table, "\1k");
        buf_append(&table, values[i]);
        for (size_t size = 1; size <= table.size; size++) {
            ck_assert(amqp_table_is_valid(span_make(table.data, size)) == (size == table.size));
        }
        amqp_put_value(&again, amqp_table_find(buf_span(&table), span_of("k")));
        ASSERT_SAME(buf_span(&again), values[i]);
    }
}

TEST(a_table_with_an_unknown_type_or_a_wrong_length_is_refused)
{
    ck_assert(!amqp_table_is_valid(BYTES("\1k?\0\0\0\0")));
    ck_assert(!amqp_table_is_valid(BYTES("\1kS\377\377\377\377a")));
    ck_assert(!amqp_table_is_valid(BYTES("\1kA\0\0\0\1t\1jV")));
}

TEST(tables_may_be_nested_up_to_the_limit)
{
    LOCAL_BUF(table);
    for (unsigned depth = 1; depth <= AMQP_NESTING_MAX; depth++) {
        LOCAL_BUF(outer);
        ck_assert(amqp_table_is_valid(buf_span(&table)));
        amqp_put_field(&outer, span_of("k"), (struct amqp_value){'F', buf_span(&table)});
        buf_set(&table, buf_span(&outer));
    }
    ck_assert(!amqp_table_is_valid(buf_span(&table)));
}

TEST(only_signed_integers_are_negative)
{
    const struct {
        uint8_t type;
        size_t size;
        int64_t number;
    } rows[] = {{'b', 1, -1}, {'B', 1, 255},        {'s', 2, -1}, {'u', 2, 65535},
                {'I', 4, -1}, {'i', 4, UINT32_MAX}, {'l', 8, -1}};
    const uint64_t ones = UINT64_MAX;
    int64_t number = 0;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct amqp_value value = {rows[i].type, span_make(&ones, rows[i].size)};
        ck_assert(amqp_value_integer(value, &number));
        ck_assert_int_eq(number, rows[i].number);
    }
    ck_assert(!amqp_value_integer((struct amqp_value){'S', span_of("1")}, &number));
}

TEST(a_method_is_read_only_with_its_exact_size)
{
    const struct span longer = BYTES("\0\62\0\12\0\0\4jobs\12\0\0\0\3\1kV!");
    struct amqp_method method;
    for (size_t size = 0; size <= longer.size; size++) {
        ck_assert(amqp_method_read(span_make(longer.data, size), &method) ==
                  (size == longer.size - 1));
    }
    ck_assert(amqp_method_read(span_make(longer.data, longer.size - 1), &method));
    ck_assert_str_eq(amqp_method_name(method.id), "queue.declare");
    ck_assert(method.durable && method.auto_delete);
    ck_assert(!method.passive && !method.exclusive && !method.no_wait);
    ASSERT_SAME(method.queue, span_of("jobs"));
    ASSERT_SAME(method.arguments, span_of("\1kV"));
}

TEST(a_method_is_written_as_a_whole_frame)
{
    LOCAL_BUF(out);
    amqp_method_write(&out, 258,
                      &(struct amqp_method){.id = AMQP_BASIC_DELIVER,
                                            .consumer = span_of("c"),
                                            .tag = 7,
                                            .redelivered = true,
                                            .key = span_of("k")});
    ASSERT_SAME(buf_span(&out), BYTES("\1\1\2\0\0\0\22\0\74\0\74\1c\0\0\0\0\0\0\0\7\1\0\1k\316"));
}

/* The table is searched by halves, so a row in the wrong place would hide others. */
TEST(all_methods_are_found_and_can_be_read_again)
{
    unsigned count = 0;
    for (uint32_t number = 0; number < 128 * 128; number++) {
        LOCAL_BUF(out);
        struct amqp_method method = {.id = number / 128 << 16 | number % 128};
        if (amqp_method_name(method.id) != NULL) {
            amqp_method_write(&out, 1, &method);
            ck_assert(amqp_method_read(
                span_make(out.data + AMQP_FRAME_HEAD, out.size - AMQP_FRAME_OVERHEAD), &method));
            count++;
        }
    }
    ck_assert_uint_eq(count, 64);
}
