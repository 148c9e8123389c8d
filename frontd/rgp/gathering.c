/* gathering: see the header. Owns one struct gathering for each answer, until its last part is
 * over. */
#include "frontd/rgp/gathering.h"

int gathering_begin(struct session *session, const struct frame_view *view,
                    void (*answer)(struct request *asker, struct span parts),
                    struct gathering **ret_gathering)
{
    struct request *asker = NULL;
    /* It needs no `done`, as the client's request is not sent anywhere. */
    int result = session_query(session, view, NULL, &asker);
    if (result == 0) {
        *ret_gathering = MEM_NEW(struct gathering);
        **ret_gathering = (struct gathering){.asker = asker, .open = 1, .answer = answer};
    }
    return result;
}

struct request *gathering_part(struct gathering *self, request_done_fn *done)
{
    struct request *part = frontd_request_new(self->asker->frontd, done);
    part->gathering = self;
    part->is_session_bound = true;
    self->open++;
    return part;
}

void gathering_part_over(struct gathering *self)
{
    if (--self->open != 0) {
        return;
    }
    if (self->asker->session != NULL) {
        self->answer(self->asker, buf_span(&self->parts));
    }
    frontd_request_end(self->asker->frontd, self->asker);
    buf_release(&self->parts);
    mem_free(self);
}
