/* groups_source_state: answers ReadState: what a mirror needs of a stream besides its records. The
 * removed set comes first, then the groups by ID. What the mirror knows already is left out. */

#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/series.h"
#include "logd/consumers/body.h"
#include "logd/consumers/forward.h"
#include "logd/consumers/queue.h"
#include "logd/consumers/source_group.h"
#include "logd/ids/export.h"
#include "logd/stream/body.h"
#include "logd/stream/group_index.h"

enum { PARCEL_KEPT_MS = 60000 };

struct reading {
    struct groups *groups;
    const struct read_state_view *ask;
    struct state_mark_view known;
    struct state_mark_view mark;
    struct state_cursor_view cursor;
    bool has_news;
    struct buf *state; /* the SourceState of the answer */
};

static void take_mark(struct reading *self)
{
    struct stream *stream = self->groups->stream;
    struct news *news = &self->groups->news;
    uint64_t now_ms = groups_now_ms(self->groups);
    news_drop_parcels(news, now_ms - min_u64(now_ms, PARCEL_KEPT_MS));
    news->session = news->session != 0 ? news->session : entropy_u64();
    self->known = state_mark_view(self->ask->known);
    if (self->known.session != news->session) {
        self->known = (struct state_mark_view){0};
    }
    /* While one replica leads, and the first offset stays, the set only grows. */
    const uint64_t removed[] = {stream->term, stream->first_offset, removal_hidden(stream)->total};
    self->mark =
        (struct state_mark_view){.session = news->session,
                                 .clock = ++news->clock,
                                 .groups = groups_settings_sum(self->groups) + 1,
                                 .removed = hash_bytes(span_make(removed, sizeof(removed)), 0)};
}

static void append_group(struct reading *self, const struct known_group *group,
                         struct hosted *hosted)
{
    struct state_cursor_view *cursor = &self->cursor;
    struct source_group_view source = {.name = group->name};
    struct source_wish wish = {.is_floor_only = !self->ask->has_known && cursor->frozen == 0,
                               .patch_after = self->ask->takes_patches ? self->known.clock : 0};
    LOCAL_BUF(part);
    source.unchanged = hosted != NULL && hosted->news.changed <= self->known.clock;
    bool has_state = hosted != NULL && !source.unchanged;
    cursor->at = has_state && group->id == cursor->group_id ? cursor->at : 0;
    if (has_state) {
        source_group_append(hosted, wish, cursor, &part, self->state);
        source.state = buf_span(&part);
        self->has_news = true;
    }
    cursor->group_id = group->id + (cursor->at == 0);
    if (cursor->groups != self->known.groups) {
        source.has_spec = true;
        source.spec = group->spec;
        source.version = group_index_version(self->groups->stream->logd->groups, group->id);
    }
    if (source.has_spec || has_state) {
        VIEW_WRITE(self->state, source_state, .groups_view = &source);
    }
}

/* Returns 0; 1 if some are left; or ERR_AGAIN if the settings of a group are changing. */
static int append_groups(struct reading *self)
{
    struct stream *stream = self->groups->stream;
    uint64_t epoch = stream_epochs_above(stream) + GROUP_EPOCH_REPAIR * stream->repairs;
    bool are_same = self->cursor.groups == self->known.groups;
    int result = are_same && self->mark.groups != self->known.groups ? ERR_AGAIN : 0;
    struct known_group *all = groups_known(self->groups);
    for (const struct known_group *group = all; group->id != 0; group++) {
        struct hosted *hosted = groups_find(self->groups, group->id);
        epoch = max_u64(epoch, hosted != NULL ? group_replicated(hosted->group)->epoch.epoch : 0);
        if (result != 0 || group->id < self->cursor.group_id) {
            continue;
        }
        if (self->state->size >= SOURCE_PART_BYTES) {
            result = 1;
        } else if (hosted != NULL && groups_is_changing(self->groups, hosted)) {
            result = ERR_AGAIN;
        } else {
            append_group(self, group, hosted);
            result = self->cursor.at != 0;
        }
    }
    mem_free(all);
    VIEW_WRITE(self->state, source_state, .epochs_above = epoch, .same_groups = are_same);
    return result;
}

uint64_t groups_settings_sum(const struct groups *self)
{
    struct known_group *all = groups_known(self);
    uint64_t sum = 0;
    for (const struct known_group *group = all; group->id != 0; group++) {
        uint64_t version = group_index_version(self->stream->logd->groups, group->id);
        sum = hash_bytes(group->spec, sum + group->id) + version;
    }
    mem_free(all);
    return sum;
}

