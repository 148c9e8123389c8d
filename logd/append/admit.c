/* append_admit: decides whether a publish may be stored, by its conditions on keys, the limits of
 * `refuse_when_full` and the memory of tables. Judges only by committed records: a publish waits as
 * long as an entry in flight could change the result. */
#include "logd/append/private.h"

#include "common/base/causes.h"
#include "common/packed/packed.h"
#include "logd/stream/body.h"
#include "logd/keys/key_search.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"
#include "logd/timers/setting.h"

enum {
    SCAN_WAIT_US = 2000000,
    SCAN_WAIT_SHORT_US = 100000, /* if that holds up a publish that needs no scan */
    SCAN_POLL_MS = 5,
};

#define NO_KEY_MEMORY "memory.keys: logd has no memory for more records in tables"

struct admission { /* the keys of the records in flight */
    struct key_index keys;
    uint64_t first; /* the offsets that it covers */
    uint64_t end;
};

void admit_forget(struct stream *stream)
{
    if (stream->admission != NULL) {
        key_index_release(&stream->admission->keys);
        MEM_FREE(stream->admission);
    }
}

static const struct publish *publish_of(struct list *node)
{
    return LIST_ENTRY(node, struct publish, link);
}

/* Returns false if there is no memory. */
static bool index_batch(const struct stream *stream, struct key_index *index, struct span batch,
                        uint64_t offset, uint64_t per_key)
{
    struct key_record record;
    struct batch_record fields;
    LOCAL_BUF(plain);
    bool is_complete = packed_to_plain(&batch, &plain) == 0;
    while (is_complete && table_next_record(stream, &batch, &record, &fields)) {
        record.offset = offset++;
        is_complete = key_index_put(index, &record, per_key, NULL);
    }
    return is_complete;
}

/* The offset of the key's newest record in flight; 0: it has none. Only this question makes the
 * stream read the keys of its publishes. */
static uint64_t find_in_flight(struct stream *stream, struct key_hash hash)
{
    if (stream->next_proposed == stream->next_offset) {
        return 0;
    }
    if (stream->admission == NULL) {
        stream->admission = MEM_NEW(struct admission);
    }
    struct admission *self = stream->admission;
    struct list *node = &stream->publishes;
    while (node->previous != &stream->publishes && publish_of(node->previous)->base >= self->end) {
        node = node->previous;
    }
    for (; node != &stream->publishes; node = node->next) {
        const struct publish *publish = publish_of(node);
        if (!index_batch(stream, &self->keys, publish->batch.bytes, publish->base, 1)) {
            admit_forget(stream);
            return stream->next_proposed - 1;
        }
    }
    key_index_remove(&self->keys, self->first, stream->next_offset - 1);
    self->first = stream->next_offset;
    self->end = stream->next_proposed;
    const struct key_record *record = key_index_newest(&self->keys, hash);
    return record != NULL ? record->offset : 0;
}

/* In the rest of this file, ERR_AGAIN means that the publish waits for an entry in flight, and
 * ERR_OVERLOADED that it waits for a scan. */

/* --- conditions --- */

bool expect_is_by_key(const struct expect_view *expect)
{
    return expect->what_case == EXPECT__KEY_OFFSET || expect->key_offsets.count != 0 ||
           expect->new_key;
}

/* Set the offset and is_tombstone of the key's newest record, if it has one. */
static int find_in_table(struct stream *stream, struct key_record *newest,
                         struct range *ret_damaged)
{
    const struct key_index *index;
    int error = table_get(stream, &index);
    const struct key_record *record = error == 0 ? key_index_newest(index, newest->hash) : NULL;
    if (record != NULL) {
        *newest = *record;
    }
    return error == 0 && table_find_damage(stream, 0, ret_damaged) ? ERR_CORRUPT : error;
}

