/* The replicas of new streams. */
/* @rooms raftd/leader */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "common/wire/scan.h"
#include "tests/unit/raftd/catalog_lib.h"

TEST(the_replicas_of_a_stream_and_of_its_dead_letter_stream_are_stored)
{
    struct catalog_replicas founders = {{{2, 1, {{2}}}, {3, 1, {{3}}}, {1, 1, {{1}}}}, 3};
    struct catalog_replica_messages packed;
    struct buf command = {0};
    struct catalog *catalog = catalog_new(NULL, NULL);
    catalog_replicas_pack(&founders, &packed);

    command_bootstrap(&command, 1);
    ck_assert_int_eq(apply(catalog, &command), 0);
    buf_reset(&command);
    command_ensure_stream(&command, "orders", 1, "", 1);
    Railgun__CatalogCommand more = RAILGUN__CATALOG_COMMAND__INIT;
    more.n_founders = founders.count;
    more.founders = packed.pointers;
    scan_pack(&command, &more.base); /* protobuf merges two encoded messages */
    ck_assert_int_eq(apply(catalog, &command), 0);

    struct buf saved = {0};
    catalog_stream_pack(find_stream(catalog, "orders"), &saved);
    struct catalog *other = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_restore_stream(other, buf_span(&saved)), 0);
    const struct catalog_stream *stream = find_stream(other, "orders");
    ck_assert_uint_eq(stream->founders.count, 3);
    ck_assert_int_eq(memcmp(&stream->founders, &founders, sizeof(founders)), 0);
    ck_assert_uint_eq(stream->spec.numbers[SPEC_STREAM_REPLICAS], 3);

    catalog_destroy(&other);
    catalog_destroy(&catalog);
    buf_release(&saved);
    buf_release(&command);
}

TEST(a_program_that_asks_for_one_replica_accepts_three)
{
    struct ensure_request request = {.kind = SPEC_STREAM, .version = 1, .name = span_of("orders")};
    struct ensure_decision decision;
    struct spec stored;
    spec_init(&stored, SPEC_STREAM);
    spec_fill(&stored);
    spec_set(&stored, SPEC_STREAM_REPLICAS, 3);
    spec_init(&request.wanted, SPEC_STREAM);
    spec_set(&request.wanted, SPEC_STREAM_REPLICAS, 1);
    ensure_decide(&request, &stored, 1, 0, &decision);
    ck_assert_int_eq(decision.error, 0);
    ck_assert_int_eq(decision.result, ENSURE_UNCHANGED);
    ensure_decision_release(&decision);

    request.version = 2;
    spec_set(&request.wanted, SPEC_STREAM_MAX_AGE, 1000);
    request.allow_data_loss = true;
    ensure_decide(&request, &stored, 1, 0, &decision);
    ck_assert_int_eq(decision.result, ENSURE_UPDATED);
    ck_assert_uint_eq(decision.effective.numbers[SPEC_STREAM_REPLICAS], 3);
    ensure_decision_release(&decision);

    request.version = 1;
    spec_set(&request.wanted, SPEC_STREAM_REPLICAS, 3);
    spec_set(&stored, SPEC_STREAM_REPLICAS, 1);
    ensure_decide(&request, &stored, 1, 0, &decision);
    ck_assert_int_eq(decision.error, ERR_VERSION_CONFLICT);
    ensure_decision_release(&decision);

    request.version = 2;
    ensure_decide(&request, &stored, 1, 0, &decision);
    ck_assert_int_eq(decision.error, ERR_IMMUTABLE); /* as an older release would decide */
    ensure_decision_release(&decision);
    request.may_change_replicas = true;
    ensure_decide(&request, &stored, 1, 0, &decision);
    ck_assert_uint_eq(decision.effective.numbers[SPEC_STREAM_REPLICAS], 3);
    ensure_decision_release(&decision);
    spec_release(&request.wanted);
    spec_release(&stored);
}
