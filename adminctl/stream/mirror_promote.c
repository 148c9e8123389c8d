/* mirror promote. Without --accept-loss, it must never open a copy before all chosen ones are known
 * to equal their frozen sources. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/mirror_problem.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/base/parallel.h"
#include "adminctl/base/report.h"
#include "adminctl/stream/mirror_survey.h"
#include "adminctl/stream/mirror_verbs.h"
#include "adminctl/stream/with_relay.h"

static const char ALL_PROMOTED[] =
    "All known copies are promoted, so keep your programs away from their source.\n"
    "It may have more to copy. Remove the cause and try again. If the source is gone for good,\n"
    "name the streams without wildcards, or add --accept-loss.";

/* Were all chosen streams of the last list promoted? */
static bool is_all_promoted(const struct survey *self)
{
    LOCAL_BUF(missing);
    bool is_over = self->copies.size != 0 && !survey_blame_missing(self, &missing);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        is_over &= item.copy_of.size == 0;
    }
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->orphans)).items) {
        is_over &= item.copy_of.size != 0; /* the source may have taken over a frozen one */
    }
    return is_over;
}

static bool is_source_lost(const struct survey *self)
{
    struct span problem = copy_info_view(list_item_view(buf_span(&self->mirror)).copy).problem;
    return self->mirror.size == 0 || (problem.size != 0 && !mirror_problem_is_of_stream(problem) &&
                                      !span_begins_with(problem, span_of(MIRROR_LACKS_OUTCOMES)) &&
                                      ctl_now_ms() >= self->retried_ms);
}

/* Would a stream that AMQP's exchanges route to stay read-only beside the others? */
static bool blame_closed(const struct survey *self, struct buf *why)
{
    struct list_item_view item = list_item_view(buf_span(&self->closed));
    if (!self->has_routes || !item.has_name) {
        return false;
    }
    survey_blame(why, item.name,
                 span_of("it stays read-only, so AMQP's publishers would wait for it. "));
    buf_append_text(why, item.copy_of.size != 0
                             ? "A vhost switches as a whole: name this copy, too, or delete it"
                             : "It is frozen, and no copy: delete it if the source has done so");
    return true;
}

static bool check_equal(struct survey *self, struct buf *why)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        bool is_equal = survey_is_fresh(self, &item, copy.state_us) && copy.frozen != 0;
        struct span problem = show_copy_problem(&copy);
        if (problem.size == 0 && (item.copy_of.size == 0 || copy.orphaned || is_equal)) {
            continue;
        }
        const char *reason = !item.has_copy ? "it has no leader"
                             : item.next_offset < copy.source_end
                                 ? "it lacks records: the source is busy, or in a transaction"
                                 : "its source may still change. At Kafka or NATS, stop all "
                                   "clients; at Railgun, run `adminctl stream freeze`";
        survey_blame(why, item.name, problem.size != 0 ? problem : span_of(reason));
        if ((copy.diverged || copy.has_fork) && ctl_now_ms() >= self->retried_ms) {
            return false;
        }
    }
    survey_check_listed(self, why);
    if (why->size == 0 && blame_closed(self, why)) {
        return false;
    }
    if (why->size == 0 || self->equal_looks == 0 || !is_all_promoted(self)) {
        return true;
    }
    self->remedy = ALL_PROMOTED;
    /* Only the source knows what a wildcard matches. */
    self->lacks_source = !self->has_wildcards && is_source_lost(self);
    if (self->lacks_source) {
        buf_reset(why);
    } else if (self->mirror.size == 0) {
        buf_set(why, span_of("the mirror was deleted, so its source cannot be listed"));
    }
    return self->mirror.size != 0;
}

/* A stream that is named must be opened, or be shown as lost. Returns an exit code. */
static int check_matchers(const struct survey *self, struct span matchers)
{
    if (self->copies.size == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "cannot %s: no copy matches", self->ctl->what);
    }
    if (!survey_warn_unmatched(self, matchers)) {
        return ctl_refuse(
            ERR_NOT_FOUND,
            "cannot %s: a stream that you have named has no copy\n"
            "Nothing was changed. Check the name, and the mirror's --streams and --exclude.",
            self->ctl->what);
    }
    return 0;
}

static bool check_open(struct survey *self, struct buf *why)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        /* A frozen one was promoted earlier, and has not become a copy again. */
        if (item.frozen != 0 || item.copy_of.size != 0) {
            survey_blame(
                why, item.name,
                span_of(item.frozen != 0
                            ? "it is frozen. To switch, promote its copy at the other site. Use "
                              "`adminctl stream freeze --undo` only if that site has not taken over"
                            : "it had no leader, or is new"));
            return false;
        }
        if (!copy_info_view(item.copy).has_fork) {
            survey_blame(why, item.name, span_of("it is not open yet"));
        }
    }
    return true;
}

