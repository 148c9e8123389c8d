/* catalog_queues: the part of a decision that is about queues and routes. Many gateways change the
 * same `bindings`, so each may demand that the object is unchanged since it has read them. Must
 * never answer that bindings are stored when they are not. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/wire/old_levels.h"
#include "raftd/spec/queues.h"

void catalog_stamp(const struct catalog *self, uint64_t *changed_at)
{
    if (self->undo == NULL && !old_rule_holds(OLD_NO_CHANGE_STAMPS, self->mode.level)) {
        *changed_at = self->applied + 1;
    }
}

void catalog_stamp_return(const struct catalog *self, struct catalog_stream *stream)
{
    catalog_stamp(self, &stream->changed_at);
    if (spec_bindings_size(&stream->spec) == 0) {
        return;
    }
    HASH_EACH (struct catalog_exchange, exchange, self->exchanges) {
        if (span_equal(name_path_namespace(span_of(exchange->key)),
                       catalog_stream_namespace(stream))) {
            catalog_stamp(self, &exchange->changed_at);
            catalog_tell(
                self, &(struct catalog_change){.kind = CATALOG_EXCHANGE_PUT, .exchange = exchange});
        }
    }
}

/* A stream or an exchange. */
struct object {
    const struct spec *spec; /* NULL: there is none */
    uint64_t version;
    uint64_t changed_at;
    bool has_locked_bindings;
};

static struct object object_of(const struct catalog *self, bool is_exchange, struct span namespace_,
                               struct span name)
{
    const struct catalog_exchange *exchange =
        is_exchange ? catalog_exchange_of(self, namespace_, name) : NULL;
    const struct catalog_stream *stream =
        is_exchange ? NULL : catalog_stream_of(self, namespace_, name);
    if (stream != NULL) {
        return (struct object){&stream->spec, stream->version, stream->changed_at,
                               (stream->locked & SPEC_BIT(SPEC_STREAM_BINDINGS)) != 0};
    }
    return exchange != NULL
               ? (struct object){&exchange->spec, exchange->version, exchange->changed_at, false}
               : (struct object){0};
}

/* Earlier steps of the same command do not count, as in its trial. A revision from before a
 * recovery may have had changes that are lost. */
bool catalog_is_unchanged(const struct catalog *self, bool is_exchange, struct span namespace_,
                          struct span name, uint64_t since)
{
    struct object object = object_of(self, is_exchange, namespace_, name);
    return object.spec != NULL && since >= self->mode.began_at && since <= self->applied &&
           (object.changed_at <= since || object.changed_at == self->applied + 1);
}

/* Each daemon keeps all bindings in memory. `current` may be NULL. */
static bool bindings_fit(const struct catalog *self, const struct spec *current,
                         const struct spec *next)
{
    uint64_t added = index_binding_bytes(next);
    uint64_t freed = index_binding_bytes(current);
    return added <= freed || catalog_fits_cluster(self, CATALOG_BINDING_BYTES, added, freed);
}

/* Like a change with the next version, so that the rules for copies and frozen streams hold. */
static void decide_routes(const struct catalog *self, const struct ensure_request *request,
                          const struct object *object, struct ensure_decision *ret_decision)
{
    struct ensure_request change = *request; /* it borrows the texts */
    bool differs = spec_differences(object->spec, &request->wanted) != 0;
    if (differs && object->has_locked_bindings) {
        ensure_decide_error(ERR_BAD_CONFIG, "bindings: an operator has locked them", ret_decision);
        return;
    }
    change.version = object->version + differs;
    catalog_decide_by_version(self, &change, ret_decision);
    ret_decision->version = object->version;
}

void catalog_decide(const struct catalog *self, const struct ensure_request *request,
                    struct ensure_decision *ret_decision)
{
    bool is_exchange = request->kind == SPEC_EXCHANGE;
    bool is_group = request->kind == SPEC_GROUP;
    struct object object = object_of(self, is_exchange, request->namespace_, request->name);
    if (request->has_condition && !catalog_is_unchanged(self, is_exchange, request->namespace_,
                                                        request->name, request->unchanged_since)) {
        ensure_decide_error(ERR_VERSION_CONFLICT, CATALOG_HAS_CHANGED, ret_decision);
        return;
    }
    if (!is_group && object.spec != NULL && request->version <= object.version &&
        spec_only_routes(request, object.spec)) {
        decide_routes(self, request, &object, ret_decision);
    } else {
        catalog_decide_by_version(self, request, ret_decision);
    }
    if (ret_decision->action == ENSURE_DO_NOTHING) {
        return;
    }
    const struct spec *next = &ret_decision->effective;
    if (is_group && spec_is_queues_group(object.spec, request->group) !=
                        (next->numbers[SPEC_GROUP_QUEUE] != 0)) {
        ensure_decision_release(ret_decision);
        ensure_decide_error(ERR_BAD_CONFIG,
                            "queue: must be true for the group `queue` of a stream with that "
                            "setting, and false for all others",
                            ret_decision);
    } else if (!bindings_fit(self, object.spec, next)) {
        ensure_decision_release(ret_decision);
        ensure_decide_error(ERR_QUOTA,
                            "bindings over 1 KiB may have 16 MiB in all streams and exchanges",
                            ret_decision);
    }
}
