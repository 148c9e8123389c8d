/* commit: see the header. Must never leave out a part of the body: a transaction is final. */
#include "frontd/http/api/commit.h"

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/timer_table.h"
#include "common/show/record_json.h"
#include "common/show/timers.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/http/api/receipts.h"

struct commit {
    struct parser parser;
    struct commit_editor editor;
    struct buf *txn;
    struct buf *why;
    struct commit_counts counts;
    struct buf batch;   /* of the current output */
    struct buf headers; /* of the current record */
    bool has_unknown;
    struct span key;       /* of the current output's first record */
    bool has_several_keys; /* in the current output */
};

static bool is_named(struct text field, const char *name)
{
    return span_is(span_make(field.data, field.size), name);
}

static void take_each(struct commit *self, void (*take)(struct commit *self))
{
    if (parser_expect(&self->parser, '[') && !parser_take(&self->parser, ']')) {
        do {
            take(self);
        } while (parser_take(&self->parser, ','));
        (void) parser_expect(&self->parser, ']');
    }
}

static void on_unknown(void *ud, struct span field, bool is_of_header)
{
    (void) field;
    (void) is_of_header;
    ((struct commit *) ud)->has_unknown = true;
}

/* Its headers go to self->headers. */
static struct batch_record read_record(struct commit *self)
{
    struct record_json_header headers[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    (void) parser_expect(&self->parser, '{');
    record_json_take(&self->parser, headers, &record, on_unknown, self);
    if (self->has_unknown || record.payload.data == NULL) {
        (void) parser_fail(&self->parser,
                           "a record has a payload, and may have key, id and headers");
    }
    buf_reset(&self->headers);
    for (size_t i = 0; self->parser.problem == NULL && i < record.header_count; i++) {
        batch_header_append(&self->headers, headers[i].name, headers[i].value);
    }
    record.extras.payload = record.payload;
    record.extras.id = record.id;
    record.extras.key = record.key;
    return record.extras;
}

static void take_record(struct commit *self)
{
    struct batch_record record = read_record(self);
    self->key = self->batch.size == 0 ? record.key : self->key;
    self->has_several_keys |= !span_equal(record.key, self->key);
    batch_extras_append(&self->headers, &record);
    batch_append(&self->batch, record.payload, record.id, record.key, buf_span(&self->headers));
    self->counts.records++;
}

static void append_timer(struct commit *self, struct span name, const struct when_words *words,
                         const struct batch_record *run)
{
    struct when when;
    if (run->payload.data == NULL || run->is_null) {
        (void) parser_fail(&self->parser, "a timer needs a record with a payload");
    } else if (when_parse(words, self->why, &when) != 0) {
        (void) parser_fail(&self->parser, buf_text(self->why));
    } else if (name.size == 0 && (when.every_ms != 0 || when.cron.size != 0)) {
        (void) parser_fail(&self->parser, "a schedule needs a name");
    } else {
        struct batch_record extras = *run;
        extras.has_ttl_ms = false; /* only the runs expire */
        batch_extras_append(&self->headers, &extras);
        timer_of_run(&self->batch, name, &when, run, buf_span(&self->headers));
    }
}

/* Take the text if the field has this name, and comes for the first time. */
static bool take_word(struct parser *parser, struct text field, const char *name, struct span *word)
{
    if (!is_named(field, name) || word->data != NULL) {
        return false;
    }
    struct text text = parser_text(parser);
    *word = span_make(text.data, text.size);
    return text.size != 0 || parser_fail(parser, "a member of a timer is empty");
}

static void take_timer(struct commit *self)
{
    struct parser *parser = &self->parser;
    struct text field;
    struct span name = {0};
    struct span cancel = {0};
    struct when_words words = {0};
    struct batch_record run = {0};
    size_t members = 0;
    (void) parser_expect(parser, '{');
    for (; parser_next_field(parser, members == 0, &field); members++) {
        if (is_named(field, "record") && run.payload.data == NULL) {
            run = read_record(self);
        } else if (!take_word(parser, field, "name", &name) &&
                   !take_word(parser, field, "after", &words.after) &&
                   !take_word(parser, field, "at", &words.at) &&
                   !take_word(parser, field, "every", &words.every) &&
                   !take_word(parser, field, "cron", &words.cron) &&
                   !take_word(parser, field, "zone", &words.zone) &&
                   !take_word(parser, field, "cancel", &cancel)) {
            (void) parser_fail(
                parser,
                "a timer has record, name, after, at, every, cron and zone, each at most once");
        }
    }
    if (cancel.size != 0 && members != 1) {
        (void) parser_fail(parser, "cancel takes no other members");
    } else if (cancel.size != 0) { /* with an empty Timer, only a table of timers takes it */
        VIEW_WRITE(
            &self->batch, record_batch,
            WITH_MESSAGE(records, record, .key = cancel, .is_null = true, .has_timer = true));
    } else if (parser->problem == NULL) {
        append_timer(self, name, &words, &run);
    }
    self->counts.records++;
}

static uint64_t take_offset(struct parser *parser)
{
    uint64_t offset = 0;
    const uint8_t *start = parser->at;
    parser_skip(parser);
    if (str_to_u64(text_trim(span_make(start, (size_t) (parser->at - start))), &offset) != 0) {
        (void) parser_fail(parser, "if_offset must be a whole number from 0");
    }
    return offset;
}

static void take_output(struct commit *self)
{
    struct parser *parser = &self->parser;
    struct text field;
    struct text stream = {0};
    bool has_records = false;
    bool has_timers = false;
    bool is_append = false;
    uint64_t key_offset = 0;
    char room[NAME_SIZE_MAX];
    buf_reset(&self->batch);
    self->key = (struct span){0};
    self->has_several_keys = false;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (is_named(field, "stream") && stream.size == 0) {
            stream = parser_text(parser);
        } else if (is_named(field, "records") && !has_timers) {
            has_records = true;
            take_each(self, take_record);
        } else if (is_named(field, "timers") && !has_records) {
            has_timers = true;
            take_each(self, take_timer);
        } else if (is_named(field, "if_offset") && !is_append) {
            is_append = true;
            key_offset = take_offset(parser);
        } else {
            (void) parser_fail(parser, "an output has only a stream, either records or timers, "
                                       "and perhaps if_offset");
        }
    }
    if (is_append && (self->key.size == 0 || self->has_several_keys)) {
        (void) parser_fail(parser, "if_offset needs records that all have the same key");
    }
    struct span name = span_make(stream.data, stream.size);
    name = has_timers ? timer_table_name(name, room) : name;
    if (name.size == 0 || !pb_is_text(name) || self->batch.size == 0) {
        (void) parser_fail(parser, "an output needs a stream and at least one record");
        return;
    }
    if (self->editor.edit != NULL) {
        self->editor.edit(self->editor.ud, name, &self->batch);
    }
    VIEW_WRITE(self->txn, txn,
               WITH_MESSAGE(outputs, output, WITH(stream, name), .has_key_offset = is_append,
                            .key_offset = key_offset, WITH(batch, buf_span(&self->batch))));
    self->counts.outputs++;
}

