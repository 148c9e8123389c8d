/* stream_info: the information about a stream, which also answers its creation and its update. It
 * gathers the wanted subjects, the description, the deleted sequences and the number of subjects,
 * in this order. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"

enum { DELETED_MAX = 100000 };

struct facts {
    bool is_requested; /* by STREAM.INFO, whose answer has more members */
    bool did_create;
    bool wants_deleted;
    struct buf info;            /* a StreamInfo */
    struct json_writer deleted; /* sequences */
    uint64_t deleted_left;      /* so many are still to be listed */
};

static void facts_release(void *state)
{
    struct facts *self = state;
    buf_release(&self->info);
    json_writer_release(&self->deleted);
}

static const struct jet_job job = {sizeof(struct facts), facts_release};

struct sequences {
    uint64_t first;
    uint64_t last;
    uint64_t deleted; /* how many between them */
};

static struct sequences sequences_of(const struct stream_info_view *info)
{
    uint64_t end = max_u64(info->next_offset, 1);
    uint64_t first = info->records == 0 ? end : max_u64(info->first_offset, info->first_kept);
    return (struct sequences){first, end - 1, end - min_u64(first + info->records, end)};
}

static void state_put(struct json_writer *out, struct jet_call *call,
                      const struct stream_info_view *info)
{
    const struct facts *self = jet_state(call, &job);
    struct sequences sequences = sequences_of(info);
    JSON_OBJECT (out, "state") {
        json_put_number(out, "messages", info->records);
        json_put_number(out, "bytes", info->bytes);
        json_put_number(out, "first_seq", sequences.last != 0 ? sequences.first : 0);
        json_put_number(out, "last_seq", sequences.last);
        json_put_number(out, "consumer_count", info->groups);
        jet_time_put(out, "first_ts", info->first_ts_us);
        jet_time_put(out, "last_ts", info->last_ts_us);
        if (sequences.deleted != 0) {
            json_put_number(out, "num_deleted", sequences.deleted);
        }
        if (sequences.deleted != 0 && self->wants_deleted) {
            JSON_ARRAY (out, "deleted") {
                json_put_part(out, &self->deleted);
            }
        }
        if (jet_total_found(call) != 0) {
            json_put_number(out, "num_subjects", jet_total_found(call));
        }
        jet_subjects_put(out, call);
    }
}

static void info_answer(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct facts *self = jet_state(call, &job);
    struct stream_info_view info = stream_info_view(buf_span(&self->info));
    LOCAL_JSON(out);
    LOCAL_BUF(name);
    LOCAL_BUF(config);
    (void) answer; /* the number of subjects may be missing */
    jet_show_name(&name, buf_span(&call->stream), false);
    jet_stream_config(&config, buf_span(&name), info.spec);
    json_put_value(&out, "config", buf_span(&config));
    if (jet_is_clustered(call->jet) || self->is_requested) {
        jet_replicas_put(&out, call, &info);
    }
    jet_time_put(&out, "ts", clock_real_us());
    jet_time_put(&out, "created", info.created_us);
    state_put(&out, call, &info);
    jet_domain_put(&out, call->jet->frontd);
    if (self->did_create) {
        json_put_flag(&out, "did_create", true);
    }
    if (self->is_requested) {
        jet_subjects_put_range(&out, call);
    }
    jet_answer(call, &out);
}

static void total_find(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct facts *self = jet_state(call, &job);
    if (!jet_has_failed(call, answer)) {
        jet_total_find(call, buf_span(&self->info), info_answer);
    }
}

static bool gaps_take(struct jet_call *call, const struct gateway_answer *answer)
{
    struct facts *self = jet_state(call, &job);
    struct read_ok_view page = read_ok_view(answer->body);
    struct record_walk walk = record_walk_of(answer);
    uint64_t at = call->scan.page_from != 0 ? call->scan.page_from : page.base_offset;
    while (at < page.next_offset) {
        uint64_t kept = record_walk_next(&walk) ? walk.offset : page.next_offset;
        for (; at < kept && self->deleted_left != 0; self->deleted_left--) {
            json_put_number(&self->deleted, NULL, at++);
        }
        at = kept + 1;
    }
    return self->deleted_left != 0;
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct facts *self = jet_state(call, &job);
    if (call->take_item != NULL &&
        (answer->error == ERR_NOT_FOUND || answer->error == ERR_STREAM_DELETED)) {
        call->take_item(call, NULL);
        return;
    }
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    struct sequences sequences = sequences_of(&info);
    buf_set(&self->info, info.encoded);
    if (self->wants_deleted && sequences.deleted != 0) {
        self->deleted_left = min_u64(sequences.deleted, DELETED_MAX);
        JET_SCAN(call, total_find, .from = sequences.first, .take_page = gaps_take);
    } else {
        total_find(call, answer);
    }
}

static void subjects_counted(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        jet_stream_describe(call, described);
    }
}

void jet_stream_info(struct jet_call *call, struct span json)
{
    struct facts *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    if (jet_request_read(call, &request, json, "offset deleted_details subjects_filter")) {
        self->is_requested = call->take_item == NULL;
        self->wants_deleted = jet_flag(&request, "deleted_details");
        jet_subjects_count(call, &request, subjects_counted);
    }
}

void jet_stream_info_of_change(struct jet_call *call, bool did_create)
{
    struct facts *self = jet_state(call, &job);
    self->did_create = did_create;
    jet_stream_describe(call, described);
}
