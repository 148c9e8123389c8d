/* publish: handles Publish and Timers frames that name a whole topic. Sends each record to the
 * partition of its key, and joins the partitions' answers into one. Must never store only a part of
 * an atomic batch, or a repeated batch twice. */
#include "frontd/stream/partitions/private.h"

#include "common/base/clock.h"
#include "common/base/str.h"
#include "common/wire/batch.h"

#include "frontd/catalog/timer_tables.h"

/* XORed into the producer's ID for all partitions but 0. A client numbers its publishes to the
 * topic apart from those to NAME._p1, so logd must see two producers. */
#define PRODUCER_OF_TOPIC UINT64_C(0xa5a5a5a500000001)
/* How long the libraries repeat a publish whose answer was lost. */
#define REPEAT_US (UINT64_C(30) * 60 * 1000 * 1000)

/* --- an answer that is passed on --- */

/* A job that gives the client the answer of one partition: of the only one that was asked, or of
 * the one that has the timer. */
struct passing {
    struct job job;
    uint32_t type; /* of the answer that has succeeded; 0: none has */
    struct buf answer;
};

static void passing_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                           const struct slice *batch)
{
    struct passing *self = (struct passing *) job;
    (void) batch;
    if (answer->field != BODY(ERROR)) {
        self->type = answer->field;
        buf_set(&self->answer, answer->body);
    } else if (error_view(answer->body).code != (uint32_t) -ERR_NOT_FOUND) {
        buf_set(&job->error, answer->body); /* that partition may have the timer */
    }
    if (answer->field == BODY(PUBLISH_OK) && partition != UINT32_MAX) {
        pb_append_varint(&self->answer, PUBLISH_OK__PARTITION, partition);
    }
}

/* Answer the client with the success, unless a partition has failed with another error than
 * NOT_FOUND. Without a success, job_has_failed sends the error. */
static void passing_done(struct job *job)
{
    struct passing *self = (struct passing *) job;
    bool is_only_missing = error_view(buf_span(&job->error)).code == (uint32_t) -ERR_NOT_FOUND;
    if ((self->type != 0 && is_only_missing) || !job_has_failed(job)) {
        job_answer(job, self->type, buf_span(&self->answer));
    }
}

static void passing_end(struct job *job)
{
    buf_release(&((struct passing *) job)->answer);
}

static const struct job_kind PASSING = {sizeof(struct passing), passing_answer, passing_done,
                                        passing_end};

int publish_pass(struct fanout *fanout, const struct frame_view *view, struct span body)
{
    job_ask(job_new(fanout, view, &PASSING), UINT32_MAX, view->channel, view->field, body,
            view->body.size);
    return 0;
}

/* --- a batch for several partitions --- */

/* The part of a batch that goes to one partition. */
struct share {
    struct buf bytes; /* its records, and later the answer */
    bool has_failed;
    /* while the answers are joined: */
    uint32_t records;
    uint64_t stored;
    struct view_list results;            /* the exceptions, or the timers */
    struct record_result_view exception; /* the next one */
};

/* A job that splits a batch among partitions, and joins their answers. */
struct spreading {
    struct job job;
    struct buf places; /* for each record, its partition as a uint32_t */
    struct share *shares;
    uint32_t count;
    bool has_stored;
    bool is_unsure;  /* a partition has answered with TIMEOUT */
    bool may_repeat; /* its records have IDs */
};

/* Keep a partition's answer until all partitions have answered. */
static void spreading_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                             const struct slice *batch)
{
    struct spreading *self = (struct spreading *) job;
    struct share *share = &self->shares[partition];
    (void) batch;
    buf_set(&share->bytes, answer->body);
    share->has_failed = answer->field != BODY(PUBLISH_OK);
    self->has_stored |= !share->has_failed;
    if (share->has_failed && error_view(answer->body).code == (uint32_t) -ERR_TIMEOUT) {
        self->is_unsure = true;
        buf_set(&job->error, answer->body);
    }
}

static void share_next_exception(struct share *self)
{
    struct span bytes;
    self->exception = view_next_bytes(&self->results, &bytes)
                          ? record_result_view(bytes)
                          : (struct record_result_view){.record = UINT32_MAX};
}

