/* output: writes methods and their content to the connection. Credit bounds the deliveries, and
 * client.c stops reading from a client that does not read. */
#include "frontd/amqp/core/private.h"

#include "common/base/minmax.h"
#include "common/base/str.h"

void amqp_write(struct amqp_client *self, struct span bytes)
{
    self->queued_total += bytes.size;
    conn_allow_excess(self->gateway.conn, bytes.size);
    conn_send(self->gateway.conn, &bytes, 1, NULL);
}

static void flush(struct amqp_client *self)
{
    amqp_write(self, buf_span(&self->amqp->out));
    buf_reset(&self->amqp->out);
}

void amqp_send_on_zero(struct amqp_client *self, const struct amqp_method *method)
{
    amqp_method_write(&self->amqp->out, 0, method);
    flush(self);
}

static void put_content(struct amqp_client *self, uint16_t channel,
                        const struct amqp_message *content)
{
    struct buf *out = &self->amqp->out;
    size_t begin = amqp_frame_begin(out, AMQP_FRAME_HEADER, channel);
    amqp_put_number(out, 4, AMQP_CLASS_BASIC << 16);
    amqp_put_number(out, 8, content->body.size);
    amqp_properties_write(out, content);
    amqp_frame_end(out, begin);
    for (struct span rest = content->body; rest.size != 0;) {
        size_t size = min_u64(rest.size, self->input.frame_max - AMQP_FRAME_OVERHEAD);
        if (out->size >= AMQP_FRAME_MAX) {
            flush(self);
        }
        begin = amqp_frame_begin(out, AMQP_FRAME_BODY, channel);
        buf_append(out, span_make(rest.data, size));
        amqp_frame_end(out, begin);
        rest = span_after(rest, size);
    }
}

void amqp_send(const struct amqp_channel *channel, const struct amqp_method *method,
               const struct amqp_message *content)
{
    struct amqp_client *self = channel->client;
    if (self->stage == AMQP_SERVES) {
        amqp_method_write(&self->amqp->out, channel->number, method);
        if (content != NULL) {
            put_content(self, channel->number, content);
        }
        flush(self);
    }
}

void amqp_put_close(struct buf *out, uint16_t channel, enum amqp_code code, uint32_t cause,
                    const char *text)
{
    char *words = STR_FORMAT(AMQP_SHORT_MAX + 2, "%s - %s", amqp_code_name(code), text);
    if (strlen(words) > AMQP_SHORT_MAX) {
        size_t cut = AMQP_SHORT_MAX - strlen("...");
        while (((uint8_t) words[cut] & 0xc0) == 0x80) { /* not inside a character */
            cut--;
        }
        memcpy(words + cut, "...", sizeof("..."));
    }
    amqp_method_write(
        out, channel,
        &(struct amqp_method){.id = channel != 0 ? AMQP_CHANNEL_CLOSE : AMQP_CONNECTION_CLOSE,
                              .code = code,
                              .text = span_of(words),
                              .cause = cause});
}
