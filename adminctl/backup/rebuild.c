/* rebuild: see the header. */
#include "adminctl/backup/rebuild.h"

#include <poll.h>

#include "common/base/causes.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/mirror_problem.h"
#include "common/wire/pb.h"
#include "common/wire/retention_spec.h"
#include "common/wire/scan.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/backup/one_stream.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/spec/long_bindings.h"
#include "adminctl/spec/stored.h"

enum { RETRY_MS = 60000, PAUSE_MS = 50, REPLICAS_USUAL = 3, STATE_PART_BYTES = 128 << 10 };

static bool has_omitted;

bool rebuild_has_omitted(void)
{
    return has_omitted;
}

/* --- the stream --- */

/* Send an Ensure. If the cluster cannot give a stream these replicas, it gets the usual ones. If
 * another stream has its subjects, it gets none. */
static int ensure(struct ctl *ctl, const char *stream, Railgun__Ensure *request,
                  Railgun__EnsureOk **ret_answer)
{
    const char *what = STR_FORMAT(320, "restore stream '%.255s'", stream);
    request->name = borrowed(stream);
    request->has_kind = request->has_version = request->has_mode = true;
    if (request->stream == NULL ||
        (!request->stream->has_replicas && request->stream->subjects == NULL)) {
        return ASK(ctl, request, what, ret_answer);
    }
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int error = ASK_QUIETLY(ctl, request, ret_answer, &refusal);
    if (error == ERR_BAD_CONFIG && request->stream->subjects != NULL && refusal != NULL &&
        refusal->detail != NULL && cause_is(CAUSE_SUBJECTS_OVERLAP, span_of(refusal->detail))) {
        ctl_note("stream '%s' gets no subjects, because another stream has some of them", stream);
        request->stream->subjects = NULL;
        SCAN_FREE(&refusal);
        error = ASK_QUIETLY(ctl, request, ret_answer, &refusal);
    }
    if (!request->stream->has_replicas || error != ERR_BAD_CONFIG) {
        return ask_explain(ctl, error, refusal, what);
    }
    request->stream->has_replicas = false;
    int result = ASK(ctl, request, what, ret_answer);
    if (result == 0) {
        const char *other = ctl->namespace_;
        ctl_note("stream '%s' had five replicas, which need five nodes. When the "
                 "cluster has them: %s",
                 stream,
                 HINT("adminctl %-s stream set %s --replicas 5", HINT_NAMESPACE(other), stream));
    }
    return result;
}

/* The lost stream may have used further epochs after its state was saved, and so may another stream
 * that was restored from the same state. The time is above those of the latter, too. */
uint64_t rebuild_epochs_above(uint64_t highest)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    return highest + REBUILD_EPOCHS > now_us ? highest + REBUILD_EPOCHS : now_us;
}

static uint64_t epochs_above(const struct backup *backup)
{
    uint64_t highest = backup->spec->epochs_above;
    for (size_t i = 0; i < backup->group_count; i++) {
        highest = backup->groups[i].epoch > highest ? backup->groups[i].epoch : highest;
    }
    return rebuild_epochs_above(highest);
}

static void put_origin(Railgun__Ensure *request, const struct uuid *origin)
{
    if (origin != NULL) {
        request->has_origin = true;
        request->origin.len = sizeof(origin->bytes);
        request->origin.data = (uint8_t *) (uintptr_t) origin->bytes; /* only read */
    }
}

