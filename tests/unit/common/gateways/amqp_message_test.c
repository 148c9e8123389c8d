/* Tests of AMQP's messages as records, and as dead letters. */
#include "common/gateways/amqp_death.h"

#include "common/wire/large.h"
#include "tests/unit/common/gateways/amqp_bytes.h"

struct trip {
    struct buf headers; /* native ones for the next record */
    struct buf batch;
    struct buf room;
    struct batch_record record;
};

static void trip_begin(struct trip *self)
{
    *self = (struct trip){0};
}

static void trip_end(struct trip *self)
{
    buf_release(&self->headers);
    buf_release(&self->batch);
    buf_release(&self->room);
}

static void add_native(struct trip *self, const char *name, struct span value)
{
    batch_header_append(&self->headers, span_of(name), value);
}

static struct amqp_message store_native(struct trip *self, struct span key)
{
    LOCAL_BUF(batch);
    const struct batch_limits limits = large_limits(batch_limits_default(), 64 << 20);
    batch_append(&batch, span_of("body"), span_of(""), key, buf_span(&self->headers));
    buf_set(&self->batch, buf_span(&batch));
    buf_reset(&self->headers);
    struct span rest = buf_span(&self->batch);
    ck_assert_int_eq(batch_check(rest, &limits, &(struct batch_summary){0}, &(uint32_t){0}), 0);
    ck_assert_int_eq(batch_next(&rest, &self->record), 1);
    return amqp_message_of_record(&self->record, span_of("queue"), &self->room);
}

static struct amqp_message store(struct trip *self, struct amqp_message message)
{
    amqp_message_put_headers(&message, &self->headers);
    return store_native(self, message.key);
}

static struct span header_of(const struct amqp_message *message, const char *name)
{
    return amqp_table_find(message->properties[AMQP_HEADERS], span_of(name)).bytes;
}

TEST_WITH(trip, properties_come_back_exactly_also_if_they_are_empty_or_no_text)
{
    const struct span samples[] = {
        BYTES("\0\0"), BYTES("\240\0\0\0\0\0\0"), BYTES("\200\0\2\377\0"),
        BYTES("\377\374\1a\1b\0\0\0\3\1kV\2\5\1c\1d\0019\1e12345678\1f\1g\1h\1i")};
    for (size_t i = 0; i < sizeof(samples) / sizeof(samples[0]); i++) {
        LOCAL_BUF(out);
        struct amqp_message message = {.exchange = span_of("x"), .key = span_make("\377\0k", i)};
        ck_assert(!amqp_properties_read(span_make(samples[i].data, samples[i].size - 1), &message));
        ck_assert(amqp_properties_read(samples[i], &message));
        struct amqp_message got = store(trip, message);
        amqp_properties_write(&out, &got);
        ASSERT_SAME(buf_span(&out), samples[i]);
        ASSERT_SAME(got.key, message.key);
        ASSERT_SAME(got.exchange, message.exchange);
    }
}

TEST_WITH(trip, headers_keep_their_order_and_only_harmless_ones_become_native)
{
    const char *names[] = {"a",
                           "amqp",
                           "",
                           "content-type",
                           "a",
                           "rg-dlq-note",
                           "\377",
                           "Railgun-Priority",
                           "railgun-timer",
                           "b"};
    LOCAL_BUF(table);
    LOCAL_BUF(natives);
    struct span value;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        amqp_put_text_field(&table, names[i], span_make("0123456789", i));
        amqp_put_integer_field(&table, names[i], 1);
    }
    struct amqp_message got =
        store(trip, (struct amqp_message){.properties[AMQP_HEADERS] = buf_span(&table)});
    ASSERT_SAME(got.properties[AMQP_HEADERS], buf_span(&table));
    ck_assert_ptr_null(got.properties[AMQP_CONTENT_TYPE].data);
    for (struct span name; batch_header_next(&trip->record.raw, &name, &value) == 1;) {
        buf_printf(&natives, "%.*s ", (int) name.size, name.data);
    }
    ck_assert_str_eq(buf_text(&natives), "amqp a a b ");
}

TEST_WITH(trip, the_stored_layout_stays_readable)
{
    add_native(trip, "amqp", BYTES("\1\1\1x\60\0\0\0\0\0\1\0\1\1nV"));
    add_native(trip, "content-type", span_of("text/plain"));
    add_native(trip, "s", span_of("v"));
    struct amqp_message got = store_native(trip, span_of(""));
    ck_assert(got.has_died && !got.ignores_cc && got.key.size == 0);
    ASSERT_SAME(got.exchange, span_of("x"));
    ASSERT_SAME(got.properties[AMQP_CONTENT_TYPE], span_of("text/plain"));
    ASSERT_SAME(got.properties[AMQP_DELIVERY_MODE], span_of("\1"));
    ASSERT_SAME(got.properties[AMQP_HEADERS], BYTES("\1sS\0\0\0\1v\1nV"));
}

TEST_WITH(trip, a_malformed_own_header_is_an_ordinary_one)
{
    const struct span bad = BYTES("\1\1\1x\0\0\1\1nA\0\0\0\1?");
    add_native(trip, "amqp", bad);
    struct amqp_message got = store_native(trip, span_of(""));
    ck_assert(!got.has_died && got.exchange.size == 0);
    ASSERT_SAME(got.key, span_of("queue"));
    ASSERT_SAME(got.properties[AMQP_DELIVERY_MODE], span_of("\2"));
    ASSERT_SAME(header_of(&got, "amqp"), bad);
}

