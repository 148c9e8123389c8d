/* working_room: see the header. Owns nothing. */
#include "common/store/working_room.h"

#include "common/base/minmax.h"

enum { OTHER_BYTES = 8 << 20 }; /* for the database and the catalogue of a new node */

uint64_t working_room_bytes(const struct journal_options *options, uint64_t disk_bytes)
{
    uint64_t needed =
        3 * options->file_bytes + options->reserve_bytes + options->disk_free_min + OTHER_BYTES;
    return min_u64(2 * options->file_bytes + options->file_bytes / 4,
                   disk_bytes - min_u64(disk_bytes, needed));
}

bool working_room_takes(uint64_t room_bytes, uint64_t newest_file_bytes, uint64_t bytes)
{
    return bytes + newest_file_bytes / 4 <= room_bytes;
}
