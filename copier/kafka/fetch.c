/* fetch: reads the committed records of a partition. A partition is consumed only during a call,
 * so nothing that was fetched ahead outlives the call. Must never commit or reset a position. */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_size.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "copier/kafka/private.h"

enum {
    FILL_MS = 200,
    SAMPLE_BYTES = 4 << 20, /* several of Kafka's batches */
    WAITS_MAX = 40,         /* librdkafka is silent while it passes a large aborted transaction */
};

int fetch_offset(const struct reader *reader, int64_t which, uint64_t *ret_offset, struct buf *why)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, reader->topic, reader->partition)->offset = which;
    rd_kafka_resp_err_t error =
        rd_kafka_offsets_for_times(reader->source->admin, list, SOURCE_TIMEOUT_MS);
    error = error != 0 ? error : list->elems->err;
    error = error == 0 && list->elems->offset < 0 ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE : error;
    *ret_offset = (uint64_t) list->elems->offset + 1;
    rd_kafka_topic_partition_list_destroy(list);
    return kafka_check(error, "ask for the partition's offsets", why);
}

/* The record gets the bytes that the gateway would store. */
static rd_kafka_resp_err_t add(struct page *page, const rd_kafka_message_t *message,
                               uint64_t now_ms)
{
    struct buf *out = &page->batch;
    rd_kafka_headers_t *headers = NULL;
    rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    rd_kafka_timestamp_type_t type;
    int64_t ms = rd_kafka_message_timestamp(message, &type);
    const char *name = NULL;
    const void *value = NULL;
    size_t record = pb_begin(out, RECORD_BATCH__RECORDS);
    VIEW_WRITE(out, record, .payload = span_make(message->payload, message->len),
               .has_key = message->key != NULL, .key = span_make(message->key, message->key_len));
    for (size_t i = 0, size = 0;
         error == 0 && rd_kafka_header_get_all(headers, i, &name, &value, &size) == 0; i++) {
        VIEW_WRITE(out, record,
                   WITH_MESSAGE(headers, header, WITH(name, span_of(name)),
                                .has_value = value != NULL, .value = span_make(value, size)));
    }
    VIEW_WRITE(out, record, .has_event_ms = ms >= 0, .event_ms = ms >= 0 ? (uint64_t) ms : 0,
               .is_null = message->payload == NULL);
    if (page->is_for_copy) { /* the topic's setting may change, or have changed */
        pb_append_varint(out, RECORD__SHOWS_STORED_TIME,
                         type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME);
    }
    pb_end(out, record);
    /* Each stored time takes a log entry. It is exact only if consumers get to see it. */
    uint64_t stored_ms = min_u64((uint64_t) ms, now_ms);
    stored_ms -= type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME ? 0 : stored_ms % 1000;
    page_add(page, (uint64_t) message->offset + 1, stored_ms * 1000);
    return error == RD_KAFKA_RESP_ERR__NOENT ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

/* librdkafka takes the empty batches of a compacted topic for too large, but goes on after them. */
static rd_kafka_message_t *next_message(rd_kafka_queue_t *queue, int wait_ms)
{
    rd_kafka_message_t *message;
    while ((message = rd_kafka_consume_queue(queue, wait_ms)) != NULL &&
           message->err == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE) {
        rd_kafka_message_destroy(message);
    }
    return message;
}

/* Wait for the first message, as long as the broker answers. */
static rd_kafka_message_t *first_message(const struct reader *reader, rd_kafka_queue_t *queue)
{
    LOCAL_BUF(why);
    uint64_t end = 0;
    for (int waits = 0;; waits++) {
        rd_kafka_message_t *message = next_message(queue, SOURCE_TIMEOUT_MS);
        if (message != NULL || waits == WAITS_MAX ||
            fetch_offset(reader, RD_KAFKA_OFFSET_END, &end, &why) != 0) {
            return message;
        }
    }
}

/* Another replica may have other records, and the list of leaders is not always up to date. */
static void note_sender(struct reader *reader, const rd_kafka_message_t *message)
{
    int64_t sender = (int64_t) rd_kafka_message_broker_id(message) + 1;
    if (sender > 0) {
        reader->moves += reader->sender != 0 && reader->sender != sender;
        reader->sender = sender;
    }
}

static rd_kafka_resp_err_t receive(struct reader *reader, rd_kafka_queue_t *queue, uint64_t below,
                                   size_t bytes_max, struct page *page)
{
    rd_kafka_message_t *message = first_message(reader, queue);
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__TIMED_OUT;
    uint64_t until_us = client_now_us() + FILL_MS * UINT64_C(1000);
    while (message != NULL) {
        uint64_t offset = (uint64_t) message->offset + 1;
        note_sender(reader, message);
        page->is_at_end = message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF;
        error = page->is_at_end ? RD_KAFKA_RESP_ERR_NO_ERROR : message->err;
        if (error == 0 && (page->is_at_end || offset >= below)) {
            page->next = max_u64(page->next, min_u64(offset, below));
        } else if (error == 0) { /* a newer librdkafka goes back if the log was cut */
            error = offset < page->next
                        ? RD_KAFKA_RESP_ERR__OUTDATED
                        : add(page, message, timesource_real_us(timesource_system()) / 1000);
        }
        rd_kafka_message_destroy(message);
        bool goes_on =
            error == 0 && !page->is_at_end && page->next < below && page->batch.size < bytes_max;
        message = goes_on ? next_message(queue, client_now_us() < until_us ? FILL_MS : 0) : NULL;
    }
    return error;
}

static rd_kafka_resp_err_t consume(struct reader *reader, uint64_t below, size_t bytes_max,
                                   struct page *page)
{
    rd_kafka_t *client = bytes_max == 0 ? reader->source->singles : reader->source->pages;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, reader->topic, NULL);
    if (topic == NULL) {
        return rd_kafka_last_error();
    }
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION;
    if (rd_kafka_consume_start_queue(topic, reader->partition, (int64_t) page->next - 1, queue) ==
        0) {
        error = receive(reader, queue, below, bytes_max, page);
        (void) rd_kafka_consume_stop(topic, reader->partition); /* fails if the topic is gone */
    }
    rd_kafka_queue_destroy(queue);
    rd_kafka_topic_destroy(topic);
    return error;
}