static void append_ends(const struct stream *stream, const struct ranges *fed, struct buf *state)
{
    RANGE_EACH (run, fed) {
        for (uint64_t log_group = run.first; log_group <= run.last; log_group++) {
            struct span path = forward_path(forward_find(stream->logd->forwarder, log_group));
            VIEW_WRITE(
                state, source_state,
                WITH_MESSAGE(needs, stream_end, .stream = name_path_name(path), .end = run.value));
        }
    }
}

/* Say what has become of the messages that count as finished by now. */
static void append_needs(const struct stream *stream, struct buf *state)
{
    const struct ranges *fed = stream->outbox.fed;
    uint64_t keep_from = UINT64_MAX;
    append_ends(stream, fed, state);
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (struct outbox_output, output, &target->outputs, node) {
            keep_from = min_u64(keep_from, output->first);
        }
    }
    bool keeps = keep_from != UINT64_MAX && stream->spec.retention != 0;
    VIEW_WRITE(state, source_state, .keep_from = keeps ? keep_from : 0,
               .needs_all = fed != NULL && ranges_total(fed) >= OUTBOX_FED_MAX);
}

/* Say where the runs of a table of timers are: in its stream, or still in the outbox. */
static void append_runs(const struct stream *stream, const struct read_state_view *ask,
                        struct buf *state)
{
    uint64_t round = 0;
    uint64_t skip = ask->has_runs_from ? ask->runs_from : UINT64_MAX;
    struct span piece = {0};
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (struct outbox_output, output, &target->outputs, node) { /* two after a repair */
            struct span batch = output->batch.bytes;
            if (piece.size == 0 && skip < batch.size) {
                piece = span_make(batch.data + skip, min_u64(batch.size - skip, SOURCE_PART_BYTES));
            }
            skip -= min_u64(skip, batch.size);
            round = output->index;
        }
    }
    append_needs(stream, state);
    VIEW_WRITE(state, source_state, .round = round, .runs = piece);
}

static void append_owed(const struct stream *stream, struct buf *state)
{
    uint64_t lowest = UINT64_MAX;
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (struct outbox_output, output, &target->outputs, node) {
            lowest = min_u64(lowest, output->group_id != 0 ? output->first : 0);
        }
    }
    if (lowest != UINT64_MAX) {
        VIEW_WRITE(state, source_state, WITH(owed_from, lowest));
    }
}

/* Returns as append_groups. */
static int append_part(struct reading *self)
{
    struct stream *stream = self->groups->stream;
    struct state_cursor_view *cursor = &self->cursor;
    LOCAL_BUF(removed);
    take_mark(self);
    if (self->ask->after.size == 0) {
        cursor->removed = self->mark.removed != self->known.removed;
        cursor->groups = self->mark.groups;
        VIEW_WRITE(self->state, source_state, .mark_view = &self->mark,
                   .erasure = stream->logd->listeners->eraser_newest(stream));
    }
    self->has_news = cursor->removed != 0 || self->ask->after.size != 0;
    if (cursor->removed != 0) {
        uint64_t end = offset_set_write(removal_hidden(stream), cursor->removed, UINT64_MAX,
                                        SOURCE_PART_BYTES, &removed);
        cursor->removed = end != UINT64_MAX ? end : 0;
    }
    VIEW_WRITE(self->state, source_state, .removed = buf_span(&removed));
    int result = append_groups(self);
    result = result == 0 ? cursor->removed != 0 : result;
    if (result == 0 && self->has_news && !stream->spec.is_timers) {
        append_needs(stream, self->state);
    }
    return result;
}

/* Is it AMQP's relay, or a queue with a dead-letter exchange? */
static bool moves_messages(const struct groups *self)
{
    bool moves = span_is(stream_name(self->stream), AMQP_RELAY_STREAM);
    struct known_group *all = groups_known(self);
    for (const struct known_group *group = all; group->id != 0; group++) {
        moves |= span_is(group_limits_dlq_stream(group->spec), AMQP_RELAY_STREAM);
    }
    mem_free(all);
    return moves;
}

static void append_series_floors(const struct groups *self, struct buf *state)
{
    const struct ranges *inputs = keep_seen(self->stream)->series.inputs;
    struct known_group *all = groups_known(self);
    for (const struct known_group *group = all; inputs != NULL && group->id != 0; group++) {
        struct range lowest;
        if (ranges_find(inputs, group->id, &lowest)) {
            VIEW_WRITE(
                state, source_state,
                WITH_MESSAGE(groups, source_group, .name = group->name, .floor = lowest.value - 1));
        }
    }
    mem_free(all);
}

