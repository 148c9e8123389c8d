/* commit: see the header. Must never leave out a part of the body: a transaction is final. */
#include "frontd/api/commit.h"

#include "common/base/text.h"
#include "common/show/record_json.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/api/receipts.h"

struct commit {
    struct parser parser;
    struct buf *txn;
    struct commit_counts counts;
    struct buf batch;   /* of the current output */
    struct buf headers; /* of the current record */
    bool has_unknown;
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

static void take_record(struct commit *self)
{
    struct record_json_header headers[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    (void) parser_expect(&self->parser, '{');
    record_json_take(&self->parser, headers, &record, on_unknown, self);
    if (self->has_unknown || record.payload.data == NULL) {
        (void) parser_fail(&self->parser,
                           "a record has a payload, and may have key, id and headers");
    }
    if (self->parser.problem != NULL) {
        return;
    }
    buf_reset(&self->headers);
    for (size_t i = 0; i < record.header_count; i++) {
        batch_header_append(&self->headers, headers[i].name, headers[i].value);
    }
    batch_extras_append(&self->headers, &record.extras);
    batch_append(&self->batch, record.payload, record.id, record.key, buf_span(&self->headers));
    self->counts.records++;
}

static void take_output(struct commit *self)
{
    struct parser *parser = &self->parser;
    struct text field;
    struct text stream = {0};
    buf_reset(&self->batch);
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (is_named(field, "stream") && stream.size == 0) {
            stream = parser_text(parser);
        } else if (is_named(field, "records")) {
            take_each(self, take_record);
        } else {
            (void) parser_fail(parser, "an output has only the members stream and records");
        }
    }
    struct span name = span_make(stream.data, stream.size);
    if (name.size == 0 || !pb_is_text(name) || self->batch.size == 0) {
        (void) parser_fail(parser, "an output needs a stream and at least one record");
        return;
    }
    VIEW_WRITE(
        self->txn, txn,
        WITH_MESSAGE(outputs, output, WITH(stream, name), WITH(batch, buf_span(&self->batch))));
    self->counts.outputs++;
}

const char *commit_read(struct span body, struct buf *txn, struct commit_counts *ret_counts)
{
    LOCAL_BUF(copy);
    LOCAL_BUF(receipts);
    struct text field;
    text_decode(body, &copy);
    (void) buf_text(&copy); /* now it has memory, even if it is empty */
    struct commit self = {.parser = {copy.data, copy.data + copy.size, NULL}, .txn = txn};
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