/* The same for another stream, which must read the record to recognise a tombstone. */
static int find_in_stream(struct stream *stream, struct span key, bool needs_kind,
                          struct key_record *newest, struct range *ret_damaged)
{
    struct stream_page page;
    struct batch_record record;
    int error = key_search_newest(stream, key, 0, &newest->offset, ret_damaged);
    if (newest->offset == 0 || !needs_kind) {
        return error;
    }
    error = single_read(stream, newest->offset, &page, &ret_damaged->last);
    if (error == 0) {
        struct span rest = page.batch.bytes;
        newest->is_tombstone = batch_next(&rest, &record) == 1 && record.is_null;
        stream_page_release(&page);
    }
    ret_damaged->first = newest->offset;
    return error == ERR_AGAIN ? ERR_OVERLOADED : error;
}

/* `error` and `damaged` come from the search for `newest`. */
static int judge(const struct stream *stream, int error, struct range damaged,
                 struct key_record newest, uint64_t expected, struct answer_error *refusal)
{
    if (error == ERR_CORRUPT) {
        refusal->detail = "a damaged record may have this key";
        refusal->range_first = damaged.first;
        refusal->range_last = damaged.last;
    } else if (error == ERR_QUOTA && !stream->spec.table) {
        refusal->detail = KEYS_LACK_ROOM;
    }
    if (error != 0 || expected == newest.offset || (expected == 0 && newest.is_tombstone)) {
        return error;
    }
    refusal->has_key_offset = true;
    refusal->key_offset = newest.offset;
    refusal->next_offset = stream->next_offset;
    return ERR_WRONG_OFFSET;
}

static int check_key(struct publish *publish, struct span key, uint64_t expected,
                     struct answer_error *refusal)
{
    struct stream *stream = publish->stream;
    struct key_record newest = {.hash = table_hash(stream, key)};
    struct range damaged = {0};
    if (key.size == 0) {
        refusal->detail = "expect.key_offset needs a key";
        return ERR_BAD_REQUEST;
    }
    publish->held_for = find_in_flight(stream, newest.hash);
    if (publish->held_for != 0) {
        return ERR_AGAIN;
    }
    int error = stream->spec.table ? find_in_table(stream, &newest, &damaged)
                                   : find_in_stream(stream, key, expected == 0, &newest, &damaged);
    return judge(stream, error, damaged, newest, expected, refusal);
}

static int check_filter(struct publish *publish, struct answer_error *refusal)
{
    struct key_record newest = {0};
    struct range damaged = {0};
    int error = newest_find(publish, &newest.offset, &damaged);
    return judge(publish->stream, error, damaged, newest, publish->expect.key_offset, refusal);
}

static bool is_removing(const struct stream *stream)
{
    return removal_is_in_flight(stream) || stream->trim_index > stream->applied_index;
}

static int check_conditions(struct publish *publish, struct answer_error *refusal)
{
    const struct stream *stream = publish->stream;
    struct expect_view expect = publish->expect;
    struct span rest = publish->batch.bytes;
    struct span key = expect.key;
    int error = 0;
    if (is_removing(stream)) {
        return ERR_AGAIN;
    }
    if (stream->txns.hidden_from != 0) {
        refusal->detail = "an open Kafka transaction may change the key";
        return ERR_OVERLOADED; /* the wait must be short: its batches may be behind this one */
    }
    if (expect.key_offsets.count == 0) {
        if (expect.has_filter) {
            return check_filter(publish, refusal);
        }
        if (!expect.has_key) {
            (void) batch_next_key(&rest, &key); /* the batch was checked */
        }
        return expect.what_case == EXPECT__KEY_OFFSET
                   ? check_key(publish, key, expect.key_offset, refusal)
                   : 0;
    }
    if (expect.key_offsets.count != publish->total || !publish->atomic || expect.what_case != 0) {
        refusal->detail = "expect.key_offsets needs an atomic publish, one offset for each record, "
                          "and no other condition";
        return ERR_BAD_REQUEST;
    }
    size_t left;
    const struct publish_exception *duplicate = publish_exceptions(publish, &left);
    uint64_t expected;
    for (uint32_t i = 0; error == 0 && view_next_number(&expect.key_offsets, &expected); i++) {
        (void) batch_next_key(&rest, &key); /* the batch was checked */
        if (left != 0 && duplicate->record == i) {
            duplicate++;
            left--;
        } else {
            error = check_key(publish, key, expected, refusal);
            refusal->has_record = error != 0;
            refusal->record = i;
        }
    }
    return error;
}

