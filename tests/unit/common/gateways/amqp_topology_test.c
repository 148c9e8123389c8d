/* Tests of how AMQP's names, queues, bindings and policies are stored. */
#include "common/gateways/amqp_queue.h"

#include "common/base/json.h"
#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_hash.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_policy.h"
#include "common/gateways/amqp_text.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/timer_table.h"
#include "common/wire/client.view.h"
#include "tests/unit/common/gateways/amqp_bytes.h"

/* 1 to 255 bytes, of pieces that mean something in names or lines. */
static struct span random_text(struct prng *prng, struct buf *room)
{
    static const char *const pieces[] = {
        "a",    ".",    "._p1",  "._timers", "_amqp.relay", "_mirror.", "_sys", "_b64-",
        "YQ",   " ",    "\n",    "\"",       "\\",          "=",        "1",    "-",
        "true", "null", "long:", "ü",        "\xff",        "e",        ""};
    buf_reset(room);
    for (uint64_t left = 1 + prng_below(prng, prng_below(prng, 8) != 0 ? 3 : 90); left != 0;
         left--) {
        const char *piece = pieces[prng_below(prng, sizeof(pieces) / sizeof(pieces[0]))];
        buf_append(room, piece[0] != '\0' ? span_of(piece) : BYTES("\0"));
    }
    return span_make(room->data, room->size < AMQP_SHORT_MAX ? room->size : AMQP_SHORT_MAX);
}

static struct span table_of(const char *text, struct buf *room)
{
    buf_reset(room);
    ck_assert_ptr_null(amqp_text_read_table(span_of(text), room));
    return buf_span(room);
}

TEST(any_name_gets_a_native_one_of_its_own_that_the_server_does_not_need)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    for (int i = 0; i < 5000; i++) {
        LOCAL_BUF(room);
        LOCAL_BUF(native);
        LOCAL_BUF(gateway);
        LOCAL_BUF(back);
        struct span name = random_text(&prng, &room);
        amqp_name_encode(&native, name);
        amqp_name_put_line(&gateway, name);
        struct span stored = buf_span(&native);
        ck_assert_ptr_null(name_check(stored));
        ck_assert(!span_is(stored, AMQP_RELAY_STREAM) && !timer_table_may_be(stored));
        ck_assert_int_eq(kafka_partition_of(stored, &(struct span){0}), 0);
        amqp_name_decode(&back, stored, buf_span(&gateway));
        ASSERT_SAME(buf_span(&back), name);
        buf_reset(&back);
        amqp_name_encode(&back, stored); /* the native name is no second way to the queue */
        ck_assert(span_equal(buf_span(&back), stored) == span_equal(name, stored));
    }
}

TEST(a_stream_cannot_claim_the_name_of_another_queue)
{
    LOCAL_BUF(name);
    amqp_name_decode(&name, span_of("mine"), span_of("amqp.name=yours"));
    ck_assert_str_eq(buf_text(&name), "mine");
}

TEST(any_binding_is_one_line_of_text_and_is_read_back)
{
    static const char types[] = "SSSxVtbBsuIifDldT";
    static const char sizes[] = "00000111224445888";
    struct prng prng;
    prng_init(&prng, test_seed());
    for (int i = 0; i < 5000; i++) {
        LOCAL_BUF(source);
        LOCAL_BUF(key);
        LOCAL_BUF(room);
        LOCAL_BUF(table);
        LOCAL_BUF(line);
        uint64_t bits = prng_next(&prng);
        size_t at = prng_below(&prng, sizeof(types) - 1);
        struct amqp_binding back;
        struct amqp_binding binding = {.source = random_text(&prng, &source),
                                       .key = i % 3 != 0 ? random_text(&prng, &key) : BYTES("")};
        struct amqp_value value = {(uint8_t) types[at],
                                   at < 4 ? binding.key
                                          : span_make(&bits, (size_t) (sizes[at] - '0'))};
        amqp_put_field(&table, binding.source, value);
        binding.arguments = buf_span(&table);
        amqp_binding_put(&line, &binding);
        struct span rest = buf_span(&line);
        ck_assert(utf8_is_valid(rest) && span_find(rest, '\0') == rest.size);
        ck_assert(amqp_binding_next(&rest, &room, &back) && rest.size == 0);
        ASSERT_SAME(back.source, binding.source);
        ASSERT_SAME(back.key, binding.key);
        ck_assert_msg(amqp_values_equal(amqp_table_find(back.arguments, back.source), value), "%s",
                      buf_text(&line));
        LOCAL_BUF(again);
        amqp_binding_put(&again, &back);
        ASSERT_SAME(buf_span(&again), buf_span(&line));
    }
}

