/* ended: deletes the copy of a queue that has ended at the source. With its bindings, it would
 * block publishers after a promotion. Must never delete what the source has lost by accident, nor
 * messages whose dead letters are not here yet. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "copier/copy.h"

enum { SAME_SOURCE_US = 10000000 }; /* an election at this site hides which source it is */
enum { KEPT_ID_BYTES = 8 };         /* a repair changes only the rest of a stream's ID */

/* The source keeps no trace of a queue that was empty, has no grace period, or has made room. */
static int ask_if_ended(const struct copy *self, bool *ret_has_ended)
{
    const struct mirror *mirror = self->mirror;
    struct stream_info_view ours;
    LOCAL_BUF(room);
    LOCAL_BUF(why);
    int result = site_describe(mirror->home, span_of(self->name), &room, &ours);
    if (result != 0) {
        return result;
    }
    if (stream_spec_view(ours.spec).delete_grace_ms != 0 && self->info.source_id.size != 0) {
        result = mirror->type->find_deleted(mirror->source, self->name, self->info.source_id,
                                            ret_has_ended, &why);
    }
    if (result != 0 || *ret_has_ended) {
        return result;
    }
    *ret_has_ended = mirror->same_source_us > self->gone_us;
    return *ret_has_ended || client_now_us() > self->gone_us + SAME_SOURCE_US ? 0 : ERR_AGAIN;
}

/* Has a client declared the queue again? */
static bool is_replaced(const struct copy *self)
{
    const struct source_info *info = &self->attempt.info;
    struct stream_spec_view spec = stream_spec_view(buf_span(&info->spec));
    struct span kin = span_make(info->id.data, min_u64(info->id.size, KEPT_ID_BYTES));
    return self->has_diverged && !span_begins_with(self->info.source_id, kin) && !spec.restoring &&
           spec.restored_end == 0;
}

bool ended_try_to_delete(struct copy *self, bool is_orphaned)
{
    bool has_ended = false;
    if (!self->sight.is_queue || self->mirror->type->find_deleted == NULL || self->info.diverged ||
        !(is_orphaned || is_replaced(self))) {
        return false;
    }
    self->gone_us = self->gone_us != 0 ? self->gone_us : client_now_us();
    if (ask_if_ended(self, &has_ended) == 0 && !has_ended) {
        return false;
    }
    buf_reset(&self->why);
    if (!has_ended || self->mirror->lap.done_us <= self->gone_us ||
        site_explain(copy_delete(self), "at this site", &self->why) == 0) {
        buf_append_text(&self->why, "the queue has ended at the source. Its copy is deleted when "
                                    "all other copies have caught up");
    }
    return true;
}
