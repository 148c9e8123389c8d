/* spec_queues: see the header. Pure, because decisions are replayed. Must never parse the lines
 * of `bindings`: frontd checks them. */
#include "raftd/spec/queues.h"

#include "common/wire/bindings.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/push.h"

static const uint64_t ROUTES[] = {
    [SPEC_STREAM] = SPEC_BIT(SPEC_STREAM_BINDINGS),
    [SPEC_GROUP] = 0,
    [SPEC_EXCHANGE] = SPEC_BIT(SPEC_EXCHANGE_BINDINGS) | SPEC_BIT(SPEC_EXCHANGE_GATEWAY),
};

size_t spec_bindings_size(const struct spec *self)
{
    return self->kind != SPEC_GROUP ? self->numbers[spec_bindings_field(self->kind)] : 0;
}

const char *spec_binding_change_problem(const struct ensure_request *request)
{
    const Railgun__BindingChange *change = request->binding_change;
    uint64_t allowed = request->kind == SPEC_STREAM ? SPEC_BIT(SPEC_STREAM_COPY_OF) : 0;
    if (change == NULL) {
        return NULL;
    }
    if (request->kind == SPEC_GROUP || (request->wanted.given & ~allowed) != 0 ||
        (request->mode != ENSURE_MODE_UPDATE && request->mode != ENSURE_MODE_UPDATE_ONLY)) {
        return "binding_change: only for an update of a stream or an exchange, without settings";
    }
    return span_or_empty(change->removed).size + span_or_empty(change->added).size >
                   BINDINGS_REQUEST_MAX
               ? "binding_change: at most 256 KiB of lines"
               : NULL;
}

bool spec_is_queues_group(const struct spec *stream, struct span group)
{
    return stream->numbers[SPEC_STREAM_QUEUE] != 0 && span_is(group, "queue");
}

static const char *group_problem(const struct spec *self)
{
    const uint64_t *values = self->numbers;
    if (values[SPEC_GROUP_QUEUE] == 0) {
        return (values[SPEC_GROUP_DLQ_NOTE] | values[SPEC_GROUP_DLQ_READY_BELOW]) != 0
                   ? "dlq.note and dlq.ready_below: only for the group of a queue"
                   : NULL;
    }
    return spec_is_keyed(self) || spec_is_push(self) || values[SPEC_GROUP_FILTER] != 0
               ? "queue: not for a push, or for a keyed or filtered group"
               : NULL;
}

const char *spec_queues_problem(const struct spec *self)
{
    const uint64_t *values = self->numbers;
    if (self->kind != SPEC_STREAM) {
        return self->kind == SPEC_GROUP ? group_problem(self) : NULL;
    }
    if (spec_is_mirror(self) && (values[SPEC_STREAM_QUEUE] | values[SPEC_STREAM_BINDINGS]) != 0) {
        return "queue and bindings: not for a mirror";
    }
    if (values[SPEC_STREAM_QUEUE] == 0) {
        return values[SPEC_STREAM_TRANSIENT] != 0 ? "transient: only for a queue" : NULL;
    }
    return spec_removes_by_key(self) || values[SPEC_STREAM_PARTITIONS] > 1
               ? "queue: not with table, per_key or partitions"
               : NULL;
}

/* A request that repeats other settings may come from an old file, so it needs the condition. */
bool spec_only_routes(const struct ensure_request *request, const struct spec *current)
{
    const struct spec *wanted = &request->wanted;
    uint64_t fields = request->has_condition ? spec_differences(current, wanted) : wanted->given;
    return (wanted->given & ROUTES[wanted->kind]) != 0 && (fields & ~ROUTES[wanted->kind]) == 0 &&
           request->mode != ENSURE_MODE_CREATE_ONLY;
}