/* Returns true if the share's next record is stored. Otherwise, *ret_result says why not. */
static bool share_next(struct share *self, struct record_result_view *ret_result)
{
    if (self->has_failed) {
        struct error_view error = error_view(buf_span(&self->bytes));
        *ret_result = (struct record_result_view){.code = error.code, .detail = error.detail};
        return false;
    }
    if (self->records == 0) {
        struct publish_ok_view ok = publish_ok_view(buf_span(&self->bytes));
        self->stored = ok.base_offset;
        self->results = ok.exceptions;
        share_next_exception(self);
    }
    if (self->exception.record != self->records++) {
        return true;
    }
    *ret_result = self->exception;
    share_next_exception(self);
    return false;
}

/* Answer the client with one PublishOk that has each record's result, in the order of the batch.
 * Send an Error instead if no partition has succeeded, or if one has timed out and the client can
 * safely repeat the whole batch. */
static void spreading_done(struct job *job)
{
    struct spreading *self = (struct spreading *) job;
    if (!self->has_stored || (self->is_unsure && self->may_repeat)) {
        LOCAL_BUF(error);
        pb_append_without(&error, buf_span(&job->error), ERROR__RECORD); /* of one share */
        job_answer(job, BODY(ERROR), buf_span(&error));
        return;
    }
    const uint32_t *places = (const void *) self->places.data;
    struct publish_ok_view ok = {.has_count = true};
    LOCAL_BUF(body);
    LOCAL_BUF(partitions);
    LOCAL_BUF(offsets);
    for (uint32_t i = 0; i < self->places.size / sizeof(*places); i++) {
        struct share *share = &self->shares[places[i]];
        struct record_result_view result;
        if (!share_next(share, &result)) {
            result.has_record = result.has_partition = true;
            result.record = i;
            result.partition = places[i];
            VIEW_WRITE(&body, publish_ok, .exceptions_view = &result);
            continue;
        }
        if (ok.count++ == 0) {
            ok.base_offset = share->stored;
            ok.ts_us = publish_ok_view(buf_span(&share->bytes)).ts_us;
        }
        append_number(&partitions, places[i]);
        append_number(&offsets, share->stored++);
    }
    if (ok.count != 0) {
        pb_append_bytes(&body, PUBLISH_OK__PARTITIONS, buf_span(&partitions));
        pb_append_bytes(&body, PUBLISH_OK__OFFSETS, buf_span(&offsets));
    }
    job_answer(job, BODY(PUBLISH_OK), publish_ok_view_write(&body, &ok));
}

static void spreading_end(struct job *job)
{
    struct spreading *self = (struct spreading *) job;
    for (uint32_t i = 0; i < self->count; i++) {
        buf_release(&self->shares[i].bytes);
    }
    mem_free(self->shares);
    buf_release(&self->places);
}

/* --- the client's frame --- */

/* Send the publish to the stream of one partition, as a part of the job. */
static void ask_partition(struct job *job, const struct topic *topic, uint32_t partition,
                          struct publish_view publish)
{
    char room[NAME_SIZE_MAX];
    LOCAL_BUF(body);
    publish.stream = topic_stream_name(topic, partition, room);
    if (partition != 0) {
        publish.has_stream_id = false;
        publish.stream_id = (struct span){0};
        publish.producer ^= publish.producer != 0 ? PRODUCER_OF_TOPIC : 0;
    }
    publish.has_atomic = true;
    job_ask(job, partition, job->channel, BODY(PUBLISH), publish_view_write(&body, &publish),
            publish.batch.size);
}

/* Do all records go to the same partition? `places` has the partition of each record. */
static bool is_one_place(struct span batch, const uint32_t *places)
{
    struct batch_record record;
    size_t i = 0;
    while (batch_next(&batch, &record) == 1) {
        if (places[i++] != places[0]) {
            return false;
        }
    }
    return true;
}

