/* ensure: the rules of an Ensure as a pure function. Must never read a clock, a random number or a
 * setting, because decisions are replayed. */
#include "raftd/spec/ensure.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/line_set.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/wire/bindings.h"
#include "raftd/spec/jobs.h"
#include "raftd/spec/push.h"
#include "raftd/spec/queues.h"

/* --- the request --- */

const char *ensure_name_problem(const char *name)
{
    return name == NULL ? "missing" : name_check(span_of(name));
}

static int ensure_refuse(int error, struct buf *problem, const char *path, const char *reason)
{
    buf_printf(problem, "%s: %s", path, reason);
    return error;
}

static int ensure_read_names(const Railgun__Ensure *message, struct ensure_request *request,
                             struct buf *problem)
{
    const char *reason = ensure_name_problem(message->name);
    if (reason != NULL) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "name", reason);
    }
    request->name = span_of(message->name);
    if (request->kind == SPEC_GROUP) {
        reason = ensure_name_problem(message->group);
        if (reason != NULL) {
            return ensure_refuse(ERR_BAD_REQUEST, problem, "group", reason);
        }
        request->group = span_of(message->group);
    } else if (message->group != NULL && message->group[0] != '\0') {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "group", "for groups only");
    }
    return 0;
}

bool ensure_kind(Railgun__Kind kind, enum spec_kind *ret_kind)
{
    switch ((int) kind) { /* the message may have any number */
    case RAILGUN__KIND__KIND_STREAM:
        *ret_kind = SPEC_STREAM;
        return true;
    case RAILGUN__KIND__KIND_GROUP:
        *ret_kind = SPEC_GROUP;
        return true;
    case RAILGUN__KIND__KIND_EXCHANGE:
        *ret_kind = SPEC_EXCHANGE;
        return true;
    default:
        return false;
    }
}

int ensure_namespace(const char *namespace_, const char **ret_namespace, const char **ret_problem)
{
    const char *name = namespace_ != NULL ? namespace_ : NAME_NAMESPACE;
    *ret_problem = ensure_name_problem(name);
    if (*ret_problem != NULL) {
        return ERR_BAD_REQUEST;
    }
    *ret_namespace = name;
    return 0;
}

/* Read the specification for the request's kind and refuse others. An `exchange` for another kind
 * is ignored, because old logs may contain it. */
static int ensure_read_spec(const Railgun__Ensure *message, struct ensure_request *request,
                            struct buf *problem)
{
    if (request->kind != SPEC_STREAM && message->stream != NULL) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "stream",
                             "the specification is for another kind");
    }
    if (request->kind != SPEC_GROUP && message->group_spec != NULL) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "group_spec",
                             "the specification is for another kind");
    }
    switch (request->kind) {
    case SPEC_STREAM:
        spec_from_stream(message->stream, &request->wanted);
        break;
    case SPEC_GROUP:
        spec_from_group(message->group_spec, &request->wanted);
        spec_push_imply(&request->wanted);
        spec_jobs_imply(&request->wanted);
        break;
    case SPEC_EXCHANGE:
        spec_from_exchange(message->exchange, &request->wanted);
        break;
    }
    return 0;
}

int ensure_read(const char *namespace_, const Railgun__Ensure *message,
                struct ensure_request *ret_request, struct buf *problem)
{
    struct ensure_request request = {0};
    const char *reason = NULL;
    if (message == NULL) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "ensure", "missing");
    }
    if (!message->has_kind || !ensure_kind(message->kind, &request.kind)) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "kind", "must be stream, group or exchange");
    }
    int error = ensure_namespace(namespace_, &namespace_, &reason);
    if (error != 0) {
        return ensure_refuse(error, problem, "namespace", reason);
    }
    request.namespace_ = span_of(namespace_);
    error = ensure_read_names(message, &request, problem);
    if (error != 0) {
        return error;
    }
    request.mode = message->has_mode ? (enum ensure_mode) message->mode : ENSURE_MODE_UPDATE;
    if (protobuf_c_enum_descriptor_get_value(&railgun__ensure__mode__descriptor,
                                             (int) request.mode) == NULL) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "mode", "unknown");
    }
    request.version = message->has_version ? message->version : 1;
    if (request.version == 0) {
        return ensure_refuse(ERR_BAD_REQUEST, problem, "version", "must be a number from 1");
    }
    request.allow_data_loss = message->has_allow_data_loss && message->allow_data_loss != 0;
    request.one_replica = message->has_one_replica && message->one_replica != 0;
    request.has_origin = message->origin.len != 0;
    request.has_condition = message->has_unchanged_since;
    request.unchanged_since = message->unchanged_since;
    request.binding_change = message->binding_change;
    error = ensure_read_spec(message, &request, problem);
    if (error == 0) {
        *ret_request = request;
    }
    return error;
}

