/* request: sends one request of the client protocol and reads its typed answer. */
#include "adminctl/base/request.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/show/items.h"

#include "adminctl/base/listing.h"

int ask_explain(struct ctl *ctl, int error, const Railgun__Error *refusal, const char *what)
{
    const char *detail = refusal != NULL ? refusal->detail : rg_last_error(ctl->client);
    return error != 0 ? ctl_fail(ctl, error, detail, "cannot %s", what) : 0;
}

/* The answer is malformed, or lacks a part that was requested. */
static int refuse_answer(struct ctl *ctl, int error, const char *detail, const char *what)
{
    return what != NULL ? ctl_fail(ctl, error, detail, "cannot %s", what) : CTL_FAILED;
}

/* If this is the answer to a change, name the nodes that have not confirmed it. */
static void note_unconfirmed(const ProtobufCMessage *answer)
{
    const ProtobufCFieldDescriptor *list =
        protobuf_c_message_descriptor_get_field_by_name(answer->descriptor, "unconfirmed");
    size_t count = list != NULL ? MEMBER_AT(size_t, answer, list->quantifier_offset) : 0;
    LOCAL_BUF(nodes);
    for (size_t i = 0; i < count; i++) {
        buf_printf(&nodes, "%snode %" PRIu32, i != 0 ? ", " : "",
                   MEMBER_AT(uint32_t *, answer, list->offset)[i]);
    }
    static _Atomic uint64_t noted; /* a command may make thousands of changes */
    uint64_t hash = hash_bytes(buf_span(&nodes), 0);
    if (nodes.size != 0 && atomic_exchange(&noted, hash) != hash) {
        ctl_note("not confirmed by %s: a node that hangs or is cut off may act as before until it "
                 "hears of the change. See `adminctl cluster status`",
                 buf_text(&nodes));
    }
}

/* If this is a list that the catalogue's leader has not confirmed, say so, once for all pages. */
static void note_old_list(const ProtobufCMessage *answer)
{
    static atomic_bool has_noted;
    const ProtobufCFieldDescriptor *flag =
        protobuf_c_message_descriptor_get_field_by_name(answer->descriptor, "may_be_old");
    if (flag != NULL && MEMBER_AT(protobuf_c_boolean, answer, flag->offset) &&
        !atomic_exchange(&has_noted, true)) {
        ctl_note("this node's lists may be old, because the catalogue's leader does not answer. "
                 "See `adminctl cluster status`");
    }
}

/* The field of Frame that carries the request. */
static const ProtobufCFieldDescriptor *request_field(const ProtobufCMessage *request)
{
    const ProtobufCFieldDescriptor *field = railgun__frame__descriptor.fields;
    while (field->descriptor != request->descriptor) {
        field++;
        INVARIANT(field + 1 <
                  railgun__frame__descriptor.fields + railgun__frame__descriptor.n_fields);
    }
    return field;
}

/* The field of Frame that carries the answer. Hot answers have low numbers. */
static const ProtobufCFieldDescriptor *answer_field_of(const ProtobufCMessage *request)
{
    const ProtobufCFieldDescriptor *field = request_field(request);
    return field->id == FRAME__READ ? field_named(&railgun__frame__descriptor, span_of("read_ok"))
                                    : field + 1;
}

int ask_for_bytes(struct ctl *ctl, const ProtobufCMessage *request, struct buf *answer,
                  Railgun__Error **ret_refusal)
{
    LOCAL_BUF(packed);
    uint32_t answer_field = 0;
    void *body = NULL;
    size_t size = 0;
    if (ret_refusal != NULL) {
        *ret_refusal = NULL;
    }
    scan_pack(&packed, request);
    int error = rg_raw_request(ctl->client, request_field(request)->id, packed.data, packed.size,
                               &answer_field, &body, &size);
    if (error < 0 && body != NULL && answer_field == FRAME__ERROR && ret_refusal != NULL) {
        /* If the Error cannot be parsed, *ret_refusal stays NULL. */
        (void) SCAN_UNPACK(span_make(body, size), railgun__error, ret_refusal);
    } else if (error == 0 && answer_field != answer_field_of(request)->id) {
        error = ERR_PROTOCOL;
    } else if (error == 0) {
        buf_set(answer, span_make(body, size));
    }
    rg_free(body);
    return error;
}

int ask_quietly(struct ctl *ctl, const ProtobufCMessage *request, ProtobufCMessage **ret_answer,
                Railgun__Error **ret_refusal)
{
    LOCAL_MESSAGE(ProtobufCMessage, unwanted);
    LOCAL_BUF(answer);
    int error = ask_for_bytes(ctl, request, &answer, ret_refusal);
    if (error != 0) {
        return error;
    }
    ret_answer = ret_answer != NULL ? ret_answer : &unwanted;
    error =
        scan_unpack(buf_span(&answer), answer_field_of(request)->descriptor, &scan_own, ret_answer);
    if (error == 0) {
        note_unconfirmed(*ret_answer);
        note_old_list(*ret_answer);
    }
    return error;
}

int ask(struct ctl *ctl, const ProtobufCMessage *request, const char *what,
        ProtobufCMessage **ret_answer)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ask_quietly(ctl, request, ret_answer, &refusal);
    return error != 0 && what == NULL ? CTL_FAILED : ask_explain(ctl, error, refusal, what);
}