TEST(bindings_that_people_have_typed_are_compared_by_meaning_and_stay_as_typed)
{
    LOCAL_BUF(lines);
    buf_append_text(&lines, " \"docs\"\t\"\"  pages=short:1 kind=\"pdf\"\r\n\norders  a.#\n");
    ck_assert(!amqp_bindings_add(&lines, span_of("docs kind=pdf pages=1\norders a.#")));
    ck_assert(amqp_bindings_add(&lines, span_of("docs kind=pdf pages=\"1\"\nnews\nnews \"\"")));
    ck_assert_str_eq(buf_text(&lines),
                     " \"docs\"\t\"\"  pages=short:1 kind=\"pdf\"\r\n\norders  a.#\n"
                     "docs kind=pdf pages=\"1\"\nnews");
}

TEST(a_bad_binding_is_named_by_line_and_cause)
{
    static const char *const rows[][2] = {
        {"a\n\n\"b", "line 3: the closing quote"},
        {"\"\" key", "line 1: the default exchange"},
        {"a two keys", "NAME=VALUE"},
        {"a n=", "a word is missing"},
        {"a n=byte:128", "its type"},
        {"a \"\\n\"", "a backslash"},
        {"a n=array:28", "malformed"},
        {"a n=b=c", "in quotes"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(problem);
        ck_assert(!amqp_bindings_check(span_of(rows[i][0]), &problem));
        ck_assert_msg(strstr(buf_text(&problem), rows[i][1]) != NULL, "%s", buf_text(&problem));
    }
}

TEST(headers_match_by_value_and_x_headers_only_on_request)
{
    static const struct {
        const char *arguments;
        bool matches;
    } rows[] = {
        {"", true},
        {"x-match=any", false},
        {"n=long:1 kind=pdf", true},
        {"n=\"1\"", false},
        {"n=1.0", false},
        {"n=null", true},
        {"m=null", false},
        {"n=1 kind=zip", false},
        {"x-match=any n=1 kind=zip", true},
        {"x-a=2", true},
        {"x-match=all-with-x x-a=2", false},
        {"x-match=any x-a=1", false},
        {"x-match=any-with-x x-a=1", true},
    };
    LOCAL_BUF(headers);
    LOCAL_BUF(fields);
    LOCAL_BUF(room);
    amqp_binding_sort_fields(&fields, table_of("x-a=1 n=byte:1 kind=pdf", &headers));
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        ck_assert_msg(amqp_binding_matches(table_of(rows[i].arguments, &room), &fields) ==
                          rows[i].matches,
                      "%s", rows[i].arguments);
    }
}

