/* append_check: checks a publish as far as possible without its message IDs: the request, the form
 * and limits of the batch, and what it expects of the stream. Changes nothing. */
#include "logd/append/private.h"

#include "common/base/key_filter.h"
#include "common/packed/packed.h"
#include "common/schedule/timer_record.h"
#include "common/wire/batch_limit.h"
#include "common/wire/large.h"
#include "common/wire/record_size.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"

/* A new stream takes publishes before its first configuration is applied. */
static bool is_for_timers(const struct stream *stream)
{
    return stream->config.size != 0
               ? stream->spec.is_timers
               : stream_spec_view(entry_config_view(buf_span(&stream->wanted)).spec)
                         .timers_of.size != 0;
}

/* The outputs of a transaction were checked before it was committed. */
static int check_timers(const struct publish *publish, struct span batch, bool has_timers,
                        uint32_t *ret_record, struct buf *why)
{
    const struct stream *stream = publish->stream;
    if (publish->own != NULL || !(has_timers || is_for_timers(stream))) {
        return 0;
    }
    const struct logd_options *options = &stream->logd->options;
    struct batch_limits limits = publish->is_large
                                     ? large_limits(options->limits, options->journal.file_bytes)
                                     : options->limits;
    struct timer_rules rules = {is_for_timers(stream), &limits, stream_wall_us(stream),
                                logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)};
    return timer_batch_check(batch, &rules, ret_record, why);
}

int publish_meta_read(struct span meta, struct publish_meta *ret_meta)
{
    const struct log_publish_view *ask = &ret_meta->ask;
    int error = log_publish_view_check(meta, &ret_meta->ask);
    ret_meta->expect = expect_view(ask->expect);
    /* without a number there is no origin */
    ret_meta->origin =
        (struct origin){ask->number != 0 ? ask->producer : 0, ask->number, ask->oldest};
    ret_meta->chained = (struct origins_chained){.is_set = ask->has_after,
                                                 .is_kafka = ask->large,
                                                 .number = ask->number,
                                                 .after = (uint32_t) ask->after,
                                                 .oldest = (uint32_t) ask->oldest};
    uint32_t low = (uint32_t) ask->number;
    bool may_chain = ask->producer != 0 && low != 0 && low != ret_meta->chained.after;
    return ask->has_after && !may_chain ? ERR_PROTOCOL : error;
}

void publish_check_meta(const struct publish_meta *meta, const struct stream *stream,
                        struct answer_error *ret_error)
{
    if (stream_is_gone(stream)) {
        ret_error->error = ERR_STREAM_DELETED;
    } else if (stream->is_restoring) {
        *ret_error = (struct answer_error){.error = ERR_READ_ONLY, .detail = STREAM_IS_RESTORING};
    } else if (meta->expect.what_case == EXPECT__NEXT_OFFSET && meta->expect.next_offset == 0) {
        *ret_error = (struct answer_error){.error = ERR_BAD_REQUEST,
                                           .detail = "expect.next_offset: offsets begin with 1"};
    } else if (meta->expect.has_key && meta->expect.what_case != EXPECT__KEY_OFFSET) {
        *ret_error = (struct answer_error){.error = ERR_BAD_REQUEST,
                                           .detail = "expect.key needs expect.key_offset"};
    } else if (meta->expect.has_filter &&
               (meta->expect.has_key || meta->expect.what_case != EXPECT__KEY_OFFSET ||
                meta->expect.filter.size == 0 || key_filter_check(meta->expect.filter) != NULL)) {
        *ret_error = (struct answer_error){
            .error = ERR_BAD_REQUEST,
            .detail = "expect.filter must be valid, with expect.key_offset and without expect.key"};
    } else if ((meta->expect.cancels_timer || meta->ask.tells_timers) && !is_for_timers(stream)) {
        *ret_error = (struct answer_error){.error = ERR_BAD_REQUEST,
                                           .detail = "this stream is no table of timers"};
    } else if (stream_is_other(stream, meta->ask.stream_id)) {
        *ret_error =
            (struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)};
    } else if (!span_equal(meta->ask.fence, buf_span(&stream->fence))) {
        *ret_error = (struct answer_error){
            .error = ERR_FENCED,
            .detail = meta->ask.fence.size == 0 ? "the stream has a fence, but the publish has none"
                      : stream->fence.size == 0 ? "the publish has a fence, but the stream has none"
                                                : "the stream has another fence"};
    }
}

/* --- expectations --- */

