/* admin: manages streams, groups and exchanges, with one request and one answer each. */

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/repeat.h"

#include "client/admin/admin.h"
#include "client/admin/specs.h"
#include "client/base/to_wire.h"
#include "client/conn/background.h"

char *text_copy(const char *text)
{
    return mem_strdup(text != NULL ? text : "");
}

int admin_ask(struct rg_client *client, uint32_t field, const ProtobufCMessage *request,
              uint32_t ok_field, ProtobufCMessage **ret_ok)
{
    struct call call = {.field = field};
    scan_pack(&call.body, request);
    int result = call_ask(client, &call, ok_field);
    if (result == 0) {
        result = scan_unpack(call.ret_body.bytes, body_type_of(ok_field), &scan_own, ret_ok);
        result = result < 0 ? error_note(result, "the answer cannot be read") : 0;
    }
    call_release(&call);
    return result;
}

Railgun__Scope admin_scope(unsigned flags)
{
    return (flags & RG_ALL_PARTITIONS) != 0 ? RAILGUN__SCOPE__SCOPE_ALL
                                            : RAILGUN__SCOPE__SCOPE_TOPIC;
}

int admin_check_flags(unsigned flags, unsigned allowed)
{
    return (flags & ~allowed) != 0
               ? error_note(ERR_USAGE, "this call does not take the flags %#x", flags & ~allowed)
               : 0;
}

static int ensure(struct rg_client *client, Railgun__Kind kind, const char *name,
                  Railgun__Ensure *request, enum rg_ensure_result *ret_result)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, ok);
    request->has_kind = true;
    request->kind = kind;
    request->name = borrowed(name);
    request->has_scope = kind != RAILGUN__KIND__KIND_EXCHANGE;
    request->scope = admin_scope((unsigned) request->mode);
    request->mode = (Railgun__Ensure__Mode) ((unsigned) request->mode & ~RG_ALL_PARTITIONS);
    int result = ADMIN_ASK(client, ENSURE, request, &ok);
    if (result == 0 && ret_result != NULL) {
        /* both enums have the same numbers, but ours has no 0 */
        *ret_result = ok->result != 0 ? (enum rg_ensure_result) ok->result : RG_UNCHANGED;
    }
    return result;
}

int rg_stream_ensure(struct rg_client *client, const char *stream,
                     const struct rg_stream_spec *spec, enum rg_ensure_result *ret_result)
{
    return rg_stream_ensure_with(client, stream, spec, NULL, ret_result);
}

int rg_stream_ensure_with(struct rg_client *client, const char *stream,
                          const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                          enum rg_ensure_result *ret_result)
{
    return rg_stream_ensure_keys(client, stream, spec, texts, NULL, ret_result);
}

int rg_stream_ensure_keys(struct rg_client *client, const char *stream,
                          const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                          const struct rg_stream_keys *keys, enum rg_ensure_result *ret_result)
{
    return rg_stream_ensure_timers(client, stream, spec, texts, keys, RG_CHOICE_UNSET, ret_result);
}

int rg_stream_ensure_timers(struct rg_client *client, const char *stream,
                            const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                            const struct rg_stream_keys *keys, enum rg_choice timers,
                            enum rg_ensure_result *ret_result)
{
    int result = admin_check(client, "rg_stream_ensure", stream != NULL);
    if (result < 0) {
        return result;
    }
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;
    Railgun__StreamSpec stream_spec = RAILGUN__STREAM_SPEC__INIT;
    Railgun__DedupSpec dedup = RAILGUN__DEDUP_SPEC__INIT;
    if (spec != NULL) {
        specs_fill_ensure(&request, spec->version, spec->mode, spec->allow_data_loss);
        specs_fill_stream(&stream_spec, &dedup, spec);
        request.stream = &stream_spec;
    }
    if (texts != NULL) {
        stream_spec.subjects = borrowed(texts->subjects);
        stream_spec.labels = borrowed(texts->labels);
        request.stream = &stream_spec;
    }
    if (keys != NULL) {
        specs_fill_table(&stream_spec, keys);
        request.stream = &stream_spec;
    }
    if (timers != RG_CHOICE_UNSET) {
        stream_spec.has_timers = true;
        stream_spec.timers = timers == RG_YES;
        request.stream = &stream_spec;
    }
    return ensure(client, RAILGUN__KIND__KIND_STREAM, stream, &request, ret_result);
}

