/* commit: transactions and reports on leased messages. Their messages may be of a whole topic, and
 * the outputs of a transaction go to the partitions of their keys. */
#include "frontd/stream/partitions/private.h"

#include "common/gateways/timer_table.h"
#include "common/wire/batch.h"
#include "common/wire/txn.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/session/auth.h"

/* The topic of this name, if the client means all its partitions; else one with the count 0. */
static struct topic whole_topic_of(const struct session *session, struct span name)
{
    const struct catalog_stream *stream = session_stream(session, name);
    bool is_whole = stream != NULL && topic_begun_by(stream).count > 1 &&
                    timer_tables_target(stream).size == 0 && auth_sees(session, name);
    return is_whole ? topic_begun_by(stream) : (struct topic){0};
}

/* The same for the topic whose timers are in the table of this name. */
static struct topic topic_of_timers(const struct session *session, struct span name)
{
    const struct catalog_stream *table = session_stream(session, name);
    return table != NULL && timer_tables_target(table).size != 0
               ? whole_topic_of(session, timer_tables_target(table))
               : (struct topic){0};
}

static struct span real_name(const struct session *session, struct span name)
{
    return topic_real_name(session->frontd->catalog, session->namespace_, name);
}

/* Append a receipt with the offset of its position. */
static void receipt_append(struct buf *out, uint32_t field, struct receipt_view receipt)
{
    size_t begin = pb_begin(out, field);
    receipt.offset = position_offset(receipt.offset);
    (void) receipt_view_write(out, &receipt); /* returns `out` */
    pb_end(out, begin);
}

/* --- transactions --- */

#define TOO_MANY_OUTPUTS "outputs: at most 16 streams"

struct target {
    struct buf name;
    struct span stream_id;
    struct buf batch;
    uint32_t origin; /* the number of its first output in the client's frame */
    bool has_key_offset;
    uint64_t key_offset;
};

struct committing {
    struct job job;
    struct target *targets;
    size_t count;
    size_t capacity;
    struct hash *numbers; /* of the targets, plus 1, by their names */
    uint32_t type;        /* of the answer */
    struct buf answer;
};

static void committing_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                              const struct slice *batch)
{
    struct committing *self = (struct committing *) job;
    (void) partition;
    (void) batch;
    self->type = answer->field;
    buf_append(&self->answer, answer->body);
    if (answer->field == BODY(ERROR) && error_view(answer->body).has_output &&
        error_view(answer->body).output < self->count) {
        uint32_t output = error_view(answer->body).output;
        pb_append_varint(&self->answer, ERROR__OUTPUT, self->targets[output].origin);
    }
}

static void committing_done(struct job *job)
{
    struct committing *self = (struct committing *) job;
    job_answer(job, self->type, buf_span(&self->answer));
}

static void committing_end(struct job *job)
{
    struct committing *self = (struct committing *) job;
    for (uint32_t i = 0; i < self->count; i++) {
        buf_release(&self->targets[i].name);
        buf_release(&self->targets[i].batch);
    }
    mem_free(self->targets);
    hash_destroy(&self->numbers);
    buf_release(&self->answer);
}

/* Valid until the next call. */
static struct target *target_of(struct committing *self, struct span name, uint32_t origin)
{
    size_t number = (uintptr_t) hash_get(self->numbers, name);
    if (number != 0) {
        return &self->targets[number - 1];
    }
    MEM_GROW(self->targets, self->count, self->capacity, 4);
    struct target *target = &self->targets[self->count++];
    *target = (struct target){.origin = origin};
    buf_append(&target->name, name);
    (void) hash_put(self->numbers, buf_span(&target->name),
                    (void *) (uintptr_t) self->count); /* it is new */
    return target;
}

/* Set a timer in the partition of its key, and remove its name from all other partitions. */
static void add_timer(struct committing *self, const struct topic *topic,
                      const struct batch_record *record, uint32_t origin)
{
    const struct session *session = self->job.fanout->session;
    const struct catalog *catalog = session->frontd->catalog;
    uint32_t own = partition_of_timer(session, topic, record);
    struct span name = timer_tables_given_name(record);
    for (uint32_t i = 0; i < topic->count; i++) {
        char rooms[2][NAME_SIZE_MAX];
        const struct catalog_stream *stream = topic_partition(catalog, topic, i);
        if (i != own &&
            (name.size == 0 || stream == NULL || timer_tables_find(catalog, stream) == NULL)) {
            continue;
        }
        struct span table = timer_table_name(topic_stream_name(topic, i, rooms[0]), rooms[1]);
        struct buf *batch = &target_of(self, table, origin)->batch;
        if (i == own) {
            pb_append_bytes(batch, RECORD_BATCH__RECORDS, record->raw);
        } else {
            VIEW_WRITE(
                batch, record_batch,
                WITH_MESSAGE(records, record, .key = name, .is_null = true, .has_timer = true));
        }
    }
}

