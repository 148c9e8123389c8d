/* fsck: see the header. Owns what is known about the streams, and the damaged places of the
 * journal.
 *
 * 1. journal_open finds out where the records of each stream are, and what is damaged in files
 *    without an index.
 * 2. All frames of the journal and all blocks of the chunks are read. What is intact is noted.
 * 3. Records that are needed and not intact are reported. If the frame of a record cannot be read
 * at
 *    all, the frames before and after it show in which damaged place it was. */
#include "adminctl/diagnose/fsck.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/chunk/check.h"
#include "common/run/small_file.h"
#include "common/store/bdb.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "common/store/journal.h"
#include "common/store/steady.h"

#include "adminctl/diagnose/fsck_stream.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/progress.h"

enum { FSCK_NAME_MAX = 96 };

enum {
    STREAMS_FROM = 1024, /* log groups below this one belong to the catalogue */
    FILE_PATH_MAX = NODE_PATH_MAX + 300,
};

struct place { /* a damaged part of a file */
    char file[FSCK_NAME_MAX];
    uint64_t position; /* in the journal; UINT64_MAX: the file has chunks */
    uint64_t bytes;
    uint64_t log_group; /* 0: not known */
    uint64_t first;     /* offset of the first record; `count` 0: not known, or no records */
    uint64_t count;
    bool is_explained; /* missing records were in this place */
};

struct fsck {
    const char *dir;
    int dir_fd;
    int journal_fd;
    fsck_found_fn *found;
    void *ud;
    struct hash64 *streams; /* struct fsck_stream by log group */
    struct hash *by_id;     /* the same by stream ID */
    struct place *places;
    size_t count;
    size_t capacity;
    char file[FSCK_NAME_MAX]; /* the file with chunks that is being read */
    int fd;
    bool has_lost_file; /* the streams of a file with chunks are not known: it has a damaged head */
    bool has_missing;   /* neither this folder nor the object store has some records */
};

static void report_as(const struct fsck *self, const char *file, const struct fsck_stream *stream,
                      struct range offsets, const char *problem, const char *remedy,
                      bool is_harmless)
{
    char path[FILE_PATH_MAX] = "";
    if (file[0] != '\0') {
        (void) snprintf(path, sizeof(path), "%s/%s", self->dir, file);
    }
    self->found(self->ud,
                &(struct fsck_finding){path, stream != NULL ? stream->name : "", offsets.first,
                                       offsets.last, problem, remedy, is_harmless});
}

static void report(const struct fsck *self, const char *file, const struct fsck_stream *stream,
                   struct range offsets, const char *problem, const char *remedy)
{
    report_as(self, file, stream, offsets, problem, remedy, false);
}

static const struct range NO_OFFSETS = {.first = 1};

static void add_place(struct fsck *self, const struct place *place)
{
    struct place *last = self->count != 0 ? &self->places[self->count - 1] : NULL;
    if (last != NULL && last->log_group == place->log_group && last->count != 0 &&
        place->count != 0 && last->first + last->count == place->first &&
        strcmp(last->file, place->file) == 0) {
        last->count += place->count;
        return;
    }
    MEM_GROW(self->places, self->count, self->capacity, 16);
    self->places[self->count++] = *place;
}

/* --- records --- */

/* Report the records of this range that are needed and not intact. Returns false if there are
 * none. */
static bool report_lacking(struct fsck *self, struct fsck_stream *stream, const char *file,
                           uint64_t first, uint64_t last)
{
    struct range range;
    bool has_any = false;
    while (fsck_stream_lacks(stream, first, last, &range)) {
        bool is_stored = fsck_stream_is_stored(stream, &range);
        const char *remedy =
            is_stored ? "none: they are read from the object store"
            : uuid_is_nil(&stream->id)
                ? "start the node: the stream's state is damaged, so only logd can tell if they "
                  "are lost"
            : stream->has_replicas
                ? "start the node: it copies them from another one that has them"
                : "lost: only a copy of the folder has them. All other records are served";
        report_as(self, file, stream, range,
                  file[0] != '\0' ? "damaged records" : "missing records", remedy, is_stored);
        self->has_missing = self->has_missing || !is_stored;
        fsck_stream_has(stream, range.first, range.last - range.first + 1); /* report them once */
        has_any = true;
    }
    return has_any;
}

