/* mirror ls and info, and the table of a promotion. Changes nothing. */
#include "common/base/minmax.h"
#include "common/wire/settings.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/report.h"
#include "adminctl/stream/mirror_survey.h"
#include "adminctl/stream/mirror_verbs.h"

enum { FEW_COPIES = 10 };

static uint64_t max_lag_ms = SPEC_STREAM_MIRROR_MAX_LAG_DEFAULT; /* of the mirror that is shown */

static void put_state(struct output *out, const struct copy_info_view *copy)
{
    char human[32];
    output_text(out, "state", span_of(show_copy_state(copy, max_lag_ms)));
    if (copy->now_us == 0 || copy->has_fork) {
        output_unknown(out, "lag_ms");
    } else {
        output_number_as(out, "lag_ms", copy->lag_ms, output_duration(copy->lag_ms, human));
    }
    output_text(out, "problem", show_copy_problem(copy));
}

/* Fill the open list. `end` names the first offset that was not copied. Returns how many
 * copies were left out, because they are well. */
static size_t put_copies(struct output *out, const struct survey *self, const char *end,
                         bool is_short)
{
    size_t well = 0;
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        if (is_short && strcmp(show_copy_state(&copy, max_lag_ms), "copying") == 0 &&
            show_copy_problem(&copy).size == 0 && ++well > FEW_COPIES) {
            continue;
        }
        output_object(out, NULL);
        output_text(out, "stream", item.name);
        report_number_if(out, end, item.has_copy, copy.has_fork ? copy.fork : item.next_offset);
        report_number_if(out, "source_end", copy.source_end != 0, copy.source_end);
        report_time(out, "last_complete", copy.complete_us);
        put_state(out, &copy);
        output_end(out);
    }
    return well > FEW_COPIES ? well - FEW_COPIES : 0;
}

/* A stream without a copy is lost as a whole. */
int mirror_show_copies(const struct survey *self, const char *end)
{
    struct output *out = report_list(self->ctl);
    (void) put_copies(out, self, end, false); /* none is left out */
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self->remarks)).items) {
        if (REMARK_IS(remark, MISSING) && remark.stream.size != 0) {
            output_object(out, NULL);
            output_text(out, "stream", remark.stream);
            output_number(out, end, 1);
            output_unknown(out, "source_end");
            output_unknown(out, "last_complete");
            output_text(out, "state", span_of("missing"));
            output_unknown(out, "lag_ms");
            output_text(out, "problem", remark.text);
            output_end(out);
        }
    }
    return report_end(&out);
}

/* A mirror is as far behind as its slowest copy, and has the problems of its copies. */
static int put_mirror(struct ctl *ctl, struct output *out, struct survey *self, bool is_detailed)
{
    static const Railgun__MirrorSpec unknown = RAILGUN__MIRROR_SPEC__INIT;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = survey_look(ctl, self);
    struct copy_info_view all = copy_info_view(list_item_view(buf_span(&self->mirror)).copy);
    bool is_known = result == 0 && all.now_us != 0 &&
                    ask_describe(ctl, mirror_stream(ctl), NULL, NULL, &answer) == 0 &&
                    answer->stream->spec->mirror != NULL;
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        all.now_us = item.has_copy ? all.now_us : 0;
        all.lag_ms = max_u64(all.lag_ms, copy.lag_ms);
        all.problem = all.problem.size != 0 ? all.problem : show_copy_problem(&copy);
    }
    max_lag_ms = is_known ? answer->stream->spec->mirror->max_lag_ms : max_lag_ms;
    output_text(out, "mirror", span_of(self->name));
    report_columns(out, is_known ? &answer->stream->spec->mirror->base : &unknown.base,
                   "from streams max_lag_ms:duration");
    put_state(out, &all);
    self->is_well = all.problem.size == 0 && all.lag_ms <= max_lag_ms;
    if (is_detailed) {
        report_columns(out, is_known ? &answer->stream->spec->mirror->base : &unknown.base,
                       "exclude");
        report_time(out, "last_listed", all.agreed_us);
    }
    return result;
}

int mirror_info(struct ctl *ctl)
{
    LOCAL_SURVEY(survey);
    struct output *out = report_object(ctl);
    int result = put_mirror(ctl, out, &survey, true);
    output_list(out, "copies");
    size_t more = put_copies(out, &survey, "end", listing_is_short(ctl));
    output_end(out);
    result = result != 0 ? result : survey_show_remarks(out, &survey, !survey.is_well);
    if (result != 0) {
        output_discard(&out);
        return result;
    }
    result = report_end(&out);
    if (more != 0) {
        ctl_note("%zu more copies are up to date: --all shows them", more);
    }
    return result;
}

static const struct ctl *listing; /* for put_listed */

static void put_listed(struct output *out, const Railgun__ListItem *item)
{
    LOCAL_SURVEY(survey);
    const char *name = item->name + strlen(MIRROR_PREFIX);
    struct ctl one = *listing;
    one.arguments = &name;
    (void) put_mirror(&one, out, &survey,
                      false); /* the error is printed, and the row says "unknown" */
}

int mirror_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                             .prefix = borrowed(MIRROR_PREFIX)};
    listing = ctl;
    return ask_list(ctl, &request, ctl->what, put_listed);
}
