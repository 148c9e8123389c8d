/* moved: prepares a publish whose keys may have had other partitions before.
 *
 * - Each partition remembers its own IDs. So after a topic has grown, a record goes to its key's
 *   earlier partition if that knows its ID, and is a duplicate there.
 * - A compacted topic forgets a tombstone in the end. So the partitions that have an older value of
 *   the key get a tombstone first, or that value would come back.
 *
 * Meanwhile the client's later publishes wait, so that they keep their order. */
#include "frontd/stream/partitions/private.h"

#include "common/base/clock.h"
#include "common/wire/batch.h"

enum { IDS_AT_ONCE = 4096 };
#define CLOCKS_DIFFER_US (UINT64_C(60) * 1000 * 1000)

/* What one other partition has to do with the batch. */
struct other {
    struct buf asked; /* uint32_t numbers of the records whose IDs are sought in this partition */
    struct buf tombstones;
};

struct moving {
    struct job job;
    struct publish_view publish; /* points into job.frame */
    struct batch_record *records;
    uint32_t *places; /* the partition of each record */
    uint32_t count;
    struct other *others;
    uint32_t partitions;
    struct elsewhere deleted;
    bool has_sent_tombstones;
};

/* --- IDs --- */

/* Was the partition added so lately that the others may know IDs of its keys? */
static bool is_young(const struct topic *topic, const struct catalog_stream *stream)
{
    struct dedup_spec_view dedup = dedup_spec_view(stream_spec_view(topic->first->spec).dedup);
    return stream != NULL && stream->created_us > topic->first->created_us &&
           dedup.mode != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF &&
           (dedup.forever || dedup.refresh ||
            stream->created_us + dedup.window_ms * 1000 + CLOCKS_DIFFER_US > clock_real_us());
}

static uint32_t asked_count(const struct other *other)
{
    return (uint32_t) (other->asked.size / sizeof(uint32_t));
}

static uint32_t asked_record(const struct other *other, uint32_t at)
{
    return ((const uint32_t *) (const void *) other->asked.data)[at];
}

/* Note where the records with IDs went while the topic had `count` partitions. */
static void add_earlier_places(struct moving *self, uint32_t count)
{
    for (uint32_t i = 0; i < self->count; i++) {
        uint32_t partition = partition_of_key(self->records[i].key, count);
        if (self->records[i].id.size != 0 && partition != self->places[i]) {
            buf_append(&self->others[partition].asked, span_make(&i, sizeof(i)));
        }
    }
}

/* A question's tag has its partition, and which part of that partition's IDs it has. */
static void ask_for_ids(struct moving *self, const struct topic *topic)
{
    const struct catalog *catalog = self->job.fanout->session->frontd->catalog;
    const struct catalog_stream *above = topic_partition(catalog, topic, topic->count - 1);
    for (uint32_t count = topic->count - 1; count != 0 && is_young(topic, above); count--) {
        const struct catalog_stream *last = topic_partition(catalog, topic, count - 1);
        if (last == NULL || last->created_us != above->created_us) {
            add_earlier_places(self, count);
        }
        above = last;
    }
    for (uint32_t partition = 0; partition < topic->count; partition++) {
        const struct other *other = &self->others[partition];
        for (uint32_t first = 0; first < asked_count(other); first += IDS_AT_ONCE) {
            char room[NAME_SIZE_MAX];
            LOCAL_BUF(body);
            for (uint32_t i = first; i < min_u64(first + IDS_AT_ONCE, asked_count(other)); i++) {
                pb_append_bytes(&body, DEDUP__SOUGHT_IDS, self->records[asked_record(other, i)].id);
            }
            job_ask(&self->job, first / IDS_AT_ONCE * topic->count + partition, 0, BODY(DEDUP),
                    VIEW_WRITE(&body, dedup, .stream = topic_stream_name(topic, partition, room)),
                    0);
        }
    }
}

static void take_known_ids(struct moving *self, uint32_t tag, struct span knows)
{
    uint32_t partition = tag % self->partitions;
    uint32_t first = tag / self->partitions * IDS_AT_ONCE;
    const struct other *other = &self->others[partition];
    for (uint32_t i = 0; i < knows.size && first + i < asked_count(other); i++) {
        if (knows.data[i] != 0) {
            self->places[asked_record(other, first + i)] = partition;
        }
    }
}

/* --- the job --- */