/* An offset that is out of range is either below the first one, or beyond the end. */
static int fetch(struct reader *reader, uint64_t below, size_t bytes_max, struct page *page,
                 struct buf *why)
{
    rd_kafka_resp_err_t error;
    while ((error = consume(reader, below, bytes_max, page)) ==
           RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET) {
        uint64_t first = 0;
        int result = fetch_offset(reader, RD_KAFKA_OFFSET_BEGINNING, &first, why);
        page->is_at_end = first <= page->next;
        if (result != 0 || page->is_at_end || page->count != 0 || first >= below) {
            return result;
        }
        page->next = first;
    }
    reader->error = error;
    return kafka_check(error, "read the partition", why);
}

/* librdkafka does not show the stored batches, and a part of one compresses worse than the whole.
 * So a small page that may end within a batch gets its share of a larger sample. */
static int set_size(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why)
{
    struct sample *sample = &reader->sample;
    if (page->from < sample->from || page->next > sample->end) {
        LOCAL_PAGE(larger, page->from);
        larger.is_for_copy = true;
        bool is_cut = page->batch.size >= bytes_max && bytes_max < SAMPLE_BYTES;
        int result = is_cut ? fetch(reader, UINT64_MAX, SAMPLE_BYTES, &larger, why) : 0;
        if (result != 0) {
            return result;
        }
        const struct page *all = larger.batch.size > page->batch.size ? &larger : page;
        *sample = (struct sample){all->from, all->next, all->batch.size,
                                  kafka_size_estimate(buf_span(&all->batch))};
    }
    page_set_size(page, sample->size * page->batch.size / sample->bytes);
    return 0;
}

int fetch_page(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why)
{
    int result = fetch(reader, UINT64_MAX, bytes_max, page, why);
    page->replica =
        reader->sender != 0
            ? reader->sender
            : (int64_t) topics_find(reader->source, reader->topic, reader->partition).leader + 1;
    if (page->from >= reader->gap_end) { /* a sweep goes back */
        uint64_t from = page->from == reader->gap_end ? reader->gap_from : page->from;
        reader->gap_from = page->count != 0 ? page_offset(page, page->count - 1) + 1 : from;
        reader->gap_end = page->next;
    }
    return result == 0 && page->is_for_copy && page->count != 0
               ? set_size(reader, bytes_max, page, why)
               : result;
}

/* Markers and aborted records at the end are not fetched again and again. */
int fetch_one(struct reader *reader, uint64_t below, struct page *page, struct buf *why)
{
    bool is_gap = page->from >= reader->gap_from && below <= reader->gap_end;
    return is_gap ? 0 : fetch(reader, below, 0, page, why);
}