void publish_spread(struct fanout *fanout, const struct frame_view *view, const struct topic *topic,
                    struct publish_view publish, const uint32_t *places)
{
    static const struct job_kind kind = {sizeof(struct spreading), spreading_answer, spreading_done,
                                         spreading_end};
    if (places != NULL && is_one_place(publish.batch, places)) {
        ask_partition(job_new(fanout, view, &PASSING), topic, places[0], publish);
        return;
    }
    struct spreading *self = job_new(fanout, view, &kind);
    struct span rest = publish.batch;
    self->count = topic->count;
    self->shares = MEM_NEW_ARRAY(self->count, struct share);
    self->may_repeat = publish.needs_dedup;
    for (struct batch_record record; batch_next(&rest, &record) == 1;) {
        uint32_t partition =
            places != NULL ? *places++ : partition_of_key(record.key, topic->count);
        buf_append(&self->places, span_make(&partition, sizeof(partition)));
        pb_append_bytes(&self->shares[partition].bytes, RECORD_BATCH__RECORDS, record.raw);
    }
    for (uint32_t i = 0; i < self->count; i++) {
        publish.batch = buf_span(&self->shares[i].bytes);
        if (publish.batch.size != 0) {
            ask_partition(&self->job, topic, i, publish);
            buf_release(&self->shares[i].bytes);
        }
    }
}

/* Find out where the records' keys lead, and what kinds of records the batch has. Returns false if
 * the batch is malformed. */
static bool place(const struct topic *topic, struct span batch, struct placing *ret_placing)
{
    struct placing placing = {0};
    int result = 0;
    for (struct batch_record record; (result = batch_next(&batch, &record)) == 1;) {
        uint32_t partition = partition_of_key(record.key, topic->count);
        placing.partition = placing.records++ == 0 ? partition : placing.partition;
        placing.is_spread |= partition != placing.partition;
        placing.has_keys |= record.key.data != NULL;
        placing.has_ids |= record.key.data != NULL && record.id.size != 0;
        placing.has_tombstones |= record.key.size != 0 && record.is_null;
    }
    *ret_placing = placing;
    return result == 0;
}

/* Has the topic got a partition within REPEAT_US? Then a repeated record may go to another
 * partition than at first, which would not recognise the repeat. */
static bool has_grown_lately(const struct whole *self)
{
    const struct catalog_stream *last =
        topic_partition(self->session->frontd->catalog, &self->topic, self->topic.count - 1);
    return last != NULL && last->created_us > self->topic.first->created_us &&
           last->created_us + REPEAT_US > clock_real_us();
}

int whole_publish(const struct whole *self)
{
    const struct settings *settings = self->session->frontd->settings;
    struct publish_view publish;
    struct placing placing;
    if (publish_view_check(self->view->body, &publish) != 0 || !publish.whole_topic ||
        timer_tables_target(self->topic.first).size != 0 ||
        !place(&self->topic, publish.batch, &placing)) {
        return whole_pass(self);
    }
    if (publish.expect.size != 0 &&
        expect_view(publish.expect).what_case != EXPECT__STREAM_EXISTS) {
        char what[80] = "a publish with a condition";
        if (placing.has_keys && !placing.is_spread) {
            (void) str_format(what, sizeof(what),
                              "a publish with a condition, whose key belongs to partition %u,",
                              placing.partition);
        }
        return whole_refuse(self, what);
    }
    if (!placing.has_keys) {
        return whole_pass(self);
    }
    if (publish.has_after) {
        return whole_refuse(self, "a publish with `after`");
    }
    if (placing.is_spread && publish.atomic) {
        return whole_refuse(self, "an atomic batch whose keys belong to several partitions");
    }
    if (placing.records > settings->batch_records_max) {
        return frame_refuse(self->session, self->view, ERR_TOO_LARGE, "batch");
    }
    if (publish.again && has_grown_lately(self)) {
        return frame_refuse(self->session, self->view, ERR_TIMEOUT,
                            "it was sent before, and the topic has got more partitions");
    }
    int result = whole_check_pin(self, publish.stream_id);
    if (result != 0) {
        return result;
    }
    if (moved_takes(self, &placing)) {
        return 0;
    }
    if (placing.is_spread) {
        publish_spread(fanout_of(self->session, self->handle), self->view, &self->topic, publish,
                       NULL);
    } else {
        ask_partition(whole_job_new(self, &PASSING), &self->topic, placing.partition, publish);
    }
    return 0;
}

