/* attempt: opens and closes the reader of a copy. Must never keep what was read on a connection
 * that is lost. */
#include "common/base/err.h"
#include "copier/copy.h"

static void info_release(struct source_info *info)
{
    buf_release(&info->id);
    buf_release(&info->spec);
    buf_release(&info->copy);
    buf_release(&info->origins);
    buf_release(&info->remarks);
    *info = (struct source_info){0};
}

void attempt_set_behind(struct copy *self, bool is_behind)
{
    self->mirror->behind += (unsigned) is_behind - (unsigned) self->is_behind;
    self->is_behind = is_behind;
}

void attempt_close_reader(const struct copy *self, struct reader **reader)
{
    if (*reader != NULL) {
        self->mirror->type->close(*reader);
    }
    *reader = NULL;
}

void attempt_end(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    attempt_close_reader(self, &attempt->reader);
    attempt_close_reader(self, &attempt->sampler);
    info_release(&attempt->info);
    source_state_release(&attempt->state);
    hash64_destroy(&attempt->groups);
    buf_release(&attempt->roster);
    buf_release(&attempt->needs.problem);
    buf_release(&attempt->needs.remarks);
    buf_release(&attempt->taken);
    buf_release(&attempt->refused);
    buf_release(&attempt->left_out);
    buf_release(&attempt->state_why);
    page_release(&attempt->sample);
    page_release(&attempt->hold.page);
    sweep_interrupt(&self->sweep);
    *attempt = (struct attempt){0};
    attempt_set_behind(self, false);
}

/* Nothing that was read on an earlier connection may be used. */
int attempt_begin(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    if (self->refusal.size != 0) {
        buf_set(&self->why, buf_span(&self->refusal));
        return ERR_UNSUPPORTED;
    }
    if (attempt->reader != NULL && type->connection(attempt->reader) == attempt->connection) {
        return 0;
    }
    attempt_end(self);
    int result = type->open(self->mirror->source, self->name, &attempt->reader, &self->why);
    attempt->connection = result == 0 ? type->connection(attempt->reader) : 0;
    return result;
}

int attempt_describe(struct copy *self)
{
    info_release(&self->attempt.info);
    return self->mirror->type->describe(self->attempt.reader, &self->attempt.info, &self->why);
}
