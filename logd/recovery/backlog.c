/* backlog: see the header. Owns only numbers. Must never let a burst delay the sealing for which a
 * full disk or an erasure waits. */
#include "logd/recovery/backlog.h"

#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"

enum {
    DISK_PARTS = 10,   /* the journal may take 1/10 of the disk */
    BURST_GOALS = 8,   /* a burst may make the journal so many times as large as its goal */
    EXTENT_PARTS = 16, /* extents may take 1/16 of options.seal_above in memory */
};

/* How much of a journal of this size may stay, if only the memory of its extents counts. If many
 * streams write small entries in turn, each entry has an extent that is nearly as large. */
static uint64_t most_for_extents(const struct logd *logd, uint64_t bytes)
{
    uint64_t count = 0;
    uint64_t count_max = logd->options.seal_above / EXTENT_PARTS / sizeof(struct extent);
    STREAM_EACH (logd, stream) {
        count += stream->extents.count;
    }
    return count > count_max ? bytes / count * count_max : bytes;
}

uint64_t backlog_journal_goal(const struct logd *logd)
{
    return min_u64(fs_total_bytes(logd->options.data_dir) / DISK_PARTS, logd->options.seal_above);
}

/* How far a burst may take the journal beyond its goal. Records take less space when they are
 * sealed, so sealing does not wait if the disk could get full. */
static uint64_t room_for_burst(const struct logd *logd)
{
    uint64_t most = min_u64(fs_total_bytes(logd->options.data_dir) / DISK_PARTS,
                            BURST_GOALS * logd->options.seal_above);
    uint64_t free_bytes = 0;
    if (fs_free_bytes(logd->dir_fd, &free_bytes) != 0 ||
        free_bytes < chunks_reserve(logd->chunks) + 2 * most) {
        return 0;
    }
    return most - min_u64(most, backlog_journal_goal(logd));
}

static void follow_burst(struct backlog *self, const struct logd *logd)
{
    struct journal_stats stats = journal_stats_read(logd->journal);
    uint64_t now_ms = timesource_monotonic_ms(logd->time);
    burst_sample(&self->burst, now_ms, stats.bytes);
    bool is_burst = burst_is_under_way(&self->burst, now_ms, logd->options.burst_ms);
    self->burst_room = is_burst ? room_for_burst(logd) : 0;
    uint64_t beyond = stats.disk_bytes - min_u64(stats.disk_bytes, backlog_journal_goal(logd));
    self->burst_bytes = min_u64(max_u64(self->burst_room, self->burst_bytes), beyond);
}

/* The newest two files are never due, so the goal is not lower than they are. */
bool backlog_is_behind(const struct backlog *self, const struct logd *logd)
{
    uint64_t first = journal_stats_read(logd->journal).first_seq;
    uint64_t last = journal_durable_upto(logd->journal) >> 32;
    if (!logd->options.seals || first + 1 >= last) {
        return false;
    }
    uint64_t goal =
        max_u64(backlog_journal_goal(logd), journal_file_bytes(logd->journal, last - 1, last));
    return journal_file_bytes(logd->journal, first, last) > 2 * goal + self->burst_bytes;
}

void backlog_look(struct backlog *self, const struct logd *logd)
{
    follow_burst(self, logd);
    uint64_t since_ms = self->behind_ms != 0 ? self->behind_ms : loop_now_ms(logd->loop);
    self->behind_ms = backlog_is_behind(self, logd) ? since_ms : 0;
}

uint64_t backlog_behind_s(const struct backlog *self, const struct logd *logd)
{
    return self->behind_ms != 0 && backlog_is_behind(self, logd)
               ? (loop_now_ms(logd->loop) - self->behind_ms) / 1000
               : 0;
}

/* If the disk needs room, only the file that is being written is kept. */
uint64_t backlog_due_position(const struct backlog *self, const struct logd *logd)
{
    struct journal_stats stats = journal_stats_read(logd->journal);
    uint64_t most = backlog_journal_goal(logd) + self->burst_room;
    uint64_t last = journal_durable_upto(logd->journal) >> 32;
    if (logd->needs_room) {
        return last > stats.first_seq ? last << 32 : 0;
    }
    uint64_t seq = stats.first_seq;
    uint64_t bytes = journal_file_bytes(logd->journal, seq, last);
    most = seq + 1 < last ? min_u64(most, most_for_extents(logd, bytes)) : most;
    while (bytes > most && seq + 1 < last) {
        bytes -= journal_file_bytes(logd->journal, seq, seq);
        seq++;
    }
    seq = max_u64(seq, journal_file_of(logd->release_before));
    return seq > stats.first_seq ? seq << 32 : 0;
}