/* The ID of the record before next_proposed; empty if it has none. */
static void publish_read_last_id(struct stream *stream, struct buf *ret_id)
{
    struct span rest = {0};
    for (struct list *node = stream->publishes.previous;
         rest.size == 0 && node != &stream->publishes; node = node->previous) {
        rest = LIST_ENTRY(node, struct publish, link)->batch.bytes;
    }
    if (rest.size == 0) {
        stream_read_last_id(stream, ret_id);
        return;
    }
    struct span id = {0};
    struct batch_record record;
    while (batch_next(&rest, &record) == 1) {
        id = record.id;
    }
    buf_set(ret_id, id);
}

void publish_refuse_offset(struct append *self, struct publish *publish)
{
    struct stream *stream = publish->stream;
    LOCAL_BUF(last_id);
    publish_read_last_id(stream, &last_id);
    publish_refuse(self, publish,
                   &(struct answer_error){.error = ERR_WRONG_OFFSET,
                                          .next_offset = stream->next_proposed,
                                          .last_id = buf_span(&last_id)});
}

static bool publish_last_id_is(const struct publish *publish, struct span id)
{
    LOCAL_BUF(last_id);
    publish_read_last_id(publish->stream, &last_id);
    return span_equal(id, buf_span(&last_id));
}

bool publish_check_expect(const struct publish *publish)
{
    const struct expect_view *expect = &publish->expect;
    uint64_t next = publish->stream->next_proposed;
    switch (expect->what_case) {
    case EXPECT__NEXT_OFFSET:
        return expect->next_offset == next;
    case EXPECT__NO_STREAM:
        return expect->no_stream == (next == 1);
    case EXPECT__STREAM_EXISTS:
        return expect->stream_exists != (next == 1);
    case EXPECT__LAST_ID:
        return publish_last_id_is(publish, expect->last_id);
    default:
        return true;
    }
}

bool publish_check_further(const struct publish *publish)
{
    const struct expect_view *expect = &publish->expect;
    return (!expect->has_and_next_offset ||
            expect->and_next_offset == publish->stream->next_proposed) &&
           (!expect->has_and_last_id || publish_last_id_is(publish, expect->and_last_id));
}

/* --- a batch that is not atomic: records above a limit are left out and reported --- */

void publish_add_exception(struct publish *publish, const struct publish_exception *exception)
{
    struct publish_exception own = *exception;
    if (publish->picked.size != 0) {
        memcpy(&own.record, publish->picked.data + exception->record * sizeof(uint32_t),
               sizeof(uint32_t));
    }
    buf_append(&publish->exceptions, span_make(&own, sizeof(own)));
}

struct picking {
    struct payload *picked;
    size_t size;
    uint32_t records;
    uint32_t kept;
    uint32_t with_id;
    struct buf numbers;
};

/* Read the next record of *rest. Returns 1 for a record, 0 at the end, or ERR_PROTOCOL. */
static int picking_next(struct picking *self, struct publish *publish, struct span *rest,
                        const struct batch_limits *limits)
{
    struct span before = *rest;
    struct batch_record record;
    struct batch_summary summary;
    uint32_t at_fault;
    int more = batch_next(rest, &record);
    if (more != 1) {
        return more;
    }
    struct span own = span_make(before.data, before.size - rest->size);
    uint32_t number = self->records++;
    int error = batch_check(own, limits, &summary, &at_fault);
    const char *limit = error == ERR_TOO_LARGE ? batch_limit_exceeded(own, limits, 0) : NULL;
    LOCAL_BUF(why);
    error = error == 0 ? check_timers(publish, own, summary.has_timers, &at_fault, &why) : error;
    if (number >= limits->records_max) {
        error = ERR_TOO_LARGE;
    }
    if (error == ERR_PROTOCOL) {
        return error;
    }
    if (error != 0) {
        publish_add_exception(publish, &(struct publish_exception){
                                           .record = number, .error = error, .detail = limit});
        return 1;
    }
    memcpy(payload_data(self->picked) + self->size, own.data, own.size);
    self->size += own.size;
    self->with_id += summary.with_id;
    publish->needs_table |= summary.needs_table;
    self->kept++;
    buf_append(&self->numbers, span_make(&number, sizeof(number)));
    return 1;
}

static int publish_pick(struct publish *publish, const struct batch_limits *limits)
{
    struct span rest = publish->batch.bytes;
    if (rest.size > limits->batch_bytes_max) {
        return ERR_TOO_LARGE;
    }
    struct picking picking = {.picked = payload_new(rest.size)};
    if (picking.picked == NULL) {
        return ERR_OVERLOADED;
    }
    int more;
    do {
        more = picking_next(&picking, publish, &rest, limits);
    } while (more == 1);
    if (more != 0) {
        payload_unref(&picking.picked);
        buf_release(&picking.numbers);
        return more;
    }
    slice_release(&publish->batch);
    publish->batch =
        (struct slice){picking.picked, span_make(payload_span(picking.picked).data, picking.size)};
    publish->total = picking.records;
    publish->count = picking.kept;
    publish->with_id = picking.with_id;
    publish->picked = picking.numbers;
    return 0;
}

