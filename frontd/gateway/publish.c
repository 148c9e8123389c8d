/* publish: see the header. Owns nothing. */
#include "frontd/gateway/publish.h"

#include "common/wire/fields.h"

enum { OTHER_FIELDS_BYTES = 128 };

size_t gateway_field_begin(struct buf *out, uint32_t number, size_t likely)
{
    size_t more = pb_varint_size(likely) - 1;
    size_t begin = pb_begin(out, number);
    (void) buf_reserve(out, more);
    buf_advance(out, more);
    return begin;
}

void gateway_field_end(struct buf *out, size_t begin, size_t likely)
{
    size_t more = pb_varint_size(likely) - 1;
    size_t size = out->size - begin - more;
    if (pb_varint_size(size) == more + 1) {
        (void) pb_put_varint(out->data + begin - 1, size);
    } else {
        memmove(out->data + begin, out->data + begin + more, size);
        out->size -= more;
        pb_end(out, begin);
    }
}

void gateway_publish_begin(struct gateway_publish *self, struct span stream, size_t likely_bytes)
{
    gateway_begin_owned(&self->bytes);
    pb_append_bytes(&self->bytes, PUBLISH__STREAM, stream);
    self->batch_begin = gateway_field_begin(&self->bytes, PUBLISH__BATCH, likely_bytes);
    self->likely_bytes = likely_bytes;
}

void gateway_publish_reserve(struct gateway_publish *self, size_t record_bytes)
{
    (void) buf_reserve(&self->bytes, record_bytes + record_bytes / 16 + OTHER_FIELDS_BYTES);
}

static void finish(struct gateway_publish *self, const struct publish_view *fields)
{
    gateway_field_end(&self->bytes, self->batch_begin, self->likely_bytes);
    (void) publish_view_write(&self->bytes, fields);
}

struct gateway_frame *gateway_publish_ask(struct gateway_publish *self, struct gateway_call *call,
                                          uint64_t marks, const struct publish_view *fields)
{
    finish(self, fields);
    return gateway_ask_owned(call, marks, BODY(PUBLISH), &self->bytes);
}

/* Build the whole Publish in the empty buffer `out`, behind the room for the frame's head. */
static void build(struct publish_view fields, struct buf *out)
{
    struct gateway_publish self = {0};
    gateway_publish_begin(&self, fields.stream, fields.batch.size);
    gateway_publish_reserve(&self, fields.batch.size + fields.expect.size);
    buf_append(&self.bytes, fields.batch);
    fields.stream = fields.batch = (struct span){0};
    finish(&self, &fields);
    *out = self.bytes;
}

struct gateway_frame *gateway_publish_copy(struct gateway_call *call, uint64_t marks,
                                           struct publish_view fields)
{
    LOCAL_BUF(bytes);
    build(fields, &bytes);
    return gateway_ask_owned(call, marks, BODY(PUBLISH), &bytes);
}

void gateway_publish_send(struct gateway_client *client, uint64_t marks, struct publish_view fields)
{
    LOCAL_BUF(bytes);
    build(fields, &bytes);
    gateway_send(client, 0, marks | ++client->corr, BODY(PUBLISH),
                 span_after(buf_span(&bytes), FRAME_HEAD_SIZE_MAX));
}
