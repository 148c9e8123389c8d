/* account: what a namespace uses and may use. It counts only the streams that the client sees. */
#include "frontd/nats/jetstream/private.h"

#include "common/access/users.h"
#include "common/gateways/jet_version.h"

#include "frontd/catalog/sorted.h"
#include "frontd/rgp/list_usage.h"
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
    return !stream->is_mirror && !stream->is_timers && auth_sees(jet->session, stream->name) &&
           !jet_dead_is_hidden(jet, stream);
}

/* Add all that the catalogue knows. */
static void streams_add(const struct jet *jet, struct jet_usage *self)
{
    struct catalog *catalog = jet->frontd->catalog;
    struct catalog_places places = catalog_places(catalog, jet->session->namespace_, span_of(""));
    for (size_t at = places.first; at < places.end; at++) {
        const struct catalog_stream *stream = catalog_stream_at(catalog, at);
        if (jet_stream_is_shown(jet, stream)) {
            struct jet_space *space = stream->claims_memory ? &self->memory : &self->file;
            space->reserved += stream->max_bytes * list_usage_replicas(jet->frontd, stream);
            self->streams++;
            self->consumers += stream->group_count;
        }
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
    VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_STREAM), .after = name, .counts = true,
               .sums = true);
    jet_ask_own(call, BODY(LIST), buf_span(&body), listed);
}

static void listed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_usage *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct list_ok_view page = list_ok_view(answer->body);
    struct span file = {0};
    struct span memory = {0};
    (void) view_next_bytes(&page.items, &file); /* a page always has both */
    (void) view_next_bytes(&page.items, &memory);
    self->file.used += list_item_view(file).bytes;
    self->memory.used += list_item_view(memory).bytes;
    if (page.more) {
        list_after(call, list_item_view(file).name);
    } else {
        streams_add(call->jet, self);
        account_answer(call);
    }
}

void jet_account_info(struct jet_call *call, struct span json)
{
    (void) json;
    list_after(call, (struct span){0});
}