int rebuild_create(struct ctl *ctl, const char *stream, const struct backup *backup,
                   const struct uuid *origin, struct uuid *ret_id, bool *ret_is_new)
{
    Railgun__StreamSpec spec = *backup->spec;
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    Railgun__Ensure request = {MESSAGE(ensure), .kind = RAILGUN__KIND__KIND_STREAM,
                               .version = backup->version,
                               .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY};
    put_origin(&request, origin);
    LOCAL_BUF(origins);
    buf_append(&origins, buf_span(&backup->origins));
    if (strcmp(stream, backup->name) != 0 && backup_timers_of(backup).size == 0) {
        buf_printf(&origins, "%s ", backup->name);
    }
    request.origins = origins.size != 0 ? borrowed(buf_text(&origins)) : NULL;
    request.stream = &spec;
    Railgun__MirrorSpec mirror;
    if (spec.mirror != NULL) {
        mirror = *spec.mirror;
        mirror.secret = borrowed(MIRROR_SECRET_LOST);
        spec.mirror = &mirror;
    }
    request.stream->has_epochs_above = true;
    request.stream->epochs_above = epochs_above(backup);
    request.stream->has_restored_end = true;
    request.stream->restored_end = backup->next_offset;
    request.stream->has_frozen = false;
    request.stream->has_restoring = true;
    request.stream->restoring = true;
    /* Five were chosen. Fewer may only be what the lost cluster gave to new streams. */
    request.stream->has_replicas = spec.replicas > REPLICAS_USUAL;
    LOCAL_BUF(first_bindings);
    spec.bindings = long_bindings_first(spec.bindings, &first_bindings);
    bool has_subjects = spec.subjects != NULL;
    int result = ensure(ctl, stream, &request, &answer);
    if (result != 0) {
        return result;
    }
    /* Under another name, the original stream is expected to keep its subjects. */
    has_omitted |= has_subjects && spec.subjects == NULL && strcmp(stream, backup->name) == 0;
    *ret_is_new = answer->result == RAILGUN__ENSURE_OK__RESULT__CREATED;
    (void) uuid_from_bytes(bytes_of(answer->stream_id), ret_id); /* the server sends it */
    return long_bindings_complete(ctl, &request, backup->spec->bindings,
                                  STR_FORMAT(320, "restore the bindings of '%.255s'", stream));
}

uint64_t rebuild_max_age_ms(const struct backup *backup)
{
    return retention_spec_has_limits(backup->spec) ? backup->spec->max_age_ms : 0;
}

int rebuild_open(struct ctl *ctl, const char *stream, const struct backup *backup)
{
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), WITH(restoring, false)};
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    Railgun__Ensure request = {
        MESSAGE(ensure),
        .kind = RAILGUN__KIND__KIND_STREAM,
        .version = backup->version,
        .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
        .stream = &spec,
    };
    int result = 0;
    bool is_promoted = backup->fork != 0 && strcmp(stream, backup->name) == 0;
    if (is_promoted || or_empty(backup->spec->copy_of)[0] != '\0') {
        LOCAL_BUF(fields); /* so that the copy is never joined to another source */
        VIEW_WRITE(&fields, restore, .has_stream_id = true,
                   WITH(source_id, buf_span(&backup->source_id)),
                   .mirror = buf_span(&backup->mirror), .fork = backup->fork);
        result = rebuild_send(ctl, stream, &backup->stream_id, buf_span(&fields), &(uint64_t){1});
    }
    if (result == 0 && backup->timer_mark.size != 0) {
        LOCAL_BUF(fields);
        VIEW_WRITE(&fields, restore, .has_stream_id = true,
                   .timer_mark = buf_span(&backup->timer_mark));
        result = rebuild_send(ctl, stream, &backup->stream_id, buf_span(&fields), &(uint64_t){1});
    }
    result = result == 0 ? ensure(ctl, stream, &request, &answer) : result;
    if (result != 0) {
        return result;
    }
    struct rg_reader *reader = NULL; /* opening it waits */
    int error = one_stream_open(ctl, stream, (struct rg_start){.at = RG_START_LATEST}, &reader);
    rg_reader_close(&reader);
    return error == 0 || error == RG_ERR_DENIED /* the user need not be allowed to read */
               ? 0
               : CTL_FAIL_CALL(ctl, error, "stream '%s' is restored, but cannot be used", stream);
}

struct census {
    uint32_t count;
    uint32_t missing;
};

static void count_one(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    struct census *self = ud;
    (void) item;
    self->missing -= partition < self->count;
}