void ensure_request_release(struct ensure_request *self)
{
    spec_release(&self->wanted);
}

/* --- the decision --- */

static const char ENSURE_CLASS_SHRINKS[] = "shrinks_data";
static const char ENSURE_CLASS_IMMUTABLE[] = "immutable";
static const char ENSURE_CLASS_LOCKED[] = "locked";

/* Of long bindings, only the first lines are shown, because replies are stored. */
static char *ensure_value(const struct spec *spec, unsigned field)
{
    LOCAL_BUF(text);
    spec_format(spec, field, &text);
    struct span rest = buf_span(&text);
    struct span shown = rest.size > BINDINGS_REQUEST_MAX ? bindings_take_lines(&rest) : rest;
    return mem_text(shown.data, shown.size);
}

/* "replicas: 1" asks for nothing special: it was the only value before there were clusters. */
static bool is_default_replicas(const struct ensure_request *request, unsigned field)
{
    const struct spec *wanted = &request->wanted;
    return wanted->kind == SPEC_STREAM && field == SPEC_STREAM_REPLICAS &&
           wanted->numbers[field] == 1 && !request->one_replica;
}

/* Returns true if a field that is not locked differs. */
static bool ensure_compare(const struct spec *current, const struct ensure_request *request,
                           uint64_t locked, struct ensure_decision *decision)
{
    const struct spec *wanted = &request->wanted;
    unsigned count;
    bool differs = false;
    const struct spec_field *fields = spec_fields(current->kind, &count);
    for (unsigned i = 0; i < count; i++) {
        if (!spec_is_given(wanted, i) || is_default_replicas(request, i) ||
            spec_push_is_maker(wanted, i) || !spec_field_differs(current, wanted, i)) {
            continue;
        }
        struct ensure_diff *diff = &decision->diffs[decision->diff_count++];
        diff->path = fields[i].path;
        bool is_locked = (locked >> i & 1) != 0;
        differs = differs || !is_locked;
        bool is_free = request->may_change_dedup && i == SPEC_STREAM_DEDUP_MODE;
        diff->class_ = is_locked ? ENSURE_CLASS_LOCKED
                       : is_free ? "dynamic"
                                 : spec_class_of(current, wanted, i);
        diff->current = ensure_value(current, i);
        diff->wanted = ensure_value(wanted, i);
    }
    return differs;
}

static bool ensure_has_class(const struct ensure_decision *decision, const char *class_)
{
    for (unsigned i = 0; i < decision->diff_count; i++) {
        if (strcmp(decision->diffs[i].class_, class_) == 0) {
            return true;
        }
    }
    return false;
}

/* Refuse an object whose settings would not go together after the change. */
static bool ensure_refuses_mix(const struct spec *current, const struct spec *wanted,
                               uint64_t locked, struct ensure_decision *decision)
{
    struct spec merged;
    spec_copy(&merged, current);
    spec_merge(&merged, wanted, ~locked);
    decision->detail = spec_uses_removal(&merged) ? spec_removal_problem(&merged) : NULL;
    decision->detail = decision->detail != NULL ? decision->detail : spec_jobs_problem(&merged);
    decision->detail = decision->detail != NULL ? decision->detail : spec_queues_problem(&merged);
    decision->error = decision->detail != NULL ? ERR_BAD_CONFIG : 0;
    spec_release(&merged);
    return decision->error != 0;
}

