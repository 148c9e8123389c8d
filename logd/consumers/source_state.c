/* groups_source_state: answers ReadState: what a mirror needs of a stream besides its records. The
 * removed set comes first, then the groups by ID. Keeps nothing between the parts. */

#include "common/gateways/gateway_state.h"
#include "logd/consumers/body.h"
#include "logd/consumers/dead_move.h"
#include "logd/stream/body.h"
#include "logd/stream/group_index.h"

enum { PART_BYTES = REMOVAL_ENTRY_BYTES - 64 }; /* the last run of a set may exceed it */

/* After a forced promotion, the messages whose outputs or dead letters still wait come again. */
static uint64_t safe_floor(const struct stream *stream, const struct hosted *hosted)
{
    const struct group_state *state = group_replicated(hosted->group);
    uint64_t floor = min_u64(group_state_floor(state), groups_dying_first(hosted) - 1);
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        const struct outbox_output *output =
            outbox_share_bytes(target, state->id) != 0 ? outbox_after(target, 0) : NULL;
        for (; output != NULL; output = outbox_next(target, output)) {
            floor = output->group_id == state->id ? min_u64(floor, output->floor) : floor;
        }
    }
    return floor;
}

static void append_dlqs(struct hosted *hosted, const struct dead_list *list, struct buf *out)
{
    struct hash64 *seen = hash64_new();
    for (size_t i = 0; i < list->count; i++) {
        uint64_t log_group = list->items[i].dlq_log_group;
        if (log_group != 0 && hash64_put(seen, log_group, hosted) == NULL) {
            struct span name = deadletter_copy_in(hosted->groups, hosted, &list->items[i]);
            VIEW_WRITE(out, copied_group,
                       WITH_MESSAGE(dlqs, copied_dlq, .log_group = log_group, .name = name));
        }
    }
    hash64_destroy(&seen);
}

/* Append the CopiedGroup that begins at `at`. Returns where the next one begins; 0: there is
 * none. */
static uint64_t append_part(struct groups *self, struct hosted *hosted, uint64_t at,
                            struct buf *out)
{
    struct stream *stream = self->stream;
    const struct group_state *state = group_replicated(hosted->group);
    LOCAL_BUF(bytes);
    if (stream->frozen_index != 0 && stream->outbox.bytes == 0 && state->dead.dying.count == 0) {
        group_state_encode(state, &bytes);
        VIEW_WRITE(&bytes, group_state, WITH(key_seed, groups_key_seed(self, state)));
        append_dlqs(hosted, &state->dead.dead, out);
        append_dlqs(hosted, &state->dead.reopened, out);
    } else {
        VIEW_WRITE(&bytes, group_state, WITH(floor, safe_floor(stream, hosted)),
                   .paused = state->paused, .gap_records = state->gap_records,
                   .note = buf_span(&state->note));
        if (state->epoch.epoch != 0) {
            group_epoch_append(&bytes, GROUP_STATE__EPOCH, state->epoch.epoch, span_of(""));
        }
    }
    at = at < bytes.size ? at : 0;
    uint64_t end = min_u64(at + PART_BYTES, bytes.size);
    VIEW_WRITE(out, copied_group, .sum = hash_bytes(buf_span(&bytes), 0), .at = at,
               .part = span_make(bytes.data + at, end - at), .more = end < bytes.size,
               .wait_ms = stream_wait_ms(stream), .steady_us = stream_steady_us(stream));
    return end < bytes.size ? end : 0;
}

/* Append groups to a SourceState, and advance the cursor. Returns 0; 1 if some are left; or
 * ERR_AGAIN if settings and version of a group do not belong together yet. */
