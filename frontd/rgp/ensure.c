/* ensure: Ensure and Delete, and the Ensure for a consumer's new group. raftd makes the change; the
 * client is answered when it is in effect (effect.h). */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/effect.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/mirrors.h"
#include "frontd/session/pushes.h"
#include "frontd/session/spec_rights.h"

static const struct pass ENSURE = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE,
                                   .answer = RAILGUN__FRAME__BODY_ENSURE_OK};
static const struct pass DELETE = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE,
                                   .answer = RAILGUN__FRAME__BODY_DELETE_OK};

static void ensure_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        audit_ensured(request, reply->meta);
    }
    effect_answer(request, outcome, reply);
}

/* The client has allowed the loss of data without the right to, and raftd was not told. raftd
 * answers DIFFERS if data would be lost. */
static void ensure_without_loss_done(struct request *request, enum bus_outcome outcome,
                                     const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != ERR_DIFFERS) {
        ensure_done(request, outcome, reply);
        return;
    }
    session_fail_request(request, ERR_DENIED,
                         "a change that may remove records needs manage, or the role admin");
}

/* Check kind and names of what is to be changed. Returns NULL if they are valid. */
static const char *names_problem(Railgun__Kind kind, const char *name, const char *group,
                                 char *text, size_t capacity)
{
    bool is_exchange = kind == RAILGUN__KIND__KIND_EXCHANGE;
    if (kind != RAILGUN__KIND__KIND_STREAM && kind != RAILGUN__KIND__KIND_GROUP && !is_exchange) {
        return "kind: stream, group or exchange is needed";
    }
    const char *problem = session_name_problem(is_exchange ? "exchange" : "stream",
                                               span_of_field(name), text, capacity);
    if (problem == NULL && kind == RAILGUN__KIND__KIND_GROUP) {
        problem = session_name_problem("group", span_of_field(group), text, capacity);
    }
    return problem;
}

/* An interest stream that has not heard of a group would drop the group's records at once. */
static bool sets_interest(struct session *self, const Railgun__Ensure *ensure)
{
    bool sets_group = ensure->kind == RAILGUN__KIND__KIND_GROUP &&
                      ensure->mode != RAILGUN__ENSURE__MODE__MODE_CHECK;
    const struct catalog_stream *stream =
        sets_group ? session_stream(self, span_of(ensure->name)) : NULL;
    struct stream_spec_view spec = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    return spec.remove_acked && spec.retention == RAILGUN__STREAM_SPEC__RETENTION__INTEREST;
}

static int ensure_ask(struct session *self, const struct frame_view *view,
                      const Railgun__Ensure *ensure)
{
    char text[128];
    const char *problem =
        names_problem(ensure->kind, ensure->name, ensure->group, text, sizeof(text));
    if (problem != NULL) {
        return session_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    struct rules_wish manage = {ACCESS_MANAGE, RULES_STREAM, span_of(ensure->name), {0}};
    if (ensure->kind == RAILGUN__KIND__KIND_GROUP) {
        manage.group = span_of(ensure->group);
    }
    bool may_manage = ensure->kind == RAILGUN__KIND__KIND_EXCHANGE || auth_may(self, &manage) ||
                      session_is_marked(self, view->corr, SESSION_CORR_OWN);
    if ((ensure->has_origin && !auth_allows(self, view, ACCESS_ROOT)) ||
        !spec_rights_allow_dlq(self, view, ensure->name, ensure->group, ensure->group_spec) ||
        (!may_manage && !spec_rights_allow_change(self, view, ensure))) {
        return 0;
    }
    bool sets_fence = ensure->kind == RAILGUN__KIND__KIND_STREAM &&
                      ensure->mode != RAILGUN__ENSURE__MODE__MODE_CHECK && ensure->stream != NULL &&
                      ensure->stream->fence != NULL && ensure->stream->fence[0] != '\0';
    const struct catalog_stream *guarded = sets_fence || sets_interest(self, ensure)
                                               ? session_stream(self, span_of(ensure->name))
                                               : NULL;
    if (may_manage || !ensure->allow_data_loss) {
        return pass_to_raftd(self, view, &ENSURE, ensure_done, guarded);
    }
    LOCAL_BUF(body);
    struct frame_view harmless = *view;
    buf_append(&body, view->body);
    pb_append_varint(&body, ENSURE__ALLOW_DATA_LOSS, 0); /* the last value of a field counts */
    harmless.body = buf_span(&body);
    return pass_to_raftd(self, &harmless, &ENSURE, ensure_without_loss_done, guarded);
}

/* Pass the request on with the client's user as the maker of the push. */
static int ensure_push(struct session *self, const struct frame_view *view, Railgun__Ensure *ensure)
{
    if (!pushes_allow_ensure(self, view, ensure)) {
        return 0;
    }
    LOCAL_SECRET(body);
    struct frame_view with_maker = *view;
    pushes_pack_ensure(self, ensure, &body);
    with_maker.body = buf_span(&body);
    return ensure_ask(self, &with_maker, ensure);
}

int handle_ensure(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    Railgun__Ensure *ensure = frame->ensure;
    if (!mirrors_allow_ensure(self, view, ensure) ||
        !spec_rights_allow_keys(self, view, ensure->group_spec) ||
        !spec_rights_allow_subjects(self, view, ensure->stream)) {
        return 0;
    }
    bool is_push = ensure->group_spec != NULL && ensure->group_spec->push != NULL;
    return is_push ? ensure_push(self, view, ensure) : ensure_ask(self, view, ensure);
}

int handle_delete(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Delete *delete = frame->delete_;
    char text[128];
    const char *problem =
        names_problem(delete->kind, delete->name, delete->group, text, sizeof(text));
    if (problem != NULL) {
        return session_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    bool is_guarded = delete->kind == RAILGUN__KIND__KIND_STREAM && !delete->reads_unconfirmed;
    const struct catalog_stream *guarded =
        is_guarded ? session_stream(self, span_of(delete->name)) : NULL;
    return pass_to_raftd(self, view, &DELETE, effect_answer, guarded);
}

void ensure_group(struct session *self, struct request *request, struct span stream,
                  struct span group, struct span spec, bool for_transactions)
{
    struct rules_wish about = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    struct ensure_view ensure = {
        .kind = RAILGUN__KIND__KIND_GROUP,
        .name = stream,
        .group = group,
        .version = 1,
        .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
        WITH(group_spec, spec),
    };
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_ensure, .namespace_ = self->namespace_, .ensure_view = &ensure,
               .for_transactions = for_transactions);
    audit_change(self, request, "change", &about, "a consumer's new group");
    to_raftd_ask(self->frontd->raftd, request, ENSURE.type, buf_span(&meta));
}

int ensure_group_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    request->error = outcome == BUS_OK        ? reply->status
                     : outcome == BUS_UNKNOWN ? ERR_TIMEOUT
                                              : ERR_NO_QUORUM;
    if (request->error == 0) {
        audit_ensured(request, reply->meta);
    }
    return request->error;
}
