/* fetch: reads the messages of a JetStream stream into pages of records, in two ways. A temporary
 * consumer pulls many messages fast. STREAM.MSG.GET requests read the others: they work in all
 * streams, and the stream's leader answers them. Must never make the source remove a message. */
#include "client/base/to_wire.h"
#include "common/base/base64.h"
#include "common/base/topic.h"
#include "common/base/rand.h"
#include "copier/nats/private.h"

enum {
    PULL_MIN = 64,
    PULL_MAX = 32768,
    PULL_BYTES_MAX = 8 << 20,
    WINDOW_MAX = 256,
    PAGE_US = 200000,
};

/* Return the offsets without a record between record `index` and the previous record. If `index` is
 * the page's count, return those after the last record. An empty range has `last` below `first`. */
static struct range gap_before(const struct page *page, uint32_t index)
{
    return (struct range){index != 0 ? page_offset(page, index - 1) + 1 : page->from,
                          page_offset(page, index) - 1, 0};
}

/* Append a NATS message to the page's batch. Headers are not checked, because the source has
 * accepted them. If the gateway would refuse the subject, note the offset in page->refused:
 * consumers of the copy would get another subject. */
static void record_append(const struct reader *self, uint64_t offset, struct span subject,
                          struct span lines, struct span payload, struct page *page)
{
    if (page->refused == 0 && topic_check_subject(subject) != NULL) {
        page->refused = offset;
    }
    page->has_derived_fields = true;
    struct jet_wishes wishes = {0};
    LOCAL_BUF(headers);
    jet_headers_read(&wishes, &self->traits, span_of(""), lines, payload, &headers);
    wishes.extras.has_ttl_ms &= self->traits.allows_ttl;
    wishes.extras.replaces &= self->traits.is_table;
    batch_extras_append(&headers, &wishes.extras);
    batch_append(&page->batch, payload, wishes.id, subject, buf_span(&headers));
    buf_release(&wishes.hint);
}

/* --- single messages --- */

/* Add the message in a reply to STREAM.MSG.GET to the page, if its offset is below `below`. Sets
 * page->is_at_end if the reply has no message. */
static int got(struct reader *self, const natsMsg *reply, uint64_t below, struct page *page,
               struct buf *why)
{
    LOCAL_OBJECT(answer);
    LOCAL_OBJECT(message);
    LOCAL_BUF(lines);
    LOCAL_BUF(payload);
    int result = api_read(reply, &answer, why);
    page->is_at_end = jet_json(&answer, "error").size != 0;
    if (result != 0 || page->is_at_end) {
        return result;
    }
    bool is_good = jet_answer_read(&message, jet_json(&answer, "message"));
    uint64_t offset = jet_number(&message, "seq");
    if (!is_good || offset < page->next ||
        !base64_decode_as(BASE64_STANDARD, jet_text(&message, "hdrs"), &lines) ||
        !base64_decode_as(BASE64_STANDARD, jet_text(&message, "data"), &payload)) {
        return api_fail(self->connection, NATS_PROTOCOL_ERROR, why);
    }
    if (offset < below) {
        record_append(self, offset, jet_text(&message, "subject"), buf_span(&lines),
                      buf_span(&payload), page);
        page_add(page, offset, jet_time_read(jet_text(&message, "time")) / 1000 * 1000);
    }
    return 0;
}

/* Request the first message of each range, all at once, and add the messages to the page. `count`
 * is at most WINDOW_MAX. Afterwards, page->is_at_end says that the last request found no
 * message. */
static int get(struct reader *self, const struct range *ranges, size_t count, struct page *page,
               struct buf *why)
{
    natsMsg *replies[WINDOW_MAX] = {0};
    struct requests requests = {0};
    natsStatus status = requests_open(&requests, self->connection);
    for (uint64_t i = 0; status == NATS_OK && i < count; i++) {
        LOCAL_BUF(body);
        buf_printf(&body, "{\"seq\":%" PRIu64 "%s}", ranges[i].first,
                   ranges[i].last != ranges[i].first || count == 1 ? ",\"next_by_subj\":\">\""
                                                                   : "");
        status =
            requests_send(&requests, "STREAM.MSG.GET.", buf_text(&self->name), i, buf_text(&body));
    }
    for (uint64_t i = 0; status == NATS_OK && i < count; i++) {
        natsMsg *reply = NULL;
        status = natsSubscription_NextMsg(&reply, requests.answers, SOURCE_TIMEOUT_MS);
        uint64_t at = status == NATS_OK ? requests_number(reply) : count;
        if (at < count && replies[at] == NULL) {
            replies[at] = reply;
        } else {
            natsMsg_Destroy(reply); /* then one is missing, and that is an error */
        }
    }
    requests_close(&requests, status != NATS_OK);
    int result = status == NATS_OK ? 0 : api_fail(self->connection, status, why);
    for (uint64_t i = 0; i < count; i++) {
        result = result == 0 ? got(self, replies[i], ranges[i].last + 1, page, why) : result;
        natsMsg_Destroy(replies[i]);
    }
    return result;
}

