/* outcomes: see the header. Must never fence a producer of this site, nor bring a commit whose
 * records are not all here. */
#include "copier/outcomes.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_txn.h"
#include "common/run/log.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

enum { ROWS_MAX = 1000, ROWS_BYTES = 256 << 10, PRODUCERS_MAX = 256, FAILURES_QUIET = 20 };
enum { RETRY_US_MAX = 60000000 };

#define NEEDS_RIGHT                                                                                \
    "At the source, give the mirror's user the rule 'allow sub stream:" KAFKA_TXN_TABLE "'"
#define WARNING                                                                                    \
    "the outcomes of Kafka's transactions are not copied. If an exactly-once Flink job has "       \
    "written to these streams, it cannot resume here yet. " NEEDS_RIGHT                            \
    ". Keep the source's streams frozen, and repeat `mirror promote` until this warning is gone"

/* What the lists of one turn say. */
struct turn {
    struct rg_client *source;
    struct rg_client *home;
    struct span source_list;
    struct span source_table; /* the IDs of the tables; empty: there is none */
    struct span home_table;
    struct hash *equal;   /* the IDs of the source's frozen streams whose records are all here */
    struct hash *unequal; /* those of its other streams */
    uint64_t goal;
    bool has_copy;   /* an equal stream may be about to be promoted */
    bool was_denied; /* the mirror has a stored warning */
    bool is_unsure;  /* the source of a frozen copy has no leader */
};

static void turn_compare(struct turn *self, struct span mirror, const struct list_item_view *home,
                         const struct list_item_view *source)
{
    struct copy_info_view info = copy_info_view(home->copy);
    bool is_copy = span_equal(home->copy_of, mirror);
    bool is_final = is_copy ? info.frozen != 0 : info.has_fork && span_equal(info.mirror, mirror);
    bool is_equal = is_final && source->frozen != 0 &&
                    source->next_offset == (is_copy ? home->next_offset : info.fork);
    is_equal |= is_final && !is_copy && source->copy_of.size != 0; /* it now copies ours */
    (void) hash_put(is_equal ? self->equal : self->unequal, source->stream_id, self);
    self->goal += is_equal ? hash_bytes(source->stream_id, source->version) : 0;
    self->has_copy |= is_copy && is_equal;
    self->is_unsure |= is_copy && is_final && !source->has_next_offset;
}

static void turn_begin(struct turn *self, const struct mirror *mirror, struct span home_list)
{
    struct view_list items = list_ok_view(home_list).items;
    struct span *all = mem_new_array(items.count + 1, sizeof(*all));
    struct hash *by_name = hash_new();
    *self = (struct turn){.home = mirror->home, .equal = hash_new(), .unequal = hash_new()};
    self->source = mirror->type->listed(mirror->source, &self->source_list);
    for (struct span *each = all; view_next_bytes(&items, each); each++) {
        struct list_item_view item = list_item_view(*each);
        (void) hash_put(by_name, item.name, each); /* names are unique */
        self->was_denied |= span_equal(mirror_name(item.name), mirror->name) &&
                            copy_info_view(item.copy).warning.size != 0;
    }
    VIEW_EACH (list_item, item, list_ok_view(self->source_list).items) {
        const struct span *found = hash_get(by_name, item.name);
        struct list_item_view home = list_item_view(found != NULL ? *found : span_of(""));
        turn_compare(self, mirror->name, &home, &item);
        if (span_is(item.name, KAFKA_TXN_TABLE)) {
            self->source_table = item.stream_id;
            self->home_table = home.stream_id;
            self->goal += hash_bytes(item.stream_id, 0);
        }
    }
    hash_destroy(&by_name);
    mem_free(all);
}

/* --- one row --- */

/* Are all records of the streams with these IDs here? A stream that is not listed was deleted.
 * A row of format 4 names no streams. */
