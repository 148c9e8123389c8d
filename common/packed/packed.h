/* packed: reads the records of a Kafka batch. It makes a packed batch of them
 * (common/wire/packed_summary.h) or a RecordBatch, and turns the first into the second. No state
 * and no I/O. `room` is overwritten; a caller may keep it, to save allocations. Any error may also
 * be ERR_NO_MEMORY. @thread any */
#ifndef COMMON_PACKED_PACKED_H
#define COMMON_PACKED_PACKED_H

#include "common/base/payload.h"
#include "common/wire/packed_summary.h"

/* Records that have fewer bytes with compression stay plain: chunks compress them better. */
enum { PACKED_BYTES_MIN = 2 << 10 };

/* From the header of a Kafka batch. Nothing is trusted. */
struct packed_source {
    unsigned codec;
    uint32_t count;
    int64_t first_ms;
    struct span records; /* all that follows the header */
};

/* Append the records to `out` as a RecordBatch, without Record.size. They may have `size_max`
 * bytes, before and after that. May return ERR_TOO_LARGE, ERR_PROTOCOL, or ERR_UNSUPPORTED for the
 * codec. Then *ret_problem is the reason, for people, and `out` may have a part of the records. */
int packed_convert(const struct packed_source *source, size_t size_max, struct buf *room,
                   struct buf *out, const char **ret_problem);

/* Check the records, and append them to `out` as a packed batch. They count at most `shared_size`
 * bytes, as after record_sizes_share. Returns false, and appends nothing, if they are for
 * packed_convert: they are wrong or too large, or a consumer might read them differently. */
bool packed_make(const struct packed_source *source, uint64_t shared_size, size_t size_max,
                 struct buf *room, struct buf *out);

/* Append the records of a packed batch to `out`, as a RecordBatch. Nothing is trusted. Returns 0,
 * or ERR_CORRUPT if they cannot be read or differ from the summary: then nothing is appended. */
int packed_unpack(struct span batch, struct buf *room, struct buf *out);

/* If *batch is packed, overwrite `plain` with its records, and let *batch point to them. Returns 0
 * or ERR_CORRUPT. */
int packed_to_plain(struct span *batch, struct buf *plain);
/* The same for a slice with its own reference. */
int packed_slice_to_plain(struct slice *batch, struct buf *room);

#endif
