/* request: sends one request of the client protocol and reads its typed answer. */
#include "adminctl/base/request.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

/* Less strict than the usual limits: the answer may be a page of a long list, and comes from our
 * own server. */
static const struct scan_limits ask_limits = {.depth_max = 8,
                                              .fields_max = 1 << 20,
                                              .repeated_max = 1 << 18,
                                              .memory_factor = 64,
                                              .memory_extra = 1 << 20};

int ask_explain(struct ctl *ctl, int error, Railgun__Error *refusal, const char *what)
{
    if (refusal == NULL) {
        return ctl_fail(ctl, error, rg_last_error(ctl->client), "cannot %s", what);
    }
    int exit_code = ctl_fail(ctl, error, refusal->detail, "cannot %s", what);
    SCAN_FREE(&refusal);
    return exit_code;
}

/* The answer is malformed, or lacks a part that was requested. */
static int refuse_answer(struct ctl *ctl, int error, const char *detail, const char *what)
{
    return what != NULL ? ctl_fail(ctl, error, detail, "cannot %s", what) : CTL_FAILED;
}

/* If this is the answer to a change, name the nodes that have not confirmed it. */
static void note_unconfirmed(const ProtobufCMessageDescriptor *answer_type, struct span answer)
{
    const ProtobufCFieldDescriptor *list =
        protobuf_c_message_descriptor_get_field_by_name(answer_type, "unconfirmed");
    LOCAL_BUF(nodes);
    struct pb_field field;
    while (list != NULL && pb_next(&answer, &field) == 1) {
        if (field.number == list->id && field.type == PB_VARINT) {
            buf_printf(&nodes, "%snode %" PRIu64, nodes.size != 0 ? ", " : "", field.value);
        }
    }
    if (nodes.size != 0) {
        ctl_note("not confirmed by %s: a node that hangs or is cut off may act as before until it "
                 "hears of the change. See `adminctl cluster status`",
                 buf_text(&nodes));
    }
}

int ask_quietly(struct ctl *ctl, enum ask_field field, const ProtobufCMessage *request,
                const ProtobufCMessageDescriptor *answer_type, ProtobufCMessage **ret_answer,
                Railgun__Error **ret_refusal)
{
    LOCAL_BUF(packed);
    uint32_t answer_field = 0;
    void *body = NULL;
    size_t size = 0;

    *ret_refusal = NULL;
    scan_pack(&packed, request);
    int error = rg_raw_request(ctl->client, (uint32_t) field, packed.data, packed.size,
                               &answer_field, &body, &size);
    if (error < 0 && body != NULL && answer_field == FRAME__ERROR) {
        /* If the Error cannot be parsed, *ret_refusal stays NULL. */
        (void) SCAN_UNPACK(span_make(body, size), railgun__error, ret_refusal);
    } else if (error == 0 && answer_field != (uint32_t) field + 1) {
        error = ERR_PROTOCOL;
    } else if (error == 0) {
        error = scan_unpack(span_make(body, size), answer_type, &ask_limits, ret_answer);
        note_unconfirmed(answer_type, span_make(body, size));
    }
    rg_free(body);
    return error;
}

int ask(struct ctl *ctl, enum ask_field field, const ProtobufCMessage *request,
        const ProtobufCMessageDescriptor *answer_type, const char *what,
        ProtobufCMessage **ret_answer)
{
    Railgun__Error *refusal = NULL;
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ask_quietly(ctl, field, request, answer_type, ret_answer, &refusal);
    if (error == 0) {
        return 0;
    }
    if (what != NULL) {
        return ask_explain(ctl, error, refusal, what);
    }
    SCAN_FREE(&refusal);
    return CTL_FAILED;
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
                 struct Railgun__DescribeOk **ret_answer)
{
    Railgun__Describe request = RAILGUN__DESCRIBE__INIT;
    Railgun__DescribeOk *answer = NULL;
    request.has_kind = true;
    request.kind = name == NULL    ? RAILGUN__KIND__KIND_NODE
                   : group == NULL ? RAILGUN__KIND__KIND_STREAM
                                   : RAILGUN__KIND__KIND_GROUP;
    memcpy(&request.name, &name, sizeof(request.name));
    memcpy(&request.group, &group, sizeof(request.group)); /* casts away const */
    int result = ASK(ctl, ASK_DESCRIBE, &request, railgun__describe_ok, what, &answer);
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
    Railgun__Delete request = RAILGUN__DELETE__INIT;
    LOCAL_MESSAGE(Railgun__DeleteOk, answer);
    char what[320];
    request.has_kind = true;
    request.kind = group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_EXCHANGE;
    memcpy(&request.name, &name, sizeof(request.name));
    memcpy(&request.group, &group, sizeof(request.group)); /* casts away const */
    (void) snprintf(what, sizeof(what), "delete %s '%.255s'", group != NULL ? "group" : "exchange",
                    group != NULL ? group : name);
    return ASK(ctl, ASK_DELETE, &request, railgun__delete_ok, what, &answer);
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

int ask_list(struct ctl *ctl, Railgun__List *request, const char *what, ask_list_fn *put)
{
    char after[600] = "";
    bool more = true;
    bool wants_counts = request->counts;
    bool lacks_counts = false;
    struct output *out = output_new(ctl->format);
    output_list(out, NULL);
    request->has_kind = true;
    request->after = after;
    while (more) {
        LOCAL_MESSAGE(Railgun__ListOk, answer);
        request->has_counts = request->counts;
        int result = ASK(ctl, ASK_LIST, request, railgun__list_ok, what, &answer);
        if (result != 0) {
            output_discard(&out);
            return result;
        }
        INVARIANT(answer != NULL); /* set, because ask returned 0 */
        /* If this page comes without counts, do not wait for counts on the next page either. */
        request->counts = false;
        for (size_t i = 0; i < answer->n_items; i++) {
            const Railgun__ListItem *item = answer->items[i];
            output_object(out, NULL);
            put(out, item);
            output_end(out);
            lacks_counts = lacks_counts || (wants_counts && !item->has_next_offset);
            request->counts = request->counts || item->has_lag || item->has_records;
            (void) snprintf(after, sizeof(after), "%s%s%s", item->name != NULL ? item->name : "",
                            item->group != NULL ? "/" : "", item->group != NULL ? item->group : "");
        }
        more = answer->more && answer->n_items > 0;
        if (more && request->deleted) { /* the server has no second page of deleted streams */
            ctl_note("not all are shown: use --prefix to see the others");
            more = false;
        }
    }
    if (lacks_counts && !request->deleted) {
        ctl_note("some numbers are unknown, because no leader of their stream answers: see "
                 "`adminctl cluster status`");
    }
    output_end(out);
    return output_finish(&out) < 0 ? CTL_FAILED : CTL_OK;
}

const char *ask_word(const ProtobufCEnumDescriptor *type, int value, char word[ASK_WORD_SIZE])
{
    const ProtobufCEnumValue *found = protobuf_c_enum_descriptor_get_value(type, value);
    (void) snprintf(word, ASK_WORD_SIZE, "%s", found != NULL ? found->name : "unknown");
    for (char *at = word; *at != '\0'; at++) {
        *at = (char) tolower((unsigned char) *at);
    }
    return word;
}
