/* pub: publishes a text, or the lines of a file or of standard input. By default it publishes in
 * the background, and the library makes the batches. If a server dies, some outcomes may be
 * unknown; their number is reported at the end. With --once, each batch has the offset at which it
 * must be stored. So it can be repeated after a lost connection, and is still stored only once,
 * provided that nobody else publishes to the stream. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/publish/encoded.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/gateways/timer_table.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/messages/pub.h"
#include "adminctl/messages/pub_timers.h"
#include "adminctl/records/message.h"

enum { PUB_RETRY_MS = 60000, DELIMITER_MAX = 32 };

/* --- results of lines --- */

void pub_note_failure(struct pub *self, uint64_t line, uint64_t count, int error,
                      const char *detail)
{
    self->unknown += error == RG_ERR_TIMEOUT ? count : 0;
    self->failed += error == RG_ERR_TIMEOUT ? 0 : count;
    if (self->failed_line == 0 || line < self->failed_line) {
        self->failed_line = line;
        (void) snprintf(self->detail, sizeof(self->detail), "%s", or_empty(detail));
        self->error = error;
    }
}

void pub_note_unread(struct pub *self, int error)
{
    if (error == ERR_TOO_LARGE) {
        const char *detail =
            STR_FORMAT(64, "it is longer than %d bytes",
                       self->is_json ? LINES_TEXT_BYTES_MAX : LINES_LINE_BYTES_MAX);
        self->lines++;
        pub_note_failure(self, self->lines, 1, error, detail);
    } else {
        pub_note_failure(self, self->lines + 1, 0, error, error == ERR_IO ? strerror(errno) : NULL);
    }
}

void pub_note_encoding(const struct pub *self, const struct lines *lines)
{
    lines_note_encoding(lines, self->source != NULL ? self->source : "standard input");
    if (lines->has_returns && !self->is_json) {
        ctl_note("the lines end as on Windows, and each record now ends with \\r. Without it: "
                 "adminctl pub -D '\\r\\n'");
    }
}

struct rg_message pub_message(const struct pub *self, struct span line)
{
    struct rg_message message = self->template;
    const uint8_t *found =
        self->key_delimiter.size > 0 && line.size > 0
            ? memmem(line.data, line.size, self->key_delimiter.data, self->key_delimiter.size)
            : NULL;
    if (found != NULL) {
        size_t size = (size_t) (found - line.data);
        message.key = (struct rg_bytes){line.data, size};
        size += self->key_delimiter.size;
        line = span_make(line.data + size, line.size - size);
    }
    message.payload = (struct rg_bytes){line.data, line.size};
    return message;
}

void pub_turn_to(struct pub *self, uint32_t partition)
{
    self->is_spread |= self->has_turned && partition != self->partition;
    self->has_turned = true;
    self->partition = partition;
    self->stream = partitions_name(self->topic, partition, self->partition_name);
}

uint64_t pub_note_place(struct pub *self, uint64_t position)
{
    if (!self->is_placed_by_server) {
        return position;
    }
    const struct rg_place at = rg_place_of(self->ctl->client, self->address, position);
    self->is_spread |= self->has_turned && at.partition != self->partition;
    self->has_turned = true;
    self->partition = at.partition;
    return at.offset;
}

const char *pub_address(struct pub *self)
{
    const struct partitions *chosen = self->ctl->partitions;
    if (self->is_placed_by_server) {
        return partitions_name(self->topic, 0, self->address);
    }
    bool is_first = (self->topic != NULL ? self->partition : chosen->current) == 0;
    return is_first && chosen->count > 1
               ? partitions_address(chosen->topic, chosen->count, 0, self->address)
               : self->stream;
}

/* --- in the background --- */

