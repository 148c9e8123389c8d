/* reset: moves a consumer to a sequence, or back to its first unacknowledged message. That is a
 * seek of its group, and needs the same right. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/minmax.h"

struct reset {
    uint64_t to; /* the sequence; 0: it is not known yet */
};

static const struct jet_job job = {sizeof(struct reset), NULL};

static void moved(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct reset *self = jet_state(call, &job);
    if (!jet_has_failed(call, answer)) {
        jet_consumer_info_of_reset(call, self->to);
    }
}

static void move(struct jet_call *call)
{
    const struct reset *self = jet_state(call, &job);
    LOCAL_BUF(body);
    VIEW_WRITE(&body, group_control, WITH(stream, buf_span(&call->stream)),
               WITH(group, buf_span(&call->group)), WITH(op, RAILGUN__GROUP_CONTROL__OP__SEEK),
               WITH(on_gap, RAILGUN__CONSUME__ON_GAP__GAP_FIRST),
               WITH_MESSAGE(to, start, WITH(at, RAILGUN__START__AT__AT_OFFSET),
                            WITH(offset, self->to), .allow_future = true));
    jet_ask(call, 0, BODY(GROUP_CONTROL), buf_span(&body), moved);
}

static void start_found(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct reset *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct read_ok_view page = read_ok_view(answer->body);
    if (self->to < (page.count != 0 ? page.base_offset : page.next_offset)) {
        jet_refuse(call, JET_BAD_RESET, "below start time");
    } else {
        move(call);
    }
}

static void start_find(struct jet_call *call, uint64_t ts_us)
{
    LOCAL_BUF(body);
    VIEW_WRITE(
        &body, read, WITH(stream, buf_span(&call->stream)), .max_records = 1, .takes_skips = true,
        WITH_MESSAGE(start, start, WITH(at, RAILGUN__START__AT__AT_TIMESTAMP), WITH(ts_us, ts_us)));
    jet_ask_own(call, BODY(READ), buf_span(&body), start_found);
}

static void first_job_found(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct reset *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    if (self->to > (call->scan.count != 0 ? call->scan.first : call->scan.end)) {
        jet_refuse(call, JET_BAD_RESET,
                   "a work queue would lose the skipped jobs; purge them first");
    } else {
        move(call);
    }
}

/* What a group skips counts as acknowledged. But a work queue of nats-server keeps it. */
static void move_without_loss(struct jet_call *call, const struct group_info_view *info)
{
    const struct reset *self = jet_state(call, &job);
    LOCAL_OBJECT(stream);
    jet_stream_settings(call, &stream);
    if (span_is(jet_text(&stream, "retention"), "workqueue") && self->to > info->floor + 1) {
        JET_SCAN(call, first_job_found, .from = info->floor + 1,
                 .filter = group_spec_view(info->spec).filter, .only_counts = true,
                 .needs_no_right = true, .needs_one = true);
    } else {
        move(call);
    }
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct reset *self = jet_state(call, &job);
    LOCAL_OBJECT(config);
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct group_info_view info = group_info_view(describe_ok_view(answer->body).group);
    jet_settings_read(&config, GATEWAY_GROUP, info.spec);
    struct span policy = jet_text(&config, "deliver_policy");
    if (self->to == 0) {
        self->to = min_u64(jet_counts_of(&info, NULL).floor_offset, info.floor) + 1;
        move(call);
    } else if (span_is(policy, "by_start_time")) {
        start_find(call, jet_time_read(jet_text(&config, "opt_start_time")));
    } else if (self->to < jet_number(&config, "opt_start_seq")) {
        jet_refuse(call, JET_BAD_RESET, "below start seq");
    } else if (policy.size == 0 || span_is(policy, "all") || span_is(policy, "by_start_sequence")) {
        move_without_loss(call, &info);
    } else {
        jet_refuse(call, JET_BAD_RESET, "not allowed");
    }
}

void jet_consumer_reset(struct jet_call *call, struct span json)
{
    struct reset *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    if (!jet_request_read(call, &request, json, "seq")) {
        return;
    }
    struct span seq = jet_json(&request, "seq");
    if (seq.size != 0 && !span_is(seq, "null") && str_to_u64(seq, &self->to) != 0) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid JSON: seq is no sequence");
    } else {
        jet_consumer_describe(call, described);
    }
}
