/* totals: a stream's num_subjects. Only a table knows it. For other streams logd counts, and a
 * request waits for that only a while. Owns the last results, which serve if it takes longer. Must
 * never let polling clients keep logd busy with a large stream. */
#include "frontd/jetstream/private.h"

#include "common/base/minmax.h"

enum {
    SLOTS = 4096,
    WAIT_MS = 1000,   /* Java's client waits for 2 s */
    COUNT_MS = 10000, /* a count goes on after the request, for later ones */
    SMALL_RECORDS = 10000,
    SMALL_BYTES = 64 << 20,
    BYTES_MAX = 1 << 30,  /* logd may have to read all of it, even from the object store */
    PAGES_MAX = 8,        /* each takes a turn of logd; very many subjects need more, */
    GIVEN_UP_MS = 600000, /* and are then left alone */
    /* A stream that is not small rests so many times as long as it was counted, */
    REST_FACTOR = 50,
    OWED_MS_MAX = 2 * REST_FACTOR * WAIT_MS, /* but may owe so much rest */
};

struct jet_totals {
    struct total {
        uint64_t log_group;
        uint64_t subjects; /* 0: not known */
        uint64_t state;    /* of the stream when that count began */
        uint64_t rested_ms;
        uint64_t next_ms; /* no count begins before: one may be running, or was given up */
    } slots[SLOTS];
};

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

/* counter->offset is the pause of the call that waits, unless that has ended. */
static void counted(struct jet_call *counter, const struct gateway_answer *answer)
{
    struct jet *jet = counter->jet;
    struct stream_info_view info = stream_info_view(buf_span(&counter->info));
    struct total *self = total_of(jet, &info);
    const struct gateway_frame *pause = hash64_get(jet->client->asked, counter->offset);
    if (!is_small(&info)) {
        uint64_t took_ms = loop_now_ms(jet->frontd->loop) + COUNT_MS - counter->scan.until_ms;
        self->next_ms = 0;
        self->rested_ms += REST_FACTOR * took_ms;
        self->rested_ms -= min_u64(self->rested_ms, (uint64_t) REST_FACTOR * WAIT_MS);
    }
    if (answer->error == 0 && read_ok_view(answer->body).next_offset < counter->scan.end) {
        self->subjects = 0;
        self->next_ms = loop_now_ms(jet->frontd->loop) + GIVEN_UP_MS;
    } else if (answer->error == 0) {
        self->subjects = counter->scan.count;
        self->state = state_of(&info);
    }
    if (pause != NULL) {
        struct jet_call *call = (struct jet_call *) pause->call;
        call->census.total = min_u64(self->subjects, info.records);
        gateway_pause_cut(&call->inner);
    }
}

static bool is_due(const struct total *self, const struct stream_info_view *info, uint64_t now_ms)
{
    return !info->has_keys && info->records != 0 && info->bytes <= BYTES_MAX &&
           self->state != state_of(info) &&
           (is_small(info) || (self->next_ms <= now_ms && self->rested_ms <= now_ms + OWED_MS_MAX));
}

void jet_total_find(struct jet_call *call, jet_done_fn *done)
{
    struct stream_info_view info = stream_info_view(buf_span(&call->info));
    struct total *self = total_of(call->jet, &info);
    uint64_t now_ms = loop_now_ms(call->jet->frontd->loop);
    uint64_t last = info.bytes <= BYTES_MAX ? min_u64(self->subjects, info.records) : 0;
    call->census.until_ms = call->census.until_ms != 0 ? call->census.until_ms : now_ms + WAIT_MS;
    call->census.total = info.has_keys ? info.keys : last;
    if (!is_due(self, &info, now_ms) || now_ms >= call->census.until_ms ||
        !jet_has_level(call->jet, CLUSTER_LEVEL_FIVE)) {
        done(call, &(struct gateway_answer){0});
        return;
    }
    if (!is_small(&info)) { /* estimates, which stay if the client leaves before the end */
        self->next_ms = now_ms + COUNT_MS;
        self->rested_ms = max_u64(self->rested_ms, now_ms) + (uint64_t) REST_FACTOR * WAIT_MS;
    }
    struct jet_call *counter = jet_call_new(call->jet, span_of(""));
    jet_pause(call, call->census.until_ms - now_ms, done);
    buf_append(&counter->stream, buf_span(&call->stream));
    buf_append(&counter->info, info.encoded);
    counter->offset = call->inner.pause.corr;
    counter->scan.only_counts = true;
    counter->scan.pages_left = is_small(&info) ? 0 : PAGES_MAX;
    counter->scan.until_ms = now_ms + COUNT_MS;
    jet_scan(counter, 0, span_of(""), true, counted);
}
