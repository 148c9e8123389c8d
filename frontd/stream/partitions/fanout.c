/* fanout: see private.h and job.h. Owns the queued frames and the jobs of a session. A later frame
 * of the client must never overtake a queued one. */
#include "frontd/stream/partitions/private.h"

#include "common/base/invariant.h"

#include "frontd/base/answer.h"

enum { AGAIN_MS = 5, FOLLOW_MS = 100 };

/* Clients count their corrs from 1, so they do not reach these. */
#define CORR_FIRST (UINT64_C(1) << 60)

struct queued {
    struct list of_queue;
    struct barrier_wait wait;
    struct frame_view view;
    struct payload *bytes;
    uint64_t window_bytes;
    enum job_sender sender;
    const struct job *job; /* NULL: the frame gets no answer */
};

struct asked {
    struct job *job;
    uint32_t tag;
};

/* --- to the session --- */

void fanout_wake(struct fanout *self, uint64_t in_ms)
{
    loop_timer_start(self->session->frontd->loop, &self->timer, in_ms);
}

static void enqueue(struct fanout *self, struct frame_view view, uint64_t window_bytes,
                    const struct job *job)
{
    struct payload *bytes = payload_copy(view.body);
    if (bytes == NULL) {
        conn_fail(self->session->conn, ERR_OVERLOADED, "out of memory");
        return;
    }
    struct queued *frame = MEM_NEW(struct queued);
    view.body = payload_span(bytes);
    *frame = (struct queued){.view = view,
                             .bytes = bytes,
                             .window_bytes = window_bytes,
                             .sender = job != NULL ? job->sender : JOB_OF_CLIENT,
                             .job = job};
    list_push_back(&self->queue, &frame->of_queue);
    fanout_wake(self, 0);
}

static void queued_free(struct queued *frame)
{
    list_remove(&frame->of_queue);
    payload_unref(&frame->bytes);
    mem_free(frame);
}

void fanout_tell(struct fanout *self, uint32_t channel, uint32_t type, struct span body)
{
    enqueue(self, (struct frame_view){channel, 0, type, body}, 0, NULL);
}

/* The parts of a frame are larger than the frame, which is all that the client has counted. */
static void limit_window_bytes(struct session *session, const struct queued *frame)
{
    if (list_is_empty(&session->requests)) {
        return;
    }
    struct request *request = LIST_ENTRY(session->requests.previous, struct request, of_session);
    if (request->corr == frame->view.corr && request->publish_bytes > frame->window_bytes) {
        session->publish_bytes -= request->publish_bytes - frame->window_bytes;
        request->publish_bytes = frame->window_bytes;
    }
}

static bool takes_frames(const struct session *session)
{
    return conn_state(session->conn) == CONN_READY || conn_state(session->conn) == CONN_DRAINING;
}

bool fanout_flush(struct fanout *self)
{
    struct session *session = self->session;
    while (!list_is_empty(&self->queue) && takes_frames(session)) {
        struct queued *frame = LIST_ENTRY(self->queue.next, struct queued, of_queue);
        bool lacks_window =
            frame->window_bytes != 0 &&
            session->publish_bytes > session->frontd->settings->publish_window_bytes;
        session->is_on_errand = frame->sender != JOB_OF_CLIENT;
        session->is_own_frame = frame->sender == JOB_OF_SERVER;
        const struct patience outer = session->patience;
        session->patience = frame->job != NULL ? frame->job->patience : (struct patience){0};
        session_swap_wait(session, &frame->wait);
        int result = lacks_window ? ERR_AGAIN : self->handle(session, &frame->view, frame->bytes);
        session_swap_wait(session, &frame->wait);
        session->patience = outer;
        session->is_on_errand = session->is_own_frame = false;
        if (result == ERR_AGAIN) {
            fanout_wake(self, AGAIN_MS);
            return false;
        }
        if (result < 0) {
            conn_fail(session->conn, result, NULL);
        }
        limit_window_bytes(session, frame);
        queued_free(frame);
    }
    return list_is_empty(&self->queue);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct fanout *self = ud;
    (void) timer;
    if (self->must_follow) {
        self->must_follow = !consumers_follow(self);
    }
    if (!fanout_flush(self)) {
        return;
    }
    conn_retry(self->session->conn);
    if (self->must_follow) {
        fanout_wake(self, FOLLOW_MS);
    }
}

int fanout_pass_copy(struct session *session, session_handler_fn *handle, struct frame_view view)
{
    struct payload *copy = payload_copy(view.body);
    if (copy == NULL) {
        return frame_refuse(session, &view, ERR_OVERLOADED, "out of memory");
    }
    view.body = payload_span(copy);
    int result = handle(session, &view, copy);
    payload_unref(&copy);
    return result;
}

/* --- from the session --- */

