/* deferred: see the header. Owns the copies of the frames. Must answer each request once. */
#include "frontd/stream/deferred.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"

#include "frontd/stream/channel.h"

enum { AGAIN_MS = 10, SESSION_BYTES_MAX = 4 << 20 };

struct waiting {
    struct list node;
    struct frame_view view;
    struct payload *owner;
    deferred_fn *handle;
    struct barrier_wait wait;
};

static void waiting_free(struct session *session, struct waiting *frame)
{
    if (session->deferred_bytes >= SESSION_BYTES_MAX && !session->is_dead) {
        conn_retry(session->conn);
    }
    session->deferred_bytes -= sizeof(*frame) + frame->view.body.size;
    payload_unref(&frame->owner);
    mem_free(frame);
}

/* Handle the first frame. Returns false if it must wait, or if the channel is gone. */
static bool handle_first(struct channel *channel)
{
    struct deferred *self = &channel->deferred;
    struct session *session = channel->session;
    uint64_t consumer = channel->consumer;
    struct waiting *frame = LIST_ENTRY(list_pop_front(&self->frames), struct waiting, node);
    self->is_handling = true;
    session_swap_wait(session, &frame->wait);
    int result = frame->handle(session, &frame->view, frame->owner);
    session_swap_wait(session, &frame->wait);
    bool is_there = channels_find(session->frontd->channels, consumer) != NULL;
    if (is_there) {
        self->is_handling = false;
    }
    if (is_there && result == ERR_AGAIN) {
        list_push_front(&self->frames, &frame->node);
        loop_timer_start(session->frontd->loop, &self->timer, AGAIN_MS);
        return false;
    }
    waiting_free(session, frame);
    return is_there;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct channel *channel = ud;
    const struct frontd *frontd = channel->session->frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    uint64_t until_ms = channel->since_ms + frontd->settings->request_timeout_ms;
    if (channel->comeback.is_keeping && now_ms < until_ms) {
        loop_timer_start(frontd->loop, timer, until_ms - now_ms);
    } else if (channel->comeback.is_keeping) {
        comeback_give_up(channel);
    } else {
        channel_touch(channel);
        while (!list_is_empty(&channel->deferred.frames)) {
            if (!handle_first(channel)) {
                return;
            }
        }
        channel_tell_leaving(channel);
    }
}

void deferred_init(struct channel *channel)
{
    list_init(&channel->deferred.frames);
    wheel_timer_init(&channel->deferred.timer, on_timer, channel);
}

void deferred_release(struct channel *channel)
{
    struct session *session = channel->session;
    wheel_cancel(loop_wheel(session->frontd->loop), &channel->deferred.timer);
    LIST_POP_EACH (struct waiting, frame, &channel->deferred.frames, node) {
        const struct frame_view *view = &frame->view;
        if (!session->is_dead && view->field != RAILGUN__FRAME__BODY_CANCEL) {
            session_send_refusal(session, view, ERR_TIMEOUT, "the stream's leader was lost");
        } else if (!session->is_dead && view->corr != 0) {
            session_send(session, view->channel, view->corr, RAILGUN__FRAME__BODY_CANCEL_OK,
                         (struct span){0});
        }
        waiting_free(session, frame);
    }
}

bool deferred_is_needed(const struct channel *channel)
{
    return channel != NULL && !channel->deferred.is_handling &&
           (channel->comeback.is_keeping || !list_is_empty(&channel->deferred.frames));
}

/* Does the client need an answer within the request timeout? */
static bool is_urgent(const struct session *session, const struct frame_view *view)
{
    return view->corr != 0 &&
           (view->field != RAILGUN__FRAME__BODY_CANCEL ||
            cancel_view(view->body).drain_ms <= session->frontd->settings->request_timeout_ms);
}

int deferred_add(struct channel *channel, const struct frame_view *view, deferred_fn *handle)
{
    struct session *session = channel->session;
    struct payload *owner =
        session->deferred_bytes < SESSION_BYTES_MAX ? payload_copy(view->body) : NULL;
    if (owner == NULL || is_urgent(session, view) || !channel->comeback.is_keeping) {
        loop_timer_ensure(session->frontd->loop, &channel->deferred.timer, 0);
    }
    if (owner == NULL) {
        return ERR_AGAIN;
    }
    struct waiting *frame = MEM_NEW(struct waiting);
    *frame = (struct waiting){.view = *view, .owner = owner, .handle = handle};
    frame->view.body = payload_span(owner);
    list_push_back(&channel->deferred.frames, &frame->node);
    session->deferred_bytes += sizeof(*frame) + view->body.size;
    return 0;
}

int deferred_repeat(struct channel *channel, const struct request *request, uint32_t field,
                    deferred_fn *handle)
{
    struct frame_view view = {request->channel, request->corr, field, buf_span(&request->keep)};
    return deferred_add(channel, &view, handle);
}

void deferred_resume(struct channel *channel)
{
    loop_timer_start(channel->session->frontd->loop, &channel->deferred.timer, 0);
}
