/* stage: see the header. */
#include "tests/system/txn/stage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/mem.h"

struct rg_client *stage_client(const char *address, uint32_t timeout_ms)
{
    struct rg_client *client = NULL;
    struct rg_options options = {.request_timeout_ms = (uint32_t) (timeout_ms * test_slowness())};
    EXPECT_OK(rg_connect(address, &options, &client));
    return client;
}

void stage_fill(struct rg_client *client, unsigned first, unsigned last)
{
    EXPECT_OK(rg_stream_ensure(client, "in", NULL, NULL));
    for (unsigned i = first; i <= last; i++) {
        char payload[16];
        char key[16];
        struct rg_message message = {
            .payload = {payload, (size_t) snprintf(payload, sizeof(payload), "%u", i)},
            .key = {key, (size_t) snprintf(key, sizeof(key), "%s.%u", i % 2 != 0 ? "odd" : "even",
                                           i % 100)}};
        EXPECT_OK(rg_publish_async(client, "in", &message, NULL, NULL));
    }
    EXPECT_OK(rg_flush(client, STAGE_WAIT_MS));
}

void stage_ensure_narrow(struct rg_client *client, const char *stream)
{
    struct rg_stream_spec spec = {
        .dedup = RG_DEDUP_OPTIONAL, .dedup_max_ids = 1000, .dedup_shrink_when_full = RG_NO};
    EXPECT_OK(rg_stream_ensure(client, stream, &spec, NULL));
    for (unsigned i = 1; i < spec.dedup_max_ids; i++) {
        char id[16];
        struct rg_message message = {.id = {id, (size_t) snprintf(id, sizeof(id), "old-%u", i)}};
        EXPECT_OK(rg_publish_async(client, stream, &message, NULL, NULL));
    }
    EXPECT_OK(rg_flush(client, STAGE_WAIT_MS));
    EXPECT_OK(rg_stream_purge(client, stream, &(struct rg_purge){0}, NULL));
}

void stage_widen(struct rg_client *client, const char *stream)
{
    struct rg_stream_spec spec = {.version = 100, .dedup_max_ids = 100000, .fence = ""};
    EXPECT_OK(rg_stream_ensure(client, stream, &spec, NULL));
}

struct rg_consumer *stage_join(struct rg_client *client, const char *group, enum rg_group_mode mode)
{
    struct rg_consumer *consumer = NULL;
    struct rg_consume_options options = {.mode = mode, .prefetch_messages = 500};
    EXPECT_OK(
        rg_consume_with(client, "in", group, &options, NULL, RG_CONSUME_TRANSACTIONAL, &consumer));
    return consumer;
}

struct rg_record stage_next(struct rg_consumer *consumer, uint64_t offset)
{
    struct rg_record record;
    EXPECT_OK(rg_consumer_next(consumer, STAGE_WAIT_MS, &record));
    ck_assert_uint_eq(record.offset, offset);
    return record;
}

int stage_copy(struct rg_consumer *consumer, const struct rg_record *record, const char *target)
{
    struct rg_message message = {.payload = record->payload, .id = record->payload};
    struct rg_output output = {target, &message, 1};
    return rg_commit(consumer, &(struct rg_txn){&record->offset, 1, &output, 1});
}

static void on_committed(void *ud, int result)
{
    *(_Atomic int *) ud = result;
}

int stage_copy_async(struct rg_consumer *consumer, const struct rg_record *record,
                     const char *target, _Atomic int *result)
{
    struct rg_message message = {.payload = record->payload};
    struct rg_output output = {target, &message, 1};
    if (result != NULL) {
        *result = 1;
    }
    return rg_commit_async(consumer, &(struct rg_txn){&record->offset, 1, &output, 1},
                           result != NULL ? on_committed : NULL, (void *) (uintptr_t) result);
}

static bool copy_next(struct rg_consumer *consumer, const char *target, uint32_t wait_ms)
{
    struct rg_record record;
    int result = rg_consumer_next(consumer, wait_ms, &record);
    if (result == RG_ERR_AGAIN) {
        return false;
    }
    EXPECT_OK(result);
    result = stage_copy_async(consumer, &record, target, NULL);
    EXPECT_OK(result == RG_ERR_STALE_DELIVERY ? RG_OK : result);
    return true;
}

void stage_run(struct rg_consumer *consumer, const char *target, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        ck_assert(copy_next(consumer, target, STAGE_WAIT_MS));
    }
}

uint64_t stage_records(struct rg_client *client, const char *stream)
{
    struct rg_stream_info info;
    return rg_stream_describe(client, stream, &info) == RG_OK ? info.next_offset - info.first_offset
                                                              : 0;
}

static bool is_finished(struct rg_client *client, const char *group, const char *target,
                        uint64_t total)
{
    struct rg_group_info info CLOSED_BY(rg_group_info_free) = {0};
    return rg_group_info(client, "in", group, &info) == RG_OK && info.lag == 0 &&
           stage_records(client, target) >= total;
}

void stage_finish(struct rg_client *client, struct rg_consumer *consumer, const char *group,
                  const char *target, uint64_t total)
{
    uint64_t until_ms = deadline_in(STAGE_WAIT_S);
    while (copy_next(consumer, target, 20) || !is_finished(client, group, target, total)) {
        ck_assert_msg(test_in_time(now_ms() < until_ms), "%s has %llu records", target,
                      (unsigned long long) stage_records(client, target));
    }
    (void) rg_flush(client, STAGE_WAIT_MS); /* some may have failed */
}

void stage_expect(struct rg_client *client, const char *stream, unsigned last, unsigned step,
                  bool in_order)
{
    struct rg_reader *reader CLOSED_BY(rg_reader_close) = NULL;
    struct rg_record record;
    bool *is_seen = MEM_NEW_ARRAY(last + 1, bool);
    ck_assert_ptr_nonnull(is_seen);
    ck_assert_uint_eq(stage_records(client, stream), (last + step - 1) / step);
    EXPECT_OK(rg_reader_open(client, stream, (struct rg_start){0}, &reader));
    for (unsigned wanted = 1; wanted <= last; wanted += step) {
        char text[16] = "";
        EXPECT_OK(rg_reader_next(reader, STAGE_WAIT_MS, &record));
        ck_assert_uint_lt(record.payload.size, sizeof(text));
        memcpy(text, record.payload.data, record.payload.size);
        unsigned long number = strtoul(text, NULL, 10);
        ck_assert_msg(number >= 1 && number <= last && (number - 1) % step == 0 &&
                          !is_seen[number] && (!in_order || number == wanted),
                      "%s has %lu at offset %llu", stream, number,
                      (unsigned long long) record.offset);
        is_seen[number] = true;
    }
    mem_free(is_seen);
}
