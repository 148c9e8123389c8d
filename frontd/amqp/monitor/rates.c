/* rates: samples the counters of all queues, so that a request gets the rates of the last five
 * seconds at once. Owns three samples of each queue. Must never wake an idle stream, and must ask
 * for no more than 4,000 queues a second: with more queues, the samples are further apart. */
#include "frontd/amqp/monitor/private.h"

#include <math.h>

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.view.h"

#include "frontd/stream/to_logd.h"

enum { SAMPLES = 3, ROUND_MS = 2500, SLICE_MS = 250, SLICE_QUEUES = 1000, SLICE_STREAMS = 10000 };
enum { SPAN_MS_MIN = 1000 }; /* a shorter time would exaggerate a burst */

struct sample {
    uint64_t at_ms;
    uint64_t values[STAT_COUNT];
};

struct history {
    uint64_t log_group;
    unsigned count;
    struct sample samples[SAMPLES]; /* the newest first */
};

struct rates {
    struct frontd *frontd;
    struct hash64 *by_log_group;
    struct wheel_timer timer;
    size_t cursor;     /* in the catalogue's streams */
    uint64_t round_ms; /* when the round began */
};

/* --- sampling --- */

static struct sample sample_of(const struct rates *self, const struct list_item_view *item)
{
    struct queue_counts_view counts = queue_counts_view(item->queue);
    return (struct sample){loop_now_ms(self->frontd->loop),
                           {[STAT_READY] = counts.ready,
                            [STAT_HELD] = counts.held,
                            [STAT_LETTERS] = counts.letters,
                            [STAT_CONSUMERS] = counts.consumers,
                            [STAT_PUBLISHED] = max_u64(item->next_offset, 1) - 1,
                            [STAT_DELIVERED] = item->done + counts.held + item->redelivered_total,
                            [STAT_ACKED] = item->done,
                            [STAT_REDELIVERED] = item->redelivered_total}};
}

static void keep_sample(struct rates *self, uint64_t log_group, struct sample sample)
{
    struct history *history = hash64_get(self->by_log_group, log_group);
    if (history == NULL) {
        history = MEM_NEW(struct history);
        history->log_group = log_group;
        (void) hash64_put(self->by_log_group, log_group, history); /* it is new */
    }
    memmove(history->samples + 1, history->samples, (SAMPLES - 1) * sizeof(sample));
    history->samples[0] = sample;
    history->count += history->count < SAMPLES;
}

/* `keep` has the questions. Only a queue's leader has its counts. */
static void on_counts(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != 0) {
        return;
    }
    struct view_list answers = list_ok_view(reply->meta).items;
    struct list_item_view item;
    VIEW_EACH (log_count, question, log_counts_view(buf_span(&request->keep)).items) {
        if (view_next_message(&answers, &list_item_view_type, &item) && item.has_queue) {
            keep_sample(request->ud, question.log_group, sample_of(request->ud, &item));
        }
    }
}

/* Append the questions about the next queues. Returns false at the end of the round. */
static bool put_questions(struct rates *self, struct buf *out)
{
    const struct catalog *catalog = self->frontd->catalog;
    for (size_t streams = 0, queues = 0; streams < SLICE_STREAMS && queues < SLICE_QUEUES;
         streams++) {
        const struct catalog_stream *stream = catalog_walk_streams(catalog, &self->cursor);
        if (stream == NULL) {
            return false;
        }
        const struct catalog_group *group =
            catalog_find_group(catalog, stream, span_of(AMQP_GROUP));
        if (group != NULL && stream_spec_view(stream->spec).queue) {
            VIEW_WRITE(out, log_counts,
                       WITH_MESSAGE(items, log_count, .log_group = group->log_group,
                                    .group_id = group->group_id));
            queues++;
        }
    }
    return true;
}

static void ask_logds(struct rates *self, struct buf *questions)
{
    struct frontd *frontd = self->frontd;
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COUNTS,
                                     .meta =
                                         VIEW_WRITE(questions, log_counts, .unconfirmed = true)};
    WALK_EACH (struct upstream, logd, to_logd_next, frontd->logd) {
        if (upstream_link(logd) != NULL) {
            struct request *request = frontd_request_new(frontd, on_counts);
            request->ud = self;
            request->is_session_bound = true;
            buf_append(&request->keep, out.meta);
            upstream_ask(logd, request, &out, ROUND_MS);
        }
    }
}

