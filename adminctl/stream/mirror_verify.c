/* mirror verify. Must never succeed while the source is known to have what this site lacks. */
#include <inttypes.h>

#include "common/base/err.h"

#include "adminctl/base/parallel.h"
#include "adminctl/base/report.h"
#include "adminctl/stream/mirror_survey.h"
#include "adminctl/stream/mirror_verbs.h"

/* The copiers compare, because only they have the secret. */
static int start_verifying(struct ctl *ctl, const struct list_item_view *item, void *ud)
{
    (void) ud;
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    Railgun__Copy request = {MESSAGE(copy), .stream = borrowed(buf_text(&name)), WITH(verified, 1)};
    return item->copy_of.size != 0 ? ASK(ctl, &request, ctl->what, NULL) : 0;
}

/* Append a line for this copy if it has failed. */
static void append_failure(const struct survey *self, const struct list_item_view *item,
                           struct buf *failures)
{
    struct copy_info_view copy = copy_info_view(item->copy);
    LOCAL_BUF(line);
    if (show_copy_problem(&copy).size != 0 && ctl_now_ms() >= self->retried_ms) {
        survey_blame(&line, item->name, show_copy_problem(&copy));
    } else if (!copy.has_fork && copy.verified > MIRROR_VERIFIED) {
        survey_blame(&line, item->name, span_of("it differs from its source at offset "));
        buf_printf(&line, "%" PRIu64 ": delete the copy to copy anew",
                   copy.verified - MIRROR_VERIFIED);
    }
    buf_append_text(failures, line.size != 0 && failures->size != 0 ? "\n" : "");
    buf_append(failures, buf_span(&line));
}

static bool check_verified(struct survey *self, struct buf *why)
{
    LOCAL_BUF(failures);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        struct span problem = show_copy_problem(&copy);
        if (problem.size == 0 && (item.copy_of.size == 0 || copy.verified == MIRROR_VERIFIED)) {
            continue;
        }
        append_failure(self, &item, &failures);
        survey_blame(why, item.name, problem);
        if (problem.size == 0) {
            buf_printf(why, "it is equal below offset %" PRIu64, copy.verified);
        }
        if (item.has_copy && copy.verified == 0 && start_verifying(self->ctl, &item, NULL) != 0) {
            return false; /* the copy is new */
        }
    }
    if (failures.size != 0) {
        buf_set(why, buf_span(&failures));
        return false;
    }
    survey_check_listed(self, why);
    /* Otherwise the command would wait for ever. */
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    bool is_final = self->equal_looks >= 2 && survey_is_fresh(self, &item, report.agreed_us);
    if (self->mirror.size == 0) {
        buf_set(why, span_of("the mirror was deleted"));
    }
    return self->mirror.size != 0 && !(is_final && report.problem.size != 0) &&
           (report.lag_ms <= MIRROR_SILENCE_MS || ctl_now_ms() < self->retried_ms);
}

/* Let the copiers compare each copy with its source, and wait for the end. */
static int verify_copies(struct ctl *ctl, struct survey *survey)
{
    int result = survey_look(ctl, survey);
    if (result != 0) {
        return result;
    }
    result = parallel_each(ctl, buf_span(&survey->copies), start_verifying, NULL);
    if (result != 0) {
        return result;
    }
    survey->timeout_ms = UINT64_MAX;
    survey->retried_ms = ctl_now_ms() + COPIER_RETRY_MS;
    return survey_wait(ctl, survey, check_verified,
                       "`adminctl mirror info` shows the state of each copy.");
}

int mirror_verify(struct ctl *ctl)
{
    LOCAL_SURVEY(survey);
    survey.skips_orphans = true;
    int result = verify_copies(ctl, &survey);
    int shown = survey_show_remarks(NULL, &survey, false);
    size_t count = 0;
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&survey.copies)).items) {
        count += item.copy_of.size != 0;
    }
    result = result != 0 ? result : shown;
    if (result == 0 && count == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "cannot %s: it has no copies to compare", ctl->what);
    }
    return result != 0 ? result : report_result(ctl, "mirror", survey.name, "verified");
}
