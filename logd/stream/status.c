/* status: see the header. Owns struct stream_status. Must never do the work that follows from a
 * change: its callers do. */
#include "logd/stream/status.h"

#include "logd/stream/body.h"

enum life { LIVE, CLOSED, DELETING, DELETED };
enum data { PRESENT, LOST, DAMAGED };

static const struct sm_state LIFE[] = {
    [LIVE] = {"live", SM_TO(CLOSED) | SM_TO(DELETING) | SM_TO(DELETED)},
    [CLOSED] = {"closed", SM_TO(LIVE) | SM_TO(DELETING) | SM_TO(DELETED)},
    [DELETING] = {"deleting", SM_TO(DELETED)},
    [DELETED] = {"deleted", 0},
};

static const struct sm_state DATA[] = {
    [PRESENT] = {"present", SM_TO(LOST) | SM_TO(DAMAGED)},
    [LOST] = {"lost", SM_TO(PRESENT) | SM_TO(DAMAGED)},
    [DAMAGED] = {"damaged", SM_TO(LOST)},
};

#define BY_CATALOG (SM_TO(STREAM_STAYS) | SM_TO(STREAM_UNWANTED) | SM_TO(STREAM_REMOVED))

static const struct sm_state PLACE[] = {
    [STREAM_STAYS] = {"stays", BY_CATALOG | SM_TO(STREAM_GIVEN_UP)},
    [STREAM_UNWANTED] = {"unwanted", BY_CATALOG | SM_TO(STREAM_GIVEN_UP)},
    [STREAM_GIVEN_UP] = {"given up", BY_CATALOG | SM_TO(STREAM_MAY_GO)},
    [STREAM_MAY_GO] = {"may go", BY_CATALOG},
    [STREAM_REMOVED] = {"removed", 0},
};

static void reach(struct sm *machine, unsigned state)
{
    if (machine->state != state) {
        sm_move(machine, state);
    }
}

void stream_status_init(struct stream_status *self)
{
    *self = (struct stream_status){0};
    sm_init(&self->life, "stream", LIFE, LIVE);
    sm_init(&self->data, "replica's data", DATA, PRESENT);
    sm_init(&self->place, "replica's place", PLACE, STREAM_STAYS);
}

/* --- the invariant --- */

static bool status_fits(const struct stream *self)
{
    return (!stream_is_lost(self) || !stream_leads(self)) &&
           (!stream_is_damaged(self) || self->replica == NULL) &&
           (!stream_is_stopped(self) || stream_has_data(self)) &&
           (!stream_is_removed(self) || stream_has_data(self) || self->extents.count == 0);
}

static bool parts_fit(const struct stream *self)
{
    if (!stream_is_deleted(self)) {
        return self->groups != NULL;
    }
    return self->groups == NULL && self->ids == NULL && self->extents.count == 0 &&
           self->outbox.bytes == 0 && self->first_offset == self->next_offset;
}

static bool numbers_are_in_order(const struct stream *self)
{
    return self->first_offset >= 1 && self->first_offset <= self->next_offset &&
           stream_stable_offset(self) <= self->next_offset &&
           (self->replica == NULL || self->next_offset <= self->next_proposed) &&
           self->state_index <= self->applied_index;
}

bool stream_invariant(const struct stream *self)
{
    return status_fits(self) && parts_fit(self) && numbers_are_in_order(self);
}

/* --- the stream --- */

bool stream_is_closed(const struct stream *self)
{
    return self->status.life.state == CLOSED;
}

bool stream_is_deleted(const struct stream *self)
{
    return self->status.life.state == DELETED;
}

bool stream_is_ending(const struct stream *self)
{
    return self->status.life.state >= DELETING;
}

bool stream_is_gone(const struct stream *self)
{
    return self->status.life.state != LIVE;
}

void stream_mark_closed(struct stream *self, bool is_closed)
{
    reach(&self->status.life, is_closed ? CLOSED : LIVE);
}

void stream_mark_ending(struct stream *self)
{
    if (!stream_is_ending(self)) {
        sm_move(&self->status.life, DELETING);
    }
}

void stream_mark_deleted(struct stream *self)
{
    sm_move(&self->status.life, DELETED);
}

/* --- this node's replica --- */

bool stream_is_lost(const struct stream *self)
{
    return self->status.data.state != PRESENT;
}

bool stream_is_damaged(const struct stream *self)
{
    return self->status.data.state == DAMAGED;
}

bool stream_is_stopped(const struct stream *self)
{
    return self->status.is_stopped;
}

bool stream_is_removed(const struct stream *self)
{
    return self->status.place.state == STREAM_REMOVED;
}

enum stream_leaving stream_leaving(const struct stream *self)
{
    return (enum stream_leaving) self->status.place.state;
}

bool stream_must_leave(const struct stream *self)
{
    return self->status.must_leave;
}

void stream_mark_lost(struct stream *self, bool is_lost)
{
    INVARIANT(!stream_is_damaged(self));
    reach(&self->status.data, is_lost ? LOST : PRESENT);
}

void stream_mark_damaged(struct stream *self)
{
    reach(&self->status.data, DAMAGED);
}

void stream_mark_stopped(struct stream *self, bool is_stopped)
{
    self->status.is_stopped = is_stopped;
}

void stream_mark_leaving(struct stream *self, enum stream_leaving step)
{
    reach(&self->status.place, step);
}

void stream_mark_must_leave(struct stream *self, bool must_leave)
{
    self->status.must_leave = must_leave;
}

void stream_mark_emptied(struct stream *self)
{
    INVARIANT(stream_is_removed(self) && self->replica == NULL);
    if (stream_is_damaged(self)) {
        sm_move(&self->status.data, LOST);
    }
    self->status.is_stopped = false;
}

/* --- what may be done with it --- */

bool stream_has_data(const struct stream *self)
{
    return self->replica != NULL || stream_is_damaged(self);
}

bool stream_is_kept(const struct stream *self)
{
    return !stream_is_deleted(self) && !stream_is_removed(self);
}

bool stream_is_usable(const struct stream *self)
{
    return stream_is_kept(self) && !stream_is_lost(self);
}

bool stream_takes_part(const struct stream *self)
{
    return stream_is_usable(self) && self->replica != NULL && !stream_is_stopped(self);
}

bool stream_may_seal(const struct stream *self)
{
    return stream_is_usable(self) && self->replica != NULL && !uuid_is_nil(&self->id);
}

bool stream_may_upload(const struct stream *self)
{
    return stream_may_seal(self) && stream_is_open(self) && !stream_is_ending(self) &&
           !self->spec.transient;
}

bool stream_may_check(const struct stream *self)
{
    return stream_is_kept(self) &&
           (!stream_is_lost(self) || stream_leaving(self) == STREAM_GIVEN_UP) &&
           !uuid_is_nil(&self->shipped.key_id);
}