/* Called once for each line, in the order of publishing. So self->answered is the line's number. */
static void done(void *ud, int result, uint64_t offset)
{
    struct pub *self = ud;
    self->answered++;
    if (result == RG_OK) {
        offset = pub_note_place(self, offset);
        self->published++;
        self->first_offset = self->first_offset == 0 ? offset : self->first_offset;
        self->last_offset = offset;
    } else {
        pub_note_failure(self, self->answered, 1, result, NULL);
    }
}

static void pub_in_background(struct pub *self, struct lines *lines)
{
    const char *name = pub_address(self);
    struct span line;
    int error = 0;
    int got = 0;
    char detail[sizeof(self->detail)] = "";
    while (error == 0 && self->error == 0 && !message_is_stopped() &&
           (got = lines_next(lines, &line)) == 1) {
        struct rg_message message = pub_message(self, line);
        self->lines++;
        error = rg_publish_async(self->ctl->client, name, &message, done, self);
        progress_step(&self->progress, 1);
    }
    if (error < 0) {
        (void) snprintf(detail, sizeof(detail), "%s", rg_last_error(self->ctl->client));
    }
    int flushed = rg_flush(self->ctl->client, (uint32_t) self->ctl->timeout_ms + 1000);
    if (flushed == RG_ERR_TIMEOUT) {
        rg_close(&self->ctl->client); /* closing the client ends all open publishes */
    }
    if (error < 0) {
        pub_note_failure(self, self->lines, 1, error, detail);
    } else if (got < 0) {
        pub_note_unread(self, got);
    }
}

/* --- once --- */

/* The current end of the stream. Waits up to PUB_RETRY_MS for a server. */
static int find_end(struct pub *self, struct rg_stream_info *ret_info)
{
    uint64_t until = ctl_now_ms() + PUB_RETRY_MS;
    int result = 0;
    do {
        result = rg_stream_describe(self->ctl->client, pub_address(self), ret_info);
    } while (result < 0 && rg_error_is_retryable(result) && ctl_now_ms() < until);
    return result;
}

/* The large limits need a further right, so only a record that needs them asks for them. */
static int try_once(struct pub *self, const struct pub_lines *some, const struct rg_expect *expect,
                    struct rg_published *ret_published)
{
    struct rg_client *client = self->ctl->client;
    if (!self->is_import) {
        return rg_publish_batch(client, pub_address(self), some->messages, some->count, expect,
                                ret_published);
    }
    int result =
        publish_encoded(client, pub_address(self), some->records, false, expect, ret_published);
    return result == RG_ERR_TOO_LARGE && some->count == 1
               ? publish_encoded(client, pub_address(self), some->records, true, expect,
                                 ret_published)
               : result;
}

/* Does the stream have these lines at the expected offset? If its records cannot be read, that is
 * assumed only for --once, which requires that nobody else publishes. */
static bool has_lines(struct pub *self, const struct pub_lines *some,
                      const struct rg_expect *expect)
{
    struct rg_reader *reader __attribute__((cleanup(rg_reader_close))) = NULL;
    const struct rg_start start = {RG_START_OFFSET, expect->next_offset};
    int result = rg_reader_open_pinned(self->ctl->client, pub_address(self), expect->stream_id,
                                       start, NULL, &reader);
    struct span rest = some->records;
    for (size_t i = 0; i < some->count; i++) {
        struct rg_record stored;
        struct batch_record line = {0};
        if (result < 0 || rg_reader_next(reader, (uint32_t) self->ctl->timeout_ms, &stored) < 0 ||
            stored.offset != expect->next_offset + i) {
            return !self->is_import;
        }
        if (self->is_import) {
            (void) batch_next(&rest, &line); /* this program has encoded `count` records */
        } else {
            line.payload =
                span_make(some->messages[i].payload.data, some->messages[i].payload.size);
            line.key = span_make(some->messages[i].key.data, some->messages[i].key.size);
        }
        if (!span_equal(line.payload, span_make(stored.payload.data, stored.payload.size)) ||
            !span_equal(line.key, span_make(stored.key.data, stored.key.size))) {
            return false;
        }
    }
    return true;
}

