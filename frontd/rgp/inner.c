/* inner: see the header. Owns the waiting frames. */
#include "frontd/rgp/inner.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/rgp/frames.h"

bool inner_push(struct inner_queue *self, uint32_t channel, uint64_t corr, uint32_t type,
                struct span first, struct span second)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t size = frame_put_head(head, channel, corr, type, first.size + second.size);
    const struct span parts[] = {span_make(head + FRAME_PREFIX_SIZE, size - FRAME_PREFIX_SIZE),
                                 first, second};
    struct payload *frame = payload_new(parts[0].size + first.size + second.size);
    if (frame == NULL) {
        return false;
    }
    uint8_t *at = payload_data(frame);
    for (size_t i = 0; i < 3; i++) {
        at = parts[i].size != 0 ? mempcpy(at, parts[i].data, parts[i].size) : at;
    }
    struct slice queued = {frame, payload_span(frame)};
    buf_append(&self->slices, span_make(&queued, sizeof(queued)));
    self->bytes += queued.bytes.size;
    return true;
}

static struct slice first_frame(const struct inner_queue *self)
{
    struct slice frame;
    memcpy(&frame, self->slices.data + self->passed, sizeof(frame));
    return frame;
}

static void drop_frame(struct inner_queue *self)
{
    struct slice frame = first_frame(self);
    self->bytes -= frame.bytes.size;
    slice_release(&frame);
    self->passed += sizeof(frame);
    if (self->passed * 2 >= self->slices.size) {
        buf_consume(&self->slices, self->passed);
        self->passed = 0;
    }
}

int inner_pass(struct inner_queue *self, struct session *session)
{
    struct slice frame = first_frame(self);
    int result = session_frame(session, frame.bytes, frame.owner);
    if (result == ERR_AGAIN) {
        conn_block(session->conn);
    } else {
        drop_frame(self);
    }
    return result;
}

void inner_clear(struct inner_queue *self)
{
    while (self->bytes != 0) {
        drop_frame(self);
    }
    buf_release(&self->slices);
}

void inner_put_token(struct buf *hello, struct span token)
{
    if (token.size != 0) {
        VIEW_WRITE(hello, hello,
                   WITH_MESSAGE(auth, auth, WITH(mechanism, span_of("token")), WITH(data, token)));
    }
}

/* --- the outlet --- */

void inner_send_batch(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                      struct span meta, const struct slice *batch)
{
    if (!session->is_dead) {
        const struct inner_outlet *outlet = (const struct inner_outlet *) session->outlet;
        outlet->on_frame(session, channel, corr, type, meta, batch->bytes);
    }
}

void inner_send(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                struct span body)
{
    inner_send_batch(session, channel, corr, type, body, &(struct slice){0});
}

void inner_send_messages(struct session *session, uint32_t channel, struct span messages,
                         struct payload *owner)
{
    (void) owner;
    inner_send(session, channel, 0, RAILGUN__FRAME__BODY_ES_DELIVER, messages);
}
