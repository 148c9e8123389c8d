/* ledger: which messages a consumer holds, and which it has acknowledged, rejected or delayed
 * lately. frontd learns this from the frames that it passes on, and reports it to the stream's next
 * leader (comeback.h). */
#ifndef FRONTD_STREAM_LEDGER_H
#define FRONTD_STREAM_LEDGER_H

#include "common/base/ranges.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"

struct ledger {
    struct ranges *held;
    struct ranges *done[2]; /* when the first is full, it replaces the second */
    bool is_strict;         /* these two are set by the caller */
    bool is_transactional;
    bool is_rewinding;  /* strict order: a nack waits for its EVENT_REWOUND */
    uint64_t forgotten; /* so many held messages did not fit */
    uint64_t finished;  /* acknowledged, rejected or committed since the caller has zeroed this */
};

/* Begin with what the client has said. */
void ledger_init(struct ledger *self, const struct comeback_view *comeback);
void ledger_release(struct ledger *self);

void ledger_delivered(struct ledger *self, const struct hot_delivery *delivery);
void ledger_ack(struct ledger *self, const struct ack_view *ack, uint64_t now_ms);
/* This Ack will be sent again, and its answer must be true: until then, its messages are held. */
void ledger_unack(struct ledger *self, const struct ack_view *ack);
/* The consumer keeps what it could not reject. */
void ledger_answered(struct ledger *self, struct span ack_ok);
/* These OffsetRanges are the inputs of a transaction. They never count as acknowledged here. */
void ledger_commit(struct ledger *self, struct view_list ranges);
void ledger_event(struct ledger *self, const struct group_event_view *event);
/* The consumer holds nothing now. */
void ledger_drop_held(struct ledger *self);
/* The same, and its acknowledgements must not be repeated. */
void ledger_clear(struct ledger *self);

/* Has the consumer acknowledged, rejected or delayed any message? */
bool ledger_has_reports(const struct ledger *self);
/* Does `held` have all that the client takes for its own? */
bool ledger_is_sure(const struct ledger *self);
/* Append `held`, `done` and `nacks` of a Comeback. */
void ledger_append(const struct ledger *self, struct buf *out, uint64_t now_ms);

#endif