/* Only the Kafka gateway may lower the size of a record. Others may pass on a record that they
 * have read, so it is no error. */
static int publish_drop_sizes(struct publish *publish)
{
    if (publish->is_large) {
        return 0;
    }
    LOCAL_BUF(batch);
    record_sizes_drop(publish->batch.bytes, &batch);
    struct payload *copy = payload_copy(buf_span(&batch));
    if (copy == NULL) {
        return ERR_OVERLOADED;
    }
    slice_release(&publish->batch);
    publish->batch = (struct slice){copy, payload_span(copy)};
    return 0;
}

/* --- a packed batch: the Kafka gateway has checked its records --- */

static int publish_check_packed(struct publish *publish, const struct batch_limits *limits)
{
    struct packed_summary summary;
    if (!packed_read(publish->batch.bytes, &summary)) {
        return ERR_PROTOCOL;
    }
    publish->total = publish->count = summary.count;
    bool fits =
        max_u64(summary.plain_bytes, publish->batch.bytes.size) <= limits->batch_bytes_max &&
        summary.count <= limits->records_max;
    return fits ? 0 : ERR_TOO_LARGE;
}

static bool needs_records(const struct publish *publish)
{
    const struct stream *stream = publish->stream;
    return stream->spec.table || stream->spec.per_key != 0 || stream->spec.recompress ||
           (stream->ids != NULL && ids_spec(stream->ids)->mode == IDS_REQUIRED) ||
           publish->expect_bytes.size != 0;
}

int publish_choose_form(struct publish *publish)
{
    if (!batch_is_packed(publish->batch.bytes) || !needs_records(publish)) {
        return 0;
    }
    LOCAL_BUF(room);
    uint32_t record;
    int error = packed_slice_to_plain(&publish->batch, &room);
    if (error != 0) {
        return error == ERR_NO_MEMORY ? ERR_OVERLOADED : ERR_PROTOCOL;
    }
    LOCAL_BUF(why);
    return publish_check_batch(publish, &record, &why);
}

/* --- any batch --- */

int publish_check_batch(struct publish *publish, uint32_t *ret_record, struct buf *why)
{
    const struct logd *logd = publish->stream->logd;
    struct batch_limits limits = logd->options.limits;
    uint64_t record_bytes_max = publish->stream->record_bytes_max;
    if (publish->is_large) {
        limits = large_limits(limits, logd->options.journal.file_bytes);
    } else if (record_bytes_max != 0 && record_bytes_max < limits.record_bytes_max) {
        limits.record_bytes_max = record_bytes_max;
    }
    /* The server adds its headers to a record that it has accepted, so no limits apply. */
    if (publish->own != NULL || publish->is_relayed) {
        limits.batch_bytes_max = UINT32_MAX;
        limits.records_max = UINT32_MAX;
        limits.record_bytes_max = UINT32_MAX;
        limits.headers_max = UINT32_MAX;
        limits.header_bytes_max = UINT32_MAX;
    } else if (publish->stream->spec.table) {
        limits.key_bytes_max = KEY_READ_SIZE_MAX; /* nobody could get a longer key */
    }
    struct batch_summary summary;
    *ret_record = 0;
    if (publish->is_large && batch_is_packed(publish->batch.bytes)) {
        return publish_check_packed(publish, &limits);
    }
    int error = batch_check(publish->batch.bytes, &limits, &summary, ret_record);
    if (error == ERR_TOO_LARGE) {
        buf_append_text(why, batch_limit_exceeded(publish->batch.bytes, &limits, *ret_record));
    }
    error = error == 0
                ? check_timers(publish, publish->batch.bytes, summary.has_timers, ret_record, why)
                : error;
    if (error == 0) {
        publish->total = summary.records;
        publish->count = summary.records;
        publish->with_id = summary.with_id;
        publish->needs_table = summary.needs_table;
        /* if all records were duplicates, no entry would tell the next publish of this one */
        error = publish->chained.is_set && summary.with_id != 0 ? ERR_UNSUPPORTED : 0;
        return error == 0 && summary.has_sizes ? publish_drop_sizes(publish) : error;
    }
    if (!publish->atomic && (error == ERR_TOO_LARGE || error == ERR_BAD_REQUEST)) {
        error = publish_pick(publish, &limits);
        return error == 0 && publish->count != 0 ? publish_drop_sizes(publish) : error;
    }
    return error;
}
