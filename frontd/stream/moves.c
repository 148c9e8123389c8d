/* moves: see the header. Owns session->move_allowance, and the counts of held jobs. Must never
 * let a session save up much more than it holds. */
#include "frontd/stream/moves.h"

#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/txn.h"

#include "frontd/stream/channel.h"

enum {
    JOB_EXTRA_BYTES = 64 << 10, /* a result may be larger than its job */
    SAVINGS_MAX = 2 << 20,      /* beyond the jobs that are held */
    OVERDRAFT_PARTS = 8,        /* of the quota */
    OVERDRAFT_MIN = 1 << 20,
    /* Until then, other frontds may not know that the quota is reached, and take all publishes. */
    SETTLE_MS = 12000,
};

void moves_earn(struct session *session, uint64_t jobs, uint64_t bytes)
{
    moves_refund(session, bytes + jobs * JOB_EXTRA_BYTES);
}

void moves_hold(struct channel *channel, uint64_t jobs, uint64_t bytes)
{
    moves_let_go(channel);
    channel->held_jobs += jobs;
    channel->held_job_bytes += bytes;
    channel->session->held_job_bytes += bytes;
    moves_earn(channel->session, jobs, bytes);
}

void moves_let_go(struct channel *channel)
{
    uint64_t jobs = ranges_total(channel->comeback.ledger.held);
    if (jobs >= channel->held_jobs) {
        return;
    }
    uint64_t bytes = channel->held_job_bytes / channel->held_jobs * jobs;
    channel->session->held_job_bytes -= channel->held_job_bytes - bytes;
    channel->held_job_bytes = bytes;
    channel->held_jobs = jobs;
    moves_refund(channel->session, 0); /* applies the lower limit */
}

bool moves_allow(const struct session *session, uint64_t corr)
{
    bool is_relay = session->is_owner && session_is_marked(session, corr, SESSION_CORR_OWN);
    return session->move_allowance != 0 || is_relay;
}

/* A transaction with receipts may come on another connection than its jobs. */
static bool settles_leased_jobs(const struct session *session, const struct frame_view *view)
{
    struct txn txn;
    const char *problem = NULL;
    if (view->channel != 0 || txn_read(view->body, &txn, &problem) != 0) {
        return false;
    }
    const struct catalog_stream *source = session_stream(session, txn.stream);
    return source != NULL && moves_has_jobs(source);
}

bool moves_allow_frame(const struct session *session, const struct frame_view *view)
{
    switch (view->field) {
    case RAILGUN__FRAME__BODY_TXN:
        return moves_allow(session, view->corr) || settles_leased_jobs(session, view);
    case RAILGUN__FRAME__BODY_PUBLISH:
    case RAILGUN__FRAME__BODY_TIMERS:
        return moves_allow(session, view->corr);
    default:
        return false;
    }
}

bool moves_has_jobs(const struct catalog_stream *stream)
{
    return stream_spec_view(stream->spec).retention != RAILGUN__STREAM_SPEC__RETENTION__LIMITS;
}

uint64_t moves_spend(struct session *session, uint64_t bytes)
{
    uint64_t cost = min_u64(bytes, session->move_allowance);
    session->move_allowance -= cost;
    return cost;
}

void moves_refund(struct session *session, uint64_t cost)
{
    session->move_allowance =
        min_u64(session->move_allowance + cost, session->held_job_bytes + SAVINGS_MAX);
}

bool moves_fit_quota(struct moves_overdraft *self, uint64_t bytes, uint64_t quota_bytes,
                     uint64_t now_ms)
{
    self->since_ms = self->since_ms != 0 ? self->since_ms : now_ms;
    if (now_ms < self->since_ms + SETTLE_MS) {
        return true;
    }
    self->lowest_bytes = self->lowest_bytes != 0 ? min_u64(self->lowest_bytes, bytes) : bytes;
    return bytes - self->lowest_bytes < max_u64(quota_bytes / OVERDRAFT_PARTS, OVERDRAFT_MIN);
}