/* The records of an append have one key, and so one partition. They must stay alone there. */
static void add_append(struct committing *self, const struct output_view *output, uint32_t origin,
                       bool is_whole)
{
    const struct session *session = self->job.fanout->session;
    struct topic topic = is_whole ? whole_topic_of(session, output->stream) : (struct topic){0};
    struct span rest = output->batch;
    struct span key = {0};
    char room[NAME_SIZE_MAX];
    bool is_routed =
        topic.count != 0 && batch_next_key(&rest, &key) == 1 &&
        (output->stream_id.size == 0 || span_equal(output->stream_id, uuid_span(&topic.first->id)));
    MEM_GROW(self->targets, self->count, self->capacity, 4);
    struct target *target = &self->targets[self->count++];
    *target = (struct target){.stream_id = is_routed ? (struct span){0} : output->stream_id,
                              .origin = origin,
                              WITH(key_offset, output->key_offset)};
    buf_append(&target->name,
               is_routed ? topic_stream_name(&topic, partition_of_key(key, topic.count), room)
                         : real_name(session, output->stream));
    buf_append(&target->batch, output->batch);
}

static void add_output(struct committing *self, const struct output_view *output, uint32_t origin,
                       bool is_whole)
{
    const struct session *session = self->job.fanout->session;
    struct topic topic = is_whole ? whole_topic_of(session, output->stream) : (struct topic){0};
    struct topic timed = is_whole ? topic_of_timers(session, output->stream) : (struct topic){0};
    struct span rest = output->batch;
    struct batch_record record;
    bool has_timers = timed.count != 0 && output->stream_id.size == 0;
    while (has_timers && batch_next(&rest, &record) == 1) {
        add_timer(self, &timed, &record, origin);
    }
    /* logd refuses a malformed rest, and the session a wrong stream_id. */
    bool is_pinned =
        topic.count != 0 &&
        (output->stream_id.size == 0 || span_equal(output->stream_id, uuid_span(&topic.first->id)));
    while (is_pinned && batch_next(&rest, &record) == 1) {
        char room[NAME_SIZE_MAX];
        uint32_t partition = partition_of_key(record.key, topic.count);
        struct target *target = target_of(self, topic_stream_name(&topic, partition, room), origin);
        pb_append_bytes(&target->batch, RECORD_BATCH__RECORDS, record.raw);
    }
    if ((is_pinned || has_timers) && rest.size == 0) {
        return;
    }
    struct target *target = target_of(self, real_name(session, output->stream), origin);
    target->stream_id = output->stream_id;
    buf_append(&target->batch, rest);
}

int commit_send(struct fanout *fanout, const struct frame_view *view, uint32_t channel,
                struct span inputs)
{
    static const struct job_kind kind = {sizeof(struct committing), committing_answer,
                                         committing_done, committing_end};
    const char *problem = NULL;
    struct txn txn;
    int result = txn_read(view->body, &txn, &problem);
    if (result != 0) {
        return result == ERR_PROTOCOL ? result
                                      : frame_refuse(fanout->session, view, result, problem);
    }
    if (txn.output_count > TXN_OUTPUTS_MAX) {
        return frame_refuse(fanout->session, view, ERR_TOO_LARGE, TOO_MANY_OUTPUTS);
    }
    struct committing *self = job_new(fanout, view, &kind);
    bool is_whole = txn_view(view->body).whole_topic;
    uint32_t origin = 0;
    self->numbers = hash_new();
    VIEW_EACH (output, output, txn.outputs) {
        (output.has_key_offset ? add_append : add_output)(self, &output, origin++, is_whole);
    }
    LOCAL_BUF(body);
    buf_append(&body, inputs);
    for (uint32_t i = 0; i < self->count; i++) {
        struct target *target = &self->targets[i];
        VIEW_WRITE(
            &body, txn,
            WITH_MESSAGE(outputs, output, .stream = buf_span(&target->name),
                         .stream_id = target->stream_id, .has_key_offset = target->has_key_offset,
                         .key_offset = target->key_offset, .batch = buf_span(&target->batch)));
        buf_release(&target->batch);
    }
    job_ask(&self->job, 0, channel, BODY(TXN), buf_span(&body), view->body.size);
    return 0;
}

static bool names_partitions(const struct session *session, struct span name, bool is_whole)
{
    return real_name(session, name).size != name.size ||
           (is_whole && (whole_topic_of(session, name).count != 0 ||
                         topic_of_timers(session, name).count != 0));
}

/* Append the leased messages of a whole topic. Returns false if they are not of one partition. */
static bool inputs_of_topic(struct buf *out, const struct topic *topic, const struct txn_view *txn)
{
    char room[NAME_SIZE_MAX];
    uint64_t partition = position_partition(receipt_view(view_last_bytes(txn->receipts)).offset);
    VIEW_EACH (receipt, receipt, txn->receipts) {
        if (position_partition(receipt.offset) != partition || partition >= topic->count) {
            return false;
        }
        receipt_append(out, TXN__RECEIPTS, receipt);
    }
    VIEW_WRITE(out, txn, .stream = topic_stream_name(topic, (uint32_t) partition, room),
               .group = txn->group);
    return true;
}

