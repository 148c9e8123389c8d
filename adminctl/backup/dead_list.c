/* dead_list: see the header. Does no I/O. The list comes from a file, so it may be malformed: logd
 * checks the state that is made of it. */
#include "adminctl/backup/dead_list.h"

#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

void dead_list_take(struct backup_group *group, struct span state)
{
    struct group_state_view source = group_state_view(state);
    LOCAL_BUF(list);
    VIEW_EACH (buried, letters, source.dead) {
        pb_append_bytes(&list, GROUP_STATE__DEAD, letters.encoded);
    }
    VIEW_EACH (buried, letters, source.reopened) {
        pb_append_bytes(&list, GROUP_STATE__REOPENED, letters.encoded);
    }
    VIEW_EACH (dead, dying, source.dying) {
        if (dying.copy_first != 0) { /* it was replayed, so only its earlier copy may be left */
            VIEW_WRITE(&list, group_state,
                       WITH_MESSAGE(reopened, buried, .first = dying.first, .last = dying.last,
                                    .dlq_first = dying.copy_first, .attempts = dying.attempts,
                                    .dlq_log_group = dying.copy_log_group));
        }
    }
    VIEW_WRITE(&group->dead_list, copied_group, .part = buf_span(&list));
}

static struct group_state_view list_of(const struct backup_group *group)
{
    return group_state_view(copied_group_view(buf_span(&group->dead_list)).part);
}

struct ranges *dead_list_log_groups(const struct backup_group *group)
{
    struct ranges *set = ranges_new();
    VIEW_EACH (buried, letters, list_of(group).dead) {
        ranges_set(set, letters.dlq_log_group, letters.dlq_log_group, 0);
    }
    VIEW_EACH (buried, letters, list_of(group).reopened) {
        ranges_set(set, letters.dlq_log_group, letters.dlq_log_group, 0);
    }
    return set;
}

/* Append those of `all` that have a copy. Returns as dead_list_cut. */
static uint64_t keep_copied(struct view_list all, uint64_t log_group, uint64_t end, struct buf *out)
{
    uint64_t floor = UINT64_MAX;
    VIEW_EACH (buried, letters, all) {
        uint64_t copied = end - min_u64(end, letters.dlq_first);
        if (letters.dlq_log_group == log_group && copied <= letters.last - letters.first) {
            letters.last = letters.first + copied - 1;
            floor = min_u64(floor, letters.last);
        }
        if (letters.first <= letters.last) {
            size_t field = pb_begin(out, all.number);
            buried_view_write(out, &letters);
            pb_end(out, field);
        }
    }
    return floor;
}

uint64_t dead_list_cut(struct backup_group *group, uint64_t log_group, uint64_t end)
{
    struct group_state_view list = list_of(group);
    LOCAL_BUF(rest);
    uint64_t floor = keep_copied(list.dead, log_group, end, &rest);
    floor = min_u64(floor, keep_copied(list.reopened, log_group, end, &rest));
    buf_reset(&group->dead_list);
    VIEW_WRITE(&group->dead_list, copied_group, .part = buf_span(&rest));
    return floor;
}

void dead_list_name_stream(struct backup_group *group, uint64_t log_group, struct span name)
{
    VIEW_WRITE(&group->dead_list, copied_group,
               WITH_MESSAGE(dlqs, copied_dlq, .log_group = log_group, .name = name));
}

uint64_t dead_list_cut_named(struct backup_group *group, const char *name, uint64_t end)
{
    LOCAL_BUF(before);
    uint64_t floor = UINT64_MAX;
    buf_append(&before, buf_span(&group->dead_list));
    VIEW_EACH (copied_dlq, dlq, copied_group_view(buf_span(&before)).dlqs) {
        if (span_is(dlq.name, name)) {
            floor = min_u64(floor, dead_list_cut(group, dlq.log_group, end));
        }
    }
    bool lacks_names = copied_group_view(buf_span(&group->dead_list)).dlqs.count == 0;
    VIEW_EACH (copied_dlq, dlq, copied_group_view(buf_span(&before)).dlqs) {
        if (lacks_names) {
            dead_list_name_stream(group, dlq.log_group, dlq.name);
        }
    }
    return floor;
}

/* Leave out the offsets that the restored stream does not reach. Returns false if none is left. */
static bool cut(struct buried_view *letters, const struct backup *backup)
{
    letters->last = min_u64(letters->last, backup->next_offset - 1);
    return letters->first != 0 && letters->first <= letters->last;
}

void dead_list_put_state(const struct backup *backup, const struct backup_group *group,
                         struct buf *state)
{
    struct group_state_view list = list_of(group);
    uint64_t floor =
        min_u64(max_u64(group->position, backup->first_offset - 1), backup->next_offset - 1);
    uint64_t delivered = floor;
    struct ranges *acked = ranges_new();
    if (floor != 0) {
        ranges_set(acked, 1, floor, 0);
    }
    VIEW_EACH (buried, letters, list.dead) {
        if (cut(&letters, backup)) {
            VIEW_WRITE(state, group_state, .dead_view = &letters);
            ranges_set(acked, letters.first, letters.last, 0);
            delivered = max_u64(delivered, letters.last);
        }
    }
    VIEW_EACH (buried, letters, list.reopened) {
        if (cut(&letters, backup)) {
            VIEW_WRITE(state, group_state, .reopened_view = &letters,
                       WITH_MESSAGE(attempts, attempt, .first = letters.first, .last = letters.last,
                                    .attempt = letters.attempts));
            ranges_clear_range(acked, letters.first, letters.last);
            delivered = max_u64(delivered, letters.last);
        }
    }
    RANGE_EACH (run, acked) {
        VIEW_WRITE(state, group_state,
                   WITH_MESSAGE(acked, offset_range, .first = run.first, .last = run.last));
    }
    ranges_destroy(&acked);
    uint64_t bypassed_last = min_u64(group->bypassed_last, group->position);
    if (group->bypassed_first != 0 && group->bypassed_first <= bypassed_last) {
        VIEW_WRITE(state, group_state,
                   WITH_MESSAGE(bypassed, offset_range, .first = group->bypassed_first,
                                .last = bypassed_last));
    }
    /* With the old stream's seed, logd recognises the copies that have the old stream's name. */
    VIEW_WRITE(state, group_state, .delivered = delivered,
               .key_seed = bytes_get_u64(backup->stream_id.bytes + 8));
}