static void report_records(struct fsck *self, struct fsck_stream *stream, const char *file,
                           uint64_t first, uint64_t last)
{
    if (!report_lacking(self, stream, file, first, last)) {
        report_as(self, file, stream, (struct range){.first = first, .last = last},
                  "damaged records",
                  last < offset_set_skip(&stream->removed, max_u64(first, stream->first)) ||
                          stream->is_gone
                      ? "none: they were removed"
                      : "none: there is another copy in the folder",
                  true);
    }
}

/* --- the journal --- */

static struct fsck_stream *stream_of(struct fsck *self, uint64_t log_group)
{
    struct fsck_stream *stream = hash64_get(self->streams, log_group);
    if (stream == NULL) {
        stream = fsck_stream_new(log_group);
        (void) hash64_put(self->streams, log_group, stream); /* it was not in the table */
    }
    return stream;
}

static void on_extent(void *ud, const struct extent *extent)
{
    struct fsck_stream *stream = stream_of(ud, extent->group);
    uint64_t end = extent->base + extent->records;
    stream->end = end > stream->end ? end : stream->end;
}

static void on_corrupt(void *ud, uint64_t position, uint64_t bytes,
                       const struct journal_entry *known)
{
    struct place place = {.position = position, .bytes = bytes};
    (void) snprintf(place.file, sizeof(place.file), "journal/%010" PRIu64 ".jnl", position >> 32);
    if (known != NULL) {
        place.log_group = known->group;
        place.first = known->base;
        place.count = known->count;
        on_extent(ud, &(struct extent){
                          .group = known->group, .base = known->base, .records = known->count});
    }
    add_place(ud, &place);
}

static void on_flaw(void *ud, const char *name, const char *problem, const char *remedy)
{
    const char *file = STR_FORMAT(FSCK_NAME_MAX, "journal/%s", name);
    report_as(ud, file, NULL, NO_OFFSETS, problem, remedy, true);
}

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    fsck_stream_take(stream_of(ud, entry->group), entry);
    return 0;
}

static int open_journal(const struct fsck *self, const struct journal_visitor *visitor)
{
    struct journal *journal = NULL;
    const char *path = STR_FORMAT(FILE_PATH_MAX, "%s/journal", self->dir);
    const struct journal_options options = {.dir = path, .read_only = true};
    int error = journal_open(&options, visitor, NULL, &journal);
    journal_close(&journal);
    return error;
}

/* Finds damage in the small files and the database of a data directory. */

struct fsck_names {
    char (*items)[FSCK_NAME_MAX]; /* sorted */
    size_t count;
    size_t capacity;
};

/* `file` is below the directory. */
typedef void fsck_file_fn(void *ud, const char *file, const char *problem, const char *remedy);

/* --- names --- */

/* List the files of DIR/<folder> with this ending. Returns 0; ERR_NOT_FOUND: there is no such
 * folder; or another error. */
static int fsck_names_read(int dir_fd, const char *folder, const char *ending,
                           struct fsck_names *names)
{
    struct fs_list list = fs_list_open(dir_fd, folder);
    while (fs_list_next(&list)) {
        size_t size = strlen(list.name);
        if (size > strlen(ending) && size < FSCK_NAME_MAX - strlen(folder) - 1 &&
            str_ends_with(list.name, ending)) {
            MEM_GROW(names->items, names->count, names->capacity, 64);
            memcpy(names->items[names->count++], list.name, size + 1);
        }
    }
    sort_items(names->items, names->count, sizeof(*names->items), compare_texts);
    return fs_list_close(&list);
}

static void fsck_names_release(struct fsck_names *names)
{
    mem_free(names->items);
    *names = (struct fsck_names){0};
}

/* --- database and small files --- */

static void check_database(int dir_fd, const char *dir, fsck_file_fn *found, fsck_file_fn *harmless,
                           void *ud)
{
    struct fsck_names names = {0};
    if (fsck_names_read(dir_fd, "db", ".db", &names) != 0) {
        fsck_names_release(&names);
        return; /* it is built again */
    }
    for (size_t i = 0; i < names.count; i++) {
        const char *path =
            STR_FORMAT(NODE_PATH_MAX + FSCK_NAME_MAX, "%s/db/%s", dir, names.items[i]);
        int error = strncmp(names.items[i], "__db", 4) != 0 ? bdb_check_file(path) : 0;
        if (error == ERR_INCOMPLETE) {
            harmless(ud, path + strlen(dir) + 1, "its last pages are missing, as after a crash",
                     "none: the start completes the database, or builds it again");
        } else if (error != 0) {
            found(ud, path + strlen(dir) + 1, "the database is damaged",
                  "none: it is built again from the journal. Only message IDs of removed records "
                  "are forgotten");
        }
    }
    fsck_names_release(&names);
}