TEST_WITH(trip, a_native_record_loses_only_what_no_frame_can_carry)
{
    enum { FITS = AMQP_FRAME_MAX - AMQP_FRAME_OVERHEAD - 26 };
    static char letters[AMQP_FRAME_MAX];
    LOCAL_BUF(out);
    memset(letters, 'x', sizeof(letters));
    batch_header_append(&trip->headers, span_make(letters, 256), span_of("long name"));
    add_native(trip, "a", span_make(letters, FITS + 1));
    add_native(trip, "b", span_make(letters, FITS));
    struct amqp_message got = store_native(trip, span_make(letters, 256));
    ASSERT_SAME(got.key, span_of("queue"));
    ck_assert_uint_eq(header_of(&got, "b").size, FITS);
    amqp_properties_write(&out, &got);
    ck_assert_uint_eq(AMQP_FRAME_OVERHEAD + 12 + out.size, AMQP_FRAME_MAX);
}

TEST_WITH(trip, only_a_letter_has_blind_copies_and_it_lacks_the_servers_headers)
{
    const struct amqp_message sent = {.properties[AMQP_HEADERS] = BYTES("\3BCCA\0\0\0\0")};
    amqp_message_put_headers(&sent, &trip->headers);
    add_native(trip, "rg-x", span_of(""));
    struct amqp_message got = store_native(trip, span_of("k"));
    ASSERT_SAME(got.properties[AMQP_HEADERS], BYTES("\4rg-xS\0\0\0\0"));
    got = amqp_message_of_letter(&trip->record, span_of("queue"), &trip->room);
    ASSERT_SAME(got.properties[AMQP_HEADERS], sent.properties[AMQP_HEADERS]);
}

TEST(an_expiration_is_refused_with_rabbitmqs_words)
{
    const char *rows[][2] = {
        {"+007", ""},
        {"-0", ""},
        {"315360000000", ""},
        {"", "invalid expiration '': no_integer"},
        {"-1", "invalid expiration '-1': {value_negative,-1}"},
        {"1.5", "invalid expiration '1.5': {leftover_string,\".5\"}"},
        {"315360000001", "invalid expiration '315360000001': {value_too_large,315360000001}"}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(problem);
        const struct amqp_message message = {.properties[AMQP_EXPIRATION] = span_of(rows[i][0])};
        ck_assert(amqp_message_check(&message, &problem) == (rows[i][1][0] == '\0'));
        ck_assert_str_eq(buf_text(&problem), rows[i][1]);
    }
}

/* Returns x-death in short, such as "a:expired:2 ". */
static const char *die(struct trip *self, struct amqp_message *message, const char *queue,
                       const char *reason)
{
    static char text[100];
    LOCAL_BUF(room);
    LOCAL_BUF(out);
    amqp_death_apply(&(struct amqp_death){span_of(queue), reason, 5, span_of("dlx"), {0}}, message,
                     &room);
    *message = store(self, *message);
    struct span rest = header_of(message, "x-death");
    for (struct amqp_value entry; amqp_array_next(&rest, &entry);) {
        buf_printf(&out, "%s:%s:%d ",
                   STR_ESCAPE(20, amqp_table_find(entry.bytes, span_of("queue")).bytes),
                   STR_ESCAPE(20, amqp_table_find(entry.bytes, span_of("reason")).bytes),
                   amqp_table_find(entry.bytes, span_of("count")).bytes.data[7]);
    }
    return str_escape(buf_span(&out), text, sizeof(text));
}

TEST_WITH(trip, a_death_has_rabbitmqs_fields_and_types)
{
    struct amqp_message message = {.exchange = span_of("x"),
                                   .key = span_of("k"),
                                   .properties[AMQP_EXPIRATION] = span_of("09"),
                                   .properties[AMQP_HEADERS] = BYTES("\2CCA\0\0\0\7VS\0\0\0\1c")};
    die(trip, &message, "q", "expired");
    ASSERT_SAME(span_after(header_of(&message, "x-death"), 5),
                BYTES("\23original-expirationS\0\0\0\0019\5countl\0\0\0\0\0\0\0\1"
                      "\6reasonS\0\0\0\7expired\5queueS\0\0\0\1q\4timeT\0\0\0\0\0\0\0\5"
                      "\10exchangeS\0\0\0\1x\14routing-keysA\0\0\0\14S\0\0\0\1kS\0\0\0\1c"));
    ck_assert_ptr_null(message.properties[AMQP_EXPIRATION].data);
    ASSERT_SAME(message.exchange, span_of("dlx"));
}

TEST_WITH(trip, deaths_are_counted_until_a_client_publishes_the_message_again)
{
    struct amqp_message message = {0};
    die(trip, &message, "a", "rejected");
    die(trip, &message, "b", "expired");
    ck_assert_str_eq(die(trip, &message, "a", "rejected"), "a:rejected:2 b:expired:1 ");
    ck_assert_str_eq(die(trip, &message, "b", "maxlen"), "b:maxlen:1 a:rejected:2 b:expired:1 ");
    ASSERT_SAME(header_of(&message, "x-first-death-reason"), span_of("rejected"));
    ASSERT_SAME(header_of(&message, "x-last-death-reason"), span_of("maxlen"));
    message.has_died = false;
    ck_assert_str_eq(die(trip, &message, "b", "expired"), "b:expired:1 ");
    ASSERT_SAME(header_of(&message, "x-first-death-reason"), span_of("expired"));
}

TEST_WITH(trip, a_cycle_is_one_only_since_the_last_rejection)
{
    struct amqp_message message = {0};
    die(trip, &message, "a", "expired");
    die(trip, &message, "b", "rejected");
    die(trip, &message, "c", "maxlen");
    die(trip, &message, "d", "expired");
    for (const char *queue = "abcde"; *queue != '\0'; queue++) {
        ck_assert(amqp_death_is_cycle(&message, span_make(queue, 1)) ==
                  (*queue == 'c' || *queue == 'd'));
    }
}