void fanout_send(struct fanout *self, const struct frame_view *frame, const struct slice *batch)
{
    uint32_t output_at_fault =
        self->session->output_at_fault; /* of another Txn than the client's */
    self->session->output_at_fault = 0;
    self->is_sending = true;
    session_send_batch(self->session, frame->channel, frame->corr, frame->field, frame->body,
                       batch != NULL ? batch : &(struct slice){0});
    self->is_sending = false;
    self->session->output_at_fault = output_at_fault;
}

static bool take(struct session_tap *tap, const struct frame_view *frame, const struct slice *batch)
{
    struct fanout *self = (struct fanout *) tap;
    if (self->is_sending) {
        return false;
    }
    if (frame->corr == 0) {
        struct member *member = hash64_get(self->members, frame->channel);
        if (member != NULL) {
            member_take(member, frame, batch);
        }
        return member != NULL;
    }
    struct asked *asked = hash64_remove(self->asked, frame->corr);
    if (asked == NULL) {
        return false;
    }
    struct job *job = asked->job;
    if (frame->field == BODY(ERROR) && job->error.size == 0) {
        buf_append(&job->error, frame->body);
    } else if (frame->field != BODY(ERROR)) {
        patience_extend(&job->patience, self->session->frontd);
    }
    if (job->kind->on_answer != NULL) {
        job->kind->on_answer(job, asked->tag, frame, batch);
    }
    mem_free(asked);
    if (--job->open == 0) {
        job->kind->on_done(job);
    }
    return true;
}

/* --- jobs --- */

void *job_new(struct fanout *fanout, const struct frame_view *view, const struct job_kind *kind)
{
    struct job *self = mem_new(kind->size);
    bool is_own = session_is_marked(fanout->session, view->corr, SESSION_CORR_OWN);
    *self = (struct job){kind,
                         fanout,
                         .channel = view->channel,
                         .corr = view->corr,
                         .patience = fanout->session->patience,
                         .marks = is_own ? SESSION_CORR_OWN : 0};
    list_push_back(&fanout->jobs, &self->of_fanout);
    fanout->job_count++;
    return self;
}

void job_ask(struct job *self, uint32_t tag, uint32_t channel, uint32_t type, struct span body,
             uint64_t window_bytes)
{
    struct fanout *fanout = self->fanout;
    uint64_t corr = ++fanout->last_corr | CORR_FIRST | self->marks;
    struct asked *asked = MEM_NEW(struct asked);
    *asked = (struct asked){self, tag};
    (void) hash64_put(fanout->asked, corr, asked); /* the key is new */
    self->open++;
    enqueue(fanout, (struct frame_view){channel, corr, type, body}, window_bytes, self);
}

void job_start(struct job *self)
{
    if (self->open == 0) {
        self->kind->on_done(self);
    }
}

static void job_free(struct job *self)
{
    if (self->kind->on_end != NULL) {
        self->kind->on_end(self);
    }
    list_remove(&self->of_fanout);
    self->fanout->job_count--;
    buf_release(&self->error);
    buf_release(&self->frame);
    mem_free(self);
}

void job_end(struct job *self)
{
    INVARIANT(self->open == 0);
    conn_retry(self->fanout->session->conn);
    job_free(self);
}

void job_answer(struct job *self, uint32_t type, struct span body)
{
    if (self->corr != 0) {
        fanout_send(self->fanout, &(struct frame_view){self->channel, self->corr, type, body},
                    NULL);
    }
    job_end(self);
}

void job_fail(struct job *self, int error, const char *detail)
{
    LOCAL_BUF(body);
    answer_error_body(&body, error, detail);
    job_answer(self, BODY(ERROR), buf_span(&body));
}

bool job_has_failed(struct job *self)
{
    if (self->error.size == 0) {
        return false;
    }
    job_answer(self, BODY(ERROR), buf_span(&self->error));
    return true;
}

/* --- life cycle --- */

struct fanout *fanout_of(struct session *session, session_handler_fn *handle)
{
    if (session->tap == NULL) {
        struct fanout *self = MEM_NEW(struct fanout);
        *self = (struct fanout){
            {take}, session, handle, .asked = hash64_new(), .members = hash64_new()};
        list_init(&self->queue);
        list_init(&self->jobs);
        list_init(&self->consumers);
        wheel_timer_init(&self->timer, on_timer, self);
        session->tap = &self->tap;
    }
    return (struct fanout *) session->tap;
}

void partitions_close(struct session *session)
{
    struct fanout *self = (struct fanout *) session->tap;
    if (self == NULL) {
        return;
    }
    session->tap = NULL;
    LIST_EACH (struct job, job, &self->jobs, of_fanout) {
        job_free(job);
    }
    consumers_free(self);
    LIST_EACH (struct queued, frame, &self->queue, of_queue) {
        queued_free(frame);
    }
    wheel_cancel(loop_wheel(session->frontd->loop), &self->timer);
    hash64_destroy_all(&self->asked);
    hash64_destroy(&self->members);
    mem_free(self);
}