static bool has_room_for_value(struct stream *stream, struct span key)
{
    struct key_record newest = {.hash = table_hash(stream, key)};
    struct range damaged;
    return stream->spec.table && find_in_table(stream, &newest, &damaged) == 0 &&
           newest.count < stream->spec.per_key;
}

static int check_further(struct publish *publish, struct answer_error *refusal)
{
    const struct stream *stream = publish->stream;
    struct span rest = publish->batch.bytes;
    struct span key = {0};
    if (!publish_check_further(publish)) {
        bool is_settled = stream->next_proposed == stream->next_offset;
        publish->held_for = is_settled ? 0 : stream->next_proposed - 1;
        return is_settled ? ERR_WRONG_OFFSET : ERR_AGAIN;
    }
    if (!publish->expect.new_key) {
        return 0;
    }
    (void) batch_next_key(&rest, &key); /* the batch was checked */
    int error = check_key(publish, key, 0, refusal);
    if (error == ERR_WRONG_OFFSET && has_room_for_value(publish->stream, key)) {
        *refusal = (struct answer_error){0};
        return 0;
    }
    if (error == ERR_WRONG_OFFSET) {
        refusal->detail = "expect.new_key: the key has no room for another value";
        return ERR_QUOTA;
    }
    return error;
}

/* --- timers --- */

/* Wait until nothing in flight can change the timers of these names. */
static int await_timers(struct publish *publish, struct span batch)
{
    struct stream *stream = publish->stream;
    if (is_removing(stream)) {
        return ERR_AGAIN;
    }
    for (struct span name; publish->held_for == 0 && batch_next_key(&batch, &name) == 1;) {
        publish->held_for = find_in_flight(stream, table_hash(stream, name));
    }
    return publish->held_for != 0 ? ERR_AGAIN : 0;
}

static int set_timers(struct publish *publish, const struct slice *batch,
                      struct timers_setting setting, struct answer_error *refusal)
{
    buf_reset(&publish->told);
    buf_reset(setting.batch);
    (void) buf_reserve(setting.batch, batch->bytes.size + batch->bytes.size / 4); /* to grow once */
    int error = setting.looks ? await_timers(publish, batch->bytes) : 0;
    return error == 0 ? timers_set(publish->stream, batch->bytes, &setting, &refusal->detail)
                      : error;
}

static int refuse_at_quota(struct answer_error *refusal)
{
    refusal->detail = "the namespace stores as many bytes as its quota allows";
    return ERR_QUOTA;
}

static int admit_timers(struct publish *publish, struct screening *screening,
                        struct answer_error *refusal)
{
    LOCAL_BUF(stored);
    struct slice *batch = &screening->batch;
    struct timers_tally tally;
    bool tells = publish->sent.owner != NULL;
    struct timers_setting setting = {.cancels = publish->expect.cancels_timer,
                                     .lacks_room = publish->is_at_quota ||
                                                   replica_is_full(publish->stream->replica),
                                     /* IDs, sequences and `told` rely on the number of records. */
                                     .may_skip = !tells && publish->with_id == 0 &&
                                                 publish->own == NULL && !publish->chained.is_set,
                                     .tally = &tally,
                                     .batch = &stored,
                                     .told = tells ? &publish->told : NULL};
    setting.looks = setting.cancels || tells || (setting.lacks_room && !publish->deletes);
    int error = set_timers(publish, batch, setting, refusal);
    if (error == ERR_INCOMPLETE) {
        setting.looks = true;
        error = set_timers(publish, batch, setting, refusal);
    }
    if (error != 0) {
        return error;
    }
    publish->is_unchanged = setting.lacks_room && tally.unchanged == screening->count;
    if (publish->is_at_quota && !publish->is_unchanged) {
        return refuse_at_quota(refusal);
    }
    screening->count -= tally.skipped;
    if (screening->count == 0) {
        return 0;
    }
    struct payload *copy = payload_copy(buf_span(&stored));
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    slice_release(batch);
    *batch = (struct slice){copy, payload_span(copy)};
    return 0;
}

