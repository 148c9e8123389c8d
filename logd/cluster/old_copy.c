/* old_copy: see the header. Owns the witness. Must never end the verdict before the replicas are
 * durably stopped. */
#include "logd/cluster/old_copy.h"

#include "common/daemon/witness.h"
#include "logd/cluster/stopped.h"
#include "logd/stream/body.h"

enum { WAIT_MS = 3000, LOOK_MS = 10 };

static const char PEER[] = "logd-0";

struct old_copy {
    struct logd *logd;
    struct witness *witness;
    uint64_t wait_until_ms; /* 0: the wait has not begun */
    struct wheel_timer timer;
};

static uint64_t read_position(void *ud)
{
    const struct old_copy *self = ud;
    return journal_written_upto(self->logd->journal);
}

static int renew(struct old_copy *self)
{
    int error = stopped_make_old(self->logd);
    if (error == 0) {
        witness_set_disk(self->witness, &self->logd->disk);
    }
    return error;
}

static void on_old(void *ud)
{
    struct old_copy *self = ud;
    struct logd *logd = self->logd;
    int error = renew(self);
    if (error != 0) {
        logd_fail(logd, "the replicas of an old copy cannot be stopped", err_name(error));
    } else if (logd->options.catalog != NULL) {
        struct bus_link *raftd = bus_peer_link(bus_connect(logd->bus, logd->options.catalog));
        if (raftd != NULL) {
            bus_link_close(raftd); /* the next session tells raftd the new disk */
        }
    }
}

static void on_conflict(void *ud, uint32_t node)
{
    struct old_copy *self = ud;
    int error = stopped_add_with(self->logd, node);
    if (error != 0) {
        logd_fail(self->logd, "replicas with two histories cannot be stopped", err_name(error));
    }
}

/* Wake the replicas that sleep because they trust a leader on that node. */
static void on_gone(void *ud, uint32_t node)
{
    const struct old_copy *self = ud;
    replica_set_lost(self->logd->replicas, loop_now_us(self->logd->loop), node);
}

static bool decides_alone(const struct stream *stream)
{
    struct raft_members members;
    if (stream->replica == NULL || !replica_is_member(stream->replica)) {
        return stream_leads(stream) && !stream_is_deleted(stream);
    }
    (void) replica_members(stream->replica, &members); /* they need not be committed */
    return raft_members_voters(&members) == 1;
}

static bool has_lone_streams(const struct logd *logd)
{
    STREAM_EACH (logd, stream) {
        if (decides_alone(stream)) {
            return true;
        }
    }
    return false;
}

bool old_copy_lets_begin(struct old_copy *self)
{
    struct logd *logd = self->logd;
    uint64_t now_ms = loop_now_ms(logd->loop);
    self->wait_until_ms = self->wait_until_ms != 0 ? self->wait_until_ms : now_ms + WAIT_MS;
    if (now_ms < self->wait_until_ms && !witness_has_met_all(self->witness) &&
        has_lone_streams(logd)) {
        loop_timer_start(logd->loop, &self->timer, LOOK_MS);
        return false;
    }
    if (logd->bus != NULL) {
        bus_admit_only(logd->bus, NULL);
    }
    return true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    const struct old_copy *self = ud;
    self->logd->callbacks->became_ready(self->logd);
}

struct witness *old_copy_witness(const struct old_copy *self)
{
    return self->witness;
}

int old_copy_open(struct logd *logd, struct old_copy **ret_old_copy)
{
    struct old_copy *self = MEM_NEW(struct old_copy);
    const struct witness_options options = {.loop = logd->loop,
                                            .bus = logd->bus,
                                            .data_dir = logd->options.data_dir,
                                            .peer = PEER,
                                            .position = read_position,
                                            .on_old = on_old,
                                            .on_conflict = on_conflict,
                                            .on_gone = on_gone,
                                            .ud = self};
    self->logd = logd;
    wheel_timer_init(&self->timer, on_timer, self);
    int error = witness_open(&options, &logd->disk, &self->witness);
    if (error == 0 && witness_verdict(self->witness) != WITNESS_SOUND) {
        error = renew(self);
    }
    if (error != 0) {
        old_copy_close(&self);
        return error;
    }
    if (logd->bus != NULL) {
        bus_admit_only(logd->bus, PEER);
    }
    *ret_old_copy = self;
    return 0;
}

void old_copy_close(struct old_copy **self)
{
    if (*self != NULL) {
        wheel_cancel(loop_wheel((*self)->logd->loop), &(*self)->timer);
        witness_close(&(*self)->witness);
        MEM_FREE(*self);
    }
}
