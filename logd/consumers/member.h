/* member: one consumer of a group: its part in the group (group_member), and the link it is reached
 * by. */
#ifndef LOGD_CONSUMERS_MEMBER_H
#define LOGD_CONSUMERS_MEMBER_H

#include "common/base/list.h"
#include "common/bus/bus.h"
#include "common/wire/client.pb-c.h"
#include "logd/consumers/away.h"
#include "logd/consumers/queue.h"
#include "logd/group/group.h"

struct groups;
struct hosted;
struct member;

/* A GroupEvent for a member. Zeroed fields are absent. */
struct told {
    Railgun__GroupEvent__Type type;
    uint64_t first;
    uint64_t last;
    uint64_t count;
    uint64_t epoch;
    uint64_t token;
    bool is_withdrawn;
};
enum { MEMBER_OWED_MAX = 64 };

/* Identifies a member. It is hashed as bytes, so it must not have padding. */
struct member_key {
    uint64_t link;     /* bus_link_id */
    uint64_t consumer; /* chosen by the frontd */
};

struct member {
    struct group_member share;
    struct groups *groups;
    struct hosted *hosted; /* NULL: the member was cancelled, but the consumer was not told yet */
    struct bus_link *link; /* NULL: it is away, or has a lease (lease.c) */
    uint64_t token;        /* see away.h; 0: it cannot return */
    struct away away;
    struct queue_role role;
    struct member_key key;
    char *name;       /* the consumer's name, for people; may be empty */
    char *address;    /* address of the consumer, for people; may be empty */
    char *connection; /* as in MemberInfo; may be NULL or empty */
    /* events that the link has not accepted yet, oldest first; nothing else is sent to the member
     * before them */
    struct told *owed;
    unsigned owed_count;
    uint32_t queued_pulls;   /* see Ack */
    bool knows_handover;     /* its frontd was told of a handover, and of no role since */
    bool comes_back;         /* it drains only to attach through another frontd */
    bool takes_skips;        /* its client can read deliveries with gaps */
    bool counts_remaining;   /* its client gets Deliver.remaining */
    bool is_drained;         /* it has drained its queue, and waits for its Cancel */
    bool is_revived;         /* idle.c has attached this member again */
    int cancel_error;        /* the reason, if the member was cancelled */
    uint64_t cancel_last;    /* everything up to here was acknowledged; 0: not reported */
    struct list cancel_node; /* member of groups.cancels */
    struct list drain_node;  /* member of groups.draining */
    uint64_t end_ticket;     /* of a request to end its credit; 0: none waits */
    uint64_t drain_ticket;
    uint64_t drain_until_ms;
    uint16_t drain_type;
    struct list lease_node;    /* member of groups.leased */
    uint64_t lease_until_ms;   /* no lease of its messages ends before this */
    uint64_t lease;            /* the random number of its lease */
    uint64_t lease_ms;         /* how long the lease was at first */
    struct ranges *lease_ends; /* for each leased offset, the loop time when it is taken back */
};

/* Returns the member that contains this group_member. */
static inline struct member *member_of(const struct group_member *share)
{
    return (struct member *) (uintptr_t) share; /* the first field of the struct */
}

/* Create a member without a link, and join the group. */
struct member *member_new(struct groups *groups, struct hosted *hosted, struct span name);
/* Connect the member with its consumer, and enter the table. Takes over the address. */
void member_link(struct member *self, struct bus_link *link, uint64_t consumer, char **address);
/* Remove the member from the table, and from its group if it has one. Sets *self to NULL. */
void member_destroy(struct member **self, bool is_lost);
/* Part the member from its consumer. It gets and is told nothing more, and keeps what it holds. */
void member_unlink(struct member *self);
/* Leave the group, which is ending; the consumer is told as soon as the link takes it. */
void member_cancel(struct member *self, int error);
/* If a request waits to end the member's credit, do that now. */
void member_end_credit(struct member *member);
/* Tell the cancelled members. Returns true when all were told. */
bool members_tell_cancelled(struct groups *groups);

/* Remove members that drain and are done. Returns the loop time of the next call; UINT64_MAX: no
 * member drains. */
uint64_t groups_drain_turn(struct groups *self, uint64_t now_ms);

/* Send an event to the consumer, who must have a link. Returns the result of bus_event. */
static inline int member_tell(const struct member *self, uint16_t type, struct span meta)
{
    struct bus_outgoing out = {.type = type, .subject = self->key.consumer, .meta = meta};
    return bus_event(self->link, &out);
}

/* It must still be in its group. */
bool member_has_rule(const struct member *self, enum group_rule rule);

#endif