/* `dir` is the path of the directory `dir_fd`. `harmless` gets what need not be damage. */
static void fsck_files_check(int dir_fd, const char *dir, fsck_file_fn *found,
                             fsck_file_fn *harmless, void *ud)
{
    small_files_check(dir, found, ud);
    if (fs_has_file(dir_fd, "clock") && !steady_is_intact(dir_fd)) {
        found(ud, "clock", "damaged", "none: the clock continues from the newest record");
    }
    check_database(dir_fd, dir, found, harmless, ud);
}

static int read_journal(struct fsck *self)
{
    const struct journal_visitor visitor = {
        .on_extent = on_extent, .on_corrupt = on_corrupt, .on_flaw = on_flaw, .ud = self};
    const struct journal_walker walker = {on_frame, on_corrupt, self};
    struct fsck_names names = {0};
    struct progress progress;
    int error = open_journal(self, &visitor);
    error = error == 0 ? fsck_names_read(self->dir_fd, "journal", ".jnl", &names) : error;
    progress_start(&progress, "journal files", names.count, 0);
    for (size_t i = 0; error == 0 && i < names.count; i++) {
        error =
            journal_check_file(self->journal_fd, NULL, strtoull(names.items[i], NULL, 10), &walker);
        progress_step(&progress, 1);
    }
    (void) progress_stop(&progress);
    fsck_names_release(&names);
    return error;
}

/* --- which records were in places without an intact header? --- */

/* The first place without a known stream that ends after `from` and begins before `upto`, or
 * NULL. */
static struct place *find_place(struct fsck *self, uint64_t from, uint64_t upto)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->places[at].position + self->places[at].bytes <= from);
    for (; at < self->count && self->places[at].position < upto; at++) {
        if (self->places[at].log_group == 0) {
            return &self->places[at];
        }
    }
    return NULL;
}

/* The records of the stream from `offsets.first` to `offsets.last` are missing. They were between
 * these positions of the journal: report them with the damaged place there. */
static void explain(struct fsck *self, struct fsck_stream *stream, uint64_t from, uint64_t upto,
                    struct range offsets)
{
    struct place *place = offsets.first <= offsets.last ? find_place(self, from, upto) : NULL;
    if (place != NULL && report_lacking(self, stream, place->file, offsets.first, offsets.last)) {
        place->is_explained = true;
    }
}

static void explain_extent(void *ud, const struct extent *extent)
{
    struct fsck_stream *stream = stream_of(ud, extent->group);
    uint64_t end = extent->position + extent->bytes;
    if (extent->records != 0) {
        explain(ud, stream, stream->position, extent->position,
                (struct range){.first = stream->offset, .last = extent->base - 1});
        explain(ud, stream, extent->position, end,
                (struct range){.first = extent->base, .last = extent->base + extent->records - 1});
        stream->offset = extent->base + extent->records;
    }
    stream->position = end;
}

static int explain_all(struct fsck *self)
{
    const struct journal_visitor visitor = {.on_extent = explain_extent, .ud = self};
    int error = open_journal(self, &visitor);
    HASH64_EACH (struct fsck_stream, stream, self->streams) {
        explain(self, stream, stream->position, UINT64_MAX,
                (struct range){.first = stream->offset, .last = stream->end - 1});
    }
    return error;
}

/* --- chunks --- */

static int get_bytes(void *ud, uint64_t position, size_t size, struct buf *out)
{
    const struct fsck *self = ud;
    return fs_pread_append(NULL, self->fd, size, position, out);
}