static void ensure_decide_missing(const struct ensure_request *request,
                                  struct ensure_decision *decision)
{
    if (request->mode != ENSURE_MODE_UPDATE_ONLY &&
        ensure_refuses_mix(&request->wanted, &request->wanted, 0, decision)) {
        return;
    }
    if (request->mode == ENSURE_MODE_CHECK || request->mode == ENSURE_MODE_UPDATE_ONLY) {
        decision->error = ERR_NOT_FOUND;
        return;
    }
    decision->result = ENSURE_CREATED;
    decision->action = ENSURE_DO_CREATE;
    decision->version = request->version;
    spec_copy(&decision->effective, &request->wanted);
    spec_fill(&decision->effective);
}

/* Who changes the address of a mirror must know its secret. */
static bool ensure_leaks_secret(const struct spec *current, const struct spec *wanted,
                                uint64_t taken)
{
    return current->kind == SPEC_STREAM && current->numbers[SPEC_STREAM_MIRROR_SECRET] != 0 &&
           (taken & SPEC_BIT(SPEC_STREAM_MIRROR_SECRET)) == 0 &&
           (taken & SPEC_BIT(SPEC_STREAM_MIRROR_FROM)) != 0 &&
           spec_field_differs(current, wanted, SPEC_STREAM_MIRROR_FROM);
}

/* A higher version: apply all changes or none. */
static void ensure_decide_higher(const struct ensure_request *request, const struct spec *current,
                                 uint64_t locked, struct ensure_decision *decision)
{
    bool immutable = ensure_has_class(decision, ENSURE_CLASS_IMMUTABLE);
    bool shrinks = ensure_has_class(decision, ENSURE_CLASS_SHRINKS) && !request->allow_data_loss;
    if (immutable || shrinks) {
        if (request->mode == ENSURE_MODE_WARN) {
            decision->result = ENSURE_DIFFERS;
        } else {
            decision->error = immutable ? ERR_IMMUTABLE : ERR_DIFFERS;
            decision->detail =
                immutable ? NULL : "stored data would be lost: set allow_data_loss to allow it";
        }
        return;
    }
    if (ensure_refuses_mix(current, &request->wanted, locked, decision)) {
        return;
    }
    if (spec_push_leaks_headers(current, &request->wanted, locked)) {
        decision->error = ERR_BAD_CONFIG;
        decision->detail = "push.url: secret headers do not follow another URL. Give push.headers "
                           "again, or empty; they must not be locked";
        return;
    }
    if (ensure_leaks_secret(current, &request->wanted, request->wanted.given & ~locked)) {
        decision->error = ERR_BAD_CONFIG;
        decision->detail = "mirror.from: the secret does not follow another address: give it again";
        return;
    }
    decision->result = ENSURE_UPDATED;
    if (request->mode == ENSURE_MODE_CHECK) {
        return;
    }
    decision->action = ENSURE_DO_UPDATE;
    decision->version = request->version;
    spec_copy(&decision->effective, current);
    spec_merge(&decision->effective, &request->wanted, ~locked);
    spec_push_merged(&decision->effective, current, &request->wanted);
    if (current->kind == SPEC_STREAM &&
        (!request->may_change_replicas || is_default_replicas(request, SPEC_STREAM_REPLICAS))) {
        spec_set(&decision->effective, SPEC_STREAM_REPLICAS,
                 current->numbers[SPEC_STREAM_REPLICAS]);
    }
}

/* Does the request open a stream that was restored? */
static bool ensure_opens(const struct spec *current, const struct spec *wanted)
{
    return current->kind == SPEC_STREAM && current->numbers[SPEC_STREAM_RESTORING] != 0 &&
           spec_is_given(wanted, SPEC_STREAM_RESTORING) &&
           wanted->numbers[SPEC_STREAM_RESTORING] == 0;
}

