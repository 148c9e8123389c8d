/* retention: keeps consumers from losing or repeating the records of a stream that removes what is
 * acknowledged. */
#include "frontd/nats/jetstream/private.h"

enum { COMPARED_BYTES_MAX = 1 << 30, PAIR_BYTES = 64 };

/* Also returns true when it has used up *bytes_left, which keeps long filters from stopping all
 * other clients. */
static bool filters_overlap(struct span one, struct span other, int64_t *bytes_left)
{
    bool overlap = one.size == 0 || other.size == 0;
    while (!overlap && one.size != 0) {
        struct span matcher = str_trim(str_take(&one, ','));
        for (struct span rest = other; !overlap && rest.size != 0;) {
            struct span rival = str_trim(str_take(&rest, ','));
            *bytes_left -= (int64_t) (matcher.size + rival.size + PAIR_BYTES);
            overlap = *bytes_left < 0 || jet_matchers_overlap(matcher, rival);
        }
    }
    return overlap;
}

/* Why the filter does not fit those of the other consumers of a work queue, or NULL. */
static const char *rival_problem(const struct jet_call *call, struct span filter)
{
    const struct catalog_group *group = NULL;
    int64_t bytes_left = COMPARED_BYTES_MAX;
    do {
        group = jet_next_group(call->jet, buf_span(&call->stream), group);
    } while (group != NULL &&
             (span_equal(group->name, buf_span(&call->group)) ||
              !filters_overlap(filter, group_spec_view(group->spec).filter, &bytes_left)));
    if (bytes_left < 0) {
        return "the consumers of this work queue have too many subjects to compare them";
    }
    return group != NULL ? "another consumer of this work queue gets some of the same subjects"
                         : NULL;
}

void jet_stream_settings(const struct jet_call *call, struct jet_object *ret_config)
{
    struct span spec = jet_spec_of(call->jet, buf_span(&call->stream));
    jet_settings_read(ret_config, GATEWAY_STREAM, spec);
}

bool jet_retention_is_acked(const struct jet_call *call)
{
    return stream_spec_view(jet_spec_of(call->jet, buf_span(&call->stream))).retention != 0;
}

bool jet_retention_allows(struct jet_call *call, struct buf *spec, struct span old)
{
    if (!jet_retention_is_acked(call)) {
        return true;
    }
    struct span filter = group_spec_view(buf_span(spec)).filter;
    struct span dead_letters = dlq_spec_view(group_spec_view(old).dlq).stream;
    LOCAL_OBJECT(settings);
    LOCAL_OBJECT(config);
    bool is_allowed = false;
    jet_stream_settings(call, &settings);
    jet_settings_read(&config, GATEWAY_GROUP, buf_span(spec));
    bool is_queue = span_is(jet_text(&settings, "retention"), "workqueue");
    const char *rivalry = is_queue ? rival_problem(call, filter) : NULL;
    if (is_queue && !span_is(jet_text(&config, "ack_policy"), "explicit")) {
        bool pulls_without = span_is(jet_text(&config, "ack_policy"), "none") &&
                             jet_text(&config, "deliver_subject").size == 0;
        jet_refuse(call, pulls_without ? JET_PULL_NEEDS_ACKS : JET_QUEUE_NEEDS_ACKS,
                   "a work queue needs the ack_policy explicit");
    } else if (is_queue && !span_is(jet_text(&config, "deliver_policy"), "all")) {
        jet_refuse(call, JET_QUEUE_NEEDS_ALL, "a work queue needs the deliver_policy all");
    } else if (rivalry != NULL) {
        jet_refuse(call, filter.size == 0 ? JET_QUEUE_UNFILTERED : JET_QUEUE_OVERLAP, rivalry);
    } else {
        is_allowed = true;
    }
    if (dead_letters.size == 0 && jet_may_give_up(&config)) {
        jet_dead_append(spec, buf_span(&call->stream));
    }
    return is_allowed;
}
