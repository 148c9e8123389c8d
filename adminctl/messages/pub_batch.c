/* pub_batch: collects lines and their IDs into batches, and publishes them one after the other,
 * each at the expected offset. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"

#include "adminctl/records/message.h"
#include "adminctl/messages/pub.h"
#include "adminctl/records/record_json.h"

/* --- IDs --- */

enum pub_part { PART_TEXT, PART_NUMBER, PART_HASH, PART_LINE };

static const char *const part_names[] = {
    [PART_NUMBER] = "{n}", [PART_HASH] = "{hash}", [PART_LINE] = "{line}"};

/* The first part of the pattern and its size. */
static enum pub_part part_next(const char *pattern, size_t *ret_size)
{
    for (unsigned i = PART_NUMBER; i <= PART_LINE; i++) {
        size_t size = strlen(part_names[i]);
        if (strncmp(pattern, part_names[i], size) == 0) {
            *ret_size = size;
            return (enum pub_part) i;
        }
    }
    *ret_size = 1;
    return PART_TEXT;
}

void pub_id_append(struct buf *out, const char *pattern, uint64_t number, struct span line)
{
    size_t size;
    for (const char *at = pattern; *at != '\0'; at += size) {
        XXH128_hash_t hash;
        switch (part_next(at, &size)) {
        case PART_NUMBER:
            buf_printf(out, "%" PRIu64, number);
            break;
        case PART_HASH:
            hash = XXH3_128bits(line.data, line.size);
            buf_printf(out, "%016" PRIx64 "%016" PRIx64, (uint64_t) hash.high64,
                       (uint64_t) hash.low64);
            break;
        case PART_LINE:
            buf_append(out, line);
            break;
        case PART_TEXT:
        default:
            buf_append_byte(out, (uint8_t) *at);
            break;
        }
    }
}

const char *pub_id_problem(const char *pattern)
{
    size_t size;
    if (pattern[0] == '\0') {
        return "it is empty";
    }
    for (const char *at = pattern; *at != '\0'; at += size) {
        enum pub_part part = part_next(at, &size);
        if (part == PART_TEXT && *at == '{') {
            return "it can have {n}, {hash} and {line}";
        }
    }
    return NULL;
}

bool pub_id_is_fixed(const char *pattern)
{
    size_t size = 0;
    while (*pattern != '\0' && part_next(pattern, &size) == PART_TEXT) {
        pattern++;
    }
    return *pattern == '\0';
}

/* --- batches --- */

size_t pub_lines_at_once(const struct pub *self, size_t most)
{
    uint64_t rate = self->progress.rate;
    return rate > 0 && rate / 50 < most ? (size_t) rate / 50 + 1 : most;
}

static struct span batch_part(const struct pub_batch *self, size_t part)
{
    size_t start = part > 0 ? self->ends[part - 1] : 0;
    return span_make(self->text.data + start, self->ends[part] - start);
}

/* Without a key, it must be the same in each run: only there is its ID known. */
static uint32_t partition_of(const struct pub *pub, struct rg_bytes key)
{
    return pub->topic != NULL ? partition_of_key(key, pub->partitions) : 0;
}

/* Make the records from lines in JSON. They end before the first line that is no record. */
static void batch_read_json(struct pub_batch *self, const struct pub *pub)
{
    struct record_json record;
    self->problem = NULL;
    for (size_t i = 0; i < self->count; i++) {
        struct span line = batch_part(self, 2 * i);
        self->problem =
            record_json_read_strictly(self->text.data + (line.data - self->text.data), line.size,
                                      &self->room, &record, self->problem_text);
        if (self->problem != NULL) {
            self->dropped = self->count - i - 1;
            self->count = i;
            return;
        }
        record_json_encode(&record, &self->records);
        self->starts[i + 1] = self->records.size;
        self->partitions[i] =
            pub->topic != NULL && record.has_partition
                ? (uint32_t) (record.partition % pub->partitions)
                : partition_of(pub, (struct rg_bytes){record.key.data, record.key.size});
        if (pub->topic != NULL && record.partition >= pub->partitions && !self->joins_partitions) {
            self->joins_partitions = true;
            ctl_note("the topic has fewer partitions, so some of the file's are joined");
        }
    }
}

