/* ensure_all: EnsureAll. Each Ensure is checked and logged as if it came alone. raftd gets those
 * that the client may make. If one is refused here, raftd must only try the others. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/admin.h"
#include "frontd/rgp/effect.h"
#include "frontd/rgp/frames.h"
#include "frontd/rgp/kinds.h"
#include "frontd/session/audit.h"

enum { ENSURES_MAX = 10000 };

struct part {
    struct buf refusal; /* an Error; empty: raftd decides */
    bool hides_loss;
    struct audit *audit;
};

/* The `ud` of the request. */
struct parts {
    struct part *items;
    size_t count;
    bool only_tries;
};

/* --- the answer --- */

/* Append all outcomes to an EnsureAllOk; `theirs` are those from raftd. Returns false if one is a
 * refusal. */
static bool join_outcomes(const struct parts *parts, struct view_list theirs, struct buf *out)
{
    bool is_accepted = true;
    for (size_t i = 0; i < parts->count; i++) {
        struct part *part = &parts->items[i];
        struct ensure_outcome_view outcome = {.refusal = buf_span(&part->refusal)};
        if (part->refusal.size == 0 &&
            view_next_message(&theirs, &ensure_outcome_view_type, &outcome) && part->hides_loss &&
            error_view(outcome.refusal).code == -ERR_DIFFERS) {
            answer_error_body(&part->refusal, ERR_DENIED, ENSURE_LOSS_DENIED);
            outcome.refusal = buf_span(&part->refusal);
        }
        is_accepted = is_accepted && outcome.has_ok;
        VIEW_WRITE(out, ensure_all_ok, .outcomes_view = &outcome);
    }
    return is_accepted;
}

/* Log the parts that were applied or refused, or all if the outcome is unknown. Then free them. */
static void parts_end(struct request *request, struct span answer, bool is_applied)
{
    struct parts *parts = request->ud;
    struct view_list outcomes = ensure_all_ok_view(answer).outcomes;
    for (size_t i = 0; i < parts->count; i++) {
        struct request alone = {.audit = parts->items[i].audit, .error = request->error};
        struct ensure_outcome_view outcome = {0};
        if (view_next_message(&outcomes, &ensure_outcome_view_type, &outcome)) {
            alone.error = -(int) error_view(outcome.refusal).code;
        }
        if (!outcome.has_refusal && alone.error != ERR_TIMEOUT) {
            audit_ensured(&alone, is_applied ? outcome.ok : span_of(""));
        }
        audit_outcome(request->frontd->audit, &alone);
        buf_release(&parts->items[i].refusal);
    }
    mem_free(parts->items);
    MEM_FREE(request->ud);
}

static void ensure_all_done(struct request *request, enum bus_outcome outcome,
                            const struct bus_message *reply)
{
    const struct parts *parts = request->ud;
    if (outcome != BUS_OK || reply->status != 0) {
        request->only_reads = parts->only_tries;
        session_pass_answer(request, outcome, reply);
        parts_end(request, span_of(""), false);
        return;
    }
    LOCAL_BUF(answer);
    struct ensure_all_ok_view theirs = ensure_all_ok_view(reply->meta);
    bool is_applied = join_outcomes(parts, theirs.outcomes, &answer) && !parts->only_tries;
    struct bus_message whole = {
        .meta = VIEW_WRITE(&answer, ensure_all_ok, WITH(revision, theirs.revision))};
    parts_end(request, whole.meta, is_applied);
    if (is_applied) {
        effect_answer(request, outcome, &whole);
    } else {
        session_pass_answer(request, outcome, &whole);
    }
}

/* --- the request --- */

/* Check the Ensure in `view`, and append it to the EnsureAll `passed` unless it is refused. */
static void part_check(struct part *part, struct request *request, const struct frame_view *view,
                       struct buf *passed)
{
    struct session *session = request->session;
    struct parts *parts = request->ud;
    const struct frame_kind *kind = frame_kind_of(view);
    struct ensure_allowed allowed = {0};
    LOCAL_MESSAGE(Railgun__Ensure, ensure);
    LOCAL_SECRET(body);
    int result = SCAN_UNPACK_FOREIGN(view->body, railgun__ensure, &ensure);
    if (result == 0) {
        scan_drop_unknown(&ensure->base);
        result = frame_admit(session, view, kind);
    }
    if (result != 0 || ensure_check(session, view, ensure, &body, &allowed) != 0) {
        if (part->refusal.size == 0) {
            answer_error_body(&part->refusal, result == ERR_TOO_LARGE ? result : ERR_BAD_REQUEST,
                              NULL);
        }
        parts->only_tries = true;
        return;
    }
    if (ensure->kind == RAILGUN__KIND__KIND_STREAM) {
        (void) hash_put(session->plan->streams, ensure_view(view->body).name, part); /* a set */
    }
    if (ensure->stream != NULL &&
        (ensure->stream->max_bytes != 0 || ensure->stream->max_records != 0)) {
        (void) hash_put(session->plan->limited, ensure_view(view->body).name, part); /* a set */
    }
    if (!parts->only_tries && kind->is_logged(view->body)) {
        frame_log(session, view, kind);
        part->audit = request->audit;
        request->audit = NULL;
    }
    part->hides_loss = allowed.hides_loss;
    effect_guard(request, allowed.guarded);
    pb_append_bytes(passed, ENSURE_ALL__ENSURES, buf_span(&body));
}

int handle_ensure_all(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    struct to_raftd *raftd = self->frontd->raftd;
    struct request *request = NULL;
    struct ensure_all_view all;
    if (view_read_strictly(&ensure_all_view_type, VIEW_STRICT_ALL, view->body, &all) != 0) {
        return ERR_PROTOCOL;
    }
    if (all.ensures.count > ENSURES_MAX) {
        return frame_refuse(self, view, ERR_TOO_LARGE, "ensures: at most 10,000");
    }
    /* A gateway has passed the barrier for its client's call. */
    int result = self->has_marked_corrs ? 0 : admin_await_catalog(self, view);
    if (result != 0) {
        return result;
    }
    result =
        to_raftd_has_room(raftd) ? session_query(self, view, ensure_all_done, &request) : ERR_AGAIN;
    if (result != 0) {
        return result;
    }
    struct parts *parts = MEM_NEW(struct parts);
    *parts = (struct parts){MEM_NEW_ARRAY(all.ensures.count + 1, struct part), 0, all.dry_run};
    request->ud = parts;
    request->answer = RAILGUN__FRAME__BODY_ENSURE_ALL_OK;

    LOCAL_SECRET(passed);
    LOCAL_SECRET(meta);
    struct session_plan plan = {.streams = hash_new(), .limited = hash_new()};
    struct frame_view one = *view;
    one.field = RAILGUN__FRAME__BODY_ENSURE;
    self->plan = &plan;
    while (view_next_bytes(&all.ensures, &one.body)) {
        struct part *part = &parts->items[parts->count++];
        plan.refusal = &part->refusal;
        part_check(part, request, &one, &passed);
    }
    self->plan = NULL;
    hash_destroy(&plan.streams);
    hash_destroy(&plan.limited);
    VIEW_WRITE(&passed, ensure_all, .dry_run = parts->only_tries);
    VIEW_WRITE(&meta, catalog_ensure_all, .namespace_ = self->namespace_, .all = buf_span(&passed));
    to_raftd_ask(raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL, buf_span(&meta));
    return 0;
}
