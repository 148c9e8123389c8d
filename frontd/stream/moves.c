/* moves: see the header. Owns the session's move_balance, and the counts of held jobs. Must never
 * pay for a job that was given back. */
#include "frontd/stream/moves.h"

#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/txn.h"

#include "frontd/stream/channel.h"

enum {
    JOB_EXTRA_BYTES = 64 << 10, /* a result may be larger than its job */
    SAVINGS_MAX = 2 << 20,      /* of the balance, and of the held jobs' extra bytes */
    OVERDRAFT_PARTS = 8,        /* of the quota */
    OVERDRAFT_MIN = 1 << 20,
    /* Until then, other frontds may not know that the quota is reached, and take all publishes. */
    SETTLE_MS = 12000,
};

static uint64_t allowance_of(const struct session *session)
{
    uint64_t advance =
        session->held_job_bytes + min_u64(session->held_jobs * JOB_EXTRA_BYTES, SAVINGS_MAX);
    int64_t bytes = (int64_t) advance + session->move_balance;
    return bytes > 0 ? (uint64_t) bytes : 0;
}

void moves_earn(struct session *session, uint64_t jobs, uint64_t bytes)
{
    moves_refund(session, bytes + jobs * JOB_EXTRA_BYTES);
}

void moves_hold(struct channel *channel, uint64_t jobs, uint64_t bytes)
{
    moves_let_go(channel);
    if (channel->comeback.token == 0) { /* it has no ledger that says how its jobs end */
        moves_earn(channel->session, jobs, bytes);
        return;
    }
    channel->held_jobs += jobs;
    channel->held_job_bytes += bytes;
    channel->session->held_jobs += jobs;
    channel->session->held_job_bytes += bytes;
}

void moves_let_go(struct channel *channel)
{
    struct ledger *ledger = &channel->comeback.ledger;
    uint64_t gone = channel->held_jobs - min_u64(channel->held_jobs, ranges_total(ledger->held));
    uint64_t finished = min_u64(gone, ledger->finished);
    ledger->finished = 0;
    if (gone == 0) {
        return;
    }
    uint64_t job_bytes = channel->held_job_bytes / channel->held_jobs;
    uint64_t bytes = gone == channel->held_jobs ? channel->held_job_bytes : gone * job_bytes;
    channel->held_jobs -= gone;
    channel->held_job_bytes -= bytes;
    channel->session->held_jobs -= gone;
    channel->session->held_job_bytes -= bytes;
    moves_earn(channel->session, finished, finished * job_bytes);
}

bool moves_is_relay(const struct session *session, uint64_t corr)
{
    return session->is_owner && session_is_marked(session, corr, SESSION_CORR_OWN);
}

bool moves_allow(const struct session *session, uint64_t corr)
{
    return allowance_of(session) != 0 || moves_is_relay(session, corr);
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
    uint64_t cost = min_u64(bytes, allowance_of(session));
    session->move_balance -= (int64_t) cost;
    return cost;
}

void moves_refund(struct session *session, uint64_t cost)
{
    int64_t balance = session->move_balance + (int64_t) cost;
    session->move_balance = balance < SAVINGS_MAX ? balance : SAVINGS_MAX;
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