/* Does the request only begin or end a stream's hold? Like opening, that needs no new version. */
static bool ensure_changes_hold(const struct spec *current, const struct spec *wanted)
{
    return current->kind == SPEC_STREAM && wanted->given == SPEC_BIT(SPEC_STREAM_AWAITS) &&
           spec_field_differs(current, wanted, SPEC_STREAM_AWAITS);
}

/* In a keyed group, waiting messages are far behind although nothing is wrong with them. */
static bool ensure_has_keyed_distance(const struct spec *current, const struct spec *wanted)
{
    return spec_is_keyed(current != NULL ? current : wanted) &&
           wanted->numbers[SPEC_GROUP_DLQ_MAX_DISTANCE] != 0;
}

void ensure_decide(const struct ensure_request *request, const struct spec *current,
                   uint64_t current_version, uint64_t locked, struct ensure_decision *ret_decision)
{
    struct ensure_decision *decision = ret_decision;
    memset(decision, 0, sizeof(*decision));
    if (ensure_has_keyed_distance(current, &request->wanted)) {
        ensure_decide_error(ERR_BAD_CONFIG, "dlq.max_distance: not for keyed groups", decision);
        return;
    }
    if (current == NULL) {
        ensure_decide_missing(request, decision);
        return;
    }
    INVARIANT(current->kind == request->kind);

    decision->version = current_version;
    bool differs = ensure_compare(current, request, locked, decision);
    struct ensure_diff *first = &decision->diffs[0];
    if (request->may_change_replicas && decision->diff_count != 0 &&
        strcmp(first->path, "replicas") == 0 && first->class_ != ENSURE_CLASS_LOCKED) {
        first->class_ = "dynamic";
    }
    if (request->version < current_version) {
        /* an old version of a program is starting: let it run */
        decision->result = ENSURE_STALE_VERSION;
    } else if ((request->version > current_version || ensure_opens(current, &request->wanted) ||
                ensure_changes_hold(current, &request->wanted)) &&
               request->mode != ENSURE_MODE_CREATE_ONLY) {
        ensure_decide_higher(request, current, locked, decision);
    } else if (!differs) {
        decision->result = ENSURE_UNCHANGED;
    } else if (request->mode == ENSURE_MODE_UPDATE || request->mode == ENSURE_MODE_UPDATE_ONLY) {
        decision->error = ERR_VERSION_CONFLICT; /* the same version with another specification */
    } else {
        decision->result = ENSURE_DIFFERS;
    }
}

void ensure_decide_bindings(const struct ensure_request *request, const struct spec *current,
                            uint64_t current_version, struct ensure_decision *ret_decision)
{
    struct span removed = span_or_empty(request->binding_change->removed);
    struct span added = span_or_empty(request->binding_change->added);
    /* Not the stored set, if that is short: its index would stay in memory. */
    struct line_set *copy = spec_bindings_size(current) <= BINDINGS_SHORT_MAX
                                ? line_set_new(line_set_text(current->bindings))
                                : NULL;
    bool changes = line_set_would_change(copy != NULL ? copy : current->bindings, removed, added);
    line_set_destroy(&copy);
    *ret_decision = (struct ensure_decision){.result = changes ? ENSURE_UPDATED : ENSURE_UNCHANGED,
                                             .version = current_version};
    if (changes) {
        ret_decision->action = ENSURE_DO_UPDATE;
        ret_decision->diffs[ret_decision->diff_count++] =
            (struct ensure_diff){"bindings", "dynamic", mem_text(removed.data, removed.size),
                                 mem_text(added.data, added.size)};
    }
}

void ensure_decide_error(int error, const char *detail, struct ensure_decision *ret_decision)
{
    memset(ret_decision, 0, sizeof(*ret_decision));
    ret_decision->error = error;
    ret_decision->detail = detail;
}

void ensure_decision_release(struct ensure_decision *self)
{
    for (unsigned i = 0; i < self->diff_count; i++) {
        mem_free(self->diffs[i].current);
        mem_free(self->diffs[i].wanted);
    }
    self->diff_count = 0;
    spec_release(&self->effective);
}
