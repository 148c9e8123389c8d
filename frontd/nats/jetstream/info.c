/* info: the information about a consumer, which also answers its creation. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/jet_cluster.h"

/* The matches of a filter are counted in a short backlog, and in a long one if that is quick. */
enum { SHORT_RECORDS = 100000, LONG_MS = 1000, LISTED_MS = 100, LIST_MS = 2000 };

struct facts {
    struct buf info;   /* a GroupInfo */
    uint64_t reset_to; /* not 0: they answer a reset to this sequence */
};

static void facts_release(void *state)
{
    struct facts *self = state;
    buf_release(&self->info);
}

static const struct jet_job job = {sizeof(struct facts), facts_release};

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
           jet_member_is_bound(member);
}

static struct span spec_of(struct jet_call *call)
{
    const struct facts *self = jet_state(call, &job);
    const struct jet_member *member = jet_member_of(call);
    return member != NULL && member->is_in_memory ? buf_span(&member->spec)
                                                  : group_info_view(buf_span(&self->info)).spec;
}

void jet_pause_put(struct json_writer *out, struct span spec, bool is_group_paused)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec);
    uint64_t until_us = jet_time_read(jet_text(&config, "pause_until"));
    uint64_t left_us = until_us - min_u64(until_us, clock_real_us());
    json_put_flag(out, "paused", left_us != 0 || is_group_paused);
    json_put_number(out, "pause_remaining",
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

static void position_put(struct json_writer *out, const char *name, uint64_t sequence,
                         uint64_t offset, uint64_t active_us)
{
    JSON_OBJECT (out, name) {
        json_put_number(out, "consumer_seq", sequence);
        json_put_number(out, "stream_seq", offset);
        if (active_us != 0) {
            jet_time_put(out, "last_active", active_us);
        }
    }
}

static void counts_put(struct json_writer *out, struct jet_call *call,
                       const struct group_info_view *info, uint64_t pending)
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
    position_put(out, "delivered", counts.sequence, counts.offset,
                 counts.sequence != 0 ? counts.delivered_us : 0);
    position_put(out, "ack_floor", counts.floor_sequence, counts.floor_offset, counts.acked_us);
    json_put_number(out, "num_ack_pending", open);
    json_put_number(out, "num_redelivered", counts.redelivered);
    json_put_number(out, "num_waiting", jet_text(&config, "deliver_subject").size == 0 ? pulls : 0);
    json_put_number(out, "num_pending", pending + counts.unseen);
    json_put_flag(out, "push_bound", jet_is_bound(info->encoded, member));
}

static void info_answer(struct jet_call *call, uint64_t pending)
{
    const struct facts *self = jet_state(call, &job);
    const struct jet_member *member = jet_member_of(call);
    const struct catalog_group *group = jet_group_of(call);
    struct group_info_view info = group_info_view(buf_span(&self->info));
    LOCAL_JSON(out);
    LOCAL_BUF(name);
    jet_show_name(&name, buf_span(&call->group), true);
    jet_pause_put(&out, spec_of(call), info.paused);
    jet_name_put(&out, "stream_name", buf_span(&call->stream), false);
    json_put_text(&out, "name", buf_span(&name));
    jet_time_put(&out, "created",
                 group != NULL    ? group->created_us
                 : member != NULL ? member->created_us
                                  : 0);
    jet_consumer_config_put(&out, call, buf_span(&name), spec_of(call));
    jet_group_cluster_put(&out, info.encoded, jet_is_clustered(call->jet));
    counts_put(&out, call, &info, pending);
    if (self->reset_to != 0) {
        json_put_number(&out, "reset_seq", self->reset_to);
    }
    jet_time_put(&out, "ts", clock_real_us());
    jet_answer(call, &out);
}

/* An upper bound of the messages that were not delivered yet. */
static uint64_t remaining(struct span bytes)
{
    struct group_info_view info = group_info_view(bytes);
    return info.lag - min_u64(info.lag, unacknowledged(&info));
}

static void counted(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct facts *self = jet_state(call, &job);
    const struct jet_scan *scan = &call->scan;
    uint64_t left = remaining(buf_span(&self->info));
    if (scan->end > scan->page_from) {
        left = min_u64(left, scan->count + scan->end - scan->page_from);
    }
    info_answer(call, answer->error == 0 ? scan->count : left);
}

/* Until when a long backlog may be counted. Returns 0 if a list has used up its time. */
static uint64_t count_deadline(struct jet_call *call)
{
    uint64_t now_ms = loop_now_ms(call->jet->frontd->loop);
    bool is_list = call->take_item != NULL;
    call->counts_until_ms = call->counts_until_ms != 0 ? call->counts_until_ms : now_ms + LIST_MS;
    bool is_late = now_ms >= call->counts_until_ms; /* the monitoring port sets its own time */
    return is_list && is_late ? 0 : now_ms + (is_list || is_late ? LISTED_MS : LONG_MS);
}

static void pending_count(struct jet_call *call, struct span info)
{
    struct span stream = buf_span(&call->stream);
    struct group_spec_view spec = group_spec_view(spec_of(call));
    uint64_t next = group_info_view(info).next_offset;
    uint64_t left = remaining(info);
    uint64_t until = 0;
    (void) str_to_u64(gateway_setting(GATEWAY_GROUP, spec.encoded, JET_SETTING_UNTIL), &until);
    bool is_exact = left == 0 || (next >= until && spec.filter.size == 0);
    bool is_long = !is_exact && left > SHORT_RECORDS && next >= until &&
                   !stream_spec_view(jet_spec_of(call->jet, stream)).table;
    uint64_t until_ms = is_long ? count_deadline(call) : 0;
    if (is_exact || (is_long && until_ms == 0)) {
        info_answer(call, left);
        return;
    }
    JET_SCAN(call, counted, .from = next, .filter = spec.filter, .is_last_per_key = next < until,
             .last_before = until, .only_counts = true, .needs_no_right = true,
             .until_ms = until_ms);
}

void jet_consumer_described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct facts *self = jet_state(call, &job);
    if (call->take_item != NULL && answer->error == ERR_NOT_FOUND) {
        call->take_item(call, NULL);
        return;
    }
    if (jet_has_failed(call, answer)) {
        return;
    }
    /* An in-memory group outlasts a crashed gateway for a while, but nobody can pull from it. */
    if (call->take_item == NULL && jet_group_of(call) == NULL && jet_member_of(call) == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "");
        return;
    }
    buf_set(&self->info, describe_ok_view(answer->body).group);
    const struct jet_member *member = jet_member_of(call);
    if (member != NULL && member->is_new && member->counted_end != 0) {
        info_answer(call, member->counted);
    } else {
        pending_count(call, buf_span(&self->info));
    }
}

void jet_consumer_info(struct jet_call *call, struct span json)
{
    (void) json;
    jet_consumer_describe(call, jet_consumer_described);
}

void jet_consumer_info_of_reset(struct jet_call *call, uint64_t sequence)
{
    struct facts *self = jet_state(call, &job);
    self->reset_to = sequence;
    jet_consumer_describe(call, jet_consumer_described);
}