static void answer_backup(struct groups *self, enum series_question question, uint64_t from,
                          struct buf *state)
{
    struct stream *stream = self->stream;
    const struct keep_series *series = &keep_of(stream)->series;
    if (question == SERIES_LIST) {
        keep_list_series(stream, from, SOURCE_PART_BYTES, state);
        append_series_floors(self, state);
        append_needs(stream, state);
        return;
    }
    VIEW_WRITE(state, source_state, .keep_from = series->file_end, .series_us = series->began_us);
    append_ends(stream, series->fed != NULL ? series->fed : stream->outbox.fed, state);
    if (question != SERIES_STATE &&
        !keep_join_series(stream, question, self->acks_proposed, moves_messages(self))) {
        VIEW_WRITE(state, source_state, .round = 1);
    }
}

/* These two append the fields of a ReadStateOk. They return 0 or an error. */
static int answer_state(struct groups *groups, const struct read_state_view *ask, struct buf *out)
{
    struct stream *stream = groups->stream;
    LOCAL_BUF(reason);
    LOCAL_BUF(state);
    LOCAL_BUF(next);
    struct reading self = {
        .groups = groups, .ask = ask, .cursor = state_cursor_view(ask->after), .state = &state};
    uint64_t frozen = groups_freeze_waits(groups, &reason) ? 0 : stream->frozen_index;
    self.cursor.frozen = ask->after.size == 0 ? frozen : self.cursor.frozen;
    int result = ask->head_only ? 0 : append_part(&self);
    if (result != 0) {
        state_cursor_view_write(&next, &self.cursor);
    } else if (self.cursor.frozen == frozen) {
        VIEW_WRITE(&state, source_state, .frozen = frozen);
    }
    VIEW_WRITE(&state, source_state, .end_offset = stream->next_offset,
               .first_offset = stream->first_offset,
               .timer_mark = buf_span(&stream->removal.timer_mark));
    if (ask->has_known && groups->queue != NULL) {
        groups->queue->is_mirrored = true;
    }
    struct copier_view copier = copier_view(ask->copier);
    if (copier.end != SERIES_QUESTION) {
        keep_note_copier(stream, &copier);
        erasure_note_copier(stream, &copier);
    }
    if (ask->head_only && copier.end == SERIES_QUESTION) {
        answer_backup(groups, (enum series_question) copier.id, ask->runs_from, &state);
    } else if (ask->head_only && stream->spec.is_timers) {
        append_runs(stream, ask, &state);
    } else if (ask->head_only && !ask->has_known) { /* only copiers send `known` */
        append_owed(stream, &state);
    }
    struct span spec = entry_config_view(buf_span(&stream->config)).spec;
    VIEW_WRITE(out, read_state_ok, .state = buf_span(&state), .next = buf_span(&next),
               .stream_id = uuid_span(stream_id(stream)), .version = stream->version,
               WITH(spec, spec));
    copy_append_info(stream, READ_STATE_OK__COPY, out);
    return result < 0 ? result : 0;
}

static int answer_ids(struct stream *stream, const struct read_state_view *ask, struct buf *out)
{
    struct ids_wish wish = {.cursor = ask->ids,
                            .below = min_u64(ask->ids_below, stream->next_offset),
                            .first_offset = stream->first_offset,
                            .removed = removal_hidden(stream)};
    LOCAL_BUF(ids);
    int error = stream->ids != NULL ? ids_export(stream->ids, &wish, &ids) : 0;
    VIEW_WRITE(out, read_state_ok, .ids = buf_span(&ids));
    return error;
}

void groups_handle_read_state(const struct request *request)
{
    struct groups *self = request->groups;
    struct stream *stream = self->stream;
    const struct read_state_view *ask = request->fields;
    uint64_t ticket = request->message->ticket;
    LOCAL_BUF(answer);
    int error = ERR_AGAIN;
    if (stream_is_other(stream, ask->stream_id)) {
        answer_error(
            stream->logd, ticket,
            &(struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)});
        return;
    }
    /* Only the catalogue has the groups that nobody has used. */
    if (stream->config.size != 0 && logd_has_read_catalog(stream->logd)) {
        error = ask->has_ids ? answer_ids(stream, ask, &answer) : answer_state(self, ask, &answer);
    }
    if (error != 0) {
        groups_refuse(self, ticket, error,
                      error == ERR_AGAIN ? "the settings are not known yet" : NULL);
    } else {
        groups_answer(self, ticket, request->message->type, &answer);
    }
}