/* Store the messages at the offset in *ud, and repeat until they are certainly stored. */
static int send_once(struct pub *self, void *ud, const struct pub_lines *some)
{
    size_t count = some->count;
    uint64_t line = some->line;
    struct rg_expect *expect = ud;
    struct rg_published published = {0};
    struct rg_stream_info end = {0};
    bool may_be_stored = false; /* by an attempt without an answer */
    uint64_t until = ctl_now_ms() + PUB_RETRY_MS;
    for (;;) {
        int result = try_once(self, some, expect, &published);
        bool is_wrong = result == RG_ERR_WRONG_OFFSET;
        if (result == RG_OK) {
            break;
        }
        if (result != RG_ERR_TIMEOUT && !is_wrong && !rg_error_is_retryable(result)) {
            return result;
        }
        may_be_stored = may_be_stored || result == RG_ERR_TIMEOUT;
        /* The result is unknown, or the batch was refused: the end of the stream shows whether it
         * was stored. */
        end = (struct rg_stream_info){0};
        if (ctl_now_ms() <= until) {
            result = find_end(self, &end);
        }
        if (result < 0 && end.next_offset == 0) {
            pub_note_failure(self, line, count, may_be_stored ? RG_ERR_TIMEOUT : result,
                             rg_last_error(self->ctl->client));
            return 0;
        }
        if (memcmp(end.stream_id, expect->stream_id, sizeof(end.stream_id)) != 0) {
            pub_note_failure(self, line, count, RG_ERR_TIMEOUT,
                             "the name belongs to another stream now");
            return 0;
        }
        self->repeated++;
        if (may_be_stored && end.next_offset == expect->next_offset + count &&
            has_lines(self, some, expect)) {
            published = (struct rg_published){.base_offset = expect->next_offset,
                                              .count = (uint32_t) count};
            break;
        }
        if (is_wrong && (may_be_stored || !self->is_import)) {
            pub_note_failure(self, line, count,
                             may_be_stored ? RG_ERR_TIMEOUT : RG_ERR_WRONG_OFFSET,
                             may_be_stored ? "somebody else publishes to the stream, or the stored "
                                             "records cannot be read to compare them"
                                           : "somebody else publishes to the stream");
            return 0;
        }
        if (is_wrong) {
            expect->next_offset = end.next_offset;
        }
    }
    self->first_offset = self->first_offset == 0 ? published.base_offset : self->first_offset;
    self->last_offset = published.base_offset + (published.count > 0 ? published.count - 1 : 0);
    self->published += count;
    self->duplicates += count - published.count;
    expect->next_offset += published.count;
    if (end.next_offset > expect->next_offset) {
        expect->next_offset = end.next_offset; /* the first attempt has stored a part of the batch,
                                                  because the rest were duplicates */
    }
    progress_step(&self->progress, count);
    return 0;
}

/* The same for a partition, whose end is not known yet. */
static int send_once_to_topic(struct pub *self, void *ud, const struct pub_lines *some)
{
    struct rg_stream_info end = {0};
    int result = find_end(self, &end);
    (void) ud;
    if (result < 0) {
        pub_note_failure(self, some->line, some->count, result, rg_last_error(self->ctl->client));
        return 0;
    }
    struct rg_expect expect = {
        .what = RG_EXPECT_NEXT_OFFSET, .next_offset = end.next_offset, .stream_id = end.stream_id};
    return send_once(self, &expect, some);
}

static void pub_once(struct pub *self, struct lines *lines, struct rg_bytes fence)
{
    struct rg_stream_info end = {0};
    size_t lines_max = pub_lines_at_once(self, PUB_BATCH_LINES);
    int result = find_end(self, &end);
    if (result < 0) {
        pub_note_failure(self, 1, 0, result, rg_last_error(self->ctl->client));
        return;
    }
    struct rg_expect expect = {.what = RG_EXPECT_NEXT_OFFSET,
                               .next_offset = end.next_offset,
                               .stream_id = end.stream_id,
                               .fence = fence};
    pub_batches(self, lines, lines_max, self->topic != NULL ? send_once_to_topic : send_once,
                &expect);
}

