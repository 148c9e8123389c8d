/* errand: see the header. Owns the answers of a step, and the job that asks for them. */
#include "frontd/rgp/errand.h"

#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/stream/partitions/job.h"
#include "frontd/rgp/frames.h"

struct errand_job {
    struct job job;
    struct errand *errand;
    struct request *request; /* the client's */
    errand_step_fn *next;
    errand_step_fn *release;
    struct errand_answer *awaited; /* for the next step */
    size_t count;
    size_t capacity;
};

static void answers_free(struct errand_answer *answers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        buf_release(&answers[i].body);
        buf_release(&answers[i].batch);
    }
    mem_free(answers);
}

static void on_answer(struct job *job, uint32_t number, const struct frame_view *frame,
                      const struct slice *batch)
{
    struct errand_answer *answer = &((struct errand_job *) job)->awaited[number];
    answer->type = frame->field;
    answer->error =
        frame->field == RAILGUN__FRAME__BODY_ERROR ? -(int) error_view(frame->body).code : 0;
    buf_set(&answer->body, frame->body);
    buf_set(&answer->batch, batch->bytes);
}

static void on_done(struct job *job)
{
    struct errand_job *self = (struct errand_job *) job;
    struct errand *errand = self->errand;
    while (self->next != NULL && job->open == 0) {
        errand_step_fn *step = self->next;
        answers_free(errand->answers, errand->answer_count);
        errand->answers = self->awaited;
        errand->answer_count = self->count;
        self->next = NULL;
        self->awaited = NULL;
        self->count = self->capacity = 0;
        step(errand);
    }
    if (job->open == 0) {
        job_end(job);
    }
}

static void on_end(struct job *job)
{
    struct errand_job *self = (struct errand_job *) job;
    struct errand *errand = self->errand;
    self->release(errand);
    answers_free(errand->answers, errand->answer_count);
    answers_free(self->awaited, self->count);
    if (self->next != NULL) {
        self->request->error =
            ERR_TIMEOUT; /* the client has left: the audit log cannot know more */
    }
    frontd_request_end(errand->session->frontd, self->request);
    mem_free(errand);
}

int errand_begin(struct errand *self, struct session *session, const struct frame_view *view,
                 errand_step_fn *first, errand_step_fn *release)
{
    static const struct job_kind kind = {sizeof(struct errand_job), on_answer, on_done, on_end};
    struct request *request = NULL;
    int result = session_query(session, view, NULL, &request); /* it is not sent anywhere */
    if (result != 0) {
        return result;
    }
    struct errand_job *job = job_new(fanout_of(session, session_take), view, &kind);
    job->job.sender = JOB_OF_ERRAND;
    job->errand = self;
    job->request = request;
    job->next = first;
    job->release = release;
    *self = (struct errand){.session = session, .job = job};
    job_start(&job->job);
    return 0;
}

void errand_ask(struct errand *self, size_t tag, uint32_t type, struct span body)
{
    struct errand_job *job = self->job;
    MEM_GROW(job->awaited, job->count, job->capacity, 4);
    job->awaited[job->count] = (struct errand_answer){.tag = tag};
    job_ask(&job->job, (uint32_t) job->count++, 0, type, body, 0);
}

void errand_ask_as_server(struct errand *self, size_t tag, uint32_t type, struct span body)
{
    self->job->job.sender = JOB_OF_SERVER;
    errand_ask(self, tag, type, body);
    self->job->job.sender = JOB_OF_ERRAND;
}

void errand_then(struct errand *self, errand_step_fn *next)
{
    self->job->next = next;
}

struct request *errand_request(const struct errand *self)
{
    return self->job->request;
}

void errand_reply(struct errand *self, uint32_t type, struct span body)
{
    if (type == RAILGUN__FRAME__BODY_ERROR) {
        self->job->request->error = -(int) error_view(body).code; /* for the audit log */
    }
    session_answer(self->job->request, type, body);
}

void errand_fail(struct errand *self, int error, const char *detail)
{
    session_fail_request(self->job->request, error, detail);
}
