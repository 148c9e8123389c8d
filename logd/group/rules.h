/* rules: the ways in which a group treats its members differently. Each kind of client has a row
 * of them in rules.c. Other code asks for a rule, and never for the kind. They are no settings. */
#ifndef LOGD_GROUP_RULES_H
#define LOGD_GROUP_RULES_H

#include <stdbool.h>

struct group;
struct group_limits;
struct group_member;

enum group_rule {
    /* --- delivering --- */

    /* A single record may exceed the credit, even while the member holds others. */
    RULE_MAY_EXCEED_CREDIT = 1 << 0,
    /* Deliveries have sequence numbers (counts.h). */
    RULE_NUMBERS_DELIVERIES = 1 << 1,
    /* Delayed messages count for max_in_flight, which then keeps the order. */
    RULE_DELAYED_ARE_IN_FLIGHT = 1 << 2,
    /* The receiver gets consecutive messages, or is told of each loss. */
    RULE_EXPLAINS_GAPS = 1 << 3,

    /* --- losing messages; without these rules, suspects.h decides --- */

    /* A message whose deadline is over has failed. */
    RULE_DEADLINE_IS_FAILURE = 1 << 4,
    /* All that a lost member held has failed. */
    RULE_LOSS_IS_FAILURE = 1 << 5,
    /* The loss of a member says nothing about its messages. This overrides the rule above. */
    RULE_LOSS_IS_EXCUSED = 1 << 6,
    /* When a member leaves, its messages wait for their deadlines. */
    RULE_KEEPS_DEADLINES = 1 << 7,

    /* --- giving messages back --- */

    /* A delivery is no attempt if the group takes it back, or if it is delayed unseen. */
    RULE_UNDOES_ATTEMPTS = 1 << 8,
    /* A delay that is too long is shortened, instead of being refused. */
    RULE_SHORTENS_DELAYS = 1 << 9,
    /* A nack without a failure may include messages that the member does not hold. */
    RULE_MAY_GUESS_HELD = 1 << 10,
    /* Resuming the group ends its delays. */
    RULE_RESUME_ENDS_DELAYS = 1 << 11,

    /* --- giving up --- */

    /* The member is handed the messages that have no attempt left. */
    RULE_TAKES_SPENT = 1 << 12,
    /* Without a dead-letter stream, what would be a dead letter is discarded. */
    RULE_DISCARDS_WITHOUT_DLQ = 1 << 13,

    /* --- the group's note --- */

    /* It is a report on the receiver, and no position. */
    RULE_NOTE_IS_REPORT = 1 << 15,

    /* --- queues; see also logd/consumers/queue.h --- */

    /* A message that comes back takes its old place, and any member may get it. */
    RULE_KEEPS_PLACES = 1 << 16,
    /* A member that does not return in time is lost. */
    RULE_ABSENCE_IS_LOSS = 1 << 17,
    /* A dead letter is forgotten once its copy is stored, so it cannot be replayed. */
    RULE_FORGETS_DEAD = 1 << 18,
    /* A nacked message goes to the back (requeued.h). This overrides RULE_KEEPS_PLACES. */
    RULE_FAILURES_GO_BACK = 1 << 19,
};

/* The rules of a group together with those of a member, as bits. `member` may be NULL. */
unsigned group_rules(const struct group_limits *limits, const struct group_member *member);
bool group_has_rule(const struct group *self, const struct group_member *member,
                    enum group_rule rule);

#endif