/* A line that is too long counts, too. Other errors are reported when the next line is read. */
static void skip_lines(struct pub *self, struct lines *lines)
{
    struct span line;
    for (; self->lines < self->skip; self->lines++) {
        int got = lines_next(lines, &line);
        if (got != 1 && got != ERR_TOO_LARGE) {
            return;
        }
    }
}

static int show_briefly(const struct pub *self)
{
    LOCAL_BUF(text);
    buf_append_text(&text, self->duplicates != 0 ? "already stored" : "stored");
    if (self->published != 1) {
        buf_printf(&text, " %" PRIu64 " records", self->published);
    }
    buf_printf(&text, " in %s", self->stream);
    if (self->has_turned && !self->is_spread) {
        buf_printf(&text, ", partition %" PRIu32 ",", self->partition);
    }
    if (self->published == 1) {
        buf_printf(&text, " at offset %" PRIu64, self->first_offset);
    } else if (self->published != 0 && !self->is_spread) {
        buf_printf(&text, " at offsets %" PRIu64 " to %" PRIu64, self->first_offset,
                   self->last_offset);
    }
    buf_append_byte(&text, '\n');
    return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
}

/* Print the counts. `has_rest`: also print how many lines after the failed one were not tried. */
static int show(struct pub *self, bool has_rest, uint64_t us)
{
    char stored[32];
    struct output *out = report_object(self->ctl);
    output_text(out, "stream", span_of(self->stream));
    /* In JSON, `published` includes duplicates. */
    (void) snprintf(stored, sizeof(stored), "%" PRIu64, self->published - self->duplicates);
    output_number_as(out, "published", self->published, stored);
    if (self->ctl->format == OUTPUT_JSON) {
        output_number(out, "stored", self->published - self->duplicates);
    }
    output_number(out, "duplicates", self->duplicates);
    output_number(out, "unknown", self->unknown);
    output_number(out, "failed", self->failed);
    if (has_rest) {
        output_number(out, "not_tried", self->untried);
    }
    output_number(out, "repeated_batches", self->repeated);
    report_number_if(out, "first_offset", !self->is_spread, self->first_offset);
    report_number_if(out, "last_offset", !self->is_spread, self->last_offset);
    output_real(out, "seconds", (double) us / 1e6, 3);
    if (self->topic != NULL) {
        report_number_if(out, "partition", self->has_turned && !self->is_spread, self->partition);
    }
    return report_end(&out);
}

/* --- the command --- */

struct pub_options {
    const char *text; /* NULL: not given */
    const char *path;
    const char *delimiter;
    const char *key_delimiter;
    bool whole;
    const char *key;
    const char *id;
    const char *fence;
    const char *last_id;
    struct option_texts headers;
    uint64_t rate;
    uint64_t priority;
    uint64_t next_offset;
    uint64_t key_offset;
    bool once;
    bool no_stream;
    bool shows_all;
};

/* Read the options that set a condition for storing the message, such as --expect-offset. Returns
 * 0, or an exit code after printing the error. */
static int take_expect(const struct pub_options *options, struct rg_expect *ret_expect)
{
    struct rg_expect expect = {.what = RG_EXPECT_NOTHING, .fence = message_bytes(options->fence)};
    bool has_offset = options->next_offset != UINT64_MAX;
    if (options->next_offset == 0) {
        return ctl_usage("pub: --expect-offset is a number from 1");
    }
    if (has_offset) {
        expect.what = RG_EXPECT_NEXT_OFFSET;
        expect.next_offset = options->next_offset;
    } else if (options->no_stream) {
        expect.what = RG_EXPECT_NO_RECORDS;
    } else if (options->last_id != NULL) {
        expect.what = RG_EXPECT_LAST_ID;
        expect.last_id = message_bytes(options->last_id);
    }
    if (options->id != NULL && pub_id_problem(options->id) != NULL) {
        return ctl_usage("pub: --id: %s", pub_id_problem(options->id));
    }
    *ret_expect = expect;
    return 0;
}

