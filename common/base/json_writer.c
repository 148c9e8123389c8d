/* json_writer: see the header. Must never take back a byte that it has written. */
#include "common/base/json_writer.h"

#include "common/base/base64.h"
#include "common/base/invariant.h"
#include "common/base/json.h"

void json_writer_release(struct json_writer *self)
{
    buf_release(&self->text);
    *self = (struct json_writer){.has_lines = self->has_lines};
}

struct span json_written(const struct json_writer *self)
{
    INVARIANT(self->depth == 0);
    return buf_span(&self->text);
}

static void separate(struct json_writer *self)
{
    if (self->needs_comma) {
        buf_append_text(&self->text, self->has_lines ? ",\n" : ",");
    }
}

void json_put_name(struct json_writer *self, struct span name)
{
    separate(self);
    json_quoted(&self->text, name);
    buf_append_text(&self->text, self->has_lines ? ": " : ":");
    self->needs_comma = false;
}

/* Returns the buffer to which the caller appends the value. */
static struct buf *value_begin(struct json_writer *self, const char *name)
{
    if (name != NULL) {
        json_put_name(self, span_of(name));
    }
    separate(self);
    self->needs_comma = true;
    return &self->text;
}

void json_block_open(struct json_writer *self, const char *name, uint8_t bracket)
{
    buf_append_byte(value_begin(self, name), bracket);
    self->needs_comma = false;
    self->depth++;
}

void json_block_close(struct json_writer *self, uint8_t bracket)
{
    buf_append_byte(&self->text, bracket);
    self->needs_comma = true;
    self->depth--;
}

void json_put_number(struct json_writer *self, const char *name, uint64_t number)
{
    json_unsigned(value_begin(self, name), number);
}

void json_put_signed(struct json_writer *self, const char *name, int64_t number)
{
    struct buf *out = value_begin(self, name);
    buf_append_text(out, number < 0 ? "-" : "");
    json_unsigned(out, number < 0 ? 0 - (uint64_t) number : (uint64_t) number);
}

void json_put_flag(struct json_writer *self, const char *name, bool flag)
{
    json_put_value(self, name, span_of(flag ? "true" : "false"));
}

void json_put_null(struct json_writer *self, const char *name)
{
    json_put_value(self, name, span_of("null"));
}

void json_put_text(struct json_writer *self, const char *name, struct span text)
{
    json_quoted(value_begin(self, name), text);
}

void json_put_string(struct json_writer *self, const char *name, const char *text)
{
    json_put_text(self, name, span_of(text));
}

void json_put_base64(struct json_writer *self, const char *name, struct span bytes)
{
    struct buf *out = value_begin(self, name);
    buf_append_byte(out, '"');
    base64_encode(out, bytes);
    buf_append_byte(out, '"');
}

void json_put_value(struct json_writer *self, const char *name, struct span json)
{
    buf_append(value_begin(self, name), json);
}

void json_put_part(struct json_writer *self, const struct json_writer *part)
{
    if (json_written(part).size != 0) {
        json_put_value(self, NULL, json_written(part));
    }
}
