/* rules: see the header. Owns the table. A row must never change, because stored groups and the
 * nodes of earlier releases rely on it. */
#include "logd/group/rules.h"

#include "logd/group/private.h"

enum row { ROW_NATIVE, ROW_PUSH, ROW_JETSTREAM, ROW_SHARE, ROW_QUEUE };

static const unsigned rows[] = {
    [ROW_NATIVE] = 0,
    /* The member is a pushd, but the receiver does the work. */
    [ROW_PUSH] = RULE_EXPLAINS_GAPS | RULE_DEADLINE_IS_FAILURE | RULE_LOSS_IS_EXCUSED |
                 RULE_UNDOES_ATTEMPTS | RULE_RESUME_ENDS_DELAYS | RULE_NOTE_IS_REPORT,
    /* A client may work on without its connection. It must be told if a record is too large. */
    [ROW_JETSTREAM] = RULE_MAY_EXCEED_CREDIT | RULE_NUMBERS_DELIVERIES |
                      RULE_DELAYED_ARE_IN_FLIGHT | RULE_DEADLINE_IS_FAILURE | RULE_KEEPS_DEADLINES |
                      RULE_SHORTENS_DELAYS | RULE_MAY_GUESS_HELD | RULE_TAKES_SPENT,
    /* A client may renew its locks for ever, so a large record cannot wait until it holds none. */
    [ROW_SHARE] = RULE_MAY_EXCEED_CREDIT | RULE_DEADLINE_IS_FAILURE | RULE_LOSS_IS_FAILURE |
                  RULE_DISCARDS_WITHOUT_DLQ,
    /* A client may hold messages for long, and retries are a loop of dead letters. */
    [ROW_QUEUE] = RULE_MAY_EXCEED_CREDIT | RULE_LOSS_IS_FAILURE | RULE_DISCARDS_WITHOUT_DLQ |
                  RULE_KEEPS_PLACES | RULE_ABSENCE_IS_LOSS | RULE_FORGETS_DEAD,
};

unsigned group_rules(const struct group_limits *limits, const struct group_member *member)
{
    if (limits->is_queue) {
        /* Only AMQP's quorum queues count crashes. Without a limit, no failure ends a job. */
        bool is_quorum = limits->on_crash == GROUP_CRASH_COUNT;
        bool is_endless = is_quorum && limits->dlq.max_failed == 0 &&
                          (!limits->has_priorities || limits->weight_count == 2);
        return rows[ROW_QUEUE] | (is_quorum ? 0U : RULE_LOSS_IS_EXCUSED) |
               (is_endless ? RULE_FAILURES_GO_BACK : 0U);
    }
    return rows[limits->is_push ? ROW_PUSH : ROW_NATIVE] |
           rows[limits->is_share ? ROW_SHARE : ROW_NATIVE] |
           rows[member != NULL && member->is_jetstream ? ROW_JETSTREAM : ROW_NATIVE];
}

bool group_has_rule(const struct group *self, const struct group_member *member,
                    enum group_rule rule)
{
    return (group_rules(&self->state.limits, member) & (unsigned) rule) != 0;
}