int fetch_one(struct reader *self, uint64_t below, struct page *page, struct buf *why)
{
    return get(self, &(struct range){page->next, below - 1, 0}, 1, page, why);
}

int fetch_check(struct reader *self, const struct offset_set *offsets, struct buf *why)
{
    struct range ranges[WINDOW_MAX];
    struct range run;
    int result = 0;
    for (uint64_t at = 1; result == 0 && offset_set_find_from(offsets, at, &run);) {
        LOCAL_PAGE(found, at);
        size_t count = 0;
        do {
            ranges[count++] = (struct range){run.first, run.first, 0};
            at = run.first + 1;
        } while (count < WINDOW_MAX && offset_set_find_from(offsets, at, &run));
        self->is_fresh = false;
        result = get(self, ranges, count, &found, why);
        for (size_t i = 0; result == 0 && i < count; i++) {
            uint32_t index = page_find(&found, ranges[i].first);
            if (index == found.count || page_offset(&found, index) != ranges[i].first) {
                (void) offset_set_add(&self->removed, ranges[i].first, ranges[i].first);
            }
        }
    }
    return result;
}

/* Request each of the next self->window offsets, and the first message after them. Then double or
 * halve the window, so that one call reads about half of `bytes_max`. */
static int get_window(struct reader *self, size_t bytes_max, struct page *page, struct buf *why)
{
    struct range ranges[WINDOW_MAX];
    size_t last = min_u64(self->window, self->end - page->next);
    size_t before = page->batch.size;
    for (size_t i = 0; i <= last; i++) {
        ranges[i] = (struct range){page->next + i, i < last ? page->next + i : INT64_MAX - 1, 0};
    }
    int result = get(self, ranges, last + 1, page, why);
    page->next = max_u64(page->next, page->is_at_end ? self->end : 0);
    bool has_room = page->batch.size - before < bytes_max / 2;
    self->window = has_room ? min_u64(2 * self->window + 1, WINDOW_MAX - 1) : self->window / 2;
    return result;
}

/* --- the consumer --- */

void fetch_end(struct reader *self)
{
    if (self->consumer.size != 0) { /* do not wait: its server may be down, and it ends by itself */
        const struct requests unread = {.connection = self->connection};
        (void) requests_send(&unread, "CONSUMER.DELETE.", buf_text(&self->consumer), 0, "");
    }
    buf_release(&self->consumer);
    self->consumer_next = self->delivered = 0;
}

/* Replace the reader's consumer by one that starts at offset `from`. Returns false on failure. */
static bool consumer_create(struct reader *self, uint64_t from)
{
    LOCAL_OBJECT(info);
    LOCAL_BUF(body);
    LOCAL_BUF(ignored);
    const char *name = buf_text(&self->name);
    fetch_end(self);
    buf_printf(&body,
               "{\"stream_name\":\"%s\",\"config\":{\"deliver_policy\":\"by_start_sequence\","
               "\"opt_start_seq\":%" PRIu64 ",\"ack_policy\":\"none\",\"num_replicas\":1,"
               "\"mem_storage\":true,\"inactive_threshold\":30000000000,"
               "\"name\":\"" OWN_CONSUMER "%" PRIx64 "\"}}",
               name, from, entropy_u64());
    if (api_ask(self->connection, "CONSUMER.CREATE.", name, buf_text(&body), &info, &ignored) ==
        0) {
        buf_printf(&self->consumer, "%s.", name);
        buf_append(&self->consumer, jet_text(&info, "name"));
    }
    return self->consumer.size != 0;
}

/* Append the message's raw header block to `lines`. Returns false if the block is not where libnats
 * should keep it, between the reply subject and the payload. libnats's own functions lose the order
 * of headers, and misread empty values. If there is no payload, libnats has put a NUL after each
 * name and value; this function undoes that. */
static bool lines_read(const natsMsg *message, struct buf *lines)
{
    enum { LINES_SIZE_MAX = 64 << 10 };
    const char *start = strchr(natsMsg_GetReply(message), '\0') + 1;
    uintptr_t size = (uintptr_t) natsMsg_GetData(message) - (uintptr_t) start;
    if (size == 0 || size > LINES_SIZE_MAX || strncmp(start, "NATS/1.0", 8) != 0) {
        return size == 0;
    }
    buf_append(lines, span_make(start, size - 1));
    bool is_name = false;
    for (size_t i = 0; natsMsg_GetDataLength(message) == 0 && i < lines->size; i++) {
        if (start[i] == '\0') {
            lines->data[i] = start[i + 1] == '\n' ? '\r' : is_name ? ':' : ' ';
        }
        is_name = start[i] == '\n' || (is_name && lines->data[i] != ':');
    }
    return true;
}

