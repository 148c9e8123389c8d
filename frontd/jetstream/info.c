/* info: the information about a consumer, which also answers its creation. */
#include "frontd/jetstream/member.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/jet_cluster.h"

/* The matches of a filter are counted in a short backlog, and in a long one if that is quick. */
enum { SHORT_RECORDS = 100000, LONG_MS = 1000, LISTED_MS = 100, LIST_MS = 2000 };
enum { COUNTED_BYTES_MAX = 16 << 20 };

struct jet_member *jet_member_of(struct jet_call *call)
{
    return jet_member_find(call->jet, buf_span(&call->stream), buf_span(&call->group));
}

const struct catalog_group *jet_group_of(const struct jet_call *call)
{
    return jet_find_group(call->jet, buf_span(&call->stream), buf_span(&call->group));
}

static uint64_t unacknowledged(const struct group_info_view *info)
{
    return info->in_flight + info->delayed + info->redelivery;
}

bool jet_is_bound(struct span info, const struct jet_member *member)
{
    uint64_t count = 0;
    VIEW_EACH (member_info, each, group_info_view(info).members) {
        count += !each.draining && span_begins_with(each.consumer, span_of(JET_PUSHER));
    }
    if (member == NULL || member->deliver_subject.size == 0) {
        return count != 0;
    }
    return count > (member->state == MEMBER_OPEN && member->is_pushing) ||
           member->jet->host->is_bound(member->jet->client, buf_span(&member->deliver_subject),
                                       buf_span(&member->deliver_group));
}

static struct span spec_of(struct jet_call *call)
{
    const struct jet_member *member = jet_member_of(call);
    return member != NULL && member->is_in_memory ? buf_span(&member->spec)
                                                  : group_info_view(buf_span(&call->info)).spec;
}

void jet_pause_append(struct buf *out, struct span spec, bool is_group_paused)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec);
    uint64_t until_us = jet_time_read(jet_text(&config, "pause_until"));
    uint64_t left_us = until_us - min_u64(until_us, timesource_real_us(timesource_system()));
    buf_printf(out, "\"paused\":%s,\"pause_remaining\":%" PRIu64 ",",
               left_us != 0 || is_group_paused ? "true" : "false",
               min_u64(left_us, INT64_MAX / JET_NS_PER_US) * JET_NS_PER_US);
}

struct group_counts_view jet_counts_of(const struct group_info_view *info,
                                       const struct jet_member *member)
{
    uint64_t open = unacknowledged(info);
    uint64_t sequence = member != NULL ? member->sequence : 0;
    if (info->has_counts) {
        return group_counts_view(info->counts);
    }
    return (struct group_counts_view){.sequence = sequence,
                                      .offset = max_u64(info->next_offset, 1) - 1,
                                      .floor_sequence = sequence - min_u64(open, sequence),
                                      .floor_offset = info->floor,
                                      .redelivered = min_u64(open, info->redelivered_total)};
}

static void position_append(struct buf *out, const char *name, uint64_t sequence, uint64_t offset,
                            uint64_t active_us)
{
    buf_printf(out, ",\"%s\":{\"consumer_seq\":%" PRIu64 ",\"stream_seq\":%" PRIu64, name, sequence,
               offset);
    if (active_us != 0) {
        buf_append_text(out, ",\"last_active\":\"");
        jet_time_append(out, active_us);
        buf_append_byte(out, '"');
    }
    buf_append_byte(out, '}');
}

static void counts_append(struct jet_call *call, const struct group_info_view *info,
                          uint64_t pending)
{
    const struct jet_member *member = jet_member_of(call);
    struct group_counts_view counts = jet_counts_of(info, member);
    uint64_t open =
        unacknowledged(info) - min_u64(unacknowledged(info), counts.unseen + counts.spent);
    uint64_t pulls = max_u64(counts.pulls, member != NULL ? member->pull_count : 0);
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec_of(call));
    if (span_is(jet_text(&config, "ack_policy"), "none")) { /* the gateway's own do not show */
        counts.floor_sequence = counts.sequence;
        counts.floor_offset = counts.offset;
        counts.unseen = info->redelivery;
        open = counts.acked_us = counts.redelivered = 0;
    }
    position_append(&call->data, "delivered", counts.sequence, counts.offset,
                    counts.sequence != 0 ? counts.delivered_us : 0);
    position_append(&call->data, "ack_floor", counts.floor_sequence, counts.floor_offset,
                    counts.acked_us);
    buf_printf(&call->data,
               ",\"num_ack_pending\":%" PRIu64 ",\"num_redelivered\":%" PRIu64
               ",\"num_waiting\":%" PRIu64 ",\"num_pending\":%" PRIu64 ",\"push_bound\":%s",
               open, counts.redelivered, jet_text(&config, "deliver_subject").size == 0 ? pulls : 0,
               pending + counts.unseen, jet_is_bound(info->encoded, member) ? "true" : "false");
}