int commit_frame(struct session *session, const struct frame_view *view, struct payload *owner,
                 session_handler_fn *handle)
{
    struct txn_view txn = txn_view(view->body);
    if (txn.outputs.count > TXN_OUTPUTS_MAX) {
        return frame_refuse(session, view, ERR_TOO_LARGE, TOO_MANY_OUTPUTS);
    }
    bool is_about_partitions =
        txn.stream.size != 0 && names_partitions(session, txn.stream, txn.whole_topic);
    VIEW_EACH (output, output, txn.outputs) {
        is_about_partitions |= names_partitions(session, output.stream, txn.whole_topic);
    }
    if (!is_about_partitions || session_names_streams(session)) {
        return handle(session, view, owner);
    }
    LOCAL_BUF(inputs);
    struct topic source = txn.whole_topic ? whole_topic_of(session, txn.stream) : (struct topic){0};
    if (source.count == 0) {
        txn.stream = real_name(session, txn.stream);
        txn.outputs = (struct view_list){0};
        (void) txn_view_write(&inputs, &txn); /* returns `inputs` */
    } else if (!inputs_of_topic(&inputs, &source, &txn)) {
        return frame_refuse(session, view, ERR_BAD_REQUEST, COMMIT_SPANS_PARTITIONS);
    }
    return commit_send(fanout_of(session, handle), view, view->channel, buf_span(&inputs));
}

/* --- Settle --- */

struct settling {
    struct job job;
    uint32_t count;
    uint64_t partitions[TXN_RECEIPTS_MAX]; /* these two: for each receipt */
    uint32_t codes[TXN_RECEIPTS_MAX];
    uint64_t lease_ms;
    bool has_succeeded;
};

static void settling_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                            const struct slice *batch)
{
    struct settling *self = (struct settling *) job;
    bool is_ok = answer->field == BODY(SETTLE_OK);
    struct settle_ok_view ok = settle_ok_view(is_ok ? answer->body : span_of(""));
    uint64_t code = is_ok ? 0 : error_view(answer->body).code;
    (void) batch;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->partitions[i] == partition) {
            (void) view_next_number(&ok.codes, &code); /* an Error has one code for all */
            self->codes[i] = (uint32_t) code;
        }
    }
    self->has_succeeded |= is_ok;
    self->lease_ms = ok.lease_ms != 0 ? ok.lease_ms : self->lease_ms;
}

static void settling_done(struct job *job)
{
    const struct settling *self = (struct settling *) job;
    LOCAL_BUF(body);
    if (!self->has_succeeded && job_has_failed(job)) {
        return;
    }
    for (uint32_t i = 0; i < self->count; i++) {
        pb_append_varint(&body, SETTLE_OK__CODES, self->codes[i]);
    }
    job_answer(job, BODY(SETTLE_OK), VIEW_WRITE(&body, settle_ok, .lease_ms = self->lease_ms));
}

static void settle_partition(struct settling *self, const struct topic *topic, uint32_t partition,
                             struct settle_view settle)
{
    char room[NAME_SIZE_MAX];
    LOCAL_BUF(body);
    VIEW_EACH (receipt, receipt, settle.receipts) {
        if (position_partition(receipt.offset) == partition) {
            receipt_append(&body, SETTLE__RECEIPTS, receipt);
        }
    }
    settle.stream = topic_stream_name(topic, partition, room);
    settle.receipts = (struct view_list){0};
    job_ask(&self->job, partition, self->job.channel, BODY(SETTLE),
            settle_view_write(&body, &settle), 0);
}

int whole_settle(const struct whole *whole)
{
    static const struct job_kind kind = {sizeof(struct settling), settling_answer, settling_done,
                                         NULL};
    struct settle_view settle;
    if (settle_view_check(whole->view->body, &settle) != 0 || settle.receipts.count == 0 ||
        settle.receipts.count > TXN_RECEIPTS_MAX) {
        return whole_pass(whole); /* which refuses it */
    }
    if (!settle.whole_topic) {
        return session_must_name_partition(whole->session) ? whole_refuse(whole, "this client")
                                                           : whole_pass(whole);
    }
    struct settling *self = whole_job_new(whole, &kind);
    bool *is_asked = MEM_NEW_ARRAY(whole->topic.count, bool);
    VIEW_EACH (receipt, receipt, settle.receipts) {
        uint64_t partition = position_partition(receipt.offset);
        self->partitions[self->count] = partition;
        self->codes[self->count++] = (uint32_t) -ERR_STALE_DELIVERY;
        if (partition < whole->topic.count && !is_asked[partition]) {
            is_asked[partition] = true;
            settle_partition(self, &whole->topic, (uint32_t) partition, settle);
        }
    }
    mem_free(is_asked);
    job_start(&self->job);
    return 0;
}
