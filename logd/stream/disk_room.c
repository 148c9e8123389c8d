/* disk_room: see the header. Owns nothing. Must never remember the free space: others share it. */
#include "logd/stream/disk_room.h"

#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

static uint64_t above(uint64_t amount, uint64_t limit)
{
    return amount - min_u64(amount, limit);
}

uint64_t disk_room_local(const struct logd *logd)
{
    uint64_t bytes = logd->options.local_bytes;
    return bytes != 0 ? bytes : fs_total_bytes(logd->options.data_dir) / 2;
}

uint64_t disk_room_wanted(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    return chunks_reserve(logd->chunks) + journal->disk_free_min + journal->working_bytes +
           journal->file_bytes;
}

uint64_t disk_room_missing(const struct logd *logd, uint64_t wanted)
{
    uint64_t bytes = 0;
    return fs_free_bytes(logd->dir_fd, &bytes) == 0 ? above(wanted, bytes) : 0;
}

uint64_t disk_room_above(const struct logd *logd, uint64_t reserve)
{
    uint64_t bytes = 0;
    return fs_free_bytes(logd->dir_fd, &bytes) == 0 ? above(bytes, reserve) : 0;
}

uint64_t disk_room_for_downloads(const struct logd *logd, const struct uuid *copied)
{
    uint64_t held = copied != NULL ? chunks_local_bytes(logd->chunks, copied) : 0;
    STREAM_EACH (logd, stream) {
        if (trim_goes_last(stream) && (copied == NULL || !uuid_equal(&stream->id, copied))) {
            held += chunks_local_bytes(logd->chunks, &stream->id);
        }
    }
    return min_u64(above(disk_room_local(logd), held),
                   disk_room_above(logd, 2 * disk_room_wanted(logd)));
}