/* The size limit of the stream's records; 0 if it is unknown. */
static uint64_t find_record_max(struct pub *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    bool is_known = self->ctl->client != NULL &&
                    ask_describe(self->ctl, self->stream, NULL, NULL, &answer) == 0 &&
                    answer->stream->spec != NULL;
    return is_known ? answer->stream->spec->record_max_bytes : 0;
}

/* The library keeps no detail of a publish in the background. If the stream is refused at once, a
 * question about it gets the same answer. */
static void ask_why(struct pub *self)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(self->stream)};
    int error = ASK_QUIETLY(self->ctl, &request, NULL, &refusal);
    if (error == self->error && refusal != NULL && refusal->detail != NULL) {
        (void) snprintf(self->detail, sizeof(self->detail), "%s", refusal->detail);
    }
}

static void hint_at_timers(struct pub *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (timer_table_may_be(span_of(self->stream)) &&
        ask_describe(self->ctl, self->stream, NULL, NULL, &answer) == 0 &&
        answer->stream->spec != NULL && or_empty(answer->stream->spec->timers_of)[0] != '\0') {
        (void) snprintf(self->detail, sizeof(self->detail),
                        "this is a table of timers: set one with `%s`",
                        HINT("adminctl pub %s TEXT --after 1h", answer->stream->spec->timers_of));
    }
}

/* Print which line failed and why. `us`: how long publishing took. Returns an exit code. */
static int explain(struct pub *self, bool has_rest, uint64_t us)
{
    enum { AT_ONCE_US = 3000000 }; /* a question about a stream without a leader would wait, too */
    if (self->error == RG_ERR_TOO_LARGE && self->detail[0] == 0) {
        uint64_t record_max = find_record_max(self);
        (void) snprintf(self->detail, sizeof(self->detail),
                        record_max > 0 ? "a record of this stream has at most %" PRIu64 " bytes"
                                       : "it is larger than a record may be",
                        record_max);
    }
    if (self->error == RG_ERR_BAD_REQUEST && self->ctl->client != NULL) {
        hint_at_timers(self);
    }
    if (self->error == RG_ERR_BAD_REQUEST && self->id == NULL && self->detail[0] == 0) {
        (void) snprintf(self->detail, sizeof(self->detail),
                        "not a valid record; does the stream require IDs? (--id)");
    }
    if (self->error == RG_ERR_NO_QUORUM && self->detail[0] == 0 && us < AT_ONCE_US) {
        ask_why(self);
    }
    if (self->error == RG_ERR_DENIED && self->detail[0] == 0) {
        (void) snprintf(self->detail, sizeof(self->detail),
                        "the user may not publish there, or the stream is sealed");
    }
    if (self->error == RG_ERR_QUOTA && self->detail[0] == 0) {
        (void) snprintf(
            self->detail, sizeof(self->detail),
            "the stream is full, or its namespace stores as many bytes as its quota allows");
    }
    const char *what =
        STR_FORMAT(400, self->is_one ? "%.300s" : "%.300s, line %" PRIu64,
                   self->source != NULL ? self->source : "standard input", self->failed_line);
    return ctl_fail(self->ctl, self->error, self->detail, "%s: %s in stream '%s'%s", what,
                    self->error == RG_ERR_TIMEOUT ? "unknown whether it is stored" : "not stored",
                    self->stream, has_rest ? "" : "; later lines were not tried");
}

