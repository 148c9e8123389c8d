/* account: what a namespace uses and may use. It counts only the streams that the client sees. */
#include "frontd/nats/jetstream/private.h"

#include "common/access/users.h"
#include "common/base/minmax.h"
#include "common/gateways/jet_version.h"

#include "frontd/catalog/peers.h"
#include "frontd/session/auth.h"

struct jet_usage {
    struct jet_space { /* of all replicas */
        uint64_t used;
        uint64_t reserved;
    } memory, file;
    uint64_t streams;
    uint64_t consumers;
};

static const struct jet_job job = {sizeof(struct jet_usage), NULL};

bool jet_stream_is_shown(const struct jet *jet, const struct catalog_stream *stream)
{
    return !stream->is_mirror && stream_spec_view(stream->spec).timers_of.size == 0 &&
           auth_sees(jet->session, stream->name) && !jet_dead_is_hidden(jet, stream);
}

static void usage_add(struct jet_call *call, const struct catalog_stream *stream, uint64_t bytes)
{
    struct jet_usage *self = jet_state(call, &job);
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    uint64_t replicas = max_u64(1, min_u64(spec.replicas, call->jet->frontd->peers->machine_count));
    struct jet_space *space = jet_claims_memory(stream->spec) ? &self->memory : &self->file;
    space->used += bytes * replicas;
    if (jet_stream_is_shown(call->jet, stream)) {
        space->reserved += spec.max_bytes * replicas;
        self->streams++;
        self->consumers += stream->group_count;
    }
}

static int64_t limit_of(uint64_t quota)
{
    return quota != 0 && quota <= INT64_MAX ? (int64_t) quota : -1;
}

static void account_answer(struct jet_call *call)
{
    static const Railgun__Quota unlimited;
    const struct jet *jet = call->jet;
    const struct jet_usage *usage = jet_state(call, &job);
    struct jet_api_counts api = jetstream_api_counts(jet->shared, jet->session->namespace_);
    const Railgun__Quota *quota =
        users_quota(catalog_users(jet->frontd->catalog), jet->session->namespace_);
    quota = quota != NULL ? quota : &unlimited;
    LOCAL_JSON(out);
    json_put_number(&out, "memory", usage->memory.used);
    json_put_number(&out, "storage", usage->file.used);
    json_put_number(&out, "reserved_memory", usage->memory.reserved);
    json_put_number(&out, "reserved_storage", usage->file.reserved);
    json_put_number(&out, "streams", usage->streams);
    json_put_number(&out, "consumers", usage->consumers);
    jet_domain_put(&out, jet->frontd);
    JSON_OBJECT (&out, "api") {
        json_put_number(&out, "level", JET_API_LEVEL);
        json_put_number(&out, "total", api.total);
        json_put_number(&out, "errors", api.errors);
    }
    JSON_OBJECT (&out, "limits") {
        json_put_signed(&out, "max_memory", -1);
        json_put_signed(&out, "max_storage", limit_of(quota->bytes));
        json_put_signed(&out, "max_streams", limit_of(quota->streams));
        json_put_signed(&out, "max_consumers", limit_of(quota->groups));
        json_put_signed(&out, "max_ack_pending", -1);
        json_put_signed(&out, "memory_max_stream_bytes", -1);
        json_put_signed(&out, "storage_max_stream_bytes", -1);
        json_put_flag(&out, "max_bytes_required", false);
    }
    jet_answer(call, &out);
}

static jet_done_fn listed;

static void list_after(struct jet_call *call, struct span name)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_STREAM), .after = name, .counts = true);
    jet_ask(call, 0, BODY(LIST), buf_span(&body), listed);
}

static void listed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct span last = {0};
    if (jet_has_failed(call, answer)) {
        return;
    }
    VIEW_EACH (list_item, item, list_ok_view(answer->body).items) {
        const struct catalog_stream *stream = jet_find_stream(call->jet, item.name);
        if (stream != NULL) {
            usage_add(call, stream, item.bytes);
        }
        last = item.name;
    }
    if (list_ok_view(answer->body).more && last.size != 0) {
        list_after(call, last);
    } else {
        account_answer(call);
    }
}

void jet_account_info(struct jet_call *call, struct span json)
{
    (void) json;
    list_after(call, (struct span){0});
}
