/* errand: see the header. Owns the frames of a step, and the answers to the previous one. Must
 * never pass a frame to the session while that sends an answer. */
#include "frontd/rgp/errand.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/base/answer.h"
#include "frontd/rgp/frames.h"

enum { OPEN_MAX = 32, RETRY_MS = 5, LENGTH_SIZE = 4 };
/* Far from the numbers that clients count, and without the marks of session.h. */
#define CORR_FIRST (UINT64_C(0x1e77a0d) << 32)

struct errand_frame {
    struct session_catcher catcher;
    struct errand *errand;
    uint64_t corr; /* 0: it is not open */
    uint32_t type;
    struct buf body;
    struct errand_answer answer;
};

static void wake(struct errand *self, uint64_t in_ms)
{
    loop_timer_start(self->session->frontd->loop, &self->timer, in_ms);
}

static void frame_close(struct errand_frame *frame)
{
    if (frame->corr != 0) {
        (void) hash64_remove(frame->errand->session->catchers, frame->corr); /* it is `frame` */
        frame->corr = 0;
    }
}

static void frame_catch(struct session_catcher *catcher, uint32_t type, struct span body)
{
    struct errand_frame *frame = LIST_ENTRY(catcher, struct errand_frame, catcher);
    frame_close(frame);
    frame->answer.type = type;
    frame->answer.error = type == RAILGUN__FRAME__BODY_ERROR ? -(int) error_view(body).code : 0;
    buf_set(&frame->answer.body, body);
    frame->errand->answered++;
    wake(frame->errand, 0);
}

static void frame_refuse(struct errand_frame *frame, int error)
{
    LOCAL_BUF(body);
    answer_error_body(&body, error, NULL);
    frame_catch(&frame->catcher, RAILGUN__FRAME__BODY_ERROR, buf_span(&body));
}

/* Returns like session_frame. */
static int frame_pass(struct errand_frame *frame)
{
    static uint64_t last_corr = CORR_FIRST;
    struct session *session = frame->errand->session;
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    LOCAL_SECRET(bytes);
    do {
        frame->corr = ++last_corr;
    } while (session_corr_is_open(session, frame->corr));
    (void) hash64_put(session->catchers, frame->corr, &frame->catcher); /* the number is new */
    buf_append(&bytes, span_make(head, frame_put_head(head, 0, frame->corr, frame->type,
                                                      frame->body.size)));
    buf_append(&bytes, buf_span(&frame->body));
    session->is_on_errand = true;
    int result = session_frame(session, span_after(buf_span(&bytes), LENGTH_SIZE), NULL);
    session->is_on_errand = false;
    if (result != 0) {
        frame_close(frame);
    }
    return result;
}

static void pass_frames(struct errand *self)
{
    const struct frontd *frontd = self->session->frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    while (self->passed < self->frame_count && self->passed - self->answered < OPEN_MAX) {
        struct errand_frame *frame = self->frames[self->passed];
        int result = frame_pass(frame);
        if (result != ERR_AGAIN) {
            self->blocked_since_ms = 0;
        } else if (self->blocked_since_ms == 0) {
            self->blocked_since_ms = now_ms;
        }
        if (result == ERR_AGAIN &&
            now_ms - self->blocked_since_ms < frontd->settings->request_timeout_ms) {
            wake(self, RETRY_MS);
            return;
        }
        self->passed++;
        if (result != 0) {
            frame_refuse(frame, result == ERR_AGAIN ? ERR_OVERLOADED : ERR_BAD_REQUEST);
        }
    }
}

/* The answers of this step replace those of the previous one. */
static void turn_over(struct errand *self)
{
    for (size_t i = 0; i < self->answer_count; i++) {
        buf_release(&self->answers[i].body);
    }
    self->answers = mem_resize(self->answers, self->frame_count + 1, sizeof(*self->answers));
    self->answer_count = self->frame_count;
    for (size_t i = 0; i < self->frame_count; i++) {
        frame_close(self->frames[i]);
        self->answers[i] = self->frames[i]->answer;
        buf_erase(&self->frames[i]->body);
        mem_free(self->frames[i]);
    }
    self->frame_count = self->passed = self->answered = 0;
}

static void errand_free(struct errand *self)
{
    struct frontd *frontd = self->session->frontd;
    self->release(self);
    turn_over(self);
    turn_over(self); /* the first call has kept the answers of the open step */
    wheel_cancel(loop_wheel(frontd->loop), &self->timer);
    list_remove(&self->of_session);
    frontd_request_end(frontd, self->request);
    mem_free((void *) self->frames);
    mem_free(self->answers);
    mem_free(self);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct errand *self = ud;
    while (self->next != NULL && self->answered == self->frame_count) {
        errand_step_fn *step = self->next;
        self->next = NULL;
        turn_over(self);
        step(self);
    }
    if (self->next == NULL) {
        errand_free(self);
    } else {
        pass_frames(self);
    }
}

int errand_begin(struct errand *self, struct session *session, const struct frame_view *view,
                 errand_step_fn *first, errand_step_fn *release)
{
    int result = session_query(session, view, NULL, &self->request); /* it is not sent anywhere */
    if (result != 0) {
        return result;
    }
    session->catchers = session->catchers != NULL ? session->catchers : hash64_new();
    self->session = session;
    self->next = first;
    self->release = release;
    list_push_back(&session->errands, &self->of_session);
    wheel_timer_init(&self->timer, on_timer, self);
    wake(self, 0);
    return 0;
}

void errand_ask(struct errand *self, size_t tag, uint32_t type, struct span body)
{
    struct errand_frame *frame = MEM_NEW(struct errand_frame);
    *frame = (struct errand_frame){{frame_catch}, self, .type = type, .answer.tag = tag};
    buf_set(&frame->body, body);
    MEM_GROW(self->frames, self->frame_count, self->frame_capacity, 4);
    self->frames[self->frame_count++] = frame;
}

void errand_then(struct errand *self, errand_step_fn *next)
{
    self->next = next;
}

void errand_reply(struct errand *self, uint32_t type, struct span body)
{
    session_answer(self->request, type, body);
}

void errand_fail(struct errand *self, int error, const char *detail)
{
    session_fail_request(self->request, error, detail);
}

void errands_session_closed(struct session *session)
{
    while (!list_is_empty(&session->errands)) {
        errand_free(LIST_ENTRY(session->errands.next, struct errand, of_session));
    }
    hash64_destroy(&session->catchers);
}
