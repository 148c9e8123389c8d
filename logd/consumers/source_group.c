/* source_group: see the header. Must never call a message finished whose dead letter or output is
 * not stored yet: the site may be lost before that. */
#include "logd/consumers/source_group.h"

#include "logd/consumers/body.h"
#include "logd/consumers/dead_move.h"
#include "logd/group/patch.h"
#include "logd/stream/body.h"

/* Returns the inputs of the group's outputs that still wait, and what lies between them. */
static struct ranges *owed_inputs(const struct hosted *hosted)
{
    uint64_t id = group_replicated(hosted->group)->id;
    struct ranges *inputs = ranges_new();
    LIST_EACH (struct outbox_target, target, &hosted->groups->stream->outbox.targets, node) {
        const struct outbox_output *output =
            outbox_share_bytes(target, id) != 0 ? outbox_after(target, 0) : NULL;
        for (; output != NULL; output = outbox_next(target, output)) {
            if (output->group_id == id) {
                ranges_set(inputs, output->first, output->last, 0);
            }
        }
    }
    return inputs;
}

static void pack_floor(const struct hosted *hosted, const struct ranges *owed, struct buf *out)
{
    const struct group_state *state = group_replicated(hosted->group);
    uint64_t floor = min_u64(group_state_floor(state), groups_dying_first(hosted) - 1);
    struct range input;
    floor = ranges_lowest(owed, &input) ? min_u64(floor, input.first - 1) : floor;
    VIEW_WRITE(out, group_state, WITH(floor, floor), .paused = state->paused,
               .gap_records = state->gap_records, .note = buf_span(&state->note));
    group_bypassed_append(out, GROUP_STATE__BYPASSED, state->bypassed);
    if (state->epoch.epoch != 0) {
        group_epoch_append(out, GROUP_STATE__EPOCH, state->epoch.epoch, span_of(""));
    }
}

/* Name the streams that have these dead letters. */
static void append_dlqs(struct hosted *hosted, const struct dead_list *list, struct buf *head,
                        struct buf *state)
{
    struct hash64 *newest = hash64_new();
    DEAD_LIST_EACH (letters, list, 0) {
        const struct dead_letters *other = hash64_get(newest, letters->dlq_log_group + 1);
        if (other == NULL || other->dlq_first < letters->dlq_first) {
            /* returns `other` */
            (void) hash64_put(newest, letters->dlq_log_group + 1, (void *) (uintptr_t) letters);
        }
    }
    DEAD_LIST_EACH (letters, list, 0) {
        if (hash64_get(newest, letters->dlq_log_group + 1) != letters) {
            continue;
        }
        struct span name = deadletter_copy_in(hosted->groups, hosted, letters);
        uint64_t end = letters->dlq_first + (letters->last - letters->first) + 1;
        VIEW_WRITE(state, source_state,
                   WITH_MESSAGE(needs, stream_end, .stream = name, .end = end));
        if (letters->dlq_log_group != 0) {
            VIEW_WRITE(
                head, copied_group,
                WITH_MESSAGE(dlqs, copied_dlq, .log_group = letters->dlq_log_group, .name = name));
        }
    }
    hash64_destroy(&newest);
}

/* `sent` is only borrowed. */
static void encode(struct hosted *hosted, struct group_state sent, struct news_parcel *parcel,
                   struct buf *out)
{
    sent.spec = sent.incoming = (struct buf){0};
    sent.holders = (struct group_holders){0};
    sent.name = (char[]){""};
    sent.copied_sum = 0;
    group_state_encode(&sent, &parcel->bytes);
    VIEW_WRITE(&parcel->bytes, group_state, WITH(key_seed, groups_key_seed(hosted->groups, &sent)));
    append_dlqs(hosted, &sent.dead.dead, &parcel->head, out);
    append_dlqs(hosted, &sent.dead.reopened, &parcel->head, out);
    VIEW_WRITE(out, source_state, .needs_all = group_note_view(buf_span(&sent.note)).rank != 0);
}

static void pack_windows(struct hosted *hosted, const struct ranges *windows,
                         const struct ranges *owed, struct news_parcel *parcel, struct buf *out)
{
    const struct group_state *state = group_replicated(hosted->group);
    struct group_state sent;
    group_state_init(&sent, state->id);
    group_patch_take(&sent, state, windows);
    RANGE_EACH (inputs, owed) {
        group_patch_undo(&sent, inputs.first, inputs.last);
        news_note(hosted, inputs.first, inputs.last); /* the next reading may find them stored */
    }
    encode(hosted, sent, parcel, out);
    group_state_release(&sent);
}

static void pack_state(struct hosted *hosted, uint64_t patch_after, const struct ranges *owed,
                       struct news_parcel *parcel, struct buf *out)
{
    const struct group_state *state = group_replicated(hosted->group);
    struct ranges *windows = ranges_new();
    if (news_read(hosted, patch_after, windows)) {
        VIEW_WRITE(&parcel->head, copied_group, .is_patch = true);
        RANGE_EACH (window, windows) {
            range_append(&parcel->bytes, GROUP_STATE__WINDOWS, window.first, window.last);
        }
        pack_windows(hosted, windows, owed, parcel, out);
    } else if (ranges_count(owed) != 0 || state->dead.dying.count != 0) {
        ranges_set(windows, 1, GROUP_OFFSET_MAX, 0);
        pack_windows(hosted, windows, owed, parcel, out);
    } else {
        encode(hosted, *state, parcel, out);
    }
    ranges_destroy(&windows);
}

static struct news_parcel *pack(struct hosted *hosted, struct source_wish wish, struct buf *state)
{
    struct news_parcel *parcel = news_new_parcel(&hosted->groups->news);
    struct ranges *owed = owed_inputs(hosted);
    if (wish.is_floor_only) {
        pack_floor(hosted, owed, &parcel->bytes);
    } else {
        pack_state(hosted, wish.patch_after, owed, parcel, state);
    }
    ranges_destroy(&owed);
    parcel->group_id = group_replicated(hosted->group)->id;
    parcel->sum = hash_bytes(buf_span(&parcel->bytes), 0);
    return parcel;
}

void source_group_append(struct hosted *hosted, struct source_wish wish,
                         struct state_cursor_view *cursor, struct buf *part, struct buf *state)
{
    struct groups *groups = hosted->groups;
    uint64_t id = group_replicated(hosted->group)->id;
    struct news_parcel *parcel =
        cursor->at != 0 ? news_find_parcel(&groups->news, id, cursor->sum) : NULL;
    parcel = parcel != NULL ? parcel : pack(hosted, wish, state);
    struct span bytes = buf_span(&parcel->bytes);
    uint64_t at = parcel->sum == cursor->sum && cursor->at < bytes.size ? cursor->at : 0;
    uint64_t end = min_u64(at + SOURCE_PART_BYTES, bytes.size);
    buf_append(part, buf_span(&parcel->head));
    VIEW_WRITE(part, copied_group, .sum = parcel->sum, .at = at,
               .part = span_make(bytes.data + at, end - at), .more = end < bytes.size,
               .wait_ms = stream_wait_ms(groups->stream),
               .steady_us = stream_steady_us(groups->stream));
    cursor->at = end < bytes.size ? end : 0;
    cursor->sum = parcel->sum;
    parcel->read_ms = groups_now_ms(groups) + 1; /* a free one has 0 */
    if (cursor->at == 0) {
        news_drop_parcel(parcel);
    }
}
