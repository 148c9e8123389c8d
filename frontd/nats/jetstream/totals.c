/* totals: a stream's num_subjects. Only a table knows it. For other streams logd counts, and a
 * request waits for that only a while. A repeated count is usually quick, because logd looks only
 * at what has changed. Owns the last results, which serve if a count takes longer. Must never let
 * polling clients keep logd busy with slow counts. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/minmax.h"

enum {
    SLOTS = 4096,
    WAIT_MS = 1000,   /* Java's client waits for 2 s */
    COUNT_MS = 10000, /* a count goes on after the request, for later ones */
    SMALL_RECORDS = 10000,
    SMALL_BYTES = 64 << 20,
    BYTES_MAX = 1 << 30, /* logd may have to read all of it, even from the object store */
    /* After a slow count, a stream rests so many times as long as the count took, */
    REST_FACTOR = 50,
    OWED_MS_MAX = 2 * REST_FACTOR * WAIT_MS, /* but may owe so much rest */
};

struct jet_totals {
    struct total {
        uint64_t log_group;
        uint64_t subjects; /* 0: not known */
        uint64_t state;    /* of the stream when that count began */
        uint64_t rested_ms;
        uint64_t next_ms; /* no slow count begins before, because one may be running */
        /* Counts are expected to be quick until then. 0: the last count took several requests. */
        uint64_t quick_until_ms;
    } slots[SLOTS];
};

/* The state of a request that wants the number. */
struct waiter {
    uint64_t subjects; /* 0: not known */
};

static const struct jet_job waiter_job = {sizeof(struct waiter), NULL};

/* The state of the call that counts. It may outlast the request. */
struct counter {
    struct span info; /* the StreamInfo at its start */
    uint64_t began_ms;
    uint64_t pause_corr; /* of the request */
    bool is_paced;       /* it was expected to be slow */
};

static const struct jet_job counter_job = {sizeof(struct counter), NULL};

struct jet_totals *jet_totals_new(struct owner *owner)
{
    return OWNER_NEW(owner, struct jet_totals);
}

static struct total *total_of(const struct jet *jet, const struct stream_info_view *info)
{
    struct total *self = &jet->shared->totals->slots[info->log_group % SLOTS];
    if (self->log_group != info->log_group) {
        *self = (struct total){.log_group = info->log_group};
    }
    return self;
}

static uint64_t state_of(const struct stream_info_view *info)
{
    const uint64_t parts[] = {info->next_offset, info->stable_offset, info->records};
    return hash_bytes(span_make(parts, sizeof(parts)), 0);
}

static bool is_small(const struct stream_info_view *info)
{
    return info->records <= SMALL_RECORDS && info->bytes <= SMALL_BYTES;
}

static void counted(struct jet_call *counter, const struct gateway_answer *answer)
{
    const struct counter *count = jet_state(counter, &counter_job);
    struct jet *jet = counter->jet;
    struct stream_info_view info = stream_info_view(count->info);
    struct total *self = total_of(jet, &info);
    const struct gateway_frame *pause = hash64_get(jet->client->asked, count->pause_corr);
    uint64_t now_ms = loop_now_ms(jet->frontd->loop);
    bool is_quick = answer->error == 0 && counter->scan.pages == 1;
    self->quick_until_ms = is_quick ? UINT64_MAX : 0;
    if (count->is_paced) {
        self->next_ms = 0;
        self->rested_ms -= min_u64(self->rested_ms, (uint64_t) REST_FACTOR * WAIT_MS);
    }
    if (!is_quick && !is_small(&info)) {
        /* Counts that are not paced may run at the same time, so their rests are not added up. */
        uint64_t from_ms = max_u64(count->is_paced ? self->rested_ms : 0, count->began_ms);
        self->rested_ms =
            max_u64(self->rested_ms, from_ms + REST_FACTOR * (now_ms - count->began_ms));
    }
    if (answer->error == 0) {
        self->subjects = counter->scan.count;
        self->state = state_of(&info);
    }
    if (pause != NULL) {
        struct jet_call *call = (struct jet_call *) pause->call;
        struct waiter *waiter = jet_state(call, &waiter_job);
        waiter->subjects = min_u64(self->subjects, info.records);
        gateway_pause_cut(&call->inner);
    }
}

static bool is_paced(const struct total *self, const struct stream_info_view *info, uint64_t now_ms)
{
    return now_ms >= self->quick_until_ms && !is_small(info);
}

static bool is_due(const struct total *self, const struct stream_info_view *info, uint64_t now_ms)
{
    return !info->has_keys && info->records != 0 && info->bytes <= BYTES_MAX &&
           self->state != state_of(info) &&
           (!is_paced(self, info, now_ms) ||
            (self->next_ms <= now_ms && self->rested_ms <= now_ms + OWED_MS_MAX));
}

void jet_total_find(struct jet_call *call, struct span stream_info, jet_done_fn *done)
{
    struct waiter *waiter = jet_state(call, &waiter_job);
    struct stream_info_view info = stream_info_view(stream_info);
    struct total *self = total_of(call->jet, &info);
    uint64_t now_ms = loop_now_ms(call->jet->frontd->loop);
    uint64_t last = info.bytes <= BYTES_MAX ? min_u64(self->subjects, info.records) : 0;
    call->counts_until_ms = call->counts_until_ms != 0 ? call->counts_until_ms : now_ms + WAIT_MS;
    waiter->subjects = info.has_keys ? info.keys : last;
    if (!is_due(self, &info, now_ms) || now_ms >= call->counts_until_ms) {
        done(call, &(struct gateway_answer){0});
        return;
    }
    self->quick_until_ms = min_u64(self->quick_until_ms, now_ms + WAIT_MS); /* see counted */
    if (is_paced(self, &info,
                 now_ms)) { /* estimates, which stay if the client leaves before the end */
        self->next_ms = now_ms + COUNT_MS;
        self->rested_ms = max_u64(self->rested_ms, now_ms) + (uint64_t) REST_FACTOR * WAIT_MS;
    }
    struct jet_call *counter = jet_call_new(call->jet, span_of(""));
    jet_pause(call, call->counts_until_ms - now_ms, done);
    buf_append(&counter->stream, buf_span(&call->stream));
    struct counter *count = jet_state(counter, &counter_job);
    *count = (struct counter){jet_keep(counter, stream_info), now_ms, call->inner.pause.corr,
                              is_paced(self, &info, now_ms)};
    JET_SCAN(counter, counted, .is_last_per_key = true, .only_counts = true, .needs_no_right = true,
             .until_ms = now_ms + COUNT_MS);
}

uint64_t jet_total_found(struct jet_call *call)
{
    const struct waiter *waiter = jet_state(call, &waiter_job);
    return waiter->subjects;
}
