/* info: the information about a consumer, which also answers its creation. */
#include "frontd/jetstream/member.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/jet_cluster.h"

enum { COUNTED_RECORDS_MAX = 100000, COUNTED_BYTES_MAX = 16 << 20 };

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

static void info_answer(struct jet_call *call, uint64_t pending)
{
    const struct jet_member *member = jet_member_of(call);
    const struct catalog_group *group = jet_group_of(call);
    struct group_info_view info = group_info_view(buf_span(&call->info));
    struct buf *out = &call->data;
    LOCAL_BUF(name);
    uint64_t open = unacknowledged(&info);
    uint64_t sequence = member != NULL ? member->sequence : 0;
    jet_show_name(&name, buf_span(&call->group), true);
    buf_append_byte(out, '{');
    jet_pause_append(out, spec_of(call), info.paused);
    buf_append_text(out, "\"stream_name\":\"");
    jet_show_name(out, buf_span(&call->stream), false);
    buf_append_text(out, "\",\"name\":");
    json_string(out, buf_span(&name));
    buf_append_text(out, ",\"created\":\"");
    jet_time_append(out, group != NULL    ? group->created_us
                         : member != NULL ? member->created_us
                                          : 0);
    buf_append_text(out, "\",\"config\":");
    jet_group_config(out, buf_span(&name), spec_of(call));
    jet_group_cluster_append(out, info.encoded, jet_is_clustered(call->jet));
    buf_printf(out,
               ",\"delivered\":{\"consumer_seq\":%" PRIu64 ",\"stream_seq\":%" PRIu64
               "},\"ack_floor\":{\"consumer_seq\":%" PRIu64 ",\"stream_seq\":%" PRIu64
               "},\"num_ack_pending\":%" PRIu64 ",\"num_redelivered\":%" PRIu64
               ",\"num_waiting\":%" PRIu64 ",\"num_pending\":%" PRIu64 ",\"push_bound\":%s}",
               sequence, max_u64(info.next_offset, 1) - 1, sequence - min_u64(open, sequence),
               info.floor, open, min_u64(open, info.redelivered_total),
               member != NULL && member->deliver_subject.size == 0 ? member->pull_count : 0,
               pending, jet_is_bound(info.encoded, member) ? "true" : "false");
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
    info_answer(call, answer->error == 0 ? call->scan.count : remaining(buf_span(&call->info)));
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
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
    if (member != NULL && member->is_new && member->counted_end != 0) {
        info_answer(call, member->counted);
    } else if (left != 0 && (next < until || (spec.filter.size != 0 &&
                                              (is_table || left <= COUNTED_RECORDS_MAX)))) {
        call->scan.only_counts = jet_has_level(call->jet, CLUSTER_LEVEL_JOBS);
        call->scan.keeps_offsets = call->scan.needs_one = false;
        call->scan.bytes_max = next < until ? 0 : COUNTED_BYTES_MAX;
        jet_scan(call, next, spec.filter, next < until, counted);
    } else {
        info_answer(call, left);
    }
}

void jet_consumer_info(struct jet_call *call, struct span json)
{
    (void) json;
    jet_consumer_describe(call, described);
}
