/* user_edits: see the header. Must not send all edits at once: they wait for each other in raftd,
 * so the last ones would time out. */
#include "frontd/kafka/admin/user_edits.h"

#include "common/base/json.h"

#include "frontd/kafka/admin/private.h"
#include "frontd/session/audit.h"

enum { EDITS_AT_ONCE = 16 };

struct edit_outcome user_edits_refusal(const struct kafka_call *call)
{
    static const char reason[] = "requests about ACLs and SCRAM users need the role root";
    if ((call->session->who.verbs & ACCESS_ROOT) == 0) {
        audit_denial(call->session, NULL, reason);
        return edit_failure(KAFKA_CLUSTER_AUTHORIZATION_FAILED, reason);
    }
    return catalog_is_known(call->frontd->catalog)
               ? (struct edit_outcome){0}
               : edit_failure(KAFKA_REQUEST_TIMED_OUT, "raftd is not reachable");
}

char *user_edits_text(struct kafka_call *call, struct span bytes)
{
    char *text = KAFKA_NEW(call, (int64_t) bytes.size + 1, char);
    if (span_find(bytes, '\0') == bytes.size && utf8_is_valid(bytes)) {
        span_copy(text, bytes);
    }
    return text;
}

static void edits_end(struct kafka_call *call)
{
    struct user_edits *self = call->state;
    for (struct user_edit *each = self->first; each != NULL; each = each->next) {
        buf_erase(&each->fields);
    }
    hash_destroy(&self->by_name);
}

struct user_edits *user_edits_new(struct kafka_call *call, Railgun__Access__Op op)
{
    struct user_edits *self = call->state = KAFKA_NEW(call, 1, struct user_edits);
    self->op = op;
    self->by_name = hash_new();
    call->on_end = edits_end;
    return self;
}

struct user_edit *user_edits_of(struct kafka_call *call, struct span name)
{
    struct user_edits *self = call->state;
    name = name.data != NULL ? name : span_of("");
    struct user_edit *edit = hash_get(self->by_name, name);
    if (edit == NULL) {
        edit = KAFKA_NEW(call, 1, struct user_edit);
        edit->name = kafka_keep(call, name);
        (void) hash_put(self->by_name, edit->name, edit); /* the name is free */
        *(self->last != NULL ? &self->last->next : &self->first) = edit;
        self->last = edit;
    }
    edit->count++;
    return edit;
}

static enum kafka_error error_of(int error)
{
    switch (error) {
    case 0:
        return KAFKA_OK;
    case ERR_NOT_FOUND:
        return KAFKA_RESOURCE_NOT_FOUND;
    case ERR_DENIED:
        return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    case ERR_QUOTA:
    case ERR_TOO_LARGE:
        return KAFKA_POLICY_VIOLATION;
    case ERR_UNSUPPORTED:
        return KAFKA_UNSUPPORTED_VERSION;
    default:
        return kafka_error_of(error) == KAFKA_INVALID_REQUEST ? KAFKA_INVALID_REQUEST
                                                              : KAFKA_REQUEST_TIMED_OUT;
    }
}

static void on_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct user_edits *self = call->state;
    struct user_edit *edit = ud;
    if (self->op == RAILGUN__ACCESS__OP__DELETE_ACLS && answer->error == ERR_NOT_FOUND) {
        return; /* the user was deleted meanwhile */
    }
    edit->outcome =
        (struct edit_outcome){error_of(answer->error), kafka_keep(call, answer->detail)};
    self->has_timed_out = self->has_timed_out || edit->outcome.error == KAFKA_REQUEST_TIMED_OUT;
}

static void send_some(struct kafka_call *call)
{
    struct user_edits *self = call->state;
    for (int sent = 0; self->unsent != NULL && sent < EDITS_AT_ONCE;) {
        struct user_edit *edit = self->unsent;
        self->unsent = edit->next;
        if (edit->outcome.error == 0 && self->has_timed_out) {
            edit->outcome =
                edit_failure(KAFKA_REQUEST_TIMED_OUT, "an earlier change has timed out");
        } else if (edit->outcome.error == 0) {
            VIEW_WRITE(&edit->fields, access, WITH(op, self->op),
                       .namespace_ = call->session->namespace_);
            kafka_ask(call, RAILGUN__FRAME__BODY_ACCESS, buf_span(&edit->fields), on_answer, edit);
            sent++;
        }
    }
    kafka_then(call, self->unsent != NULL ? send_some : self->done);
}

void user_edits_send(struct kafka_call *call, kafka_step_fn *done)
{
    struct user_edits *self = call->state;
    self->unsent = call->in.is_bad ? NULL : self->first;
    self->done = done;
    send_some(call);
}