/* --- limits --- */

/* In a table, only live records count (key_index.h). Subtract those that the batch displaces. */
static int measure_growth(struct publish *publish, const struct key_index *index, struct span batch)
{
    struct stream *stream = publish->stream;
    uint64_t per_key = stream->spec.per_key != 0 ? stream->spec.per_key : UINT64_MAX;
    struct key_index own __attribute__((cleanup(key_index_release))) = {0};
    struct growth freed = {0};
    struct growth added = {0};
    uint64_t displaced = 0;
    if (!index_batch(stream, &own, batch, 1, per_key)) {
        return ERR_NO_MEMORY;
    }
    for (const struct key_record *record = key_index_at(&own, 0); record != NULL;
         record = key_index_next(&own, record)) {
        const struct key_record *newest = key_index_newest(index, record->hash);
        bool repeats =
            newest != NULL && newest->is_tombstone && !newest->is_dead && !record->replaces;
        if (!record->is_dead || repeats) {
            added.records++;
            added.bytes += record->size;
        }
        if (!record->is_newest) {
            continue;
        }
        publish->held_for = find_in_flight(stream, record->hash);
        if (publish->held_for != 0) {
            return ERR_AGAIN;
        }
        const struct key_record *old = key_index_from(index, record->hash, 0);
        uint64_t count = newest != NULL ? newest->count : 0;
        uint64_t stay =
            key_index_from(&own, record->hash, 0)->replaces ? 0 : per_key - record->count;
        for (; old != NULL && count > stay; count--, old = key_index_newer(index, old)) {
            displaced++;
            freed.records += !old->is_dead;
            freed.bytes += old->is_dead ? 0 : old->size;
        }
    }
    publish->growth.records = added.records - min_u64(added.records, freed.records);
    publish->growth.bytes = added.bytes - min_u64(added.bytes, freed.bytes);
    return own.kept <= displaced || table_has_room_for_dead(stream, own.kept - displaced)
               ? 0
               : ERR_QUOTA;
}

/* The limit that the publish would exceed, together with those in flight; NULL: none. */
static const char *find_limit(const struct publish *publish, struct growth kept)
{
    const struct stream *stream = publish->stream;
    const struct stream_settings *spec = &stream->spec;
    /* Outputs cannot be divided, so they need room only for their beginning. */
    struct growth more = publish->forwarded.index != 0 ? (struct growth){1, 1} : publish->growth;
    if (!list_is_empty(&stream->publishes)) {
        const struct publish *first = publish_of(stream->publishes.next);
        const struct publish *last = publish_of(stream->publishes.previous);
        more.records += last->grown.records - first->grown.records + first->growth.records;
        more.bytes += last->grown.bytes - first->grown.bytes + first->growth.bytes;
    }
    if (spec->refuse_when_full && spec->max_records != 0 && publish->growth.records != 0 &&
        kept.records + more.records > spec->max_records) {
        return PHRASE_FULL_OF_RECORDS ": the stream is full";
    }
    if (spec->refuse_when_full && spec->max_bytes != 0 && publish->growth.bytes != 0 &&
        kept.bytes + more.bytes > spec->max_bytes) {
        return PHRASE_FULL_OF_BYTES ": the stream is full";
    }
    return publish->growth.records != 0 && !table_has_room(stream, more.records) ? NO_KEY_MEMORY
                                                                                 : NULL;
}

static bool has_limits(const struct stream *stream)
{
    return stream->spec.refuse_when_full &&
           (stream->spec.max_records != 0 || stream->spec.max_bytes != 0);
}

static uint64_t or_unlimited(uint64_t limit)
{
    return limit != 0 ? limit : UINT64_MAX;
}

