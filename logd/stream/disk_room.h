/* disk_room: how much of this disk is for records that the object store has, too. Eviction makes
 * room when less than disk_room_wanted is free. Downloads stop at twice that, so that neither
 * undoes the other. */
#ifndef LOGD_STREAM_DISK_ROOM_H
#define LOGD_STREAM_DISK_ROOM_H

#include <stdint.h>

struct logd;
struct uuid;

/* history.local, in bytes. */
uint64_t disk_room_local(const struct logd *logd);
/* The free bytes that publishers and a new journal file need. */
uint64_t disk_room_wanted(const struct logd *logd);
/* How many bytes are missing until `wanted` are free. */
uint64_t disk_room_missing(const struct logd *logd, uint64_t wanted);
/* How many bytes are free beyond `reserve`. */
uint64_t disk_room_above(const struct logd *logd, uint64_t reserve);
/* How much may still be downloaded. Tables and compacted streams do not give way to a download,
 * nor does a replica that is being `copied`, which may be NULL. */
uint64_t disk_room_for_downloads(const struct logd *logd, const struct uuid *copied);

#endif
