/* size: the size of a stream, which is the sum of the sizes of its kept records (batch_measure).
 * Limits, quotas and reports all get it here. Nothing else in the log counts, and neither does the
 * form in which the records are stored.
 *
 * Every replica adds up the records that it applies (records/sums.h). When somebody asks, the
 * leader reads what these sums lack: the neighbours of removed records, the last records before a
 * crash, and those of an earlier release. It reads a little in each turn, so the size may be
 * uncertain for a while. A table's index of keys has the size at once. Its dead records
 * (key_index.h) are shown, but count for no limit and no quota. */
#ifndef LOGD_STREAM_SIZE_H
#define LOGD_STREAM_SIZE_H

#include "logd/records/sums.h"

struct stored;
struct stream;

struct stream_size {
    struct sums sums;
    uint64_t at_quota_until_ms; /* frontd has lately said that the namespace is full */
    bool is_wanted; /* counting goes on in the next turn, and ends with a check by retention */
};

/* The size is not above this. Reads nothing. */
uint64_t size_at_most(struct stream *stream);
/* The size is not below *ret_size, so only this number may remove or refuse records. Returns false
 * while counting goes on. After that it is exact, unless the count would need the object store
 * for a stream that is at most 1/32 above max_bytes. */
bool size_count(struct stream *stream, uint64_t *ret_size);
/* Directly after size_count: the first offset to keep, if `excess` bytes must go. It is lower if
 * records cannot be read now. */
uint64_t size_cut(struct stream *stream, uint64_t excess);
/* An offset from which at least `bytes` lie below `end`, or else the first one. Reads nothing. */
uint64_t size_go_back(struct stream *stream, uint64_t end, uint64_t bytes);

/* The size, with an estimate for what is not counted yet. Followers may ask, too. */
uint64_t size_shown(struct stream *stream);
/* Only what is counted, because an estimate must refuse nothing. But more if the stream takes far
 * more of the disk than its size explains. */
uint64_t size_for_quota(struct stream *stream);
/* frontd has said whether the stream's namespace has reached its quota of bytes. */
void size_note_quota(struct stream *stream, bool is_reached);
/* Has it, and does the stream count there with its disk space rather than with its size? */
bool size_disk_fills_quota(const struct stream *stream);

/* The batch was applied. Its records have this size. */
void size_add(struct stream *stream, const struct stored *batch, uint64_t size);
/* These records were removed or hidden. Trims need no call. */
void size_forget(struct stream *stream, uint64_t first, uint64_t last);
void size_turn(struct stream *stream);
/* The replica leads no longer, so the records that only it has hidden are back. */
void size_follow(struct stream *stream);

/* Append the sums to a StreamState. Take them from one, after its offsets and its removed set. */
void size_save(struct stream *stream, struct buf *state);
void size_load(struct stream *stream, struct span sizes);

#endif
