/* The gateways' state in the decisions of each level. */
#include "raftd/spec/gateway.h"
#include "tests/lib/test.h"

/* What a stream that is stored with old labels has after this change. */
static void expect_after(uint32_t level, const Railgun__StreamSpec *change, const char *labels,
                         uint64_t partitions)
{
    struct ensure_request request = {.kind = SPEC_STREAM, .version = 2};
    struct ensure_decision decision;
    struct spec stored;
    spec_init(&stored, SPEC_STREAM);
    spec_set_text(&stored, SPEC_STREAM_LABELS, "a=b\nkafka.partitions=3");
    spec_fill(&stored);
    spec_from_stream(change, &request.wanted);
    spec_gateway_decide(level, &request, &stored, &stored, 1, 0, &decision);
    ck_assert_str_eq(spec_text(&decision.effective, SPEC_STREAM_LABELS), labels);
    ck_assert_uint_eq(decision.effective.numbers[SPEC_STREAM_PARTITIONS], partitions);
    ensure_decision_release(&decision);
    ensure_request_release(&request);
    spec_release(&stored);
}

TEST(below_level_5_a_replica_keeps_the_labels_and_ignores_the_fields)
{
    Railgun__StreamSpec change = RAILGUN__STREAM_SPEC__INIT;
    change.labels = (char[]){"c=d"};
    change.has_partitions = true;
    change.partitions = 4;
    expect_after(4, &change, "c=d", 0);
}

TEST(from_level_5_on_any_change_moves_old_labels_to_fields)
{
    Railgun__StreamSpec change = RAILGUN__STREAM_SPEC__INIT;
    expect_after(5, &change, "a=b", 3);
    change.labels = (char[]){"c=d"};
    expect_after(5, &change, "c=d", 3);
    change.labels = (char[]){"kafka.partitions=4\na=b"};
    expect_after(5, &change, "a=b", 4);
}