int pub_run(struct pub *self, const struct rg_expect *expect, struct lines *lines)
{
    int result = ctl_connect(self->ctl);
    if (result != 0) {
        return result;
    }
    /* With IDs, wait for the answer to each batch: only it contains the number of duplicates. */
    bool has_condition = expect->what != RG_EXPECT_NOTHING || expect->fence.data != NULL;
    bool in_order = has_condition || self->id != NULL;
    self->is_placed_by_server =
        self->topic != NULL && !has_condition && !self->once && !self->sets_timers;
    message_catch_stop();
    lines->is_stopped = message_is_stopped;
    progress_start(&self->progress, "published", 0, self->progress.rate);
    skip_lines(self, lines);
    if (self->sets_timers) {
        pub_timers_set(self, lines);
    } else if (self->once) {
        pub_once(self, lines, expect->fence);
    } else if (in_order) {
        pub_in_order(self, lines, expect);
    } else {
        pub_in_background(self, lines);
    }
    uint64_t us = progress_stop(&self->progress);
    uint64_t rest = 0;
    bool is_stopped = message_is_stopped();
    bool has_rest = !is_stopped && (self->error == 0 || lines_count_rest(lines, &rest));
    self->untried += rest;
    self->stream = self->topic != NULL ? self->topic : self->stream;
    bool is_single =
        has_rest && self->published + self->failed + self->unknown + self->untried == 1;
    if (self->sets_timers) {
        result = pub_timers_show(self, has_rest);
    } else if (self->is_brief && self->error == 0 &&
               (self->duplicates == 0 || (is_single && !self->once))) {
        result = show_briefly(self);
    } else if (!self->is_brief || !is_single || self->error == 0) { /* else the error says all */
        result = show(self, has_rest, us);
    }
    pub_note_encoding(self, lines);
    if (self->error == 0 && is_stopped) {
        ctl_note("stopped: the rest of the input was not published");
        return CTL_FAILED;
    }
    return self->error != 0 ? explain(self, has_rest, us) : result;
}

/* Returns the next byte of a text with escape sequences such as "\n", "\0" and "\x1e". *text moves
 * past it. */
static char next_byte(const char **text)
{
    static const char letters[] = "ntr0\\";
    static const char bytes[] = "\n\t\r\0\\";
    const char *at = *text;
    const char *letter = at[0] == '\\' && at[1] != 0 ? strchr(letters, at[1]) : NULL;
    if (letter != NULL) {
        *text = at + 2;
        return bytes[letter - letters];
    }
    if (at[0] == '\\' && at[1] == 'x' && isxdigit((unsigned char) at[2])) {
        const char hex[] = {at[2], isxdigit((unsigned char) at[3]) ? at[3] : '\0', '\0'};
        *text = at + 2 + strlen(hex);
        return (char) strtoul(hex, NULL, 16);
    }
    *text = at + 1;
    return at[0];
}

/* Parse a delimiter. Returns 0, or an exit code after printing the error. Does nothing if `text` is
 * NULL. */
static int take_delimiter(const char *option, const char *text, char out[DELIMITER_MAX],
                          struct span *ret_span)
{
    size_t size = 0;
    if (text == NULL) {
        return 0;
    }
    while (*text != 0 && size < DELIMITER_MAX) {
        out[size++] = next_byte(&text);
    }
    *ret_span = span_make(out, size);
    return *text == 0 && size > 0
               ? 0
               : ctl_usage("pub: --%s has 1 to %d bytes", option, (int) DELIMITER_MAX);
}

int pub_open(const char *path, struct lines *lines)
{
    bool is_input = path == NULL || strcmp(path, "-") == 0;
    int fd = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return ctl_refuse(ERR_IO, "cannot open '%s': %s", path, strerror(errno));
    }
    struct stat info;
    if (fstat(fd, &info) == 0 && S_ISDIR(info.st_mode)) {
        return ctl_refuse(ERR_IO, "cannot read '%s': %s", is_input ? "standard input" : path,
                          strerror(EISDIR));
    }
    if (is_input && isatty(fd)) {
        ctl_note("each line that you type is a record; Ctrl-D ends");
    }
    lines_init(lines, fd);
    return 0;
}

