/* precedence: consumer priorities in a queue. Part of the state machine of group.h, in the leader's
 * memory.
 *
 * A member gets a message only if no member with a higher priority *has room*: its consumer would
 * take another message. Members of equal priority take turns. In a queue, a priority is a signed
 * number, so that a consumer can rank below those that name none.
 *
 * A member that has room may be unable to take a message for a moment, for example while its next
 * credit is on the way. Lower priorities then wait for that member. They wait at most a second,
 * because its consumer may have stopped reading. */
#ifndef LOGD_GROUP_PRECEDENCE_H
#define LOGD_GROUP_PRECEDENCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct group;
struct group_member;

/* Part of struct group_member. The caller sets the flags. */
struct group_precedence {
    bool is_exempt;       /* it fetches single messages: priorities do not apply to it */
    bool has_more_room;   /* its consumer has room beyond the credit, and renews that by itself */
    bool expects_credit;  /* it has room until its credit next changes */
    uint64_t patience_ms; /* lower priorities wait for it until then; 0: they have not begun to */
};

/* --- for the other files of this folder, if some member has a priority --- */

/* Returns who gets the next page. NULL: the members that could take it must wait. */
struct group_member *precedence_choose(struct group *self);
/* How many members with this member's priority can take messages now? */
size_t precedence_count_peers(const struct group *self, const struct group_member *member);

#endif