int rebuild_check_topic(struct ctl *ctl, const char *stream, const struct backup *backup,
                        bool *ret_is_whole)
{
    /* Some partitions may have no timers, and so no table. */
    uint32_t count = backup_timers_of(backup).size != 0 ? 1 : stored_partitions(backup->spec);
    struct census census = {.count = count, .missing = count};
    int result =
        count > 1 ? partitions_walk(ctl, stream, PARTITIONS_LIVING, count_one, &census) : 0;
    *ret_is_whole = count == 1 || census.missing == 0;
    if (result == 0 && !*ret_is_whole) {
        ctl_note("warning: the Kafka topic '%s' does not work yet: %u of its %u partitions are "
                 "missing. Restore them as '%s' and so on, or add them without records: %s",
                 stream, census.missing, count, PARTITION_NAME(stream, 1),
                 HINT("adminctl stream ensure %s --partitions %u", stream, count));
    }
    return result;
}

/* `may_remove`: an open work queue may lose the messages before it. Returns 0 or an rg_err. */
static int put_position(struct ctl *ctl, const char *stream, const struct backup_group *group,
                        bool may_remove)
{
    Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                            WITH(offset, group->position + 1)};
    Railgun__OffsetRange bypassed = {MESSAGE(offset_range), WITH(first, group->bypassed_first),
                                     WITH(last, min_u64(group->bypassed_last, group->position))};
    Railgun__GroupControl request = {
        MESSAGE(group_control),
        .stream = borrowed(stream),
        .group = group->name,
        WITH(op, RAILGUN__GROUP_CONTROL__OP__SEEK),
        .to = &start,
        UNLESS_0(allow_data_loss, may_remove),
        WITH(on_gap, RAILGUN__CONSUME__ON_GAP__GAP_FIRST),
        .bypassed = bypassed.first != 0 && bypassed.first <= bypassed.last ? &bypassed : NULL,
    };
    return ASK_QUIETLY(ctl, &request, NULL, NULL);
}

/* Returns 0 or an rg_err. A note about an earlier position is left out. */
static int put_note(struct ctl *ctl, const char *stream, const struct backup_group *group)
{
    bool is_overtaken = group->note_holds && group->note_floor < group->position; /* by removals */
    if (!group->has_note ||
        (group->has_note_floor && group->note_floor != group->position && !is_overtaken)) {
        return 0;
    }
    uint64_t keep_ms = group->keep_ms;
    if (!group->has_note_floor) { /* such a note holds only if it has a time */
        keep_ms = !group->note_holds ? 0 : keep_ms != 0 ? keep_ms : UINT64_MAX;
    }
    Railgun__GroupControl request = {
        MESSAGE(group_control),
        .stream = borrowed(stream),
        .group = group->name,
        WITH(op, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR),
        .has_note = true,
        .note = {group->note.size, group->note.data},
        .has_floor = group->has_note_floor,
        .floor = group->note_floor,
        .has_keep_ms = keep_ms != 0,
        .keep_ms = keep_ms,
    };
    int error = ASK_QUIETLY(ctl, &request, NULL, NULL);
    if (error == ERR_DENIED || error == ERR_OUT_OF_RANGE ||
        error == ERR_FENCED) { /* a consumer has joined already */
        ctl_note("group '%s' of stream '%s' gets its position, but not its note: %s", group->name,
                 stream, rg_last_error(ctl->client));
        has_omitted = true;
        return 0;
    }
    return error;
}

/* Returns 0 or an rg_err. */
static int ask_restore(struct ctl *ctl, const struct buf *request,
                       struct restore_ok_view *ret_answer)
{
    uint32_t field = 0;
    void *answer = NULL;
    size_t size = 0;
    int error = rg_raw_request(ctl->client, FRAME__RESTORE, request->data, request->size, &field,
                               &answer, &size);
    if (error == 0) {
        *ret_answer = restore_ok_view(span_make(answer, size));
    }
    rg_free(answer);
    return error;
}

static int send_fields(struct ctl *ctl, const char *stream, const struct uuid *id,
                       struct span fields, uint64_t base, struct restore_ok_view *ret_answer)
{
    LOCAL_BUF(request);
    uint64_t until_ms = ctl_now_ms() + RETRY_MS;
    if (message_is_stopped()) {
        return ctl_refuse(ERR_IO, "stopped. To continue, repeat the command");
    }
    VIEW_WRITE(&request, restore, WITH(stream, span_of(stream)), WITH(stream_id, uuid_span(id)),
               WITH(base_offset, base));
    buf_append(&request, fields);
    int error = ask_restore(ctl, &request, ret_answer);
    while (error < 0 && (error == RG_ERR_TIMEOUT || rg_error_is_retryable(error)) &&
           !message_is_stopped() && ctl_now_ms() < until_ms) {
        (void) poll(NULL, 0, PAUSE_MS);
        error = ask_restore(ctl, &request, ret_answer);
    }
    return error == 0 ? 0
                      : CTL_FAIL_CALL(ctl, error,
                                      "cannot restore stream '%s'; to continue, repeat the command",
                                      stream);
}