static bool has_all_records(const struct turn *self, struct span ids)
{
    bool has_one = ids.size == 0;
    for (size_t at = 0; at + sizeof(struct uuid) <= ids.size; at += sizeof(struct uuid)) {
        struct span id = span_make(ids.data + at, sizeof(struct uuid));
        if (hash_get(self->unequal, id) != NULL) {
            return false;
        }
        has_one |= hash_get(self->equal, id) != NULL;
    }
    return has_one;
}

static bool is_wanted(const struct turn *self, const struct kafka_txn_view *row)
{
    bool is_ours = kafka_txn_is_copy(row) && span_equal(row->copied_from, self->home_table);
    return row->producer != 0 && row->state != KAFKA_TXN(OPEN) && !is_ours &&
           span_equal(row->table_id, self->source_table) &&
           (row->state != KAFKA_TXN(COMMIT) ||
            has_all_records(self, row->streams.size != 0 ? row->streams : row->last_streams));
}

/* Change our row, which is at this offset. Returns false if it stays as it is. */
static bool merge(const struct turn *self, struct kafka_txn_view *ours, uint64_t offset,
                  const struct kafka_txn_view *theirs)
{
    uint64_t version = kafka_txn_version(theirs);
    bool is_none = ours->producer == 0 || !span_equal(ours->table_id, self->home_table);
    bool is_same = !is_none && ours->producer == theirs->producer;
    if (is_same && (ours->epoch > theirs->epoch || kafka_txn_version(ours) == version)) {
        return false;
    }
    if (kafka_txn_is_finished(ours) &&
        (is_none || theirs->copied_version == kafka_txn_version(ours) ||
         (kafka_txn_is_copy(ours) && span_equal(ours->copied_from, self->source_table)))) {
        *ours = (struct kafka_txn_view){.id = theirs->id,
                                        .producer = theirs->producer,
                                        .epoch = theirs->epoch,
                                        .state = theirs->state,
                                        .number = offset + 1,
                                        .timeout_ms = theirs->timeout_ms,
                                        .began_ms = theirs->began_ms,
                                        .changed_ms = theirs->changed_ms,
                                        .table_id = self->home_table,
                                        .copied_from = self->source_table,
                                        .copied_version = version};
        return true;
    }
    bool is_known = ours->guest_producer == theirs->producer &&
                    ours->guest_epoch == theirs->epoch && ours->guest_state == theirs->state;
    ours->guest_producer = theirs->producer;
    ours->guest_epoch = theirs->epoch;
    ours->guest_state = theirs->state;
    ours->changed_ms = max_u64(ours->changed_ms, theirs->changed_ms);
    return !is_known && !(is_same && ours->epoch == theirs->epoch);
}

/* --- a page of rows --- */

struct rows {
    size_t count;
    struct batch_record theirs[ROWS_MAX];
    struct buf ours[ROWS_MAX]; /* each a ReadOk; empty: we hope that there is no row */
};

static int rows_read_ours(const struct turn *self, struct rows *rows, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        buf_reset(&rows->ours[i]);
        VIEW_WRITE(&rows->ours[i], read, .stream = span_of(KAFKA_TXN_TABLE),
                   .stream_id = self->home_table, .key = rows->theirs[i].key, .last_per_key = true,
                   .takes_skips = true);
    }
    return site_ask_all(self->home, RAILGUN__FRAME__BODY_READ, rows->ours + first, end - first);
}

