/* stage: a stage of a pipeline for tests of transactions. The payload of each record is a number.
 * The source is the stream "in", and the group is "stage". */
#ifndef TESTS_SYSTEM_TXN_STAGE_H
#define TESTS_SYSTEM_TXN_STAGE_H

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"

enum { STAGE_WAIT_MS = 30000, STAGE_WAIT_S = 60 };

#define EXPECT(result, wanted)                                                                     \
    do {                                                                                           \
        int expect_got = (result);                                                                 \
        ck_assert_msg(expect_got == (wanted), "%s: %s: %s", #result, rg_error_name(expect_got),    \
                      rg_last_error(NULL));                                                        \
    } while (0)
#define EXPECT_OK(result) EXPECT(result, RG_OK)

/* A client that gives up after this time; 0: the default. */
struct rg_client *stage_client(const char *address, uint32_t timeout_ms);
/* Ensure "in", and publish these numbers. Odd ones have the key "odd.N", the others "even.N". */
void stage_fill(struct rg_client *client, unsigned first, unsigned last);
/* Ensure a stream that takes only one record with an ID. Outputs for it are accepted, and wait. */
void stage_ensure_narrow(struct rg_client *client, const char *stream);
/* Let it take all of them. */
void stage_widen(struct rg_client *client, const char *stream);

struct rg_consumer *stage_join(struct rg_client *client, const char *group,
                               enum rg_group_mode mode);
/* Take the next message, which must have this offset. */
struct rg_record stage_next(struct rg_consumer *consumer, uint64_t offset);
/* Commit the record with one output, whose payload and ID are its payload. */
int stage_copy(struct rg_consumer *consumer, const struct rg_record *record, const char *target);
/* The same in the background, without an ID. *result is 1 until it has a result; may be NULL. */
int stage_copy_async(struct rg_consumer *consumer, const struct rg_record *record,
                     const char *target, _Atomic int *result);
/* Copy this many messages in the background, whatever becomes of them. */
void stage_run(struct rg_consumer *consumer, const char *target, unsigned count);
/* Copy messages until the target has `total` records, and the group has nothing left. */
void stage_finish(struct rg_client *client, struct rg_consumer *consumer, const char *group,
                  const char *target, uint64_t total);

uint64_t stage_records(struct rg_client *client, const char *stream);
/* The stream must have each of the numbers 1, 1 + step, ... up to `last` exactly once. */
void stage_expect(struct rg_client *client, const char *stream, unsigned last, unsigned step,
                  bool in_order);

#endif
