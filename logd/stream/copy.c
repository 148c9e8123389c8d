/* copy: see the header. Must never show a time before the changes that it stands for are durable:
 * a promotion relies on it. */
#include "logd/stream/copy.h"

#include "common/wire/fields.h"
#include "common/wire/mirror.h"
#include "logd/stream/body.h"

const struct copy COPY_NONE = {0};

struct copy *copy_to_change(struct stream *stream)
{
    if (stream->copy == &COPY_NONE) {
        stream->copy = MEM_NEW(struct copy);
    }
    return (struct copy *) (uintptr_t) stream->copy; /* NOLINT(performance-no-int-to-ptr) */
}

void copy_release(struct stream *stream)
{
    if (stream->copy != &COPY_NONE) {
        struct copy *self = copy_to_change(stream);
        buf_release(&self->applied);
        buf_release(&self->remarks);
        buf_release(&self->proposed);
        mem_free(self);
        stream->copy = &COPY_NONE;
    }
}

static bool may_log_remarks(const struct stream *stream)
{
    return !journal_is_full(stream->logd->journal) ||
           loop_now_ms(stream->logd->loop) - stream->copy->logged_ms >= COPY_TIMES_MS;
}

static void set_remarks(struct copy *self, struct span remarks, bool are_logged)
{
    buf_release(&self->remarks);
    buf_append(&self->remarks, remarks);
    self->remarks_sum = mirror_remarks_sum(remarks);
    self->are_remarks_unlogged = !are_logged;
}

struct copy_info_view copy_info(const struct stream *stream)
{
    struct copy_info_view info = copy_info_view(buf_span(&stream->copy->applied));
    uint64_t since_us = info.complete_us != 0 ? info.complete_us : info.now_us;
    info.now_us = stream_wall_us(stream);
    info.problem = info.orphaned ? span_of("") : info.problem;
    info.asked_us = stream->copy->asked_us;
    info.has_remarks_sum = true; /* with a wrong one, the copier sends them again */
    info.remarks_sum =
        stream->copy->remarks_sum + (stream->copy->are_remarks_unlogged && may_log_remarks(stream));
    if (stream->is_copy) { /* a clock that was set back must not hide the lag */
        since_us = info.orphaned ? info.now_us : since_us;
        info.lag_ms = (uint64_t) imaxabs((int64_t) (info.now_us - since_us)) / 1000 + 1;
        info.mirror = stream->spec.copy_of;
        info.frozen = info.source_end == stream->next_offset ? info.frozen : 0;
        info.has_fork = false;
        info.fork = 0;
    }
    return info;
}

static void append_info(const struct stream *stream, uint32_t field, struct span remarks,
                        struct buf *out)
{
    if (stream->copy->applied.size != 0) {
        struct copy_info_view info = copy_info(stream);
        info.remarks = remarks;
        size_t begin = pb_begin(out, field);
        copy_info_view_write(out, &info);
        pb_end(out, begin);
    }
}

void copy_append_info(const struct stream *stream, uint32_t field, struct buf *out)
{
    append_info(stream, field, (struct span){0}, out);
}

void copy_append_remarked(const struct stream *stream, uint32_t field, struct buf *out)
{
    append_info(stream, field, buf_span(&stream->copy->remarks), out);
}

struct copy_info_view copy_latest(const struct stream *stream)
{
    const struct copy *self = stream->copy;
    return copy_info_view(
        buf_span(self->index > stream->applied_index ? &self->proposed : &self->applied));
}

void copy_apply(struct stream *stream, struct span info)
{
    struct copy_info_view fields = copy_info_view(info);
    struct copy *self = copy_to_change(stream);
    buf_reset(&self->applied);
    pb_append_without(&self->applied, info, COPY_INFO__REMARKS);
    if (fields.has_remarks) {
        set_remarks(self, fields.remarks, true);
    }
}

struct span copy_save(const struct stream *stream, struct buf *room)
{
    buf_set(room, buf_span(&stream->copy->applied));
    VIEW_WRITE(room, copy_info, .remarks = buf_span(&stream->copy->remarks));
    return buf_span(room);
}

void copy_load(struct stream *stream, struct span saved)
{
    if (saved.size != 0 || stream->copy != &COPY_NONE) {
        set_remarks(copy_to_change(stream), span_of(""), true);
        copy_apply(stream, saved);
    }
}

void copy_remark(struct stream *stream, struct span remarks, struct copy_info_view *info)
{
    if (may_log_remarks(stream)) {
        info->has_remarks = true;
        info->remarks = remarks;
    } else {
        set_remarks(copy_to_change(stream), remarks, false);
    }
}

int copy_propose(struct stream *stream, const struct copy_info_view *info)
{
    struct copy *self = copy_to_change(stream);
    struct copy_info_view old = copy_latest(stream);
    uint64_t now_ms = loop_now_ms(stream->logd->loop);
    LOCAL_BUF(bytes);
    LOCAL_BUF(with_times);
    if (span_equal(copy_info_view_write(&bytes, info), old.encoded)) {
        return 0;
    }
    old.state_us = info->state_us;
    old.complete_us = info->complete_us;
    old.agreed_us = info->agreed_us;
    old.gap_us = old.gap_us != 0 && info->gap_us != 0 ? info->gap_us : old.gap_us;
    /* No records come with these reports, so they could use up the reserve of a full disk. */
    if (old.problem.size != 0 || (old.has_fork && old.source_end > old.fork)) {
        old.source_end = info->source_end;
    }
    if (span_equal(copy_info_view_write(&with_times, &old), buf_span(&bytes)) &&
        replica_last_index(stream->replica) == stream->applied_index &&
        (now_ms - self->logged_ms < COPY_TIMES_MS || journal_is_full(stream->logd->journal))) {
        copy_apply(stream, buf_span(&bytes));
        return 0;
    }
    int error = stream_propose_control(stream, LOG_KIND_COPY, buf_span(&bytes), &self->index);
    if (error == 0) {
        self->logged_ms = now_ms;
        buf_reset(&self->proposed);
        pb_append_without(&self->proposed, buf_span(&bytes), COPY_INFO__REMARKS);
    }
    return error;
}

/* The fork has an entry of its own, because recovery does not know where the stream ended when it
 * applies a configuration. */
bool copy_prepare_config(struct stream *stream)
{
    struct span mirror =
        stream_spec_view(entry_config_view(buf_span(&stream->wanted)).spec).copy_of;
    struct copy_info_view info = copy_latest(stream);
    if (stream->config.size == 0 || stream_is_ending(stream) ||
        span_equal(mirror, stream->spec.copy_of)) {
        return true;
    }
    if (mirror.size == 0 && !info.has_fork) {
        info.mirror = stream->spec.copy_of;
        info.frozen = info.source_end == stream->next_proposed ? info.frozen : 0;
        info.fork = stream->next_proposed;
    } else if (mirror.size != 0 && info.has_fork) { /* it goes back: its source is another one */
        info = (struct copy_info_view){
            .epoch = info.epoch + 1, .now_us = stream_wall_us(stream), .ids = info.ids};
    }
    return copy_propose(stream, &info) == 0;
}
