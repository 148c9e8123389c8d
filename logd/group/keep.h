/* group_keep: members that keep their messages while they are away. Such a member gets nothing, and
 * misses no deadline. Part of the state machine of group.h; see also logd/consumers/away.h. */
#ifndef LOGD_GROUP_KEEP_H
#define LOGD_GROUP_KEEP_H

#include "common/wire/client.view.h"
#include "logd/group/group.h"

/* Add an encoded Holder to the group's changes. */
void group_note_holder(struct group *self, struct span holder);
/* Do so many holders wait for the log that no more should be noted? */
bool group_holders_are_backed_up(const struct group *self);

/* For a new leader: the member was the active one in the group's present epoch. */
void group_restore_active(struct group *self, struct group_member *member, uint64_t window);
/* For a new leader: the member holds the messages of [first, last] that are ready. */
void group_restore_held(struct group *self, struct group_member *member, uint64_t first,
                        uint64_t last);

/* The member gets no messages while it waits for an entry of the log, such as its Holder. */
void group_await_log(struct group *self, struct group_member *member, bool awaits_log);

void group_go_away(struct group *self, struct group_member *member);

struct group_return {
    struct ranges *held;    /* what the consumer works on */
    struct ranges *done;    /* what it has acknowledged; `held` has the say */
    struct view_list nacks; /* Nack: its latest rejections and delays */
    /* An earlier leader may have given it messages below this offset without logging that; 0: this
     * leader knows what it holds. */
    uint64_t unsure_end;
    bool is_transactional; /* such a consumer's acknowledgements cover no earlier messages */
};
/* The member is back, without credit. It gives back all that it does not name. Returns false if it
 * cannot go on without breaking the group's order: then it must leave. */
bool group_return(struct group *self, struct group_member *member, const struct group_return *said);
/* For a consumer whose member has ended: are all messages that it names settled, or delayed as it
 * has asked? Then it has lost nothing. `member` is its new member. */
bool group_has_all_reports(const struct group *self, const struct group_member *member,
                           const struct group_return *said);

#endif
