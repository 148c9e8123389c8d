/* admin_sum: makes one description of a topic, or of its group, from those of the partitions. Must
 * never show an offset, or a setting that only some partitions have, as the topic's. */
#include "frontd/rgp/admin.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/fields.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"

#define STREAM_SUMS                                                                                \
    "records bytes dedup_ids dedup_bytes pinned_bytes removed keys keys_bytes deleted_keys "       \
    "outputs_dropped"
#define GROUP_SUMS                                                                                 \
    "lag in_flight redelivery redelivered_total delayed dead dying skipped gap_records suspects "  \
    "push_lost waiting keys keys_behind acked_above holes reattached check_errors"
/* The first partition has these settings for the whole topic, or each has its own value. */
#define OWN_SETTINGS                                                                               \
    " subjects gateway labels partitions belongs_to_queue bindings restored_end epochs_above "     \
    "start maker maker_created_us "

/* --- settings --- */

static void field_clear(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        MEMBER_TO_SET(size_t, message, field->quantifier_offset) = 0;
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        MEM_FREE(MEMBER_TO_SET(char *, message, field->offset));
    } else {
        MEMBER_TO_SET(protobuf_c_boolean, message, field->quantifier_offset) = false;
    }
}

/* Remove from `spec` what `other` has differently, and add its path to the set `differing`. */
static void keep_common(ProtobufCMessage *spec, const ProtobufCMessage *other, const char *prefix,
                        struct buf *differing)
{
    for (unsigned i = 0; i < spec->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &spec->descriptor->fields[i];
        const char *path = STR_FORMAT(128, "%s%s", prefix, field->name);
        const char *word = STR_FORMAT(130, " %s ", path);
        if (strstr(OWN_SETTINGS, STR_FORMAT(64, " %s ", field->name)) != NULL ||
            strstr(buf_text(differing), word) != NULL) {
            continue;
        }
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            if (field_is_set(spec, field) && field_is_set(other, field)) {
                keep_common(MEMBER_AT(ProtobufCMessage *, spec, field->offset),
                            MEMBER_AT(ProtobufCMessage *, other, field->offset),
                            STR_FORMAT(128, "%s.", path), differing);
            }
            continue;
        }
        LOCAL_BUF(one);
        LOCAL_BUF(two);
        (void) setting_text(spec, field, &one); /* numbers are compared as texts, too */
        (void) setting_text(other, field, &two);
        if (!span_equal(buf_span(&one), buf_span(&two))) {
            field_clear(spec, field);
            buf_append_text(differing, word);
        }
    }
}

/* --- numbers --- */

static void add_numbers(ProtobufCMessage *sum, const ProtobufCMessage *more, const char *names)
{
    for (struct span rest = span_of(names); rest.size != 0;) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
            sum->descriptor, STR_ESCAPE(32, str_take(&rest, ' ')));
        if (field_is_set(more, field)) {
            MEMBER_TO_SET(uint64_t, sum, field->offset) += field_value(more, field);
            MEMBER_TO_SET(protobuf_c_boolean, sum, field->quantifier_offset) = true;
        }
    }
}

/* 0 is no time. */
static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a == 0 || b == 0 ? a + b : min_u64(a, b);
}

static void add_stream(Railgun__StreamInfo *sum, Railgun__TimersState *timers,
                       const Railgun__StreamInfo *more)
{
    add_numbers(&sum->base, &more->base, STREAM_SUMS);
    sum->first_ts_us = earlier(sum->first_ts_us, more->first_ts_us);
    sum->last_ts_us = max_u64(sum->last_ts_us, more->last_ts_us);
    sum->groups = (uint32_t) max_u64(sum->groups, more->groups);
    sum->has_first_ts_us = sum->has_last_ts_us = sum->has_groups = true;
    if (more->timers != NULL) {
        sum->timers = timers;
        add_numbers(&timers->base, &more->timers->base, "waiting schedules");
        timers->next_due_us = earlier(timers->next_due_us, more->timers->next_due_us);
        timers->has_next_due_us = timers->next_due_us != 0;
        timers->held = timers->held != NULL ? timers->held : more->timers->held;
    }
}

/* Append its members to `members`, as fields of a GroupInfo. Each partition lists those of Kafka. */
static void add_group(Railgun__GroupInfo *sum, const Railgun__GroupInfo *more, bool is_first,
                      struct buf *members)
{
    add_numbers(&sum->base, &more->base, GROUP_SUMS);
    sum->next_due_us = earlier(sum->next_due_us, more->next_due_us);
    sum->has_next_due_us = sum->next_due_us != 0;
    if (more->paused) {
        sum->has_paused = sum->paused = true;
        sum->pause_reason = more->pause_reason;
    }
    if (more->stall != NULL && (sum->stall == NULL || more->stall->for_ms > sum->stall->for_ms)) {
        struct span topic;
        sum->stall = more->stall;
        sum->stall->partition = (uint32_t) kafka_partition_of(span_or_empty(more->stream), &topic);
        sum->stall->has_partition = true;
    }
    if (more->push_state != NULL &&
        (sum->push_state == NULL || strcmp(sum->push_state, "running") == 0)) {
        sum->push_state = more->push_state;
        sum->push_error = more->push_error;
        sum->push_headers = more->push_headers;
        sum->push_error_us = more->push_error_us;
        sum->push_secrets = more->push_secrets;
        sum->has_push_error_us = sum->has_push_secrets = true;
    }
    for (size_t i = 0; i < more->n_members; i++) {
        if (is_first || more->members[i]->partitions == NULL) {
            scan_pack_field(members, GROUP_INFO__MEMBERS, &more->members[i]->base);
        }
    }
}