static void forget_deleted(struct rates *self)
{
    HASH64_EACH (struct history, history, self->by_log_group) {
        if (catalog_find_log_group(self->frontd->catalog, history->log_group) == NULL) {
            mem_free(hash64_remove(self->by_log_group, history->log_group));
        }
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("sampling the rates of queues");
    struct rates *self = ud;
    struct frontd *frontd = self->frontd;
    LOCAL_BUF(questions);
    uint64_t now_ms = loop_now_ms(frontd->loop);
    self->round_ms = self->cursor == 0 ? now_ms : self->round_ms;
    bool has_more = !frontd->is_ready || put_questions(self, &questions);
    if (questions.size != 0 && !frontd->is_draining) {
        ask_logds(self, &questions);
    }
    uint64_t next_ms = max_u64(now_ms + SLICE_MS, has_more ? 0 : self->round_ms + ROUND_MS);
    loop_timer_start(frontd->loop, timer, next_ms - now_ms);
    if (!has_more) {
        self->cursor = 0;
        forget_deleted(self);
    }
}

/* Its requests may outlive the ports, so it belongs to the whole frontd. */
struct rates *rates_new(struct frontd *frontd)
{
    struct rates *self = OWNER_NEW(frontd->owner, struct rates);
    self->frontd = frontd;
    self->by_log_group = owner_hash64(frontd->owner, mem_free);
    owner_timer(frontd->owner, &self->timer, on_timer, self);
    loop_timer_start(frontd->loop, &self->timer, SLICE_MS);
    return self;
}

/* --- reading --- */

void stats_add(struct stats *self, const struct rates *rates, const struct catalog_stream *stream,
               const struct list_item_view *now)
{
    static const struct history none;
    const struct history *history = hash64_get(rates->by_log_group, stream->log_group);
    history = history != NULL ? history : &none;
    struct sample last = now != NULL ? sample_of(rates, now) : history->samples[0];
    /* Two samples are a whole number of rounds apart, which suits a publisher of batches. */
    struct sample to = history->count == SAMPLES ? history->samples[0] : last;
    struct sample from = history->count != 0 ? history->samples[history->count - 1] : last;
    uint64_t span_ms = to.at_ms - from.at_ms;
    uint64_t age_ms =
        history->count < SAMPLES
            ? (max_u64(clock_real_us(), stream->created_us) - stream->created_us) / 1000
            : UINT64_MAX;
    if (age_ms < (uint64_t) SAMPLES * ROUND_MS) {
        from = (struct sample){0}; /* the queue has just begun */
        span_ms = age_ms;
    }
    self->queues++;
    for (size_t i = 0; i < STAT_COUNT; i++) {
        double change = (double) to.values[i] - (double) from.values[i];
        self->values[i] += last.values[i];
        /* a new leader may count from a lower number */
        if (change > 0 || (change < 0 && i < STAT_PUBLISHED)) {
            self->rates[i] += change * 1000 / (double) max_u64(span_ms, SPAN_MS_MIN);
        }
    }
}

static void put_stat(json_t *object, const char *name, uint64_t value, double rate)
{
    LOCAL_BUF(details);
    buf_printf(&details, "%s_details", name);
    value_set(object, name, value_of_number(value));
    value_set(object, buf_text(&details), json_pack("{sf}", "rate", round(rate * 10) / 10));
}

void stats_put_lengths(const struct stats *self, json_t *object)
{
    put_stat(object, "messages",
             self->values[STAT_READY] + self->values[STAT_HELD] + self->values[STAT_LETTERS],
             self->rates[STAT_READY] + self->rates[STAT_HELD] + self->rates[STAT_LETTERS]);
    value_set(object, "messages_dlx", value_of_number(self->values[STAT_LETTERS]));
    put_stat(object, "messages_ready", self->values[STAT_READY], self->rates[STAT_READY]);
    put_stat(object, "messages_unacknowledged", self->values[STAT_HELD], self->rates[STAT_HELD]);
}

void stats_put_traffic(const struct stats *self, json_t *object)
{
    static const char *const names[STAT_COUNT] = {[STAT_PUBLISHED] = "publish",
                                                  [STAT_DELIVERED] = "deliver_get",
                                                  [STAT_ACKED] = "ack",
                                                  [STAT_REDELIVERED] = "redeliver"};
    json_t *traffic = json_object();
    for (size_t i = STAT_PUBLISHED; i < STAT_COUNT; i++) {
        put_stat(traffic, names[i], self->values[i], self->rates[i]);
    }
    value_set(object, "message_stats", traffic);
}