/* Append the limits and the note of a queue that is stored and read back, or the refusal. */
static void put_outcome(struct buf *out, struct amqp_declared queue)
{
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    LOCAL_BUF(room);
    struct amqp_declared back;
    if (!amqp_queue_check(&queue, out)) {
        return;
    }
    amqp_queue_put_stream(&stream, &queue);
    ck_assert(amqp_queue_read(queue.name, buf_span(&stream), &room, &back));
    ck_assert(amqp_queue_agrees(&queue, &back, out));
    amqp_queue_put_group(&group, &back);
    struct stream_spec_view limits = stream_spec_view(buf_span(&stream));
    struct dlq_spec_view dlq = dlq_spec_view(group_spec_view(buf_span(&group)).dlq);
    buf_printf(out, "bytes_below=%d ", (int) amqp_queue_ready_bytes_below(&back));
    buf_printf(out, "age=%d below=%d records=%d bytes=%d failed=%u;", (int) dlq.max_age_ms,
               (int) dlq.ready_below, (int) limits.max_records, (int) limits.max_bytes,
               dlq.max_failed);
    buf_append(out, dlq.note);
}

TEST(arguments_and_a_policy_become_settings_or_are_refused)
{
    static const char *const rows[][3] = {
        {"team=shop", "delivery-limit=3", "age=0 below=0 records=0 bytes=0 failed=0;"},
        {"x-message-ttl=0 x-max-length=0", "", "age=1 below=1 records=0"},
        {"x-message-ttl=9 x-max-length=2", "message-ttl=5 max-length=7", "age=5 below=3 "},
        {"x-max-length=2", "overflow=reject-publish", "below=0 records=2 bytes=0"},
        {"x-max-length=0 x-overflow=reject-publish", "", "bytes=1 "},
        {"x-queue-type=quorum", "", "failed=21;"},
        {"x-queue-type=quorum x-delivery-limit=0", "", "failed=1;"},
        {"x-queue-type=quorum x-delivery-limit=-1", "", "failed=0;"},
        {"x-queue-type=quorum x-delivery-limit=-1", "delivery-limit=3", "failed=4;"},
        {"x-dead-letter-exchange=\"\"", "dead-letter-exchange=a dead-letter-routing-key=\"\"",
         ";queue=q exchange=\"\" key=\"\""},
        {"x-expires=0", "", "invalid arg 'x-expires' for queue 'q' in vhost '/': {value_zero,0}"},
        {"x-max-priority=256", "", "{max_value_exceeded,256}"},
        {"x-message-ttl=\"1\"", "", "\"expected integer, got longstr\""},
        {"x-dead-letter-routing-key=k", "", "routing_key_but_no_dlx_defined"},
        {"x-delivery-limit=1", "", "of queue type rabbit_classic_queue"},
        {"x-queue-type=stream x-max-age=1D", "", AMQP_UNSUPPORTED},
        {"x-overflow=reject-publish-dlx", "max-length=2", "below=0 records=2 "},
        {"x-queue-type=quorum x-overflow=reject-publish-dlx", "max-length=2", "below=3 records=0 "},
        {"x-overflow=drop-head", "max-length-bytes=9 overflow=reject-publish", "bytes_below=10 "},
        {"x-max-length-bytes=0", "", "bytes_below=1 age=0 below=0 records=0 bytes=0 "},
        {"x-max-length-bytes=9", "overflow=reject-publish",
         "bytes_below=10 age=0 below=0 records=0 bytes=9 "},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(arguments);
        LOCAL_BUF(policy);
        LOCAL_BUF(got);
        put_outcome(&got, (struct amqp_declared){span_of("q"), span_of("/"), .is_durable = true,
                                                 .arguments = table_of(rows[i][0], &arguments),
                                                 .policy = table_of(rows[i][1], &policy)});
        ck_assert_msg(strstr(buf_text(&got), rows[i][2]) != NULL, "%s: %s", rows[i][0],
                      buf_text(&got));
    }
}

static bool policy_add(struct buf *gateway, const char *pattern, const char *apply_to,
                       int64_t priority, const char *definition)
{
    LOCAL_BUF(room);
    LOCAL_BUF(problem);
    const struct amqp_policy policy = {.name = span_of(pattern),
                                       .pattern = span_of(pattern),
                                       .apply_to = span_of(apply_to),
                                       .priority = priority,
                                       .definition = table_of(definition, &room)};
    if (amqp_policy_check(&policy, &problem)) {
        amqp_policy_set(gateway, &policy);
    }
    return problem.size == 0;
}

