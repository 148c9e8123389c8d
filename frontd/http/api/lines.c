/* lines: see the header. Must never look at a byte twice, however small the pieces are. */
#include "frontd/http/api/lines.h"

#include <inttypes.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/wire/pb.h"

void api_lines_add(struct api_lines *self, struct span piece)
{
    self->is_ended = piece.size == 0;
    if (self->start != 0) {
        buf_consume(&self->text, self->start);
        self->scanned -= self->start;
        self->start = 0;
    }
    buf_append(&self->text, piece);
}

int api_lines_next(struct api_lines *self, size_t size_max, struct text *ret_line)
{
    while (self->start < self->text.size) {
        uint8_t *begin = self->text.data + self->start;
        const uint8_t *end =
            memchr(self->text.data + self->scanned, '\n', self->text.size - self->scanned);
        size_t size = end != NULL ? (size_t) (end - begin) : self->text.size - self->start;
        if (size > size_max) {
            return ERR_TOO_LARGE;
        }
        if (end == NULL && !self->is_ended) {
            self->scanned = self->text.size;
            break;
        }
        self->start += size + (end != NULL);
        self->scanned = self->start;
        self->number++;
        if (size != 0 &&
            (*begin == '{' || text_trim(text_skip_bom(span_make(begin, size))).size != 0)) {
            *ret_line = (struct text){begin, size};
            return 1;
        }
    }
    return 0;
}

void api_lines_refuse(struct api_lines *self, int error, const char *why)
{
    self->error = error;
    self->bad_line = self->number;
    buf_printf(&self->problem, "line %" PRIu64 ": %s", self->number, why);
}

static bool is_like_condition(struct span field)
{
    return span_begins_with(field, span_of("if_")) || span_begins_with(field, span_of("expect")) ||
           text_is_among(field, "ifOffset key_offset keyOffset next_offset nextOffset last_id "
                                "lastId fence");
}

static void note_unknown(void *ud, struct span field, bool is_of_header)
{
    struct api_lines *self = ud;
    if (!is_of_header && text_is_among(field, "after at every cron timer")) {
        self->refusal = "a line cannot wait for a timer: use POST /v1/streams/STREAM/timers";
    } else if (!is_of_header && is_like_condition(field)) {
        self->refusal = "a line cannot have a condition: use POST "
                        "/v1/streams/STREAM/keys/KEY?if_offset=OFFSET";
    } else if (self->is_strict && self->refusal == NULL) {
        self->refusal = "it has an unknown field, which would be lost";
    }
    if (self->ignored.size == 0) {
        json_quoted(&self->ignored, span_make(field.data, min_u64(field.size, 64)));
    }
}

bool api_lines_record(struct api_lines *self, size_t size_max, const char *setting,
                      struct record_json_header *headers, struct record_json *ret_record)
{
    struct text line;
    int result = api_lines_next(self, size_max, &line);
    if (result == ERR_TOO_LARGE) {
        self->number++;
        api_lines_refuse(self, result, "it is too long for ");
        buf_append_text(&self->problem, setting);
    }
    if (result <= 0) {
        return false;
    }
    const char *why =
        record_json_parse(line.data, line.size, headers, ret_record, note_unknown, self);
    if (why == NULL) {
        why = self->refusal;
    }
    for (size_t i = 0; why == NULL && i < ret_record->header_count; i++) {
        why = pb_is_text(headers[i].name) ? NULL : "the name of a header must be UTF-8 without NUL";
    }
    if (why != NULL) {
        api_lines_refuse(self, ERR_BAD_REQUEST, why);
    }
    if (why != NULL && cause_is(CAUSE_BAD_PAYLOAD, span_of(why))) {
        buf_append_text(&self->problem, ". A line is like {\"payload\": \"TEXT\"}; "
                                        "jq -c '{payload: tojson}' wraps your own objects");
    }
    return why == NULL;
}

void api_lines_release(struct api_lines *self)
{
    buf_release(&self->problem);
    buf_release(&self->ignored);
    buf_release(&self->text);
}