static void on_block(void *ud, const struct uuid *id, const struct chunk_block *block,
                     bool is_intact)
{
    struct fsck *self = ud;
    struct fsck_stream *stream = hash_get(self->by_id, uuid_span(id));
    if (stream == NULL) {
        return; /* it was deleted */
    }
    if (is_intact) {
        fsck_stream_has(stream, block->first, block->records);
        return;
    }
    /* logd reads the newest chunk, even if the journal still has the records */
    fsck_stream_forget(stream, block->first, block->records);
    struct place place = {.position = UINT64_MAX,
                          .log_group = stream->log_group,
                          .first = block->first,
                          .count = block->records};
    (void) snprintf(place.file, sizeof(place.file), "%s", self->file);
    add_place(self, &place);
}

static void read_chunks(struct fsck *self)
{
    const struct chunk_check check = {get_bytes, on_block, self};
    struct fsck_names names = {0};
    struct progress progress;
    HASH64_EACH (struct fsck_stream, stream, self->streams) {
        if (!uuid_is_nil(&stream->id)) {
            (void) hash_put(self->by_id, uuid_span(&stream->id), stream); /* IDs are unique */
        }
    }
    (void) fsck_names_read(self->dir_fd, "chunks", ".rgc", &names); /* else there are none */
    progress_start(&progress, "files with older records", names.count, 0);
    for (size_t i = 0; i < names.count; i++) {
        (void) snprintf(self->file, sizeof(self->file), "chunks/%s", names.items[i]);
        self->fd = fs_open_file(NULL, self->dir_fd, self->file, O_RDONLY);
        int error = self->fd < 0 ? self->fd : chunk_check(&check);
        if (error != 0) {
            struct place place = {.position = UINT64_MAX};
            (void) snprintf(place.file, sizeof(place.file), "%s", self->file);
            add_place(self, &place);
            self->has_lost_file = true;
        }
        fs_close(self->fd);
        progress_step(&progress, 1);
    }
    (void) progress_stop(&progress);
    fsck_names_release(&names);
}

/* --- everything --- */

/* Each line has a log group or a range of them, and the last incarnation that this disk has
 * removed. */
static void take_removed(struct fsck *self)
{
    LOCAL_BUF(text);
    if (small_file_load(self->dir, "removed-replicas", &text) != 0) {
        return;
    }
    const char *at = buf_text(&text);
    struct ranges *removed = ranges_new();
    char *rest = NULL;
    for (; at[0] >= '0' && at[0] <= '9'; at = strchr(rest, '\n') + 1) {
        uint64_t first = strtoull(at, &rest, 10);
        uint64_t last = *rest == '-' ? strtoull(rest + 1, &rest, 10) : first;
        ranges_set(removed, first, last > first ? last : first, strtoull(rest, &rest, 10));
        if (strchr(rest, '\n') == NULL) {
            break;
        }
    }
    HASH64_EACH (struct fsck_stream, stream, self->streams) {
        struct range line;
        if (ranges_find(removed, stream->log_group, &line) && stream->incarnation <= line.value) {
            stream->is_gone = true;
        }
    }
    ranges_destroy(&removed);
}

static void report_place(struct fsck *self, const struct place *place)
{
    struct fsck_stream *stream =
        place->log_group != 0 ? hash64_get(self->streams, place->log_group) : NULL;
    if (place->log_group != 0 && place->log_group < STREAMS_FROM) {
        report(self, place->file, NULL, NO_OFFSETS, "a damaged change of the catalogue",
               "start raftd: its database or another node has the change. If it refuses to start, "
               "use a copy of the folder");
    } else if (stream != NULL && place->count != 0) {
        report_records(self, stream, place->file, place->first, place->first + place->count - 1);
    } else if (stream != NULL) {
        report(self, place->file, stream, NO_OFFSETS, "damaged state of the stream or its groups",
               "start the node: groups may get some messages again");
    } else if (place->position == UINT64_MAX && !self->has_missing) {
        report_as(self, place->file, NULL, NO_OFFSETS, "damaged; it is not known what was there",
                  "none: no record is missing", true);
    } else if (!place->is_explained) {
        bool is_there = faccessat(self->dir_fd, place->file, F_OK, 0) == 0;
        report(self, place->file, NULL, NO_OFFSETS,
               is_there ? "damaged; it is not known what was there" : "the file is missing",
               "start the node: other nodes or the object store may have what is missing");
    }
}

/* Report needed records that no file has: their file is missing, or no node could send them to a
 * new replica. While a replica is copied, records are missing that it still gets. The first records
 * may have been removed, which a replica may not know yet. */
