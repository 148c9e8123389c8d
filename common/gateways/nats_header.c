/* nats_header: see the header. Owns nothing. Must never let a name or a value end its line. */
#include "common/gateways/nats_header.h"

#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

static bool is_binary(struct span value)
{
    for (size_t i = 0; i < value.size; i++) {
        uint8_t byte = value.data[i];
        if (byte < ' ' && byte != '\t' && byte != '\r' && byte != '\n') {
            return true;
        }
    }
    return !pb_is_text(value);
}

void nats_header_append(struct buf *fields, struct nats_header header)
{
    if (!header.is_from_nats || !is_binary(header.value)) {
        batch_header_append(fields, header.name, header.value);
        return;
    }
    size_t begin = pb_begin(fields, RECORD__HEADERS);
    pb_append_bytes(fields, HEADER__NAME, header.name);
    pb_append_bytes(fields, HEADER__VALUE, header.value);
    pb_append_varint(fields, HEADER__FROM_NATS, 1);
    pb_end(fields, begin);
}

bool nats_header_next(struct span *rest, struct nats_header *ret_header)
{
    for (struct pb_field field; pb_next(rest, &field) == 1;) {
        if (field.number == RECORD__HEADERS && field.type == PB_BYTES) {
            struct header_view view = header_view(field.bytes);
            *ret_header = (struct nats_header){view.name, view.value, view.from_nats};
            return true;
        }
    }
    return false;
}

/* --- writing --- */

static bool ends_line(uint8_t byte)
{
    return byte == '\r' || byte == '\n';
}

static bool is_bad_in_name(uint8_t byte)
{
    return byte <= ' ' || byte == ':' || byte >= 0x7f;
}

static bool is_bad_in_binary(uint8_t byte)
{
    return byte <= ' ' || byte == '%' || byte >= 0x7f;
}

static bool is_beyond_ascii(uint8_t byte)
{
    return byte >= 0x80;
}

static inline void encode(struct buf *out, struct span text, bool (*needs_escape)(uint8_t byte))
{
    for (size_t i = 0; i < text.size; i++) {
        if (needs_escape(text.data[i])) {
            buf_printf(out, "%%%02X", text.data[i]);
        } else {
            buf_append_byte(out, text.data[i]);
        }
    }
}

void nats_header_write_text(struct buf *block, struct span text)
{
    encode(block, text, ends_line);
}

void nats_header_write(struct buf *block, struct nats_header header)
{
    encode(block, header.name, is_bad_in_name);
    buf_append_text(block, header.name.size != 0 ? ": " : "%: "); /* clients need a name */
    if (!header.is_from_nats && is_binary(header.value)) {
        encode(block, header.value, is_bad_in_binary);
    } else {
        nats_header_write_text(block, header.value);
    }
    buf_append_text(block, "\r\n");
}

static bool is_readable(enum nats_charset charset, struct span text)
{
    for (size_t i = 0; charset != NATS_ANY_BYTES && i < text.size; i++) {
        if (is_beyond_ascii(text.data[i])) {
            return charset == NATS_ONLY_UTF8 && pb_is_text(text);
        }
    }
    return true;
}

struct span nats_headers_in(enum nats_charset charset, struct span block, struct buf *room)
{
    if (is_readable(charset, block)) {
        return block;
    }
    while (block.size != 0) {
        struct span line = span_make(block.data, min_u64(span_find(block, '\n') + 1, block.size));
        if (is_readable(charset, line)) {
            buf_append(room, line);
        } else {
            encode(room, line, is_beyond_ascii);
        }
        block = span_after(block, line.size);
    }
    return buf_span(room);
}