bool ask_find_counter(const Railgun__NodeInfo *node, const char *name, uint64_t *ret_value)
{
    for (size_t i = 0; i < node->n_daemons; i++) {
        const Railgun__DaemonInfo *daemon = node->daemons[i];
        for (size_t j = 0; j < daemon->n_counters; j++) {
            if (strcmp(daemon->counters[j]->name, name) == 0) {
                *ret_value = daemon->counters[j]->value;
                return true;
            }
        }
    }
    return false;
}

int ask_describe(struct ctl *ctl, const char *name, const char *group, const char *what,
                 Railgun__DescribeOk **ret_answer)
{
    Railgun__DescribeOk *answer = NULL;
    Railgun__Describe request = {MESSAGE(describe),
                                 WITH(kind, name == NULL    ? RAILGUN__KIND__KIND_NODE
                                            : group == NULL ? RAILGUN__KIND__KIND_STREAM
                                                            : RAILGUN__KIND__KIND_GROUP),
                                 .name = borrowed(name), .group = borrowed(group)};
    int result = ASK(ctl, &request, what, &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* set, because ask returned 0 */
    bool is_there = name == NULL    ? answer->node != NULL
                    : group == NULL ? answer->stream != NULL
                                    : answer->group != NULL;
    if (!is_there) {
        SCAN_FREE(&answer);
        return refuse_answer(ctl, ERR_PROTOCOL, "the answer is incomplete", what);
    }
    *ret_answer = answer;
    return 0;
}

int ask_delete(struct ctl *ctl, const char *name, const char *group)
{
    Railgun__Delete request = {
        MESSAGE(delete),
        WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_EXCHANGE),
        .name = borrowed(name), .group = borrowed(group)};
    const char *what = STR_FORMAT(320, "delete %s '%.255s'", group != NULL ? "group" : "exchange",
                                  group != NULL ? group : name);
    return ASK(ctl, &request, what, NULL);
}

int ask_stream_id(struct ctl *ctl, const char *name, const char *what, struct uuid *ret_id)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, name, NULL, what, &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* set, because ask_describe returned 0 */
    const ProtobufCBinaryData *id = &answer->stream->stream_id;
    if (uuid_from_bytes(span_make(id->data, id->len), ret_id) < 0) {
        result = refuse_answer(ctl, ERR_PROTOCOL, "the answer has no stream ID", what);
    }
    return result;
}

struct rows {
    const Railgun__List *request;
    const char *what;
    bool (*is_wanted)(const Railgun__ListItem *item); /* may be NULL */
    ask_list_fn *put;
    struct output *out;
    bool lacks_counts;
    bool is_cut;
};

static int add_rows(struct ctl *ctl, void *ud)
{
    struct rows *self = ud;
    char after[600] = "";
    bool more = true;
    Railgun__List request = *self->request;
    request.has_kind = true;
    request.after = after;
    while (more) {
        LOCAL_MESSAGE(Railgun__ListOk, answer);
        request.has_counts = request.counts;
        int result = ASK(ctl, &request, self->what, &answer);
        if (result != 0) {
            return result;
        }
        INVARIANT(answer != NULL); /* set, because ask returned 0 */
        /* If this page comes without counts, do not wait for counts on the next page either. */
        request.counts = false;
        for (size_t i = 0; i < answer->n_items; i++) {
            const Railgun__ListItem *item = answer->items[i];
            if (listing_shows(ctl, item) && (self->is_wanted == NULL || self->is_wanted(item))) {
                output_object(self->out, NULL);
                self->put(self->out, item);
                listing_end_row(ctl, self->out);
                self->lacks_counts |= self->request->counts && !item->has_next_offset;
            }
            request.counts = request.counts || show_item_is_answered(item);
            (void) snprintf(after, sizeof(after), "%s%s%s", or_empty(item->name),
                            item->group != NULL ? "/" : "", or_empty(item->group));
        }
        more = answer->more && answer->n_items > 0;
        if (more && request.deleted) { /* the server has no second page of deleted streams */
            self->is_cut = true;
            more = false;
        }
    }
    return 0;
}

int ask_refuse_cut(void)
{
    return ctl_refuse(ERR_TOO_LARGE, "not all are shown: use --prefix to see the others");
}

int ask_list(struct ctl *ctl, const Railgun__List *request, const char *what, ask_list_fn *put)
{
    return ask_list_if(ctl, request, what, NULL, put);
}

int ask_list_if(struct ctl *ctl, const Railgun__List *request, const char *what,
                bool (*is_wanted)(const Railgun__ListItem *item), ask_list_fn *put)
{
    struct rows rows = {request, what, is_wanted, put, report_list(ctl), false, false};
    int result = listing_each_namespace(ctl, add_rows, &rows);
    if (result != 0) {
        output_discard(&rows.out);
        return result;
    }
    if (rows.lacks_counts) {
        ctl_note("some numbers are unknown, because no leader of their stream answers: see "
                 "`adminctl cluster status`");
    }
    result = report_end(&rows.out);
    return result == 0 && rows.is_cut ? ask_refuse_cut() : result;
}
