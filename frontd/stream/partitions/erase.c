/* erase: an Erase for a whole topic. Each request works on one partition, whose number comes first
 * in `resume`. Numbers of erasures rise, so the number of the last partition covers all others. */
#include "frontd/stream/partitions/private.h"

#include "common/base/bytes.h"

struct erase_job {
    struct job job;
    uint32_t partition;
    bool is_last;
    struct buf answer;
};

static void on_answer(struct job *job, uint32_t tag, const struct frame_view *answer,
                      const struct slice *batch)
{
    (void) tag;
    (void) batch;
    buf_set(&((struct erase_job *) job)->answer, answer->body);
}

static void on_done(struct job *job)
{
    struct erase_job *self = (struct erase_job *) job;
    if (job_has_failed(job)) {
        return;
    }
    struct erase_ok_view ok = erase_ok_view(buf_span(&self->answer));
    bool is_complete = self->is_last && ok.resume.size == 0;
    LOCAL_BUF(resume);
    LOCAL_BUF(body);
    if (!is_complete) {
        uint8_t next[sizeof(uint32_t)];
        bytes_put_u32(next, self->partition + (ok.resume.size == 0));
        buf_append(&resume, span_make(next, sizeof(next)));
        buf_append(&resume, ok.resume);
    }
    job_answer(job, BODY(ERASE_OK),
               VIEW_WRITE(&body, erase_ok, WITH(removed, ok.removed), .resume = buf_span(&resume),
                          .erasure = is_complete ? ok.erasure : 0));
}

static void on_end(struct job *job)
{
    buf_release(&((struct erase_job *) job)->answer);
}

int whole_erase(const struct whole *self)
{
    static const struct job_kind kind = {sizeof(struct erase_job), on_answer, on_done, on_end};
    struct erase_view ask;
    if (erase_view_check(self->view->body, &ask) != 0) {
        return ERR_PROTOCOL;
    }
    if (ask.ranges.count != 0) {
        return whole_refuse(self, "erasing offsets");
    }
    if (ask.keys.count == 0 && !ask.has_filter && !ask.all && ask.stream_id.size != 0 &&
        !span_equal(ask.stream_id, uuid_span(&self->topic.first->id))) {
        return whole_pass(self); /* it is about a deleted stream of this name */
    }
    int result = whole_check_pin(self, ask.stream_id);
    if (result != 0) {
        return result;
    }
    bool resumes = ask.resume.size >= sizeof(uint32_t);
    uint32_t partition = resumes ? bytes_get_u32(ask.resume.data) : 0;
    if (partition >= self->topic.count) {
        return frame_refuse(self->session, self->view, ERR_BAD_REQUEST,
                            "resume: not from an answer about this topic");
    }
    char room[NAME_SIZE_MAX];
    size_t head = resumes ? sizeof(uint32_t) : 0;
    LOCAL_BUF(body);
    buf_append(&body, self->view->body); /* of a field that appears twice, the last one counts */
    VIEW_WRITE(&body, erase, .stream = topic_stream_name(&self->topic, partition, room),
               .has_stream_id = true, .has_resume = true,
               .resume = resumes ? span_make(ask.resume.data + head, ask.resume.size - head)
                                 : ask.resume);
    struct erase_job *job = whole_job_new(self, &kind);
    job->partition = partition;
    job->is_last = partition + 1 == self->topic.count;
    job_ask(&job->job, partition, 0, BODY(ERASE), buf_span(&body), 0);
    job_start(&job->job);
    return 0;
}
