/* fake: the linker uses these definitions instead of those in the libraries. */
#include "tests/unit/logd/consumers/fake.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/run/loop.h"
#include "common/run/metrics.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/answer.h"
#include "logd/base/kinds.h"
#include "logd/stream/lead.h"
#include "logd/stream/producer_txns.h"
#include "logd/stream/removal.h"
#include "logd/consumers/finished.h"
#include "logd/stream/repeats.h"
#include "logd/stream/table.h"
#include "logd/txn/outputs.h"
#include "logd/handlers.h"
#include "logd/readers/info.h"
#include "logd/stream/retention.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/read_index.h"
#include "logd/txn/txn.h"
#include "tests/lib/test.h"

struct fake fake;

/* --- repeats: no request has a stamp here; tests/unit/logd/lead tests those that have --- */

void repeats_close(struct logd *logd, uint64_t ticket)
{
    (void) logd, (void) ticket;
}

int repeats_check(struct stream *stream, uint64_t ticket, uint64_t object)
{
    (void) stream, (void) ticket, (void) object;
    return 0;
}

struct span repeats_describe(const struct stream *stream, uint64_t ticket, struct span reply,
                             struct buf *out)
{
    (void) stream, (void) ticket, (void) reply;
    return buf_span(out);
}

/* --- outputs: this stream has no outbox; tests/unit/logd/lead tests real ones --- */

uint64_t outputs_turn(struct groups *groups, uint64_t now_ms)
{
    (void) groups;
    (void) now_ms;
    return UINT64_MAX;
}

void outputs_hold_group(struct groups *groups, struct hosted *hosted)
{
    (void) groups;
    (void) hosted;
}

/* --- this stream has no remove_acked; tests/unit/logd/lead tests that --- */

void finished_reset(struct groups *self)
{
    (void) self;
}

void finished_need_round(struct groups *self)
{
    (void) self;
}

void finished_note_group(struct groups *self, uint64_t group_id)
{
    (void) self;
    (void) group_id;
}

void finished_replace_group(struct groups *self, uint64_t group_id)
{
    (void) self;
    (void) group_id;
}

void finished_note_acks(struct groups *self, struct hosted *hosted, struct span of_group)
{
    (void) self;
    (void) hosted;
    (void) of_group;
}

void finished_before_change(struct groups *self)
{
    (void) self;
}

bool finished_remove(struct groups *self)
{
    (void) self;
    return true;
}

/* --- the daemon --- */

struct loop *logd_loop(struct logd *self)
{
    (void) self;
    return NULL;
}

/* tests/gateways/stalled_test.py tests stalls, with real records. */
uint64_t logd_stalled_after_ms(const struct logd *self)
{
    (void) self;
    return UINT64_MAX;
}

uint64_t loop_now_ms(const struct loop *self)
{
    (void) self;
    return fake.now_ms;
}

uint32_t stream_repairs(const struct stream *self)
{
    (void) self;
    return 0;
}

const struct stream_settings *stream_settings(const struct stream *self)
{
    static const struct stream_settings none;
    (void) self;
    return &none;
}

uint64_t stream_epochs_above(const struct stream *self)
{
    (void) self;
    return 0;
}

uint64_t stream_wait_ms(const struct stream *self)
{
    (void) self;
    fake.ticks++;
    return FAKE_REAL_MS + fake.now_ms;
}

uint64_t stream_date_of_us(const struct stream *self, uint64_t wait_ms)
{
    (void) self;
    return wait_ms * 1000;
}

bool stream_is_on_hold(const struct stream *self)
{
    return self->is_on_hold;
}

bool stream_may_expire(const struct stream *self)
{
    return !self->is_on_hold;
}

uint64_t stream_too_old(const struct stream *self, uint64_t age_us)
{
    (void) self;
    return (FAKE_REAL_MS + fake.now_ms) * 1000 - age_us;
}

uint64_t stream_age_us(const struct stream *self, uint64_t ts_us)
{
    (void) self;
    (void) ts_us;
    return 0;
}

bool stream_is_open(const struct stream *self); /* its header has the real struct stream */
bool stream_is_open(const struct stream *self)
{
    (void) self;
    return true;
}

uint64_t stream_steady_us(const struct stream *self);
uint64_t stream_steady_us(const struct stream *self)
{
    (void) self;
    return (FAKE_REAL_MS + fake.now_ms) * 1000;
}

bool stream_is_gone(const struct stream *self);
bool stream_is_gone(const struct stream *self)
{
    return self->is_gone;
}

bool logd_has_read_catalog(const struct logd *self)
{
    (void) self;
    return !fake.is_catalog_away;
}

void info_put_behind(struct buf *meta, uint32_t field, const struct stream *stream)
{
    (void) meta; /* this stream has no replicas */
    (void) field;
    (void) stream;
}

