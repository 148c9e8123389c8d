/* spec_mirror: see the header. An Ensure with `copy_of` or `copied` comes from a copier or a
 * restore: frontd sees to that. Pure, because decisions are replayed. */
#include "raftd/spec/mirror.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/wire/bindings.h"
#include "common/wire/mirror.h"

static const uint64_t ROLE = SPEC_BIT(SPEC_STREAM_COPY_OF) | SPEC_BIT(SPEC_STREAM_FROZEN);
static const uint64_t FORK =
    SPEC_BIT(SPEC_STREAM_EPOCHS_ABOVE) | SPEC_BIT(SPEC_STREAM_RESTORED_END);
/* What each site decides for itself. */
static const uint64_t LOCAL = SPEC_BIT(SPEC_STREAM_REPLICAS) | SPEC_BIT(SPEC_STREAM_RESTORING) |
                              SPEC_BIT(SPEC_STREAM_AWAITS) | SPEC_BIT(SPEC_STREAM_MOVED_TO);

static uint64_t of_stream(const struct spec *self, unsigned field)
{
    return self->kind == SPEC_STREAM ? self->numbers[field] : 0;
}

bool spec_is_mirror(const struct spec *self)
{
    return of_stream(self, SPEC_STREAM_MIRROR_FROM) != 0;
}

bool spec_is_copied(const struct spec *self)
{
    return self->kind == SPEC_GROUP ? self->numbers[SPEC_GROUP_COPIED] != 0
                                    : of_stream(self, SPEC_STREAM_COPY_OF) != 0;
}

bool spec_is_frozen(const struct spec *self)
{
    return of_stream(self, SPEC_STREAM_FROZEN) == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES;
}

int spec_mirror_check(const struct ensure_request *request, struct buf *problem)
{
    const struct spec *wanted = &request->wanted;
    uint64_t fields = SPEC_BIT(SPEC_STREAM_MIRROR_SECRET + 1) - SPEC_BIT(SPEC_STREAM_MIRROR_FROM);
    fields |= SPEC_BIT(SPEC_STREAM_MIRROR_EXCLUDE);
    if (wanted->kind != SPEC_STREAM || (wanted->given & fields) == 0) {
        return 0;
    }
    const char *from = spec_text(wanted, SPEC_STREAM_MIRROR_FROM);
    const char *matchers = key_filter_check(span_of(spec_text(wanted, SPEC_STREAM_MIRROR_STREAMS)));
    const char *exclude = key_filter_check(span_of(spec_text(wanted, SPEC_STREAM_MIRROR_EXCLUDE)));
    if (name_check(mirror_name(request->name)) != NULL || (wanted->given & ROLE) != 0) {
        buf_append_text(problem, "mirror: only for a stream " MIRROR_PREFIX "NAME");
    } else if (mirror_copier(span_of(from)) == NULL || strchr(from, '/')[2] == '\0') {
        buf_append_text(problem,
                        "mirror.from: must be railgun://, kafka://, nats:// or tls://, and a host");
    } else if (strchr(from, '@') != NULL) {
        buf_append_text(problem, "mirror.from: must have no user or password: use --secret-file");
    } else if (matchers != NULL) {
        buf_printf(problem, "mirror.streams: %s", matchers);
    } else if (exclude != NULL) {
        buf_printf(problem, "mirror.exclude: %s", exclude);
    } else {
        return 0;
    }
    return ERR_BAD_CONFIG;
}

/* Change the object, whatever is locked, also if `change` has the same version. */
static void decide_anyway(struct ensure_request *change, const struct spec *current,
                          uint64_t version, struct ensure_decision *decision)
{
    bool would_conflict =
        change->version == version && spec_differences(current, &change->wanted) != 0;
    change->allow_data_loss = true;
    ensure_decide(change, current, version - would_conflict, 0, decision);
    decision->version = max_u64(decision->version, version);
}

/* Freeze, thaw or promote a stream, whatever the request's version is. */
static void decide_role(struct ensure_request *change, const struct spec *current, uint64_t version,
                        struct ensure_decision *decision)
{
    uint64_t *wanted = change->wanted.numbers;
    if (wanted[SPEC_STREAM_FROZEN] != 0 && (spec_is_copied(current) || spec_is_mirror(current))) {
        ensure_decide_error(ERR_BAD_CONFIG, "frozen: not for a mirror or its copies", decision);
        return;
    }
    if (wanted[SPEC_STREAM_FROZEN] != 0 && spec_is_frozen(current)) { /* its copy may be promoted */
        wanted[SPEC_STREAM_FROZEN] = current->numbers[SPEC_STREAM_FROZEN];
    }
    change->version = version;
    struct spec fork = change->wanted;
    change->wanted.given &= ROLE;
    decide_anyway(change, current, version, decision);
    if (decision->action != ENSURE_DO_NOTHING && spec_is_copied(current)) {
        spec_merge(&decision->effective, &fork, FORK);
    }
}