static void batch_add(struct pub_batch *self, struct pub *pub, struct span line)
{
    pub->lines++;
    if (pub->is_json && text_trim(line).size == 0) {
        return;
    }
    buf_append(&self->text, line);
    self->ends[2 * self->count] = self->text.size;
    if (pub->id != NULL) {
        pub_id_append(&self->text, pub->id, pub->lines, line);
    }
    self->ends[2 * self->count + 1] = self->text.size;
    self->numbers[self->count++] = pub->lines;
}

/* Call it after the last batch_add, which may move the text. */
static void batch_make_messages(struct pub_batch *self, const struct pub *pub)
{
    for (size_t i = 0; i < self->count; i++) {
        struct span id = batch_part(self, 2 * i + 1);
        self->messages[i] = pub_message(pub, batch_part(self, 2 * i));
        self->messages[i].id = (struct rg_bytes){id.data, id.size};
        struct rg_bytes key = self->messages[i].key; /* the library leaves out an empty one */
        self->partitions[i] = key.size != 0 ? partition_of(pub, key) : 0;
        if (pub->is_import) {
            record_json_encode(&(struct record_json){.payload = batch_part(self, 2 * i)},
                               &self->records);
            self->starts[i + 1] = self->records.size;
        }
    }
}

/* Add at most `lines_max` lines, until the batch is full or no more lines are available. Waits only
 * for the first line. Returns the same as lines_next. */
static int batch_fill(struct pub_batch *self, struct pub *pub, struct lines *lines,
                      size_t lines_max)
{
    struct span line;
    int got = 1;
    self->count = 0;
    buf_reset(&self->text);
    buf_reset(&self->records);
    while (self->count < lines_max && self->count < PUB_BATCH_LINES &&
           self->text.size < PUB_BATCH_BYTES && (self->count == 0 || lines_is_ready(lines)) &&
           (got = lines_next(lines, &line)) == 1) {
        batch_add(self, pub, line);
    }
    (pub->is_json ? batch_read_json : batch_make_messages)(self, pub);
    return got;
}

int pub_batch_fill_all(struct pub_batch *self, struct pub *pub, struct lines *lines)
{
    struct span line;
    int got = 0;
    while ((got = lines_next(lines, &line)) == 1) {
        if (self->count == PUB_BATCH_LINES || self->text.size > LINES_LINE_BYTES_MAX) {
            return ERR_TOO_LARGE;
        }
        batch_add(self, pub, line);
    }
    batch_make_messages(self, pub);
    return got;
}

void pub_batch_destroy(struct pub_batch **self)
{
    buf_release(&(*self)->text);
    buf_release(&(*self)->records);
    record_json_room_release(&(*self)->room);
    MEM_FREE(*self);
}

/* Turn to the partition of the message `first`. Returns how many in a row belong there. */
static size_t turn_to_first(struct pub *self, const struct pub_batch *batch, size_t first,
                            size_t count)
{
    size_t same = 1;
    pub_turn_to(self, batch->partitions[first]);
    while (same < count && batch->partitions[first + same] == self->partition) {
        same++;
    }
    return same;
}

/* If the batch is refused, it may be too large, or one line is to blame: send smaller parts. */
static void batch_send(struct pub *self, const struct pub_batch *batch, pub_send_fn *send, void *ud)
{
    size_t sent = 0;
    size_t most = batch->count;
    while (sent < batch->count && self->error == 0) {
        uint64_t line = batch->numbers[sent];
        size_t count = most < batch->count - sent ? most : batch->count - sent;
        count = self->topic != NULL && !self->is_placed_by_server
                    ? turn_to_first(self, batch, sent, count)
                    : count;
        struct pub_lines some = {.messages = &batch->messages[sent], .count = count, .line = line};
        if (self->is_import) {
            some.records = span_make(batch->records.data + batch->starts[sent],
                                     batch->starts[sent + count] - batch->starts[sent]);
        }
        int error = send(self, ud, &some);
        if (error != 0 && count > 1) {
            most = count / 2;
            continue;
        }
        if (error != 0) {
            pub_note_failure(self, line, 1, error, rg_last_error(self->ctl->client));
        }
        sent += count;
        most += most == count ? count : 0; /* one large record must not slow down all after it */
        self->stored_line = self->error == 0 ? batch->numbers[sent - 1] : self->stored_line;
    }
    self->untried += batch->count - sent;
}