bool stream_leads(const struct stream *self)
{
    (void) self;
    return true;
}

bool stream_was_handed_over(const struct stream *self)
{
    return self->was_handed_over;
}

bool logd_expire_group(struct logd *self, struct stream *stream, uint64_t group_id,
                       const char *name)
{
    (void) self;
    (void) stream;
    ck_assert_str_ne(name, "");
    fake.expired_group = fake.is_catalog_away ? 0 : group_id;
    return !fake.is_catalog_away;
}

struct events *logd_events(struct logd *self)
{
    (void) self;
    return NULL;
}

bool events_are_own(const struct events *self, const struct stream *stream)
{
    (void) self;
    (void) stream;
    return true;
}

void read_index_answer(struct stream *stream, uint64_t ticket, uint16_t type, struct span meta,
                       const struct slice *body)
{
    answer_ok(stream_logd(stream), ticket, type, meta, body);
}

struct bus_link *events_gateway(const struct events *self, uint64_t bytes)
{
    (void) self;
    (void) bytes;
    return NULL;
}

void events_note(struct events *self, const struct stream *stream, const struct event *event)
{
    (void) self;
    (void) stream;
    fake.events[event->type]++;
    fake.event = *event;
}

struct members *logd_members(struct logd *self)
{
    (void) self;
    return fake.members;
}

struct metrics *logd_metrics(struct logd *self)
{
    (void) self;
    return fake.metrics;
}

void logd_mark_dirty(struct logd *self, struct stream *stream)
{
    (void) self;
    ck_assert_ptr_eq(stream, &fake.stream);
    fake.is_dirty = true;
}

/* --- the stream --- */

uint64_t stream_log_group(const struct stream *self)
{
    (void) self;
    return 1024;
}

const struct uuid *stream_id(const struct stream *self)
{
    static const struct uuid id = {{1, 2, 3}};
    (void) self;
    return &id;
}

const struct uuid *stream_first_id(const struct stream *self)
{
    return stream_id(self);
}

bool logd_lacks_change(const struct stream *stream)
{
    (void) stream;
    return false;
}

struct logd *stream_logd(const struct stream *self)
{
    (void) self;
    return NULL;
}

bool retention_is_queue(const struct stream *stream)
{
    (void) stream;
    return false;
}

bool retention_is_interest(const struct stream *stream)
{
    (void) stream;
    return false;
}

uint64_t stream_first_offset(const struct stream *self)
{
    return self->first;
}

uint64_t stream_next_offset(const struct stream *self)
{
    return self->next;
}

uint64_t stream_stable_offset(const struct stream *self)
{
    return self->next;
}

uint64_t producer_txns_highest_rank(const struct stream *stream, uint64_t group_id)
{
    (void) stream;
    (void) group_id;
    return 0;
}

bool producer_txns_has_position(const struct stream *stream, uint64_t group_id)
{
    (void) stream;
    (void) group_id;
    return false;
}

const struct offset_set *removal_hidden(const struct stream *stream)
{
    static const struct offset_set none;
    (void) stream;
    return &none;
}

const struct offset_set *removal_logged(const struct stream *stream)
{
    return removal_hidden(stream);
}

uint64_t removal_kept(const struct stream *stream, uint64_t first, uint64_t end)
{
    first = first > stream->first ? first : stream->first;
    end = end < stream->next ? end : stream->next;
    return first < end ? end - first : 0;
}

bool table_has_displaced(const struct stream *stream, uint64_t from)
{
    (void) stream;
    (void) from;
    return false;
}

bool table_is_scanning(struct stream *stream)
{
    (void) stream;
    return false;
}

int stream_find_time(struct stream *self, uint64_t ts_us, uint64_t *ret_offset)
{
    uint64_t offset = self->first; /* record n has the time 1000 n */
    while (offset < self->next && offset * 1000 < ts_us) {
        offset++;
    }
    *ret_offset = offset;
    return 0;
}

static uint64_t record_size(const struct stream *self, uint64_t offset)
{
    return offset == self->large ? 10000 : FAKE_RECORD;
}

int read_rate_scan(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    return read_rate_read(self, offset, records_max, bytes_max, ret_page, ret_corrupt_last);
}

bool stream_is_evicted(const struct stream *self, uint64_t offset)
{
    (void) self;
    (void) offset;
    return false;
}

void read_rate_lend(struct stream *stream, bool is_lending)
{
    (void) stream;
    (void) is_lending;
}

int stream_scan(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    return read_rate_read(self, offset, records_max, bytes_max, ret_page, ret_corrupt_last);
}