TEST(only_the_matching_policy_with_the_highest_priority_applies)
{
    static const char *const rows[][2] = {
        {"jobs.a", "expires=3"},
        {"amq.gen-1", "expires=1"},
        {"jobs.lazy", "queue-mode=lazy ha-mode=all"},
        {"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!", "expires=3"},
    };
    LOCAL_BUF(gateway);
    struct amqp_policies *policies CLOSED_BY(amqp_policies_destroy) = amqp_policies_new();
    ck_assert(policy_add(&gateway, "^(?!amq\\.)", "queues", 0, "expires=2"));
    ck_assert(policy_add(&gateway, "", "all", -1, "expires=1"));
    ck_assert(policy_add(&gateway, "^(?!amq\\.)", "queues", 0, "expires=3"));
    ck_assert(policy_add(&gateway, "lazy", "classic_queues", 1, "queue-mode=lazy ha-mode=all"));
    ck_assert(policy_add(&gateway, "jobs", "quorum_queues", 2, "expires=4"));
    ck_assert(policy_add(&gateway, "^jobs", "queues", 9, "expires=6 delivery-limit=5"));
    ck_assert(policy_add(&gateway, "(a+)+a$", "all", 3, "expires=5")); /* it would never finish */
    ck_assert(!policy_add(&gateway, "(", "all", 4, ""));
    ck_assert(!policy_add(&gateway, ".", "all", 4, "federation-upstream=far"));
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(room);
        LOCAL_BUF(text);
        const struct amqp_declared queue = {.name = span_of(rows[i][0])};
        amqp_text_put_table(
            &text, amqp_policies_match(policies, buf_span(&gateway), &queue, &room).definition);
        ck_assert_str_eq(buf_text(&text), rows[i][1]);
    }
}

TEST(policies_are_read_again_only_when_their_text_changes)
{
    LOCAL_BUF(gateway);
    LOCAL_BUF(room);
    LOCAL_BUF(text);
    struct amqp_policies *policies CLOSED_BY(amqp_policies_destroy) = amqp_policies_new();
    const struct amqp_declared queue = {.name = span_of("jobs")};
    ck_assert(policy_add(&gateway, "^jobs", "queues", 0, "expires=1"));
    struct amqp_policy_match first =
        amqp_policies_match(policies, buf_span(&gateway), &queue, &room);
    ck_assert(span_is(first.name, "^jobs"));
    buf_set(&text, buf_span(&gateway));
    ck_assert_ptr_eq(amqp_policies_match(policies, buf_span(&text), &queue, &room).name.data,
                     first.name.data);

    ck_assert(policy_add(&gateway, "^jobs", "queues", 0, "expires=2")); /* of the same size */
    buf_reset(&text);
    amqp_text_put_table(
        &text, amqp_policies_match(policies, buf_span(&gateway), &queue, &room).definition);
    ck_assert_str_eq(buf_text(&text), "expires=2");
    ck_assert_uint_eq(amqp_policies_match(policies, span_of(""), &queue, &room).name.size, 0);
}

TEST(a_hash_leaves_out_most_scores_but_never_one_that_would_win)
{
    enum { MESSAGES = 500, QUEUES = 200 };
    unsigned computed = 0;
    for (uint64_t message = 0; message < MESSAGES; message++) {
        double best = 0;
        for (unsigned queue = 0; queue < QUEUES; queue++) {
            struct span name = span_make(&queue, sizeof(queue));
            double whole = amqp_hash_score(message, name, false, 1 + queue % 7, 0);
            double score = amqp_hash_score(message, name, false, 1 + queue % 7, best);
            ck_assert(score == whole || (score == 0 && whole < best));
            computed += score != 0;
            best = score > best ? score : best;
        }
    }
    ck_assert_uint_lt(computed, MESSAGES * QUEUES / 20);
}