static void report_missing(struct fsck *self)
{
    HASH64_EACH (struct fsck_stream, stream, self->streams) {
        struct range first;
        uint64_t from = stream->first > stream->stored ? stream->first : stream->stored;
        if (stream->has_replicas && !self->has_lost_file &&
            fsck_stream_lacks(stream, from, stream->end - 1, &first) && first.first == from) {
            from = first.last + 1;
        }
        if (from < stream->end && (stream->copied_from == 0 || self->has_lost_file)) {
            (void) report_lacking(self, stream, "", from, stream->end - 1);
        }
        for (from = 0; ranges_find_from(stream->lost, from, &first); from = first.last + 1) {
            (void) report_lacking(self, stream, "", first.first, first.last);
        }
    }
}

static int check_records(struct fsck *self)
{
    bool has_unknown = false;
    int error = read_journal(self);
    if (error != 0) {
        return error;
    }
    take_removed(self);
    read_chunks(self);
    SORT_BY(self->places, self->count, position);
    for (size_t i = 0; i < self->count; i++) {
        has_unknown = has_unknown || self->places[i].log_group == 0;
        if (self->places[i].log_group != 0) {
            report_place(self, &self->places[i]);
        }
    }
    error = has_unknown ? explain_all(self) : 0;
    report_missing(self);
    for (size_t i = 0; i < self->count; i++) {
        if (self->places[i].log_group == 0) {
            report_place(self, &self->places[i]);
        }
    }
    return error;
}

static void on_file(void *ud, const char *file, const char *problem, const char *remedy)
{
    report(ud, file, NULL, NO_OFFSETS, problem, remedy);
}

static void on_harmless_file(void *ud, const char *file, const char *problem, const char *remedy)
{
    report_as(ud, file, NULL, NO_OFFSETS, problem, remedy, true);
}

/* Lock the folder, so that no daemon starts meanwhile. A running daemon has an exclusive lock. */
static int lock(int dir_fd, int *ret_fd, int *ret_pid)
{
    char text[16] = "";
    *ret_fd = fs_open_file(NULL, dir_fd, "lock", O_RDONLY);
    if (*ret_fd < 0) {
        return *ret_fd == ERR_NOT_FOUND ? 0 : *ret_fd; /* a copy may have none */
    }
    if (flock(*ret_fd, LOCK_SH | LOCK_NB) == 0) {
        return 0;
    }
    *ret_pid = pread(*ret_fd, text, sizeof(text) - 1, 0) > 0 ? (int) strtol(text, NULL, 10) : 0;
    return errno == EWOULDBLOCK ? ERR_LOCKED : err_from_errno(errno);
}

bool fsck_is_data(const char *dir)
{
    static const char *const parts[] = {"journal", "chunks", "db", "clock"};
    bool is_data = false;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        is_data = is_data || access(STR_FORMAT(FILE_PATH_MAX, "%s/%s", dir, parts[i]), F_OK) == 0;
    }
    return is_data;
}

static void release(struct fsck *self)
{
    HASH64_EACH (struct fsck_stream, stream, self->streams) {
        fsck_stream_free(stream);
    }
    hash64_destroy(&self->streams);
    hash_destroy(&self->by_id);
    mem_free(self->places);
    fs_close(self->journal_fd);
}

int fsck_run(const char *dir, fsck_found_fn *found, void *ud, int *ret_pid)
{
    int lock_fd = -1;
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return err_from_errno(errno);
    }
    int error = lock(dir_fd, &lock_fd, ret_pid);
    if (error == 0) {
        struct fsck self = {.dir = dir,
                            .dir_fd = dir_fd,
                            .journal_fd = openat(dir_fd, "journal", O_RDONLY | O_CLOEXEC),
                            .found = found,
                            .ud = ud,
                            .streams = hash64_new(),
                            .by_id = hash_new()};
        if (self.journal_fd < 0 && errno == ENOENT) {
            on_file(&self, "journal", "the folder is missing",
                    "copy it, too: nothing can be read without it");
        } else {
            error = self.journal_fd >= 0 ? check_records(&self) : err_from_errno(errno);
        }
        fsck_files_check(dir_fd, dir, on_file, on_harmless_file, &self);
        release(&self);
    }
    fs_close(lock_fd);
    (void) close(dir_fd);
    return error;
}