static void record_put(uint8_t *at, uint64_t offset)
{
    static const uint8_t zeros[FAKE_RECORD];
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf record CLOSED_BY(buf_release) = {0};
    buf_printf(&key, "k.%u.x", (unsigned) offset);
    size_t mark = pb_begin(&record, RECORD_BATCH__RECORDS);
    pb_append_bytes(&record, RECORD__KEY, buf_span(&key));
    pb_append_bytes(&record, RECORD__PAYLOAD, span_make(zeros, FAKE_RECORD - 6 - key.size));
    pb_end(&record, mark);
    ck_assert_uint_eq(record.size, FAKE_RECORD);
    memcpy(at, record.data, record.size);
}

int read_rate_read(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    self->reads++;
    ck_assert_uint_ge(offset, self->first);
    ck_assert_uint_lt(offset, self->next);
    if (self->is_away) {
        return ERR_AGAIN;
    }
    if (self->corrupt_first != 0 && offset >= self->corrupt_first && offset <= self->corrupt_last) {
        *ret_corrupt_last = self->corrupt_last;
        return ERR_CORRUPT;
    }
    uint32_t count = 0;
    uint64_t bytes = 0;
    while (count < records_max && offset + count < self->next &&
           offset + count != self->corrupt_first &&
           (count == 0 || bytes + record_size(self, offset + count) <= bytes_max)) {
        bytes += record_size(self, offset + count);
        count++;
    }
    struct payload *payload CLOSED_BY(payload_unref) = payload_new(bytes);
    for (size_t i = 0; self->has_keys && i < count; i++) {
        record_put(payload_data(payload) + i * FAKE_RECORD, offset + i);
    }
    *ret_page = (struct stream_page){.base_offset = offset, .count = count, .time_count = 1};
    ret_page->times[0] = (struct stream_time){.after = 0, .ts_us = offset * 1000};
    ret_page->batch = slice_make(payload, payload_span(payload));
    return 0;
}

void stream_page_release(struct stream_page *page)
{
    slice_release(&page->batch);
}

int stream_propose_control(struct stream *self, uint8_t kind, struct span payload,
                           uint64_t *ret_index)
{
    (void) self;
    if (fake.propose_error != 0) {
        return fake.propose_error;
    }
    ck_assert_uint_lt(fake.log_count, FAKE_LOG_MAX);
    struct fake_entry *entry = &fake.log[fake.log_count++];
    *entry = (struct fake_entry){.kind = kind};
    buf_append(&entry->payload, payload);
    *ret_index = fake.log_count;
    return 0;
}

static bool says_more(const struct fake_entry *entry)
{
    struct span rest = buf_span(&entry->payload);
    struct pb_field group;
    struct pb_field field;
    bool more = entry->kind != LOG_KIND_ACKS;
    while (pb_next(&rest, &group) > 0) {
        while (!more && pb_next(&group.bytes, &field) > 0) {
            more = field.number != 1 && field.number != 3 && field.number != 4;
        }
    }
    return more;
}

size_t fake_entries(void)
{
    size_t count = 0;
    for (size_t i = 0; i < fake.log_count; i++) {
        count += says_more(&fake.log[i]);
    }
    return count;
}

/* --- the bus --- */

/* All links lead to one frontd. */
uint64_t bus_link_epoch(const struct bus_link *link)
{
    (void) link;
    return 1;
}

uint64_t bus_link_id(const struct bus_link *link)
{
    return link->id;
}

static void sent_put(const struct bus_link *link, uint64_t ticket, const struct bus_outgoing *out)
{
    ck_assert_uint_lt(fake.sent_count, FAKE_SENT_MAX);
    struct fake_sent *sent = &fake.sent[fake.sent_count++];
    *sent = (struct fake_sent){.link = link,
                               .ticket = ticket,
                               .type = out->type,
                               .subject = out->subject,
                               .status = out->status,
                               .body_size = out->body.bytes.size};
    buf_append(&sent->meta, out->meta);
}

int bus_event(struct bus_link *link, const struct bus_outgoing *out)
{
    if (link->is_full) {
        return ERR_AGAIN;
    }
    sent_put(link, 0, out);
    return 0;
}

void answer_ok(struct logd *logd, uint64_t ticket, uint16_t type, struct span meta,
               const struct slice *body)
{
    (void) logd;
    ck_assert_ptr_null(body);
    sent_put(NULL, ticket, &(struct bus_outgoing){.type = type, .meta = meta});
}

void answer_error(struct logd *logd, uint64_t ticket, const struct answer_error *error)
{
    struct buf meta = {0};
    (void) logd;
    pb_append_varint(&meta, ERROR__CODE, (uint64_t) -error->error);
    pb_append_varint(&meta, ERROR__NEXT_OFFSET, error->next_offset);
    pb_append_varint(&meta, ERROR__FIRST_OFFSET, error->first_offset);
    sent_put(NULL, ticket, &(struct bus_outgoing){.status = error->error, .meta = buf_span(&meta)});
    buf_release(&meta);
}