/* These two append the field of a DescribeOk. */
static void put_stream(Railgun__DescribeOk **parts, size_t count, struct buf *differing,
                       struct buf *out)
{
    const Railgun__StreamInfo *first = parts[0]->stream;
    Railgun__TimersState timers = {MESSAGE(timers_state)};
    Railgun__StreamInfo sum = {MESSAGE(stream_info),
                               .name = first->name,
                               WITH(stream_id, first->stream_id),
                               WITH(version, first->version),
                               WITH(created_us, first->created_us),
                               .spec = first->spec,
                               .n_locked = first->n_locked,
                               .locked = first->locked,
                               .n_partition_streams = first->n_partition_streams,
                               .partition_streams = first->partition_streams};
    for (size_t i = 0; i < count; i++) {
        add_stream(&sum, &timers, parts[i]->stream);
        if (i != 0) {
            keep_common(&sum.spec->base, &parts[i]->stream->spec->base, "", differing);
        }
    }
    scan_pack_field(out, DESCRIBE_OK__STREAM, &sum.base);
}

static void put_group(const struct admin *self, Railgun__DescribeOk **parts, size_t count,
                      struct buf *differing, struct buf *out)
{
    LOCAL_BUF(info);
    const Railgun__GroupInfo *first = parts[0]->group;
    Railgun__GroupInfo sum = {MESSAGE(group_info),     .stream = self->parts[0].name,
                              .name = self->group,     WITH(version, first->version),
                              .spec = first->spec,     .n_locked = first->n_locked,
                              .locked = first->locked, UNLESS_0(ephemeral, first->ephemeral)};
    for (size_t i = 0; i < count; i++) {
        add_group(&sum, parts[i]->group, i == 0, &info);
        if (i != 0 && sum.spec != NULL && parts[i]->group->spec != NULL) {
            keep_common(&sum.spec->base, &parts[i]->group->spec->base, "", differing);
        }
    }
    /* The records of the partitions that lack the group are not acknowledged either. */
    for (size_t i = 0; i < self->errand.answer_count; i++) {
        struct span answer = buf_span(&self->errand.answers[i].body);
        sum.lag += stream_info_view(describe_ok_view(answer).stream).records;
    }
    scan_pack(&info, &sum.base);
    pb_append_bytes(out, DESCRIBE_OK__GROUP, buf_span(&info));
}

/* `stream` of each part has its DescribeOk. */
static void sum_up(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, 0)) {
        return;
    }
    LOCAL_BUF(body);
    LOCAL_BUF(differing);
    Railgun__DescribeOk **parts = MEM_NEW_ARRAY(self->count, Railgun__DescribeOk *);
    size_t count = 0;
    int error = 0;
    for (size_t i = 0; error == 0 && i < self->count; i++) {
        if (self->parts[i].stream.size != 0) {
            error =
                SCAN_UNPACK(buf_span(&self->parts[i].stream), railgun__describe_ok, &parts[count]);
            count += error == 0;
        }
    }
    if (error != 0 || count == 0) {
        errand_fail(errand, error != 0 ? ERR_INTERNAL : ERR_NOT_FOUND,
                    error != 0 ? "a daemon has sent a malformed answer" : "no such group");
    } else {
        if (self->group[0] == '\0') {
            put_stream(parts, count, &differing, &body);
        } else {
            put_group(self, parts, count, &differing, &body);
        }
        for (struct span rest = buf_span(&differing); rest.size != 0;) {
            struct span path = str_take(&rest, ' ');
            if (path.size != 0) {
                pb_append_bytes(&body, DESCRIBE_OK__DIFFERING, path);
            }
        }
        errand_reply(errand, BODY(DESCRIBE_OK),
                     VIEW_WRITE(&body, describe_ok, .partitions = (uint32_t) count));
    }
    for (size_t i = 0; i < count; i++) {
        SCAN_FREE(&parts[i]);
    }
    mem_free((void *) parts);
}

void admin_sum(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    bool is_group = self->group[0] != '\0';
    if (admin_has_failed(self, is_group ? ERR_NOT_FOUND : 0)) {
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        if (errand->answers[i].error == 0) {
            buf_set(&self->parts[i].stream, buf_span(&errand->answers[i].body));
        } else if (!describe_view(buf_span(&self->body)).only_settings) {
            admin_describe(self, i, false);
        }
    }
    errand_then(errand, sum_up);
}