void pub_close(struct lines *lines)
{
    if (lines->fd > STDIN_FILENO) {
        (void) close(lines->fd); /* nothing was written, so no data can be lost */
    }
    lines_release(lines);
}

/* Returns 0, or an exit code after printing the error. */
static int open_lines(const struct pub_options *options, struct lines *lines)
{
    if (options->text == NULL) {
        return pub_open(options->path, lines);
    }
    lines_init_text(lines, span_of(options->text));
    return 0;
}

static struct pub_options given_options = {.next_offset = UINT64_MAX, .key_offset = UINT64_MAX};
static const struct option_spec pub_specs[] = {
    {"file", 'f', OPTION_TEXT, &given_options.path, "FILE",
     "publish the lines of FILE; - or nothing: of standard input"},
    {"whole", 'w', OPTION_FLAG, &given_options.whole, NULL,
     "publish the file, or all of standard input, as one record"},
    {"delimiter", 'D', OPTION_TEXT, &given_options.delimiter, "TEXT",
     "text that ends a record instead of a newline: ';' or '\\0' or '\\r\\n'"},
    {"key-delimiter", 'K', OPTION_TEXT, &given_options.key_delimiter, "TEXT",
     "lines begin with a key that ends with this text: with ':' the line k:text has the key k"},
    {"once", '1', OPTION_FLAG, &given_options.once, NULL,
     "store each line exactly once, even if the server fails; nobody else may publish to the "
     "stream meanwhile"},
    {"id", 'i', OPTION_TEXT, &given_options.id, "PATTERN",
     "message ID of each record: {n} is the line's number, {hash} a hash of the line, {line} "
     "the line itself"},
    {"key", 'k', OPTION_TEXT, &given_options.key, "KEY",
     "key of every record; in a Kafka topic, it chooses the partition as Java does (kcat needs "
     "the partitioner murmur2_random to agree)"},
    {"header", 'H', OPTION_TEXTS, &given_options.headers, "NAME=VALUE",
     "header of every record; may be given several times"},
    {"priority", 0, OPTION_NUMBER, &given_options.priority, "N",
     "0 (default) to 255: a group with --priorities delivers the highest first"},
    {"if-offset", 0, OPTION_NUMBER, &given_options.key_offset, "N",
     "with --key: store all lines or none, and only if the key's newest record has this offset; "
     "0: only if the key has no record"},
    {"expect-offset", 0, OPTION_NUMBER, &given_options.next_offset, "N",
     "store only if the first line gets this offset and the others follow without a gap"},
    {"expect-no-stream", 0, OPTION_FLAG, &given_options.no_stream, NULL,
     "store only if the stream never had a record"},
    {"expect-last-id", 0, OPTION_TEXT, &given_options.last_id, "ID",
     "store only if the newest record has this ID"},
    {"fence", 0, OPTION_TEXT, &given_options.fence, "TEXT",
     "the fence of the stream, if it has one"},
    {"rate", 'r', OPTION_NUMBER, &given_options.rate, "N", "at most N lines a second"},
    {"all", 0, OPTION_FLAG, &given_options.shows_all, NULL, "at a terminal, print all counts"},
};