static void on_answer(struct job *job, uint32_t tag, const struct frame_view *answer,
                      const struct slice *batch)
{
    struct moving *self = (struct moving *) job;
    struct topic topic = job_topic(job);
    struct found found;
    if (answer->field == BODY(DEDUP_OK)) {
        take_known_ids(self, tag, dedup_ok_view(answer->body).knows);
    } else if (answer->field == BODY(READ_OK) &&
               elsewhere_take(&self->deleted, job, &topic, tag, answer, batch, &found) &&
               !found.is_null) {
        pb_append_bytes(&self->others[found.partition].tombstones, RECORD_BATCH__RECORDS,
                        self->records[found.sought->number].raw);
    }
}

static void send_tombstones(struct moving *self, const struct topic *topic)
{
    self->has_sent_tombstones = true;
    self->job.sender = JOB_OF_CLIENT;
    for (uint32_t i = 0; i < self->partitions; i++) {
        char room[NAME_SIZE_MAX];
        LOCAL_BUF(body);
        struct span batch = buf_span(&self->others[i].tombstones);
        if (batch.size != 0) {
            job_ask(&self->job, i, 0, BODY(PUBLISH),
                    VIEW_WRITE(&body, publish, .stream = topic_stream_name(topic, i, room),
                               .expect = self->publish.expect, .batch = batch),
                    batch.size);
        }
    }
    job_start(&self->job);
}

/* An atomic batch stays together, in the partition that knows one of its IDs. */
static void keep_together(struct moving *self)
{
    uint32_t home = partition_of_key(self->records[0].key, self->partitions);
    uint32_t chosen = home;
    for (uint32_t i = 0; i < self->count && chosen == home; i++) {
        chosen = self->places[i];
    }
    for (uint32_t i = 0; i < self->count; i++) {
        self->places[i] = chosen;
    }
}

static void on_done(struct job *job)
{
    struct moving *self = (struct moving *) job;
    struct topic topic = job_topic(job);
    if (job_has_failed(job)) {
        return;
    }
    if (topic.count < self->partitions) {
        job_fail(job, ERR_STREAM_DELETED, NULL);
        return;
    }
    if (!self->has_sent_tombstones) {
        send_tombstones(self, &topic);
        return;
    }
    if (self->publish.atomic) {
        keep_together(self);
    }
    publish_spread(job->fanout, &(struct frame_view){.channel = job->channel, .corr = job->corr},
                   &topic, self->publish, self->places);
    job_end(job);
}

static void on_end(struct job *job)
{
    struct moving *self = (struct moving *) job;
    job->fanout->holds_publishes = false;
    for (uint32_t i = 0; i < self->partitions; i++) {
        buf_release(&self->others[i].asked);
        buf_release(&self->others[i].tombstones);
    }
    elsewhere_release(&self->deleted);
    mem_free(self->others);
    mem_free(self->places);
    mem_free(self->records);
}

bool moved_takes(const struct whole *whole, const struct placing *placing)
{
    static const struct job_kind kind = {sizeof(struct moving), on_answer, on_done, on_end};
    const struct topic *topic = &whole->topic;
    struct stream_spec_view spec = stream_spec_view(topic->first->spec);
    bool deletes = placing->has_tombstones && (spec.table || spec.per_key != 0);
    if (!deletes &&
        !(placing->has_ids && is_young(topic, topic_partition(whole->session->frontd->catalog,
                                                              topic, topic->count - 1)))) {
        return false;
    }
    struct moving *self = whole_job_new(whole, &kind);
    self->job.sender = JOB_OF_SERVER; /* a publisher need not have the right to read */
    self->job.fanout->holds_publishes = true;
    buf_append(&self->job.frame, whole->view->body);
    self->publish = publish_view(buf_span(&self->job.frame));
    self->partitions = topic->count;
    self->others = MEM_NEW_ARRAY(topic->count, struct other);
    self->records = MEM_NEW_ARRAY(placing->records, struct batch_record);
    self->places = MEM_NEW_ARRAY(placing->records, uint32_t);
    struct span rest = self->publish.batch;
    for (struct batch_record record; batch_next(&rest, &record) == 1; self->count++) {
        self->records[self->count] = record;
        self->places[self->count] = partition_of_key(record.key, topic->count);
        if (deletes && record.is_null) {
            elsewhere_add(&self->deleted, record.key, self->places[self->count], self->count);
        }
    }
    ask_for_ids(self, topic);
    elsewhere_ask(&self->deleted, &self->job, topic);
    job_start(&self->job);
    return true;
}
