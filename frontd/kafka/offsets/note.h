/* note: what a commit keeps in the note of a native group, and how it reads back.
 *
 * The note is the commit's metadata. It may end with the byte 255 and "epoch": the commit had one
 * of our leader epochs. Another system's epoch follows that as a number.
 *
 * An offset may be beyond the end, and kafkajs commits -1 for "latest" and -2 for "earliest". Then
 * the floor stays, and the note begins with the offset and that floor, such as "-2 17 text".
 *
 * A commit holds until a seek or a native consumer moves the group. */
#ifndef FRONTD_KAFKA_OFFSETS_NOTE_H
#define FRONTD_KAFKA_OFFSETS_NOTE_H

#include "common/base/buf.h"
#include "common/wire/client.view.h"

struct committed {
    int64_t offset;       /* -1: none */
    int64_t epoch;        /* -1: none */
    struct span metadata; /* null: the position is not that of a commit */
};

void note_write(struct buf *out, const struct committed *commit);
/* For an offset that cannot be the floor. */
void note_write_outside(struct buf *out, const struct committed *commit, uint64_t floor);
/* `epoch` is the stream's present one. The position is valid in it, even after a restore. */
struct committed note_read(const struct group_info_view *info, int64_t epoch);

#endif
