/* manifest: what `stream backup` and `stream restore` share: stream.json, a file of each backup.
 * It has the stream's specification, and its groups with their positions. The other files are
 * chunks (common/chunk/chunk.h), named after the offset of their first record.
 * The backup of a Kafka topic has these files for each partition, with BACKUP_PREFIX. So a release
 * that would restore only a part of it finds no stream.json.
 * The table of a stream's timers has such files, too, with BACKUP_TIMERS before their names. */
#ifndef ADMINCTL_BACKUP_MANIFEST_H
#define ADMINCTL_BACKUP_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"

#define BACKUP_DESCRIPTION "stream.json"
#define BACKUP_TIMERS      "timers-"
#define BACKUP_CHUNK_END   ".rgc"

#define BACKUP_PREFIX(partition) STR_FORMAT(24, "p%04llu-", (unsigned long long) (partition))

struct ctl;

struct backup_group {
    char *name;
    uint64_t version;
    bool has_position;       /* it was used */
    uint64_t position;       /* everything up to here is acknowledged */
    uint64_t moved_from;     /* its lowest message that the file can move again; 0: none */
    uint64_t bypassed_first; /* as in GroupInfo; 0: none */
    uint64_t bypassed_last;
    uint64_t epoch; /* of an exclusive group; 0: not known */
    uint64_t id;    /* in the lost cluster; 0: not known */
    bool paused;
    bool has_note;    /* its floor was set: see GroupInfo */
    uint64_t keep_ms; /* as in GroupControl; only the object store has it */
    bool has_note_floor;
    bool note_holds; /* as in GroupInfo */
    uint64_t note_floor;
    struct buf note;
    struct buf dead_list; /* a CopiedGroup, see dead_list.h; empty: no dead letters */
    Railgun__GroupSpec *spec;
};

void backup_group_release(struct backup_group *self);

/* A stream to which messages were moved (moved.h). The numbers are its offsets. */
struct backup_target {
    char *name;
    struct uuid stream_id;
    uint64_t end;          /* after the newest moved message */
    uint64_t repeats_from; /* the file can repeat the moves from here on */
    uint64_t file_end; /* its own file of the same series has all below this; 0: none is older */
};

/* Zeroed is empty. Owns everything. */
struct backup {
    char *name;
    struct uuid stream_id;
    uint64_t version;
    uint64_t first_offset; /* chunks below it do not count */
    uint64_t next_offset;  /* the backup has the records below it */
    uint64_t removed;      /* how many of these offsets are blanks */
    struct buf source_id;  /* as in CopyInfo; empty: none */
    struct buf mirror;     /* the same */
    uint64_t fork;         /* the same; 0: it is no promoted stream */
    struct buf origins;    /* as in StreamInfo */
    struct buf timer_mark; /* a TimerMark; empty: none */
    uint64_t timers;       /* the records that set one; only in a file */
    struct buf exchanges;  /* a ListOk, see routing.h; only in a file */
    struct buf feeds;      /* names of streams, one on each line; see awaits.h */
    bool has_feeds;
    Railgun__StreamSpec *spec;
    struct backup_group *groups;
    size_t group_count;
    uint64_t moved_from; /* the records from here on only repeat moves; 0: none do */
    uint64_t own_end;    /* the same, also if the restore always repeats them; 0: not known */
    uint64_t series_us;  /* of AMQP's relay, if it feeds this stream or is this stream; 0: none */
    struct backup_target *targets;
    size_t target_count;
    uint64_t more_targets; /* not 0: the stream has not noted all its targets */
};
void backup_release(struct backup *self);
/* The stream whose timers it has; empty: it is no table of timers. */
struct span backup_timers_of(const struct backup *self);
/* These add an empty one. */
struct backup_group *backup_add_group(struct backup *self);
struct backup_target *backup_add_target(struct backup *self);
/* Add the names of its groups to a set; free that with hash_destroy_all. */
void backup_name_groups(const struct backup *self, struct hash *names);

/* Write and read stream.json. Reading overwrites the text; returns 0, or ERR_BAD_FORMAT with the
 * reason in `problem`. */
void backup_write(const struct backup *self, struct buf *out);
int backup_read(struct buf *json, struct backup *ret_backup, struct buf *problem);

#endif
