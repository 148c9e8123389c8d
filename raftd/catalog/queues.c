/* catalog_queues: the part of a decision that is about queues and routes. Many gateways change the
 * same `bindings`. So each sends only its own lines, or demands that the object is unchanged since
 * it has read them. Must never answer that bindings are stored when they are not. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/wire/bindings.h"
#include "common/wire/old_levels.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/queues.h"

#define BINDINGS_ARE_LOCKED "bindings: an operator has locked them"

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
    uint64_t created_us;
    const struct uuid *id; /* NULL for an exchange */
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
        return (struct object){&stream->spec,
                               stream->version,
                               stream->changed_at,
                               stream->created_us,
                               catalog_stream_sender(stream),
                               (stream->locked & SPEC_BIT(SPEC_STREAM_BINDINGS)) != 0};
    }
    return exchange != NULL ? (struct object){&exchange->spec,
                                              exchange->version,
                                              exchange->changed_at,
                                              exchange->created_us,
                                              NULL,
                                              false}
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
static bool bindings_fit(const struct catalog *self, const struct spec *current, size_t next_size)
{
    uint64_t added = index_binding_bytes(next_size);
    uint64_t freed = index_binding_bytes(current != NULL ? spec_bindings_size(current) : 0);
    return added <= freed || catalog_fits_cluster(self, CATALOG_BINDING_BYTES, added, freed);
}

static void refuse_bindings(const struct catalog *self, struct ensure_decision *decision)
{
    ensure_decision_release(decision);
    ensure_decide_error(ERR_QUOTA,
                        self->mode.level >= CLUSTER_LEVEL_SEVEN
                            ? "bindings over 1 KiB may have 30 MiB in all streams and exchanges"
                            : "bindings over 1 KiB may have 16 MiB in all streams and exchanges",
                        decision);
}

bool catalog_has_long_bindings(const struct catalog *self, const struct spec *spec)
{
    return self->mode.level >= CLUSTER_LEVEL_SEVEN && spec_bindings_size(spec) > BINDINGS_SHORT_MAX;
}

void catalog_change_bindings(const struct catalog *self, struct catalog_stream *stream,
                             struct catalog_exchange *exchange,
                             const Railgun__BindingChange *change)
{
    LOCAL_BUF(packed);
    struct spec *spec = stream != NULL ? &stream->spec : &exchange->spec;
    struct span removed = span_or_empty(change->removed);
    struct span added = span_or_empty(change->added);
    struct catalog_change told = {
        .kind = stream != NULL ? CATALOG_STREAM_PUT : CATALOG_EXCHANGE_PUT,
        .stream = stream,
        .exchange = stream != NULL ? NULL : exchange,
    };
    bool was_long = catalog_has_long_bindings(self, spec);
    catalog_change_lines(self, spec, removed, added);
    catalog_stamp(self, stream != NULL ? &stream->changed_at : &exchange->changed_at);
    bool is_long = catalog_has_long_bindings(self, spec);
    if (was_long && is_long) {
        told.kind = CATALOG_BINDINGS_CHANGED;
        told.bindings = VIEW_WRITE(&packed, binding_change, .removed = removed, .added = added);
    } else if (!is_long && self->undo == NULL) { /* free the index of the lines */
        unsigned field = spec_bindings_field(spec->kind);
        spec_set_text(spec, field, spec_text(spec, field));
    }
    catalog_tell(self, &told);
}

static void decide_binding_change(const struct catalog *self, const struct ensure_request *request,
                                  const struct object *object, struct ensure_decision *ret_decision)
{
    const Railgun__BindingChange *change = request->binding_change;
    if (change->has_created_us && change->created_us != object->created_us) {
        ensure_decide_error(ERR_VERSION_CONFLICT, "created_us: it was deleted meanwhile",
                            ret_decision);
        return;
    }
    if (object->spec == NULL) {
        ensure_decide_error(request->kind == SPEC_STREAM
                                ? catalog_missing(self, request->namespace_, request->name)
                                : ERR_NOT_FOUND,
                            NULL, ret_decision);
        return;
    }
    spec_mirror_decide_bindings(request, object->spec, object->version, ret_decision);
    if (object->id != NULL) {
        ret_decision->stream_id = *object->id;
    }
    if (ret_decision->action == ENSURE_DO_NOTHING) {
        return;
    }
    size_t added = span_or_empty(change->added).size;
    if (object->has_locked_bindings && !spec_is_copied(&request->wanted)) {
        ensure_decision_release(ret_decision);
        ensure_decide_error(ERR_BAD_CONFIG, BINDINGS_ARE_LOCKED, ret_decision);
    } else if (added != 0 &&
               !bindings_fit(self, object->spec, spec_bindings_size(object->spec) + 1 + added)) {
        refuse_bindings(self, ret_decision);
    }
}

/* Like a change with the next version, so that the rules for copies and frozen streams hold. */
static void decide_routes(const struct catalog *self, const struct ensure_request *request,
                          const struct object *object, struct ensure_decision *ret_decision)
{
    struct ensure_request change = *request; /* it borrows the texts */
    bool differs = spec_differences(object->spec, &request->wanted) != 0;
    if (differs && object->has_locked_bindings) {
        ensure_decide_error(ERR_BAD_CONFIG, BINDINGS_ARE_LOCKED, ret_decision);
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
    if (request->binding_change != NULL) {
        decide_binding_change(self, request, &object, ret_decision);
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
    } else if (!bindings_fit(self, object.spec, spec_bindings_size(next))) {
        refuse_bindings(self, ret_decision);
    }
}