static int promote_copy(struct ctl *ctl, const struct list_item_view *item, void *ud)
{
    (void) ud;
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    Railgun__StreamSpec spec = {
        MESSAGE(stream_spec), .copy_of = borrowed(""),
        WITH(epochs_above, rebuild_epochs_above(copy_info_view(item->copy).epochs_above)),
        WITH(restored_end, item->next_offset)};
    Railgun__Ensure request = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = borrowed(buf_text(&name)), .stream = &spec,
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY)};
    /* Without a leader, its end and its epochs are not known. */
    return item->copy_of.size != 0 && item->has_copy ? ASK(ctl, &request, ctl->what, NULL) : 0;
}

static void warn_of_savepoints(struct ctl *ctl, struct span warning)
{
    if (warning.size != 0) {
        ctl_note("warning: %.*s", (int) warning.size, warning.data);
    }
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (ask_describe(ctl, mirror_stream(ctl), NULL, NULL, &answer) == 0 &&
        answer->stream->spec->mirror != NULL &&
        span_begins_with(span_of(or_empty(answer->stream->spec->mirror->from)),
                         span_of("kafka://"))) {
        ctl_note(
            "the outcomes of Kafka's transactions are not copied. Resume an exactly-once Flink "
            "job with a new uid for its sink and with --allowNonRestoredState. That is safe "
            "only if the job was stopped with a savepoint before this promotion");
    }
}

/* Promote the chosen copies, wait until they are open, and print the result. */
static int open_copies(struct ctl *ctl, struct survey *survey, bool accepts_loss)
{
    const char *remedy =
        "Other streams may be open. See `adminctl cluster status`, and run this again.";
    ctl_note_if_stopped("interrupted: some copies may be open already. Do not undo the freeze at "
                        "the source: run this again");
    int result = parallel_each(ctl, buf_span(&survey->copies), promote_copy, NULL);
    if (result != 0) {
        return result;
    }
    result = survey_wait(ctl, survey, check_open, remedy);
    if (result != 0) {
        return result;
    }
    warn_of_savepoints(ctl, buf_span(&survey->warning));
    if (survey->lacks_source) {
        ctl_note("these streams were promoted earlier. The source could not be asked for news");
    }
    if (accepts_loss) {
        ctl_note("promoted. The source's records from lost_from on are not here");
        return 0;
    }
    /* For a moment, the copier may report a stream that was just promoted as missing. */
    buf_reset(&survey->remarks);
    return mirror_show_copies(survey, "fork");
}

int mirror_promote(struct ctl *ctl, bool accepts_loss, uint64_t timeout_ms)
{
    const char *matchers = ctl->arguments[1] != NULL ? ctl->arguments[1] : "#";
    const char *problem = matchers[0] != '\0' ? key_filter_check(span_of(matchers)) : "is empty";
    if (problem != NULL) {
        return ctl_usage("STREAMS: %s", problem);
    }
    LOCAL_SURVEY(survey);
    survey.timeout_ms = timeout_ms;
    survey.retried_ms = ctl_now_ms() + min_u64(COPIER_RETRY_MS, timeout_ms / 2);
    survey.filter = key_filter_new(span_of(matchers));
    survey.has_wildcards = strpbrk(matchers, "#*") != NULL;
    survey.skips_orphans = !accepts_loss;
    const char *remedy =
        "Nothing was changed. Remove the cause and try again, or name only the other streams.\n"
        "To cancel the switch, run `adminctl stream freeze STREAMS --undo` at a Railgun source,\n"
        "for the streams that are not promoted. If the source is lost for good, add --accept-loss.";
    int result = with_relay(ctl, &survey.filter);
    if (result == 0) {
        result = accepts_loss ? survey_look(ctl, &survey)
                              : survey_wait(ctl, &survey, check_equal, remedy);
    }
    LOCAL_BUF(closed);
    if (result == 0 && blame_closed(&survey, &closed)) {
        ctl_note("warning: %s", buf_text(&closed));
    }
    bool shows_loss = survey.copies.size != 0 && (result != 0 || accepts_loss);
    int shown = shows_loss ? mirror_show_copies(&survey, "lost_from") : 0;
    shown = shown != 0 ? shown : survey_show_remarks(NULL, &survey, shows_loss);
    if (result != 0 || shown != 0) {
        return result != 0 ? result : shown;
    }
    result = check_matchers(&survey, span_of(matchers));
    return result != 0 ? result : open_copies(ctl, &survey, accepts_loss);
}
