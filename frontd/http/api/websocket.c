/* websocket: see the header. libwslay reads the frames. Must never collect a message: its limits
 * are those of the frames inside it, which the caller enforces. */
#include "frontd/http/api/websocket.h"

#include <wslay/wslay.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { FINAL = 0x80, CONTROL_SIZE_MAX = 125, LENGTH_16 = 126, LENGTH_64 = 127 };

struct websocket {
    wslay_frame_context_ptr frames;
    struct span input;  /* what libwslay has not taken yet */
    uint64_t position;  /* within the data of the current frame */
    bool is_in_message; /* a continuation frame is due */
    bool takes_text;
    unsigned status; /* 0: open */
    uint8_t control[CONTROL_SIZE_MAX];
};

static ssize_t take_input(uint8_t *to, size_t room, int flags, void *ud)
{
    struct websocket *self = ud;
    size_t size = self->input.size < room ? self->input.size : room;
    (void) flags;
    if (size == 0) {
        return -1;
    }
    memcpy(to, self->input.data, size);
    self->input = span_make(self->input.data + size, self->input.size - size);
    return (ssize_t) size;
}

struct websocket *websocket_new(bool takes_text)
{
    struct websocket *self = MEM_NEW(struct websocket);
    const struct wslay_frame_callbacks callbacks = {.recv_callback = take_input};
    int result = wslay_frame_context_init(&self->frames, &callbacks, self);
    INVARIANT(result == 0); /* no memory: as in MEM_NEW */
    self->takes_text = takes_text;
    return self;
}

void websocket_destroy(struct websocket **self)
{
    if (*self != NULL) {
        wslay_frame_context_free((*self)->frames);
    }
    MEM_FREE(*self);
}

/* Returns 0 if a frame with this head may come now, else the status for Close. */
static unsigned head_check(const struct websocket *self, const struct wslay_frame_iocb *part)
{
    if (!part->mask || part->rsv != 0) {
        return WSLAY_CODE_PROTOCOL_ERROR;
    }
    if (part->opcode == WSLAY_TEXT_FRAME && !self->takes_text) {
        return WSLAY_CODE_UNSUPPORTED_DATA;
    }
    switch (part->opcode) {
    case WSLAY_TEXT_FRAME:
    case WSLAY_BINARY_FRAME:
        return self->is_in_message ? WSLAY_CODE_PROTOCOL_ERROR : 0;
    case WSLAY_CONTINUATION_FRAME:
        return self->is_in_message ? 0 : WSLAY_CODE_PROTOCOL_ERROR;
    case WSLAY_CONNECTION_CLOSE:
    case WSLAY_PING:
    case WSLAY_PONG:
        return part->fin && part->payload_length <= CONTROL_SIZE_MAX ? 0
                                                                     : WSLAY_CODE_PROTOCOL_ERROR;
    default:
        return WSLAY_CODE_PROTOCOL_ERROR;
    }
}

static void append_control(struct buf *out, uint8_t opcode, struct span data)
{
    buf_append_byte(out, FINAL | opcode);
    buf_append_byte(out, (uint8_t) data.size);
    buf_append(out, data);
}

unsigned websocket_decode(struct websocket *self, uint8_t *bytes, size_t *size, struct buf *answers)
{
    size_t answered = answers->size;
    self->input = span_make(bytes, *size);
    *size = 0;
    while (self->status == 0) {
        struct wslay_frame_iocb part = {0};
        ssize_t result = wslay_frame_recv(self->frames, &part);
        if (result == WSLAY_ERR_WANT_READ && self->input.size == 0) {
            break;
        }
        self->status = result < 0 ? WSLAY_CODE_PROTOCOL_ERROR : head_check(self, &part);
        if (self->status != 0) {
            break;
        }
        /* The data never overtakes the input: between calls, libwslay keeps only parts of heads. */
        bool is_control = wslay_is_ctrl_frame(part.opcode);
        memcpy(is_control ? self->control + self->position : bytes + *size, part.data,
               part.data_length);
        *size += is_control ? 0 : part.data_length;
        self->position += part.data_length;
        if (self->position < part.payload_length) {
            continue;
        }
        self->position = 0;
        if (!is_control) {
            self->is_in_message = !part.fin;
        } else if (part.opcode == WSLAY_PING) {
            answers->size = answered; /* only the latest Ping needs an answer */
            append_control(answers, WSLAY_PONG, span_make(self->control, part.payload_length));
        } else if (part.opcode == WSLAY_CONNECTION_CLOSE) {
            self->status = WEBSOCKET_NORMAL;
        }
    }
    return self->status;
}

size_t websocket_put_head(uint8_t out[WEBSOCKET_HEAD_SIZE_MAX], uint64_t size)
{
    size_t more = size < LENGTH_16 ? 0 : size <= UINT16_MAX ? 2 : 8;
    out[0] = FINAL | WSLAY_BINARY_FRAME;
    out[1] = more == 0 ? (uint8_t) size : more == 2 ? LENGTH_16 : LENGTH_64;
    for (size_t i = 0; i < more; i++) {
        out[2 + i] = (uint8_t) (size >> 8 * (more - 1 - i));
    }
    return 2 + more;
}

void websocket_append_close(const struct websocket *self, struct buf *out)
{
    unsigned status = self->status != 0 ? self->status : WEBSOCKET_NORMAL;
    const uint8_t data[] = {(uint8_t) (status >> 8), (uint8_t) status};
    append_control(out, WSLAY_CONNECTION_CLOSE, span_make(data, sizeof(data)));
}
