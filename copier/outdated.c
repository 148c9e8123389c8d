/* outdated: handles an old copy that blocks the copy of a new stream, because both have the same
 * name or overlapping subjects. Must never delete records that the source has lost by accident. */
#include "common/gateways/jet_config.h"
#include "common/run/log.h"
#include "copier/copy.h"

/* Find out whether the source has ended the copied stream on purpose: the stream was deleted, or
 * NATS kept it only in memory. If the new stream was restored, the answer is no. Returns 0 or an
 * error. */
static int ask_if_ended(const struct copy *self, bool *ret_has_ended)
{
    const struct mirror *mirror = self->mirror;
    struct span spec = buf_span(&self->attempt.info.spec);
    LOCAL_BUF(room);
    *ret_has_ended = false;
    if (stream_spec_view(spec).restoring || stream_spec_view(spec).restored_end != 0) {
        return 0;
    }
    if (mirror->type->find_deleted != NULL) {
        return mirror->type->find_deleted(mirror->source, self->name, self->info.source_id,
                                          ret_has_ended, &room);
    }
    if (!jet_claims_memory(spec)) {
        return 0;
    }
    /* A stream that NATS keeps in memory is meant to begin again when its servers restart. */
    struct stream_info_view ours;
    int result = site_describe(mirror->home, span_of(self->name), &room, &ours);
    *ret_has_ended = result == 0 && jet_claims_memory(ours.spec);
    return result;
}

void outdated_renew(struct copy *self)
{
    const struct mirror *mirror = self->mirror;
    /* Keep a copy that is already marked as diverged. Its records differ from those of any stream
     * that the source has deleted since. */
    if (self->info.diverged) {
        return;
    }
    /* An empty copy may be deleted without asking the source. But a copy from Railgun must never
     * have had records: otherwise it still has message IDs and lists of dead letters. */
    bool may_go =
        self->sight.empty_end == self->next && (self->next == 1 || !mirror->type->has_pipelines);
    if (!may_go && ask_if_ended(self, &may_go) != 0) {
        self->has_diverged = false; /* a later turn decides */
        return;
    }
    if (!may_go) {
        return;
    }
    self->has_diverged = false;
    if (copy_delete(self) == 0) {
        log_warn("a copy cannot follow its source", "stream=%s action=\"it is copied anew\"",
                 self->name);
    }
}

/* Can a subject match both of these StreamSpecs? */
static bool share_subjects(struct span spec, struct span other_spec)
{
    struct span others = stream_spec_view(other_spec).subjects;
    for (struct span ours = stream_spec_view(spec).subjects; ours.size != 0;) {
        struct span subject = str_take(&ours, ' ');
        for (struct span rest = others; rest.size != 0;) {
            if (jet_matchers_overlap(subject, str_take(&rest, ' '))) {
                return true;
            }
        }
    }
    return false;
}

void outdated_name_rival(struct copy *self)
{
    struct span spec = buf_span(&self->attempt.info.spec);
    LOCAL_BUF(listed);
    if (stream_spec_view(spec).subjects.size == 0 ||
        site_list(self->mirror->home, span_of(""), &listed) != 0) {
        return;
    }
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&listed)).items) {
        LOCAL_BUF(room);
        struct stream_info_view rival;
        if (item.copy_of.size != 0 && copy_info_view(item.copy).orphaned &&
            site_describe(self->mirror->home, item.name, &room, &rival) == 0 &&
            share_subjects(spec, rival.spec)) {
            buf_reset(&self->why);
            buf_printf(&self->why,
                       "its subjects overlap with those of '%.*s', which the source no longer has: "
                       "delete that copy",
                       (int) item.name.size, (const char *) item.name.data);
            return;
        }
    }
}
