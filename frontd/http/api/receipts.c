/* receipts: see the header. */
#include "frontd/http/api/receipts.h"

#include <inttypes.h>

#include "common/base/hex.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"

void receipt_append(struct buf *out, const struct receipt *receipt)
{
    buf_printf(out, "\"%" PRIu64 "-", receipt->offset);
    hex_append(out, span_make(receipt->lease, sizeof(receipt->lease)));
    buf_append_byte(out, '"');
}

static void take_receipt(struct parser *parser, struct buf *out)
{
    struct receipt receipt = {0};
    struct text text = {parser->at, 0};
    if (parser->at != parser->end && *parser->at == '"') {
        text = parser_text(parser);
    } else {
        for (; parser->at != parser->end && *parser->at > ' '; parser->at++) {
            text.size++;
        }
    }
    struct span rest = span_make(text.data, text.size);
    if (str_to_u64(str_take(&rest, '-'), &receipt.offset) != 0 ||
        !hex_read(rest, receipt.lease, sizeof(receipt.lease))) {
        (void) parser_fail(parser, "it has something that is no receipt");
    } else if (out->size == RECEIPTS_MAX * sizeof(receipt)) {
        (void) parser_fail(parser, "it has more than 1,000 receipts");
    } else {
        buf_append(out, span_make(&receipt, sizeof(receipt)));
    }
    parser_space(parser);
}

void receipts_take_list(struct parser *parser, struct buf *out)
{
    if (parser_take(parser, ']')) {
        return;
    }
    do {
        parser_space(parser);
        take_receipt(parser, out);
    } while (parser_take(parser, ','));
    (void) parser_expect(parser, ']');
}

const char *receipts_read(struct span body, struct buf *out)
{
    LOCAL_BUF(copy);
    struct text name;
    if (text_decode(body, &copy) != 0) {
        return "it is " TEXT_NOT_UTF8;
    }
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    if (parser_take(&parser, '{')) {
        for (bool first = true; parser_next_field(&parser, first, &name); first = false) {
            if (!span_is(span_make(name.data, name.size), "receipts")) {
                (void) parser_fail(&parser, "its only member is receipts; options go in the URL");
            } else if (parser_expect(&parser, '[')) {
                receipts_take_list(&parser, out);
            }
        }
    } else if (parser_take(&parser, '[')) {
        receipts_take_list(&parser, out);
    } else {
        do {
            take_receipt(&parser, out);
        } while (parser.problem == NULL && parser.at != parser.end);
    }
    parser_space(&parser);
    if (parser.at != parser.end) {
        (void) parser_fail(&parser, "something follows the receipts");
    }
    return parser.problem;
}

void receipts_encode(struct span read, struct buf *out, uint32_t number)
{
    const struct receipt *receipts = (const void *) read.data;
    for (size_t i = 0; i < read.size / sizeof(*receipts); i++) {
        size_t begin = pb_begin(out, number);
        VIEW_WRITE(out, receipt, WITH(lease, span_make(receipts[i].lease, RECEIPT_LEASE_SIZE)),
                   WITH(offset, receipts[i].offset));
        pb_end(out, begin);
    }
}