static int append_groups(struct groups *self, struct state_cursor_view *cursor, struct buf *out)
{
    struct stream *stream = self->stream;
    uint64_t epoch = stream_epochs_above(stream) + GROUP_EPOCH_REPAIR * stream->repairs;
    struct known_group *all = groups_known(self);
    int result = 0;
    for (const struct known_group *group = all; group->id != 0; group++) {
        struct hosted *hosted = groups_find(self, group->id);
        epoch = max_u64(epoch, hosted != NULL ? group_replicated(hosted->group)->epoch.epoch : 0);
        if (result != 0 || group->id < cursor->group_id) {
            continue;
        }
        if (out->size >= PART_BYTES || (hosted != NULL && groups_is_changing(self, hosted))) {
            result = out->size >= PART_BYTES ? 1 : ERR_AGAIN;
            continue;
        }
        uint64_t at = group->id == cursor->group_id ? cursor->at : 0;
        LOCAL_BUF(part);
        LOCAL_BUF(room);
        struct span spec = gateway_spec_as(GATEWAY_GROUP, GATEWAY_AS_LABELS, group->spec, &room);
        cursor->at = hosted != NULL ? append_part(self, hosted, at, &part) : 0;
        result = cursor->at != 0;
        cursor->group_id = group->id + (cursor->at == 0);
        VIEW_WRITE(out, source_state,
                   WITH_MESSAGE(groups, source_group, .name = group->name, WITH(spec, spec),
                                .version = group_index_version(stream->logd->groups, group->id),
                                .state = buf_span(&part)));
    }
    mem_free(all);
    VIEW_WRITE(out, source_state, .epochs_above = epoch);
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

void groups_handle_read_state(const struct request *request)
{
    struct groups *self = request->groups;
    struct stream *stream = self->stream;
    const struct read_state_view *ask = request->fields;
    uint64_t ticket = request->message->ticket;
    LOCAL_BUF(reason);
    LOCAL_BUF(removed);
    LOCAL_BUF(state);
    LOCAL_BUF(next);
    if (stream_is_other(stream, ask->stream_id)) {
        answer_error(
            stream->logd, ticket,
            &(struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)});
        return;
    }
    uint64_t frozen = groups_freeze_waits(self, &reason) ? 0 : stream->frozen_index;
    struct state_cursor_view cursor = state_cursor_view(ask->after);
    if (ask->after.size == 0) {
        cursor = (struct state_cursor_view){.frozen = frozen, .removed = 1};
    }
    if (cursor.removed != 0) {
        uint64_t end = offset_set_write(removal_hidden(stream), cursor.removed, UINT64_MAX,
                                        PART_BYTES, &removed);
        cursor.removed = end != UINT64_MAX ? end : 0;
    }
    VIEW_WRITE(&state, source_state, .end_offset = stream->next_offset,
               .first_offset = stream->first_offset, .removed = buf_span(&removed));
    int result = append_groups(self, &cursor, &state);
    /* Only the catalogue has the groups that nobody has used. */
    if (result < 0 || stream->config.size == 0 || !logd_has_read_catalog(stream->logd)) {
        groups_refuse(self, ticket, ERR_AGAIN, "the settings are not known yet");
        return;
    }
    if (result != 0 || cursor.removed != 0) {
        cursor.has_frozen = true; /* so that it is never empty */
        state_cursor_view_write(&next, &cursor);
    } else if (cursor.frozen == frozen) {
        VIEW_WRITE(&state, source_state, .frozen = frozen);
    }
    LOCAL_BUF(room);
    struct span spec = entry_config_view(buf_span(&stream->config)).spec;
    buf_reset(&self->meta);
    VIEW_WRITE(&self->meta, read_state_ok, .state = buf_span(&state), .next = buf_span(&next),
               .stream_id = uuid_span(stream_id(stream)), .version = stream->version,
               WITH(spec, gateway_spec_as(GATEWAY_STREAM, GATEWAY_AS_LABELS, spec, &room)));
    copy_append_info(stream, READ_STATE_OK__COPY, &self->meta);
    groups_answer(self, ticket, request->message->type, &self->meta);
}