static int cmd_pub(struct ctl *ctl)
{
    struct rg_header headers[MESSAGE_HEADERS_MAX + 1];
    struct rg_expect expect = {0};
    struct span delimiter = {0};
    struct lines lines = {0};
    char ends[2][DELIMITER_MAX];

    given_options.text =
        ctl->argument_count == 2 && strcmp(ctl->arguments[1], "-") != 0 ? ctl->arguments[1] : NULL;
    struct pub self = {
        .ctl = ctl,
        .stream = ctl->arguments[0],
        .topic = ctl->partitions->is_whole ? ctl->partitions->topic : NULL,
        .partitions = ctl->partitions->count,
        .is_brief = ctl_is_for_person(ctl) && !given_options.shows_all,
        .id = given_options.id,
        .source = given_options.text != NULL ? "the text" : given_options.path,
        .is_one = given_options.text != NULL || given_options.whole,
        .once = given_options.once,
        .priority = (uint8_t) given_options.priority,
        .progress = {.rate = given_options.rate},
        .template = {.key = message_bytes(given_options.key),
                     .headers = headers,
                     .header_count = given_options.headers.count},
    };
    if (given_options.priority > UINT8_MAX) {
        return ctl_usage("pub: --priority is a number from 0 to 255");
    }
    if (given_options.text != NULL &&
        (given_options.path != NULL || given_options.whole || given_options.delimiter != NULL)) {
        return ctl_usage("pub: a TEXT cannot be combined with --file, --whole or --delimiter");
    }
    int result = message_headers(&given_options.headers, headers);
    if (result != 0) {
        return result;
    }
    result = pub_timers_prepare(&self);
    if (result != 0) {
        return result;
    }
    result = take_expect(&given_options, &expect);
    if (result != 0) {
        return result;
    }
    if (take_delimiter("delimiter", given_options.delimiter, ends[0], &delimiter) != 0 ||
        take_delimiter("key-delimiter", given_options.key_delimiter, ends[1],
                       &self.key_delimiter) != 0) {
        return CTL_USAGE;
    }
    result = open_lines(&given_options, &lines);
    if (result != 0) {
        return result;
    }
    if (given_options.whole || given_options.delimiter != NULL) {
        lines.delimiter = delimiter;
    }
    if (self.priority != 0 && !self.sets_timers) {
        headers[self.template.header_count++] = rg_with_priority(self.priority);
    }
    result = given_options.key_offset != UINT64_MAX
                 ? pub_append(&self, &lines, given_options.key_offset)
                 : pub_run(&self, &expect, &lines);
    pub_close(&lines);
    if (result == 0 && self.is_brief && self.topic != NULL &&
        (given_options.key != NULL || given_options.key_delimiter != NULL)) {
        ctl_note(
            "kcat and librdkafka agree on a key's partition only with partitioner=murmur2_random");
    }
    return result;
}

const struct command pub_commands[] = {
    {.usage = "adminctl pub STREAM [TEXT] [options]",
     .summary = "publish a text, the lines of a file or of standard input",
     .help =
         "Publish TEXT as one record. Without TEXT, or with '-', publish each line of a file or of "
         "standard input. Exit code 0 means that all records are on stable storage.\nPublishing "
         "ends at the first record that cannot be stored: the error names its line, and the output "
         "says how many were stored, failed and were not tried.\nA repeated "
         "record with a known ID is not stored again; this is no error.\nWith --after, --at, "
         "--every or --cron, each record waits in a timer. The stream needs `--timers`. A timer "
         "replaces the one that has its name. See `adminctl timer`.",
     OPTIONS(pub_specs),
     .more_options = pub_timers_options,
     .needs = "if-offset:key",
     .excludes = "if-offset:once,expect-offset,expect-no-stream,expect-last-id,fence,rate "
                 "whole:delimiter key:key-delimiter expect-no-stream:expect-last-id "
                 "once:expect-offset,expect-no-stream,expect-last-id "
                 "expect-offset:expect-no-stream,expect-last-id "
                 "after,at,every,cron,zone,timer:"
                 "once,if-offset,expect-offset,expect-no-stream,expect-last-id,fence",
     PARTITIONS(.runs_once = true,
                .offsets = "once if-offset expect-offset expect-no-stream expect-last-id"),
     .run = cmd_pub},
    {0},
};