/* May a copier change this? A late request must not undo a promotion. */
static bool takes_copier(const struct spec *stream, const struct spec *wanted)
{
    if (wanted->kind == SPEC_GROUP) {
        return spec_is_copied(stream);
    }
    uint64_t changed = spec_differences(stream, wanted) & ROLE;
    bool goes_back = spec_is_frozen(stream) && wanted->numbers[SPEC_STREAM_FROZEN] == 0;
    return changed == 0 || (changed == ROLE && goes_back);
}

/* Returns the bit of `bindings` if the copier has left them out because no request can hold them.
 * The copier sends BindingChanges instead. */
static uint64_t kept_bindings(const struct spec *current, const struct spec *wanted)
{
    return of_stream(current, SPEC_STREAM_BINDINGS) > BINDINGS_REQUEST_MAX
               ? SPEC_BIT(SPEC_STREAM_BINDINGS) & ~wanted->given
               : 0;
}

/* Why another client cannot make this change; NULL: it can. */
static const char *change_problem(const struct spec *stream, const struct spec *current,
                                  uint64_t changed)
{
    if (spec_is_frozen(stream) && stream->numbers[SPEC_STREAM_RESTORING] == 0) {
        return SPEC_FROZEN_PROBLEM;
    }
    if (current != NULL && spec_is_copied(current)) {
        return "a mirror copies these settings: change them at its source, or promote the stream";
    }
    return current == stream && (changed & ROLE) != 0 ? "frozen: not with other settings" : NULL;
}

void spec_mirror_decide(const struct ensure_request *request, const struct spec *stream,
                        const struct spec *current, uint64_t version, uint64_t locked,
                        struct ensure_decision *ret_decision)
{
    struct ensure_request change = *request; /* it borrows the texts */
    const struct spec *wanted = &request->wanted;
    bool is_stream = request->kind == SPEC_STREAM;
    if (stream == NULL || (current != NULL && request->mode == ENSURE_MODE_CREATE_ONLY)) {
        ensure_decide(request, current, version, locked, ret_decision);
    } else if (spec_is_copied(wanted) && !takes_copier(stream, wanted)) {
        ensure_decide_error(ERR_FENCED, "the stream is no copy of this mirror", ret_decision);
    } else if (spec_is_copied(wanted) && current != NULL) {
        spec_copy(&change.wanted, wanted);
        spec_fill(&change.wanted); /* the source leaves out what is 0 or empty */
        change.wanted.given &= ~(is_stream ? FORK | LOCAL : request->of_site);
        change.wanted.given &= ~kept_bindings(current, wanted);
        decide_anyway(&change, current, version, ret_decision);
        spec_release(&change.wanted);
    } else if (is_stream && (wanted->given & ROLE) != 0 && (wanted->given & ~(ROLE | FORK)) == 0) {
        decide_role(&change, stream, version, ret_decision);
    } else {
        ensure_decide(request, current, version, locked, ret_decision);
        uint64_t changed = current != NULL ? spec_differences(current, wanted) & ~locked : ~0ULL;
        bool acts =
            ret_decision->result == ENSURE_UPDATED || ret_decision->result == ENSURE_CREATED;
        const char *problem = acts ? change_problem(stream, current, changed) : NULL;
        if (problem != NULL && (changed & ~(is_stream ? LOCAL : request->of_site)) == 0) {
            ret_decision->version = version;
        } else if (problem != NULL) {
            ensure_decision_release(ret_decision);
            /* Clients retry after READ_ONLY. That is of use only during a freeze. */
            ensure_decide_error(spec_is_frozen(stream) ? ERR_READ_ONLY : ERR_BAD_CONFIG, problem,
                                ret_decision);
        }
    }
}

void spec_mirror_decide_bindings(const struct ensure_request *request, const struct spec *current,
                                 uint64_t version, struct ensure_decision *ret_decision)
{
    bool is_copier = spec_is_copied(&request->wanted);
    if (is_copier && !takes_copier(current, &request->wanted)) {
        ensure_decide_error(ERR_FENCED, "the stream is no copy of this mirror", ret_decision);
        return;
    }
    ensure_decide_bindings(request, current, version, ret_decision);
    const char *problem = spec_is_mirror(current) ? "bindings: not for a mirror"
                          : is_copier             ? NULL
                                                  : change_problem(current, current, 0);
    if (problem != NULL && ret_decision->action != ENSURE_DO_NOTHING) {
        ensure_decision_release(ret_decision);
        ensure_decide_error(spec_is_frozen(current) ? ERR_READ_ONLY : ERR_BAD_CONFIG, problem,
                            ret_decision);
    }
}

void spec_mirror_count_switch(const struct spec *old, uint64_t least, struct spec *changed)
{
    const unsigned field = SPEC_STREAM_EPOCHS_ABOVE;
    if (spec_is_copied(old) || spec_field_differs(old, changed, SPEC_STREAM_FROZEN)) {
        least = max_u64(least, old->numbers[field] + 1);
        spec_set(changed, field, max_u64(changed->numbers[field], least));
    }
}