int rg_group_ensure(struct rg_client *client, const char *stream, const char *group,
                    const struct rg_group_spec *spec, enum rg_ensure_result *ret_result)
{
    return rg_group_ensure_with(client, stream, group, spec, NULL, ret_result);
}

int rg_group_ensure_with(struct rg_client *client, const char *stream, const char *group,
                         const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                         enum rg_ensure_result *ret_result)
{
    return rg_group_ensure_crashes(client, stream, group, spec, keys, NULL, ret_result);
}

int rg_group_ensure_crashes(struct rg_client *client, const char *stream, const char *group,
                            const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                            const struct rg_group_crashes *crashes,
                            enum rg_ensure_result *ret_result)
{
    return rg_group_ensure_jobs(client, stream, group, spec, keys, crashes, NULL, ret_result);
}

int rg_group_ensure_jobs(struct rg_client *client, const char *stream, const char *group,
                         const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                         const struct rg_group_crashes *crashes, const struct rg_group_jobs *jobs,
                         enum rg_ensure_result *ret_result)
{
    int result = admin_check(client, "rg_group_ensure", stream != NULL && group != NULL);
    if (result == 0 && keys != NULL && keys->filter != NULL) {
        result = filter_check(span_of(keys->filter));
    }
    if (result < 0) {
        return result;
    }
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;
    Railgun__GroupSpec group_spec = RAILGUN__GROUP_SPEC__INIT;
    Railgun__Start start = RAILGUN__START__INIT;
    Railgun__DlqSpec dlq = RAILGUN__DLQ_SPEC__INIT;
    request.group = borrowed(group);
    if (spec != NULL) {
        specs_fill_ensure(&request, spec->version, spec->mode, false);
        specs_fill_group(&group_spec, &dlq, spec);
        if (spec->start.at != RG_START_DEFAULT) {
            start = start_of(spec->start);
            group_spec.start = &start;
        }
        request.group_spec = &group_spec;
    }
    if (keys != NULL) {
        specs_fill_keys(&group_spec, keys);
        request.group_spec = &group_spec;
    }
    if (crashes != NULL) {
        specs_fill_crashes(&group_spec, crashes);
        request.group_spec = &group_spec;
    }
    if (jobs != NULL) {
        specs_fill_jobs(&group_spec, jobs);
        request.group_spec = &group_spec;
    }
    return ensure(client, RAILGUN__KIND__KIND_GROUP, stream, &request, ret_result);
}

int admin_describe(struct rg_client *client, const char *stream, const char *group,
                   Railgun__DescribeOk **ret_ok)
{
    Railgun__Kind kind = group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, kind), .name = borrowed(stream),
                                 .group = borrowed(group), WITH(scope, admin_scope(0))};
    return ADMIN_ASK(client, DESCRIBE, &request, ret_ok);
}

int rg_stream_describe(struct rg_client *client, const char *stream,
                       struct rg_stream_info *ret_info)
{
    return rg_stream_count(client, stream, ret_info, &(struct rg_stream_counts){0});
}

int rg_stream_count(struct rg_client *client, const char *stream, struct rg_stream_info *ret_info,
                    struct rg_stream_counts *ret_counts)
{
    int result = admin_check(client, "rg_stream_describe",
                             stream != NULL && ret_info != NULL && ret_counts != NULL);
    if (result < 0) {
        return result;
    }
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    result = admin_describe(client, stream, NULL, &ok);
    const Railgun__StreamInfo *info = result == 0 ? ok->stream : NULL;
    if (info != NULL &&
        (info->stream_id.len == 0 || info->stream_id.len == sizeof(ret_info->stream_id))) {
        *ret_info = (struct rg_stream_info){
            .first_offset = info->first_offset,
            .next_offset = info->next_offset,
            .bytes = info->bytes,
            .version = info->version,
            .groups = info->groups,
        };
        *ret_counts =
            (struct rg_stream_counts){info->records, info->removed, info->keys, info->keys_bytes};
        if (info->stream_id.len != 0) {
            memcpy(ret_info->stream_id, info->stream_id.data, sizeof(ret_info->stream_id));
        }
    } else if (result == 0) {
        result = error_note(ERR_PROTOCOL, "the answer cannot be read");
    }
    return result;
}

