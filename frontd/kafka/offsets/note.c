/* note: see the header. Notes are stored, and native clients may write any bytes into them. */
#include "frontd/kafka/offsets/note.h"

#include <inttypes.h>

#include "common/base/str.h"

#include "frontd/kafka/core/epochs.h"

#define HAD_EPOCH "\377epoch"

void note_write(struct buf *out, const struct committed *commit)
{
    buf_append(out, commit->metadata);
    if (commit->epoch >= KAFKA_EPOCH_OWN_MIN) {
        buf_append_text(out, HAD_EPOCH);
    } else if (commit->epoch >= 0) {
        buf_printf(out, "%s%" PRId64, HAD_EPOCH, commit->epoch);
    }
}

void note_write_outside(struct buf *out, const struct committed *commit, uint64_t floor)
{
    buf_printf(out, "%" PRId64 " %" PRIu64 " ", commit->offset, floor);
    note_write(out, commit);
}

static struct committed commit_of(uint64_t offset, struct span note, int64_t epoch)
{
    struct committed self = {(int64_t) offset, -1, note.size != 0 ? note : span_of("")};
    const uint8_t *mark = memrchr(self.metadata.data, HAD_EPOCH[0], note.size);
    size_t at = mark != NULL ? (size_t) (mark - note.data) : note.size;
    if (mark != NULL && span_begins_with(span_make(mark, note.size - at), span_of(HAD_EPOCH))) {
        struct span digits =
            span_make(mark + strlen(HAD_EPOCH), note.size - at - strlen(HAD_EPOCH));
        uint64_t number = 0;
        self.metadata.size = at;
        self.epoch = str_to_u64(digits, &number) == 0 ? (int64_t) number : epoch;
    }
    return self;
}

struct committed note_read(const struct group_info_view *info, int64_t epoch)
{
    struct span rest = info->note;
    struct span digits = str_take(&rest, ' ');
    bool is_negative = span_begins_with(digits, span_of("-"));
    uint64_t number = 0;
    uint64_t floor = 0;
    digits = is_negative ? span_make(digits.data + 1, digits.size - 1) : digits;
    if (info->has_note_floor && (info->note_holds || info->note_floor == info->floor)) {
        return commit_of(info->note_floor, info->note, epoch);
    }
    if (!info->has_note_floor && str_to_u64(digits, &number) == 0 &&
        str_to_u64(str_take(&rest, ' '), &floor) == 0 &&
        (info->note_holds || floor == info->floor)) {
        return commit_of(is_negative ? 0 - number : number, rest, epoch);
    }
    bool is_used = info->floor != 0 || info->has_note_floor || info->next_offset != 0;
    return (struct committed){.offset = is_used ? (int64_t) info->floor : -1, .epoch = -1};
}