/* Add a pulled message to the page. Returns false if the message is out of order or unreadable. */
static bool pulled(struct reader *self, natsMsg *message, struct page *page)
{
    jsMsgMetaData *about = NULL;
    LOCAL_BUF(lines);
    bool is_next = natsMsg_GetMetaData(&about, message) == NATS_OK &&
                   about->Sequence.Consumer == ++self->delivered &&
                   about->Sequence.Stream >= page->next && about->Sequence.Stream < INT64_MAX &&
                   lines_read(message, &lines);
    if (is_next) {
        record_append(self, about->Sequence.Stream, span_of(natsMsg_GetSubject(message)),
                      buf_span(&lines), api_payload(message), page);
        page_add(page, about->Sequence.Stream, (uint64_t) about->Timestamp / JET_NS_PER_MS * 1000);
    }
    jsMsgMetaData_Destroy(about);
    return is_next;
}

/* Pull up to `count` messages into the page, with a new consumer if the old one stands elsewhere.
 * After a failure, the page keeps what has arrived, and the next page gets a new consumer. */
static void pull(struct reader *self, uint64_t count, struct page *page)
{
    struct requests requests = {0};
    LOCAL_BUF(body);
    buf_printf(&body, "{\"batch\":%" PRIu64 ",\"max_bytes\":%d,\"no_wait\":true}", count,
               PULL_BYTES_MAX);
    bool is_good = (self->consumer_next == page->next || consumer_create(self, page->next)) &&
                   requests_open(&requests, self->connection) == NATS_OK &&
                   requests_send(&requests, "CONSUMER.MSG.NEXT.", buf_text(&self->consumer), 0,
                                 buf_text(&body)) == NATS_OK;
    for (const char *status = NULL; is_good && page->count < count;) {
        natsMsg *message = NULL;
        is_good =
            natsSubscription_NextMsg(&message, requests.answers, SOURCE_TIMEOUT_MS) == NATS_OK;
        if (is_good && span_of_text(natsMsg_GetReply(message)).size != 0) {
            is_good = pulled(self, message, page);
        } else if (is_good) {
            is_good = natsMsgHeader_Get(message, "Status", &status) == NATS_OK;
            page->is_at_end = is_good && page->next >= self->end &&
                              (strcmp(status, "404") == 0 || strcmp(status, "408") == 0);
            count = 0;
        }
        natsMsg_Destroy(message);
    }
    requests_close(&requests, true);
    self->consumer_next = is_good ? page->next : 0;
}

/* Does the source confirm that it has no message in the gaps of a pulled page? When nats-server 2.9
 * purges a subject, its consumers may skip messages of other subjects. */
static bool gaps_are_real(struct reader *self, const struct page *page)
{
    struct range gaps[WINDOW_MAX];
    LOCAL_PAGE(found, 1);
    LOCAL_BUF(ignored);
    for (uint32_t i = 0, count = 0; i < page->count; count = 0) {
        for (; i < page->count && count < WINDOW_MAX; i++) {
            struct range gap = gaps[count] = gap_before(page, i);
            count +=
                gap.first <= gap.last && offset_set_skip(&self->removed, gap.first) <= gap.last;
        }
        if (get(self, gaps, count, &found, &ignored) != 0 || found.count != 0) {
            return false;
        }
    }
    return true;
}

int fetch_page(struct reader *self, size_t bytes_max, struct page *page, struct buf *why)
{
    int result = stream_ask(self, false, why);
    self->is_fresh = false;
    bool has_consumer = self->consumer_next == page->next;
    page->next = max_u64(page->next, self->first);
    page->is_at_end = page->next >= self->end;
    if (result == 0 && self->takes_consumer &&
        page->next + (has_consumer ? 0 : PULL_MIN) < self->end) {
        uint64_t size = self->bytes / max_u64(self->messages, 1) + 1;
        self->consumer_next = has_consumer ? page->next : 0;
        pull(self, min_u64(bytes_max / size + 1, PULL_MAX), page);
    }
    if (!gaps_are_real(self, page)) { /* discard the page, and read single messages instead */
        page_release(page);
        *page = (struct page){.from = page->from, .next = max_u64(page->from, self->first)};
        self->consumer_next = 0;
    }
    uint64_t until_us = page->count == 0 ? client_now_us() + PAGE_US : 0;
    while (result == 0 && !page->is_at_end && page->next <= self->end &&
           page->batch.size < bytes_max && client_now_us() < until_us) {
        result = get_window(self, bytes_max, page, why);
    }
    for (uint32_t i = 0; result == 0 && i <= page->count; i++) {
        struct range gap = gap_before(page, i);
        if (gap.first <= gap.last) {
            (void) offset_set_add(&self->removed, gap.first, gap.last);
        }
    }
    if (result == 0) {
        keys_note(self, page);
    }
    return result;
}