int rg_texts_get(struct rg_client *client, const char *stream, const char *group,
                 struct rg_texts *ret_texts)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    int result = admin_check(client, "rg_texts_get", stream != NULL && ret_texts != NULL);
    result = result == 0 ? admin_describe(client, stream, group, &ok) : result;
    if (result != 0) {
        return result;
    }
    const Railgun__GroupInfo *info = group != NULL ? ok->group : NULL;
    const Railgun__StreamSpec *spec = group == NULL && ok->stream != NULL ? ok->stream->spec : NULL;
    ret_texts->subjects = text_copy(spec != NULL ? spec->subjects : NULL);
    ret_texts->labels = text_copy(spec != NULL                         ? spec->labels
                                  : info != NULL && info->spec != NULL ? info->spec->labels
                                                                       : NULL);
    ret_texts->note = info != NULL && info->note.len != 0
                          ? mem_text(info->note.data, info->note.len)
                          : text_copy(NULL);
    return 0;
}

void rg_texts_free(struct rg_texts *texts)
{
    if (texts != NULL) {
        MEM_FREE(texts->subjects);
        MEM_FREE(texts->labels);
        MEM_FREE(texts->note);
    }
}

static int admin_delete(struct rg_client *client, const char *function, const char *name,
                        unsigned flags, Railgun__Delete *request)
{
    LOCAL_MESSAGE(Railgun__DeleteOk, ok);
    bool lacks_group = request->kind == RAILGUN__KIND__KIND_GROUP && request->group == NULL;
    int result = admin_check(client, function, name != NULL && !lacks_group);
    request->name = borrowed(name);
    request->has_scope = request->kind != RAILGUN__KIND__KIND_EXCHANGE;
    request->scope = admin_scope(flags);
    request->has_now = request->now = (flags & RG_NOW) != 0;
    request->has_allow_data_loss = request->allow_data_loss = (flags & RG_ALLOW_DATA_LOSS) != 0;
    return result < 0 ? result : ADMIN_ASK(client, DELETE, request, &ok);
}

int rg_stream_delete_with(struct rg_client *client, const char *stream, unsigned flags)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_STREAM)};
    int result = admin_check_flags(flags, RG_ALL_PARTITIONS | RG_NOW);
    return result < 0 ? result : admin_delete(client, "rg_stream_delete", stream, flags, &request);
}

int rg_stream_delete(struct rg_client *client, const char *stream)
{
    return rg_stream_delete_with(client, stream, 0);
}

int rg_group_delete_with(struct rg_client *client, const char *stream, const char *group,
                         unsigned flags)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                               .group = borrowed(group)};
    int result = admin_check_flags(flags, RG_ALL_PARTITIONS | RG_ALLOW_DATA_LOSS);
    return result < 0 ? result : admin_delete(client, "rg_group_delete", stream, flags, &request);
}

int rg_group_delete(struct rg_client *client, const char *stream, const char *group)
{
    return rg_group_delete_with(client, stream, group, 0);
}

int rg_stream_delete_now(struct rg_client *client, const char *stream, const uint8_t *stream_id)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .has_stream_id = stream_id != NULL,
                               .stream_id = binary_of(stream_id, sizeof(struct uuid))};
    return admin_delete(client, "rg_stream_delete_now", stream, RG_NOW, &request);
}

int rg_exchange_delete(struct rg_client *client, const char *exchange)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE)};
    return admin_delete(client, "rg_exchange_delete", exchange, 0, &request);
}

int rg_stream_undelete(struct rg_client *client, const char *stream, const uint8_t *stream_id)
{
    Railgun__Undelete request = {MESSAGE(undelete), .name = borrowed(stream),
                                 WITH(scope, admin_scope(0)), .has_stream_id = stream_id != NULL,
                                 .stream_id = binary_of(stream_id, sizeof(struct uuid))};
    LOCAL_MESSAGE(Railgun__UndeleteOk, ok);
    int result = admin_check(client, "rg_stream_undelete", stream != NULL);
    return result < 0 ? result : ADMIN_ASK(client, UNDELETE, &request, &ok);
}