void pub_batches(struct pub *self, struct lines *lines, size_t lines_max, pub_send_fn *send,
                 void *ud)
{
    struct pub_batch *batch = MEM_NEW(struct pub_batch);
    int got = 1;
    while (got == 1 && self->error == 0 && !message_is_stopped()) {
        got = batch_fill(batch, self, lines, lines_max);
        if (batch->count > 0) {
            batch_send(self, batch, send, ud);
        }
        if (batch->problem != NULL) {
            self->untried += batch->dropped;
            if (self->error == 0) {
                pub_note_failure(self, batch->numbers[batch->count], 1, RG_ERR_BAD_REQUEST,
                                 batch->problem);
            } else {
                self->untried++;
            }
        }
    }
    if (got < 0) {
        pub_note_unread(self, got);
    }
    pub_batch_destroy(&batch);
}

/* --- in order --- */

/* Remove "message 2 of the batch: " from the text, because the line number is shown. */
static const char *detail_of_record(const char *detail)
{
    detail = cause_skip(CAUSE_OF_RECORD, detail);
    /* leave out this text: it does not say what the limit is */
    return strcmp(detail, err_text(ERR_TOO_LARGE)) == 0 ? NULL : detail;
}

static int send_in_order(struct pub *self, void *ud, const struct pub_lines *some)
{
    size_t count = some->count;
    uint64_t line = some->line;
    struct rg_expect *expect = ud;
    struct rg_published published = {0};
    struct rg_record_result results[PUB_BATCH_LINES];
    int result = rg_publish_each(self->ctl->client, pub_address(self), some->messages, count,
                                 expect, results, &published);
    const char *detail = rg_last_error(self->ctl->client);
    if (result == RG_ERR_TIMEOUT) {
        pub_note_failure(self, line, count, result, detail);
        return 0;
    }
    if (result == RG_ERR_WRONG_OFFSET) {
        const char *text = STR_FORMAT(300, "the next offset is %" PRIu64 ", the last ID '%.*s'",
                                      published.next_offset, (int) published.last_id_size,
                                      (const char *) published.last_id);
        pub_note_failure(self, line, count, result, text);
        return 0;
    }
    if (result < 0) {
        return result;
    }
    for (size_t i = 0; i < count; i++) {
        if (results[i].code != RG_OK && results[i].code != RG_DUPLICATE) {
            pub_note_failure(self, line + i, 1, results[i].code, detail_of_record(detail));
            continue;
        }
        self->published++;
        self->duplicates += results[i].code == RG_DUPLICATE;
        self->last_offset = pub_note_place(self, results[i].offset);
        self->first_offset = self->first_offset == 0 ? self->last_offset : self->first_offset;
    }
    if (expect->what != RG_EXPECT_NOTHING && published.count > 0) {
        expect->what = RG_EXPECT_NEXT_OFFSET;
        expect->next_offset = published.base_offset + published.count;
    }
    progress_step(&self->progress, count);
    return 0;
}

void pub_in_order(struct pub *self, struct lines *lines, const struct rg_expect *expect)
{
    struct rg_expect next = *expect;
    struct rg_stream_info info;
    if (next.what != RG_EXPECT_NOTHING) {
        /* send the stream's ID with all batches: the name may be given to another stream
         * meanwhile */
        int result = rg_stream_describe(self->ctl->client, pub_address(self), &info);
        if (result == RG_OK) {
            next.stream_id = info.stream_id;
        } else if (result != RG_ERR_NOT_FOUND && result != RG_ERR_STREAM_DELETED) {
            pub_note_failure(self, 1, 0, result, rg_last_error(self->ctl->client));
            return;
        } /* if the stream is missing, publishing reports the error */
    }
    pub_batches(self, lines, PUB_BATCH_LINES, send_in_order, &next);
}