static int check_limits(struct publish *publish, struct span batch, struct answer_error *refusal)
{
    struct stream *stream = publish->stream;
    const struct key_index *index = NULL;
    int error = stream->spec.table ? table_get(stream, &index) : 0;
    if (error != 0) {
        return error == ERR_OVERLOADED && !has_limits(stream) ? 0 : error;
    }
    if (stream->spec.remove_acked && stream->groups != NULL) { /* a new leader may find some */
        (void) stream->logd->listeners->finished_remove(stream->groups); /* or they count */
    }
    bool has_max_bytes = stream->spec.refuse_when_full && stream->spec.max_bytes != 0;
    struct growth kept = {index != NULL ? index->live.records : removal_kept(stream, 0, UINT64_MAX),
                          size_at_most(stream)};
    if (find_limit(publish, kept) == NULL) {
        return 0;
    }
    if (publish->deletes && index == NULL &&
        kept.records / 2 < or_unlimited(stream->spec.max_records) &&
        kept.bytes / 2 < or_unlimited(stream->spec.max_bytes)) {
        publish->is_needed = true; /* a compacted stream has room for a tombstone of each value */
        return 0;
    }
    if (index != NULL) {
        error = measure_growth(publish, index, batch);
    } else if (has_max_bytes && !size_count(stream, &kept.bytes)) {
        refusal->detail = "the stream's bytes are being counted";
        return ERR_OVERLOADED;
    }
    refusal->detail = error == 0 ? find_limit(publish, kept) : NULL;
    if (refusal->detail != NULL && stream->next_proposed != stream->next_offset) {
        publish->held_for = stream->next_proposed - 1; /* their growth may be smaller */
        return ERR_AGAIN;
    }
    return refusal->detail != NULL ? ERR_QUOTA : error;
}

/* Like find_limit, for a queue with this load. */
static const char *find_queue_limit(const struct publish *publish, struct queue_load load)
{
    const struct stream_settings *spec = &publish->stream->spec;
    struct growth waiting = {load.messages, load.bytes};
    /* Waiting dead letters hold back only clients. If they held back the relay, two queues that
     * send their dead letters to each other could stay empty and refuse them for ever. */
    if (!publish->is_relayed) {
        waiting.records += load.letters;
        waiting.bytes += load.letter_bytes;
    }
    if (spec->max_bytes == 1 && spec->ready_bytes_below == 1) {
        waiting.bytes++; /* this max_bytes stands for 0 bytes */
    }
    return find_limit(publish, waiting);
}

/* A queue's limits count only the messages that wait, and only their bodies. */
static int check_queue_limits(struct publish *publish, struct answer_error *refusal)
{
    struct stream *stream = publish->stream;
    const struct stream_settings *spec = &stream->spec;
    if (spec->max_records == 1 && spec->max_bytes == 1 && spec->ready_bytes_below == 0) {
        refusal->detail = PHRASE_FULL_OF_RECORDS ": the stream is full"; /* AMQP's length 0 */
        return publish->growth.records != 0 ? ERR_QUOTA : 0;
    }
    struct queue_load load = stream->logd->listeners->queue_load(stream->groups, false);
    const char *limit = find_queue_limit(publish, load);
    if (limit != NULL && cause_is(CAUSE_FULL_OF_BYTES, span_of(limit))) {
        load = stream->logd->listeners->queue_load(stream->groups, true);
        limit = find_queue_limit(publish, load);
    }
    if (limit == NULL) {
        return 0;
    }
    if (stream->next_proposed != stream->next_offset) {
        publish->held_for = stream->next_proposed - 1; /* a consumer may take them at once */
        return ERR_AGAIN;
    }
    refusal->detail = load.may_fall ? "the queue's length is not certain yet" : limit;
    return load.may_fall ? ERR_OVERLOADED : ERR_QUOTA;
}

/* What the batch counts for max_bytes. */
static uint64_t bytes_for_limit(const struct stream *stream, struct span batch)
{
    LOCAL_BUF(plain);
    uint64_t bytes = 0;
    if (!has_limits(stream) || stream->spec.max_bytes == 0) {
        return 0;
    }
    if (!stream->spec.queue || packed_to_plain(&batch, &plain) != 0) {
        return batch_measure(batch).size;
    }
    for (struct batch_record record; batch_next(&batch, &record) == 1;) {
        bytes += record.payload.size;
    }
    return bytes;
}