/* --- timers --- */

static void setting_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                           const struct slice *batch)
{
    (void) batch;
    buf_set(&((struct spreading *) job)->shares[partition].bytes, answer->body);
}

/* Answer the client with each timer's result, in the order of the batch. */
static void setting_done(struct job *job)
{
    struct spreading *self = (struct spreading *) job;
    if (job_has_failed(job)) {
        return;
    }
    const uint32_t *places = (const void *) self->places.data;
    LOCAL_BUF(body);
    for (size_t i = 0; i < self->places.size / sizeof(*places); i++) {
        struct share *share = &self->shares[places[i]];
        struct span info;
        if (share->records++ == 0) {
            share->results = timers_ok_view(buf_span(&share->bytes)).timers;
        }
        if (view_next_bytes(&share->results, &info)) {
            pb_append_bytes(&body, TIMERS_OK__TIMERS, info);
        }
    }
    job_answer(job, BODY(TIMERS_OK), buf_span(&body));
}

uint32_t partition_of_timer(const struct session *session, const struct topic *topic,
                            const struct batch_record *record)
{
    /* Below level 7, nothing removes namesakes, so all timers stay in partition 0. */
    return catalog_has_level(session->frontd->catalog, CLUSTER_LEVEL_SEVEN)
               ? partition_of_key(timer_view(record->timer).key, topic->count)
               : 0;
}

static void ask_about_timers(struct job *job, const struct topic *topic, uint32_t partition,
                             struct timers_view timers)
{
    char room[NAME_SIZE_MAX];
    LOCAL_BUF(body);
    timers.stream = topic_stream_name(topic, partition, room);
    job_ask(job, partition, job->channel, BODY(TIMERS), timers_view_write(&body, &timers), 0);
}

/* Set each timer in the partition of the key that its runs get. */
static int set_timers(const struct whole *whole, struct timers_view timers)
{
    static const struct job_kind kind = {sizeof(struct spreading), setting_answer, setting_done,
                                         spreading_end};
    struct batch_record record;
    struct span rest = timers.batch;
    bool leaves_first = false;
    while (batch_next(&rest, &record) == 1) {
        leaves_first |= partition_of_timer(whole->session, &whole->topic, &record) != 0;
    }
    if (!leaves_first || rest.size != 0) {
        return whole_pass(whole); /* which refuses a malformed batch */
    }
    struct spreading *self = whole_job_new(whole, &kind);
    self->count = whole->topic.count;
    self->shares = MEM_NEW_ARRAY(self->count, struct share);
    for (rest = timers.batch; batch_next(&rest, &record) == 1;) {
        uint32_t partition = partition_of_timer(whole->session, &whole->topic, &record);
        buf_append(&self->places, span_make(&partition, sizeof(partition)));
        pb_append_bytes(&self->shares[partition].bytes, RECORD_BATCH__RECORDS, record.raw);
    }
    for (uint32_t i = 0; i < self->count; i++) {
        timers.batch = buf_span(&self->shares[i].bytes);
        if (timers.batch.size != 0) {
            ask_about_timers(&self->job, &whole->topic, i, timers);
        }
    }
    return 0;
}

/* Handle a Timers frame. An existing timer may be in any partition (frontd/rgp/namesakes.h). */
int whole_timers(const struct whole *self)
{
    struct timers_view timers;
    if (!session_must_name_partition(self->session) ||
        timers_view_check(self->view->body, &timers) != 0) {
        return whole_pass(self);
    }
    if (timers.op == RAILGUN__TIMERS__OP__SET) {
        return set_timers(self, timers);
    }
    if (timers.op == RAILGUN__TIMERS__OP__LIST) {
        return whole_refuse(self, "a list of timers");
    }
    struct job *job = whole_job_new(self, &PASSING);
    timers.has_batch = false;
    timers.batch = (struct span){0};
    for (uint32_t i = 0; i < self->topic.count; i++) {
        ask_about_timers(job, &self->topic, i, timers);
    }
    return 0;
}