/* Publish the changes of the rows from `first` to before `end`, unless one of them has changed. */
static int rows_write(const struct turn *self, const struct rows *rows, size_t first, size_t end)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(offsets);
    LOCAL_BUF(expect);
    LOCAL_BUF(body);
    for (size_t i = first; i < end; i++) {
        struct read_ok_view found = read_ok_view(buf_span(&rows->ours[i]));
        struct batch_record record = {0};
        uint64_t offset = batch_next(&found.batch, &record) == 1 ? found.base_offset : 0;
        struct kafka_txn_view ours = kafka_txn_view(record.payload);
        struct kafka_txn_view theirs = kafka_txn_view(rows->theirs[i].payload);
        if (merge(self, &ours, offset, &theirs)) {
            LOCAL_BUF(row);
            uint8_t *room = buf_reserve(&offsets, PB_VARINT_SIZE_MAX);
            buf_advance(&offsets, (size_t) (pb_put_varint(room, offset) - room));
            batch_append(&batch, kafka_txn_view_write(&row, &ours), span_of(""),
                         rows->theirs[i].key, span_of(""));
        }
    }
    pb_append_bytes(&expect, EXPECT__KEY_OFFSETS, buf_span(&offsets));
    VIEW_WRITE(&body, publish, .stream = span_of(KAFKA_TXN_TABLE), .stream_id = self->home_table,
               .batch = buf_span(&batch), .expect = buf_span(&expect), .atomic = true);
    return batch.size != 0 ? SITE_ASK(self->home, PUBLISH, &body) : 0;
}

/* Busy producers of this site would spoil every large batch, so a refused one is halved. */
static int rows_store(const struct turn *self, struct rows *rows)
{
    size_t most = rows->count;
    int result = rows_write(self, rows, 0, most);
    if (result != ERR_WRONG_OFFSET) {
        return result;
    }
    for (size_t first = 0; first < rows->count;) {
        size_t end = min_u64(first + most, rows->count);
        result = rows_read_ours(self, rows, first, end);
        result = result == 0 ? rows_write(self, rows, first, end) : result;
        if (result != 0 && (result != ERR_WRONG_OFFSET || most == 1)) {
            return result;
        }
        first = result == 0 ? end : first;
        most = result == 0 ? min_u64(2 * most, ROWS_MAX) : most / 2;
    }
    return 0;
}

static int copy_rows(const struct turn *self, uint64_t *next)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = span_of(KAFKA_TXN_TABLE), .stream_id = self->source_table,
               .last_per_key = true, .takes_skips = true, .max_records = ROWS_MAX,
               .max_bytes = ROWS_BYTES,
               WITH_MESSAGE(start, start, .offset = *next,
                            .at = *next != 0 ? RAILGUN__START__AT__AT_OFFSET
                                             : RAILGUN__START__AT__AT_FIRST));
    int result = SITE_ASK(self->source, READ, &body);
    if (result != 0) {
        *next = result == ERR_OUT_OF_RANGE ? 0 : *next;
        return result;
    }
    struct read_ok_view page = read_ok_view(buf_span(&body));
    struct rows *rows = MEM_NEW(struct rows);
    while (rows->count < ROWS_MAX && batch_next(&page.batch, &rows->theirs[rows->count]) == 1) {
        struct kafka_txn_view row = kafka_txn_view(rows->theirs[rows->count].payload);
        rows->count += is_wanted(self, &row);
    }
    result = rows_store(self, rows);
    for (size_t i = 0; i < rows->count; i++) {
        buf_release(&rows->ours[i]);
    }
    mem_free(rows);
    if (result == 0) {
        *next = page.next_offset < page.end_offset ? page.next_offset : UINT64_MAX;
    }
    return result;
}

/* --- the pass --- */

/* If its topic has no producers, a Flink job that resumes aborts the transactions of others. */
static int copy_producers(const struct turn *self, struct span stream)
{
    struct buf ends[PRODUCERS_MAX] = {0};
    size_t count = 0;
    LOCAL_BUF(body);
    VIEW_WRITE(&body, transact, .stream = stream, .op = RAILGUN__TRANSACT__OP__LIST);
    int result = SITE_ASK(self->source, TRANSACT, &body);
    if (result != 0) {
        return result == ERR_DENIED ? 0 : result;
    }
    VIEW_EACH (producer_info, each, transact_ok_view(buf_span(&body)).producers) {
        if (each.ended && count < PRODUCERS_MAX) {
            VIEW_WRITE(&ends[count], transact, .stream = stream,
                       .op = RAILGUN__TRANSACT__OP__COMMIT,
                       WITH_MESSAGE(transaction, transaction, .producer = each.producer,
                                    .epoch = each.epoch, .number = KAFKA_TXN_ELSEWHERE));
            count++;
        }
    }
    result = site_ask_all(self->home, RAILGUN__FRAME__BODY_TRANSACT, ends, count);
    for (size_t i = 0; i < count; i++) {
        buf_release(&ends[i]);
    }
    return result;
}