/* A stream that is closing has no consumers that could make room, and its freeze waits for the
 * outputs. */
static bool heeds_limits(const struct publish *publish)
{
    const struct stream_settings *spec = &publish->stream->spec;
    return publish->forwarded.index == 0 ||
           ((publish->heeds_limits || spec->is_timers) && spec->frozen == 0);
}

/* --- the decision --- */

/* Do settings that are not applied yet concern the publish? */
static bool waits_for_settings(const struct publish *publish)
{
    const struct stream *stream = publish->stream;
    if (stream->wanted.size == 0) {
        return false;
    }
    struct stream_spec_view wanted =
        stream_spec_view(entry_config_view(buf_span(&stream->wanted)).spec);
    return publish->needs_table || stream->spec.table || wanted.table || has_limits(stream) ||
           wanted.refuse_when_full;
}

static bool may_wait_for_scan(const struct publish *publish)
{
    const struct stream *stream = publish->stream;
    bool holds_others = !has_limits(stream) && !list_is_empty(&stream->held) &&
                        !expect_is_by_key(&publish_of(stream->held.previous)->expect);
    return loop_now_us(stream->logd->loop) - publish->arrived_us <
           (holds_others ? SCAN_WAIT_SHORT_US : SCAN_WAIT_US);
}

/* A queue takes `ttl_ms`, too. */
static bool lacks_table(const struct publish *publish, struct span batch)
{
    const struct stream_settings *spec = &publish->stream->spec;
    if (!publish->needs_table || spec->table || publish->own != NULL) {
        return false;
    }
    for (struct batch_record record; spec->queue && batch_next(&batch, &record) == 1;) {
        if (record.replaces) {
            return true;
        }
    }
    return !spec->queue;
}

int publish_admit(struct append *self, struct publish *publish, struct screening *screening,
                  struct answer_error *refusal)
{
    const struct stream *stream = publish->stream;
    publish->held_for = 0;
    publish->growth =
        (struct growth){screening->count, bytes_for_limit(stream, screening->batch.bytes)};
    if (waits_for_settings(publish) || table_holds_publishes(stream)) {
        return ERR_AGAIN;
    }
    if (publish->is_at_quota && !stream->spec.is_timers) {
        return refuse_at_quota(refusal);
    }
    if (lacks_table(publish, screening->batch.bytes)) {
        refusal->detail = "replaces and ttl_ms need a stream with the setting `table`";
        return ERR_BAD_REQUEST;
    }
    int error = stream->spec.queue ? self->logd->listeners->queue_end_error(stream->groups) : 0;
    if (error != 0) {
        return error;
    }
    error = producer_txns_admit(stream, &publish->origin, publish->is_transactional,
                                buf_span(&publish->transaction_id));
    if (error != 0) {
        refusal->detail = "the batch does not belong to the producer's open transaction";
        return error;
    }
    /* As in a publish, the condition of an output does not apply if all records are duplicates. */
    error = expect_is_by_key(&publish->expect) && screening->count != 0
                ? check_conditions(publish, refusal)
                : 0;
    error = error == 0 && publish->expect_bytes.size != 0 ? check_further(publish, refusal) : error;
    if (error == 0 && (stream->spec.table || has_limits(stream)) && heeds_limits(publish)) {
        error = stream->spec.queue ? check_queue_limits(publish, refusal)
                                   : check_limits(publish, screening->batch.bytes, refusal);
    }
    if (error == 0 && stream->spec.is_timers && screening->count != 0) {
        error = admit_timers(publish, screening, refusal);
    }
    if (error == ERR_OVERLOADED && may_wait_for_scan(publish)) {
        loop_timer_ensure(self->logd->loop, &self->retry_timer, SCAN_POLL_MS);
        return ERR_AGAIN;
    }
    if (refusal->detail == NULL) {
        refusal->detail = error == ERR_OVERLOADED ? TABLE_IS_SCANNING
                          : error == ERR_QUOTA    ? NO_KEY_MEMORY
                                                  : NULL;
    }
    return error;
}