int rg_exchange_ensure(struct rg_client *client, const char *exchange,
                       const struct rg_exchange_spec *spec, enum rg_ensure_result *ret_result)
{
    int result = admin_check(client, "rg_exchange_ensure", exchange != NULL);
    if (result < 0) {
        return result;
    }
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;
    Railgun__ExchangeSpec exchange_spec = RAILGUN__EXCHANGE_SPEC__INIT;
    if (spec != NULL) {
        request.has_version = spec->version != 0;
        request.version = spec->version;
        exchange_spec = (Railgun__ExchangeSpec){
            MESSAGE(exchange_spec), .description = borrowed(spec->description),
            UNLESS_0(max_subscriptions, spec->max_subscriptions),
            UNLESS_0(max_topics, spec->max_topics), UNLESS_0(max_fanout, spec->max_fanout)};
        request.exchange = &exchange_spec;
    }
    return ensure(client, RAILGUN__KIND__KIND_EXCHANGE, exchange, &request, ret_result);
}

static bool timers_have_ids(struct timers_view request)
{
    struct batch_record record = {.id = request.id};
    while (batch_next(&request.batch, &record) == 1) {
        if (record.id.size == 0) {
            return false;
        }
    }
    return record.id.size != 0;
}

int admin_ask_timers(struct rg_client *client, struct call *call, const struct on_answer *later)
{
    struct span body = buf_span(&call->body);
    call->has_id = !repeat_is_harmless(repeat_of_frame(call->field, body)) &&
                   timers_have_ids(timers_view(body));
    return later != NULL ? background_ask(client, call, RAILGUN__FRAME__BODY_TIMERS_OK, *later)
                         : call_ask(client, call, RAILGUN__FRAME__BODY_TIMERS_OK);
}

/* Requests that rg_raw_request refuses, because only the library can handle their answers. */
static bool field_is_ours(uint32_t field)
{
    return field == 0 || field >= 1000 || field == RAILGUN__FRAME__BODY_HELLO ||
           field == RAILGUN__FRAME__BODY_PUBLISH || field == RAILGUN__FRAME__BODY_CONSUME ||
           field == RAILGUN__FRAME__BODY_CANCEL || field == RAILGUN__FRAME__BODY_ACK ||
           field == RAILGUN__FRAME__BODY_CREDIT || field == RAILGUN__FRAME__BODY_ES_PUBLISH ||
           field == RAILGUN__FRAME__BODY_ES_SUBSCRIBE || field == RAILGUN__FRAME__BODY_REQUEST ||
           field == RAILGUN__FRAME__BODY_REPLY || field == RAILGUN__FRAME__BODY_REQUEST_CANCEL;
}

int rg_raw_request(struct rg_client *client, uint32_t field, const void *body, size_t size,
                   uint32_t *ret_field, void **ret_body, size_t *ret_size)
{
    int result = client_check_blocking(client, "rg_raw_request");
    if (result < 0) {
        return result;
    }
    if (field_is_ours(field) || (body == NULL && size != 0)) {
        return error_note(ERR_USAGE, "rg_raw_request: field %u has a function of its own", field);
    }
    if (field == RAILGUN__FRAME__BODY_ENSURE) {
        struct span spec = ensure_view(span_make(body, size)).group_spec;
        result = filter_check(group_spec_view(spec).filter);
    }
    if (result < 0) {
        return result;
    }
    struct call call = {.field = field};
    buf_append(&call.body, span_make(body, size));
    result = field == RAILGUN__FRAME__BODY_TIMERS ? admin_ask_timers(client, &call, NULL)
                                                  : call_ask(client, &call, 0);
    if (call.ret_field != 0 && ret_field != NULL) {
        *ret_field = call.ret_field;
    }
    if (call.ret_field != 0 && ret_body != NULL && ret_size != NULL) {
        struct span answer = call.ret_body.bytes;
        *ret_body = mem_copy(answer.data, answer.size);
        *ret_size = answer.size;
    }
    call_release(&call);
    return result;
}