/* Returns ERR_AGAIN if the pass needs another turn. */
static int go_on(struct outcomes *self, const struct turn *turn, uint64_t until_us)
{
    int result = 0;
    size_t index = 0;
    if (turn->home_table.size == 0) {
        LOCAL_BUF(body);
        kafka_txn_put_ensure(&body);
        result = SITE_ASK(turn->home, ENSURE, &body);
        return result != 0 ? result : ERR_AGAIN;
    }
    while (result == 0 && self->next != UINT64_MAX) {
        result = client_now_us() < until_us ? copy_rows(turn, &self->next) : ERR_AGAIN;
    }
    VIEW_EACH (list_item, item, list_ok_view(turn->source_list).items) {
        if (result == 0 && hash_get(turn->equal, item.stream_id) != NULL && index++ == self->told) {
            result = client_now_us() < until_us ? copy_producers(turn, item.name) : ERR_AGAIN;
            self->told += result == 0;
        }
    }
    return result;
}

/* A table that is not listed may be hidden from the mirror's user. */
static int check_right(const struct turn *turn)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = span_of(KAFKA_TXN_TABLE), .key = span_of(KAFKA_TXN_SETTLED),
               .last_per_key = true, .takes_skips = true);
    int result = SITE_ASK(turn->source, READ, &body);
    return result == ERR_NOT_FOUND || result == ERR_STREAM_DELETED ? 0 : result;
}

/* Like go_on, but a denial only leaves a warning. Each denial is audited, so retries get rarer. */
static int try_pass(struct outcomes *self, const struct turn *turn, uint64_t until_us)
{
    bool is_listed = turn->source_table.size != 0;
    int refusal = check_right(turn);
    int result = refusal == 0 && is_listed ? go_on(self, turn, until_us) : refusal;
    if (refusal != ERR_DENIED) {
        self->is_over = result == 0;
        self->warning = result == 0 ? "" : self->warning;
        return result;
    }
    uint64_t now_us = client_now_us();
    self->warning = WARNING;
    if (self->denied_us == 0) {
        self->denied_us = now_us;
        log_warn("the outcomes of Kafka's transactions are not copied",
                 "remedy=\"%s\" action=\"the switch goes on\"", NEEDS_RIGHT);
    }
    self->retry_us = now_us + min_u64((now_us - self->denied_us) / 4, RETRY_US_MAX);
    self->is_over = !is_listed; /* the goal changes when it is */
    return 0;
}

bool outcomes_turn(struct outcomes *self, const struct mirror *mirror, struct span home_list,
                   uint64_t until_us, struct buf *why)
{
    struct turn turn;
    int result = 0;
    turn_begin(&turn, mirror, home_list);
    if (self->goal != turn.goal) {
        *self = (struct outcomes){.goal = turn.goal};
    }
    bool is_due = turn.has_copy || (turn.was_denied && hash_count(turn.equal) != 0);
    if (turn.source_table.size != 0 && turn.is_unsure) {
        result = error_note(ERR_NO_QUORUM, "a frozen stream has no leader at the source");
    } else if (is_due && !self->is_over && client_now_us() >= self->retry_us) {
        result = try_pass(self, &turn, until_us);
    }
    hash_destroy(&turn.equal);
    hash_destroy(&turn.unequal);
    self->failures = result != 0 && result != ERR_AGAIN ? self->failures + 1 : 0;
    if (self->failures > FAILURES_QUIET) {
        buf_reset(why);
        buf_printf(why, MIRROR_LACKS_OUTCOMES ": %s", rg_last_error(NULL));
    } else if (result != 0 && why->size != 0) {
        buf_set(why, span_of(MIRROR_LACKS_OUTCOMES));
    }
    return result == 0;
}