/* --- functions for tests --- */

void fake_start(void)
{
    fake.sent = mem_new_array(FAKE_SENT_MAX, sizeof *fake.sent);
    fake.log = mem_new_array(FAKE_LOG_MAX, sizeof *fake.log);
    fake.metrics = metrics_new();
    fake.members = members_new();
    fake.now_ms = 1000;
    fake.flush_at = UINT64_MAX;
    fake.stream.first = 1;
    fake.stream.next = 1;
    fake.stream.groups = groups_new(&fake.stream, &TXN_LISTENERS);
}

static void sent_forget(void)
{
    for (size_t i = 0; i < fake.sent_count; i++) {
        buf_release(&fake.sent[i].meta);
    }
    fake.sent_count = 0;
    fake.sent_seen = 0;
}

void fake_restart(size_t entries)
{
    groups_destroy(&fake.stream.groups);
    fake.stream.groups = groups_new(&fake.stream, &TXN_LISTENERS);
    sent_forget();
    for (size_t i = entries; i < fake.log_count; i++) {
        buf_release(&fake.log[i].payload);
    }
    fake.log_count = entries;
    fake.flush_at = UINT64_MAX;
    for (fake.applied = 0; fake.applied < entries; fake.applied++) {
        const struct fake_entry *entry = &fake.log[fake.applied];
        ck_assert_int_eq(groups_apply(fake.stream.groups, entry->kind, fake.applied + 1,
                                      buf_span(&entry->payload)),
                         0);
    }
}

void fake_stop(void)
{
    ck_assert_uint_eq(fake_counter("railgun_group_check_errors_total"), 0);
    groups_destroy(&fake.stream.groups);
    members_destroy(&fake.members);
    metrics_destroy(&fake.metrics);
    sent_forget();
    for (size_t i = 0; i < fake.log_count; i++) {
        buf_release(&fake.log[i].payload);
    }
    MEM_FREE(fake.sent);
    MEM_FREE(fake.log);
}

void test_begin(void)
{
    fake_start();
}

void test_end(void)
{
    fake_stop();
}

void fake_turn(void)
{
    if (fake.is_dirty || fake.now_ms >= fake.flush_at) {
        fake.is_dirty = false;
        groups_wake(fake.stream.groups);
        fake.flush_at = groups_flush(fake.stream.groups, fake.now_ms);
    }
}

void fake_settle(void)
{
    do {
        fake_turn();
        while (fake.applied < fake.log_count) {
            const struct fake_entry *entry = &fake.log[fake.applied++];
            ck_assert_int_eq(groups_apply(fake.stream.groups, entry->kind, fake.applied,
                                          buf_span(&entry->payload)),
                             0);
        }
        /* If the next flush is due soon, advance the clock to it. Otherwise the test must advance
         * the clock. */
        if (fake.flush_at > fake.now_ms && fake.flush_at - fake.now_ms <= FAKE_SOON_MS) {
            fake.now_ms = fake.flush_at;
        }
    } while (fake.is_dirty || fake.applied < fake.log_count || fake.now_ms >= fake.flush_at);
}

const struct fake_sent *fake_next(void)
{
    return fake.sent_seen < fake.sent_count ? &fake.sent[fake.sent_seen++] : NULL;
}

struct bus_message fake_message(uint16_t type, uint64_t subject, struct span meta, bool is_request)
{
    return (struct bus_message){.type = type,
                                .subject = subject,
                                .meta = meta,
                                .ticket = ++fake.ticket_last,
                                .is_request = is_request};
}

void fake_request(struct bus_link *link, struct bus_message *message)
{
    handler_run((struct request){.link = link, .message = message, .groups = fake.stream.groups});
}

uint64_t fake_number(struct span meta, uint32_t field)
{
    uint64_t value = 0;
    struct pb_field next;
    while (pb_next(&meta, &next) > 0) {
        value = next.number == field ? next.value : value;
    }
    return value;
}

struct span fake_bytes(struct span meta, uint32_t field)
{
    struct span bytes = {0};
    struct pb_field next;
    while (pb_next(&meta, &next) > 0) {
        bytes = next.number == field ? next.bytes : bytes;
    }
    return bytes;
}

static void counter_find(void *ud, const char *name, uint64_t value, const char *help)
{
    (void) help;
    struct {
        const char *name;
        uint64_t value;
    } *found = ud;
    if (strcmp(name, found->name) == 0) {
        found->value = value;
    }
}

uint64_t fake_counter(const char *name)
{
    struct {
        const char *name;
        uint64_t value;
    } found = {name, 0};
    metrics_list(fake.metrics, counter_find, &found);
    return found.value;
}