static void info_answer(struct jet_call *call, uint64_t pending)
{
    const struct jet_member *member = jet_member_of(call);
    const struct catalog_group *group = jet_group_of(call);
    struct group_info_view info = group_info_view(buf_span(&call->info));
    struct buf *out = &call->data;
    LOCAL_BUF(name);
    jet_show_name(&name, buf_span(&call->group), true);
    buf_append_byte(out, '{');
    jet_pause_append(out, spec_of(call), info.paused);
    buf_append_text(out, "\"stream_name\":\"");
    jet_show_name(out, buf_span(&call->stream), false);
    buf_append_text(out, "\",\"name\":");
    json_quoted(out, buf_span(&name));
    buf_append_text(out, ",\"created\":\"");
    jet_time_append(out, group != NULL    ? group->created_us
                         : member != NULL ? member->created_us
                                          : 0);
    buf_append_text(out, "\",\"config\":");
    jet_consumer_config(call, buf_span(&name), spec_of(call));
    jet_group_cluster_append(out, info.encoded, jet_is_clustered(call->jet));
    counts_append(call, &info, pending);
    if (call->is_reset) {
        buf_printf(out, ",\"reset_seq\":%" PRIu64, call->offset);
    }
    buf_append_text(out, ",\"ts\":\"");
    jet_time_append(out, timesource_real_us(timesource_system()));
    buf_append_text(out, "\"}");
    jet_info_done(call);
}

/* An upper bound of the messages that were not delivered yet. */
static uint64_t remaining(struct span bytes)
{
    struct group_info_view info = group_info_view(bytes);
    return info.lag - min_u64(info.lag, unacknowledged(&info));
}

static void counted(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct jet_scan *scan = &call->scan;
    uint64_t left = remaining(buf_span(&call->info));
    if (scan->end > scan->from) {
        left = min_u64(left, scan->count + scan->end - scan->from);
    }
    info_answer(call, answer->error == 0 ? scan->count : left);
}

/* Set the time limit for counting a long backlog. Returns false if a list has used up its time. */
static bool has_time(struct jet_call *call)
{
    uint64_t now_ms = loop_now_ms(call->jet->frontd->loop);
    bool is_list = call->describe_item != NULL;
    call->census.until_ms = call->census.until_ms != 0 ? call->census.until_ms : now_ms + LIST_MS;
    bool is_late = now_ms >= call->census.until_ms; /* the monitoring port sets its own time */
    call->scan.until_ms = now_ms + (is_list || is_late ? LISTED_MS : LONG_MS);
    return !(is_list && is_late);
}

void jet_consumer_described(struct jet_call *call, const struct gateway_answer *answer)
{
    uint64_t until = 0;
    if (call->describe_item != NULL && answer->error == ERR_NOT_FOUND) {
        jet_info_done(call);
        return;
    }
    if (jet_has_failed(call, answer)) {
        return;
    }
    /* An in-memory group outlasts a crashed gateway for a while, but nobody can pull from it. */
    if (call->describe_item == NULL && jet_group_of(call) == NULL && jet_member_of(call) == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "consumer not found");
        return;
    }
    buf_set(&call->info, describe_ok_view(answer->body).group);
    struct group_spec_view spec = group_spec_view(spec_of(call));
    uint64_t next = group_info_view(buf_span(&call->info)).next_offset;
    uint64_t left = remaining(buf_span(&call->info));
    (void) str_to_u64(gateway_setting(GATEWAY_GROUP, spec.encoded, JET_SETTING_UNTIL), &until);
    const struct jet_member *member = jet_member_of(call);
    bool is_table = stream_spec_view(jet_spec_of(call->jet, buf_span(&call->stream))).table;
    bool is_long = left > SHORT_RECORDS && !is_table && next >= until;
    call->scan.until_ms = 0;
    if (member != NULL && member->is_new && member->counted_end != 0) {
        info_answer(call, member->counted);
    } else if (left != 0 && (next < until || spec.filter.size != 0) &&
               (!is_long || has_time(call))) {
        call->scan.only_counts = jet_has_level(call->jet, CLUSTER_LEVEL_FOUR);
        call->scan.keeps_offsets = call->scan.needs_one = false;
        call->scan.bytes_max = next < until ? 0 : COUNTED_BYTES_MAX;
        call->scan.last_before = until;
        jet_scan(call, next, spec.filter, next < until, counted);
    } else {
        info_answer(call, left);
    }
}

void jet_consumer_info(struct jet_call *call, struct span json)
{
    (void) json;
    jet_consumer_describe(call, jet_consumer_described);
}