const char *commit_read(struct span body, struct commit_editor editor, struct buf *txn,
                        struct buf *why, struct commit_counts *ret_counts)
{
    LOCAL_BUF(copy);
    LOCAL_BUF(receipts);
    struct text field;
    if (text_decode(body, &copy) != 0) {
        return "it is " TEXT_NOT_UTF8;
    }
    struct commit self = {.parser = {copy.data, copy.data + copy.size, NULL},
                          .editor = editor,
                          .txn = txn,
                          .why = why};
    struct parser *parser = &self.parser;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (is_named(field, "outputs")) {
            take_each(&self, take_output);
        } else if (!is_named(field, "receipts")) {
            (void) parser_fail(parser, "its only members are receipts and outputs");
        } else if (parser_expect(parser, '[')) {
            receipts_take_list(parser, &receipts);
        }
    }
    parser_space(parser);
    if (parser->at != parser->end || receipts.size == 0) {
        (void) parser_fail(parser,
                           receipts.size == 0 ? "it has no receipt" : "something follows it");
    }
    receipts_encode(buf_span(&receipts), txn, TXN__RECEIPTS);
    self.counts.receipts = receipts.size / sizeof(struct receipt);
    *ret_counts = self.counts;
    buf_release(&self.batch);
    buf_release(&self.headers);
    return self.parser.problem;
}
