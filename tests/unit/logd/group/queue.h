/* queue: a group of jobs, for the tests of crashes and suspects. */
#ifndef TESTS_UNIT_LOGD_GROUP_QUEUE_H
#define TESTS_UNIT_LOGD_GROUP_QUEUE_H

#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/group/group.h"
#include "tests/lib/test.h"

enum { STEP_MS = 50, ISOLATE_MS = 20000 };

struct spec {
    Railgun__GroupSpec__Mode mode;
    uint32_t max_failed;
    uint32_t max_delayed;
    uint64_t ack_wait_ms;
    Railgun__GroupSpec__OnCrash on_crash;
};

static inline struct group *group_make(struct spec wanted)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct group_state state;
    pb_append_varint(&spec, GROUP_SPEC__MODE, wanted.mode);
    pb_append_varint(&spec, GROUP_SPEC__ON_CRASH, wanted.on_crash);
    pb_append_varint(&spec, GROUP_SPEC__ACK_WAIT_MS, wanted.ack_wait_ms);
    pb_append_varint(&spec, GROUP_SPEC__MAX_DELAYED, wanted.max_delayed);
    if (wanted.max_failed != 0) {
        size_t dlq = pb_begin(&spec, GROUP_SPEC__DLQ);
        pb_append_bytes(&spec, DLQ_SPEC__STREAM, span_of("dead"));
        pb_append_varint(&spec, DLQ_SPEC__MAX_FAILED, wanted.max_failed);
        pb_end(&spec, dlq);
    }
    group_state_init(&state, 1);
    ck_assert_int_eq(group_state_configure(&state, span_of("g"), buf_span(&spec)), 0);
    struct group *group = group_new(&state);
    group_tick(group, 1000, 1000);
    return group;
}

static inline void commit(struct group *group)
{
    struct group_changes changes;
    while (group_has_changes(group)) {
        struct buf bytes CLOSED_BY(buf_release) = {0};
        group_changes_encode(group, &bytes, 1 << 20, &changes);
        group_changes_proposed(group, &changes);
        group_state_apply_acks(group_replicated(group), buf_span(&bytes));
        group_changes_applied(group);
    }
    group_rest(group);
}

static inline void group_end(struct group **group)
{
    struct group_member *member;
    while ((member = group_member_next(*group, NULL)) != NULL) {
        group_leave(*group, member, false);
    }
    group_destroy(group);
}

static inline void report(struct group *group, struct group_member *member, enum group_verb verb,
                          uint64_t first, uint64_t last)
{
    struct ack_results results CLOSED_BY(ack_results_release) = {0};
    group_handle_range(group, member, verb, first, last, &results);
}

static inline struct group_tries tries_of(const struct group *group, uint64_t offset)
{
    struct group_again again = {0};
    uint64_t last;
    (void) group_tries_of(group, offset, offset, &again, 1, &last);
    return again.tries;
}

static inline bool is_dead(struct group *group, uint64_t offset)
{
    return dead_list_find(&group_replicated(group)->dead.dying, offset) != NULL;
}

#endif