/* The state replaces the group's position, note and pause. */
static int send_dead_list(struct ctl *ctl, const char *stream, const struct backup *backup,
                          const struct backup_group *group)
{
    LOCAL_BUF(state);
    dead_list_put_state(backup, group, &state);
    uint64_t sum = hash_bytes(buf_span(&state), 0);
    int result = 0;
    for (size_t at = 0, size = 0; result == 0 && at < state.size; at += size) {
        struct restore_ok_view answer = {0};
        LOCAL_BUF(part);
        LOCAL_BUF(fields);
        size = min_u64(state.size - at, STATE_PART_BYTES);
        VIEW_EACH (copied_dlq, dlq, copied_group_view(buf_span(&group->dead_list)).dlqs) {
            pb_append_bytes(&part, COPIED_GROUP__DLQS, dlq.encoded);
        }
        VIEW_WRITE(&part, copied_group, .sum = sum, .at = at,
                   .part = span_make(state.data + at, size), .more = at + size < state.size);
        VIEW_WRITE(&fields, restore, .has_stream_id = true,
                   WITH_MESSAGE(group, source_group, .name = span_of(group->name),
                                .state = buf_span(&part)));
        result = send_fields(ctl, stream, &backup->stream_id, buf_span(&fields), 1, &answer);
    }
    return result;
}

int rebuild_group(struct ctl *ctl, const char *stream, const struct backup *backup,
                  const struct backup_group *group, const struct uuid *origin)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    Railgun__Ensure request = {
        MESSAGE(ensure),
        .kind = RAILGUN__KIND__KIND_GROUP,
        .group = group->name,
        .version = group->version,
        .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
        .group_spec = group->spec,
    };
    put_origin(&request, origin);
    int result = ensure(ctl, stream, &request, &answer);
    if (result != 0) {
        return result;
    }
    if (group->spec != NULL && group->spec->push != NULL) {
        ctl_note("push '%s' of stream '%s' has no secret, so it posts nothing. To start it: "
                 "adminctl push rotate. If its receiver keeps a position, that must not be "
                 "beyond the restored records",
                 group->name, stream);
    }
    int error = group->has_position ? put_position(ctl, stream, group, origin != NULL) : 0;
    if (error == 0 && group->dead_list.size != 0) {
        result = send_dead_list(ctl, stream, backup, group);
        if (result != 0) {
            return result;
        }
    }
    error = error == 0 ? put_note(ctl, stream, group) : error;
    if (error == 0 && group->paused) {
        Railgun__GroupControl pause = {MESSAGE(group_control), .stream = borrowed(stream),
                                       .group = group->name,
                                       WITH(op, RAILGUN__GROUP_CONTROL__OP__PAUSE)};
        error = ASK_QUIETLY(ctl, &pause, NULL, NULL);
    }
    return error == 0 ? 0
                      : ctl_fail(ctl, error, rg_last_error(ctl->client),
                                 "cannot restore the position of group '%s'", group->name);
}

/* --- its records --- */

int rebuild_send(struct ctl *ctl, const char *stream, const struct uuid *id, struct span fields,
                 uint64_t *next)
{
    struct restore_ok_view answer = {.next_offset = *next};
    int result = send_fields(ctl, stream, id, fields, *next, &answer);
    *next = answer.next_offset;
    return result;
}

int rebuild_check(struct ctl *ctl, const char *stream)
{
    LOCAL_BUF(request);
    struct restore_ok_view answer;
    pb_append_bytes(&request, RESTORE__STREAM, span_of(stream));
    int error = ask_restore(ctl, &request, &answer);
    return error == RG_ERR_DENIED ? CTL_FAIL_CALL(ctl, error, "cannot restore stream '%s'", stream)
                                  : 0;
}
