/* stream backup: writes a stream with its offsets, times, IDs, specification, groups and positions
 * to an archive; of a Kafka topic, one partition after the other. Timers come before their stream.
 * Keeps at most one chunk in memory. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/chunk/writer.h"
#include "common/gateways/timer_table.h"
#include "common/wire/batch.h"
#include "common/wire/cut_url.h"
#include "common/wire/fields.h"
#include "common/wire/offset_set.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "adminctl/backup/archive.h"
#include "adminctl/backup/awaits.h"
#include "adminctl/backup/groups.h"
#include "adminctl/backup/manifest.h"
#include "adminctl/backup/moved.h"
#include "adminctl/backup/one_stream.h"
#include "adminctl/backup/routing.h"
#include "adminctl/backup/runs.h"
#include "adminctl/backup/transactions.h"
#include "adminctl/base/command.h"
#include "adminctl/base/new_file.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/spec/stored.h"

enum { RUN_BYTES = 128 << 10, RESTARTS_MAX = 3, LEAPS_MAX = 1000, LOOK_MS = 20 };
/* A backup that has not caught up after so many times the stream's records, plus some, gives up. */
enum { FOLLOW_TIMES = 10, FOLLOW_RECORDS = 100000 };

struct writing {
    struct ctl *ctl;
    struct backup backup;
    struct archive_writer archive;
    struct chunk_writer *chunk; /* NULL: none is open */
    uint64_t chunk_first;
    /* records with the same time that are not in the chunk yet: */
    struct buf run;
    uint64_t run_first;
    uint32_t run_count;
    uint64_t run_ts_us;
    struct progress progress;
    uint64_t records;  /* that the stream had at the beginning */
    bool is_file;      /* it can be written again */
    uint64_t next;     /* the offset after the last record that was taken; 0: none was */
    unsigned restarts; /* because records were removed before they were read */
    char prefix[ARCHIVE_NAME_SIZE / 2]; /* of the stream's files */
    struct runs runs;                   /* of its timers */
    struct offset_set blanks;           /* of a work queue */
    /* what the partitions before this one have written: */
    off_t earlier_bytes;
    size_t earlier_sums;
    uint64_t earlier_records;
    uint64_t timers;
    uint32_t tables; /* of timers */
    uint32_t partitions;
    struct hash *groups;
};

/* --- the description --- */

/* First the groups, then the end of the stream: so no position is behind the end. */
static int describe(struct writing *self)
{
    struct backup *backup = &self->backup;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = groups_save(self->ctl, backup);
    const char *what = STR_FORMAT(320, "back up stream '%.255s'", backup->name);
    result = result == 0 ? ask_describe(self->ctl, backup->name, NULL, what, &answer) : result;
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *stream = answer->stream;
    if (stream->spec == NULL || stream->spec->restoring) {
        return ctl_refuse(ERR_READ_ONLY, "stream '%s' is being restored: wait until it is complete",
                          backup->name);
    }
    if (stream->spec->mirror != NULL && url_is_cut(span_or_empty(stream->spec->mirror->from))) {
        result =
            ctl_refuse(ERR_DENIED, "cannot %s: this user may not see the mirror's address", what);
    }
    (void) uuid_from_bytes(bytes_of(stream->stream_id),
                           &backup->stream_id); /* the server sends it */
    if (stream->copy != NULL) {
        buf_append(&backup->source_id, bytes_of(stream->copy->source_id));
        buf_set(&backup->mirror, span_or_empty(stream->copy->mirror));
        backup->fork = stream->copy->fork;
    }
    buf_set(&backup->origins, span_or_empty(stream->origins));
    backup->version = stream->version;
    self->records = stream->records;
    backup->first_offset = stream->first_offset;
    backup->next_offset = stream->has_stable_offset ? stream->stable_offset : stream->next_offset;
    backup->spec = stream->spec;
    answer->stream->spec = NULL;
    return result;
}

/* --- records --- */

static int fail_writing(int error)
{
    return error == ERR_IO ? ctl_refuse(ERR_IO, "cannot write the backup: %s", strerror(errno))
                           : ctl_refuse(error, "cannot make a chunk: %s", err_text(error));
}

static int write_chunk(struct writing *self)
{
    LOCAL_BUF(chunk);
    if (self->chunk == NULL) {
        return 0;
    }
    int error = chunk_writer_finish(self->chunk, &chunk);
    chunk_writer_destroy(&self->chunk);
    const char *name = STR_FORMAT(ARCHIVE_NAME_SIZE, "%s%020" PRIu64 BACKUP_CHUNK_END, self->prefix,
                                  self->chunk_first);
    error = error == 0 ? archive_write(&self->archive, name, buf_span(&chunk)) : error;
    return error == 0 ? 0 : fail_writing(error);
}

/* Add the collected records, or a blank, to the chunk. */
static int end_run(struct writing *self)
{
    if (self->run_count == 0) {
        return 0;
    }
    if (self->chunk == NULL) {
        self->chunk = chunk_writer_new(&(struct chunk_options){.stream = self->backup.stream_id});
        self->chunk_first = self->run_first;
    }
    int error = chunk_writer_add(self->chunk, self->run_first, self->run_count, self->run_ts_us,
                                 buf_span(&self->run));
    progress_step(&self->progress, self->run.size != 0 ? self->run_count : 0);
    buf_reset(&self->run);
    self->run_count = 0;
    if (error != 0) {
        return fail_writing(error);
    }
    return chunk_writer_is_full(self->chunk) ? write_chunk(self) : 0;
}

/* Write all records that are collected but not yet in the archive. */
static int write_rest(struct writing *self)
{
    int result = end_run(self);
    return result != 0 ? result : write_chunk(self);
}

/* The records before `end` that were not taken are removed. */
static int take_blanks(struct writing *self, uint64_t end)
{
    int result = self->next < end ? end_run(self) : 0;
    if (self->next < end && self->backup.spec->retention != 0) {
        offset_set_add(&self->blanks, self->next, end - 1);
    }
    while (result == 0 && self->next < end) {
        self->run_first = self->next;
        self->run_count = (uint32_t) min_u64(end - self->next, CHUNK_BLANK_MAX);
        self->backup.removed += self->run_count;
        self->next += self->run_count;
        result = end_run(self);
    }
    return result;
}

static int take_record(struct writing *self, const struct rg_record *record)
{
    int result = 0;
    self->next = record->offset + 1;
    if (record->ts_us != self->run_ts_us || self->run.size >= RUN_BYTES) {
        result = end_run(self);
    }
    if (self->run_count == 0) {
        self->run_first = record->offset;
        self->run_ts_us = record->ts_us;
    }
    pb_append_bytes(&self->run, RECORD_BATCH__RECORDS,
                    span_make(record->raw.data, record->raw.size));
    self->run_count++;
    self->backup.timers += backup_timers_of(&self->backup).size != 0 && !rg_record_is_null(record);
    return result;
}

/* Retention has overtaken the backup, and removed all that it has. So back up the stream as it
 * is now. What was written to a pipe stays there, but does not count. */
static int restart(struct writing *self)
{
    struct backup before = self->backup;
    self->backup = (struct backup){.name = mem_strdup(before.name)};
    int result = describe(self);
    if (result == 0 && !uuid_equal(&before.stream_id, &self->backup.stream_id)) {
        result = ctl_refuse(ERR_STREAM_CHANGED, "the name '%s' belongs to another stream now",
                            before.name);
    }
    backup_release(&before);
    chunk_writer_destroy(&self->chunk);
    buf_reset(&self->run);
    self->run_count = 0;
    self->next = 0;
    self->restarts++;
    if (result == 0 && self->is_file) {
        self->archive.sums.size = self->earlier_sums;
        bool is_empty = ftruncate(self->archive.fd, self->earlier_bytes) == 0 &&
                        lseek(self->archive.fd, 0, SEEK_END) >= 0;
        result = is_empty ? 0 : fail_writing(ERR_IO);
    }
    self->progress.count = self->earlier_records;
    return result;
}

static bool is_emptied(const struct writing *self)
{
    uint64_t first = 0;
    uint64_t next = 0;
    return one_stream_ends(self->ctl, self->backup.name, &first, &next) == 0 && first == next;
}

/* Get the next record. If only removed records follow before `end`, it is empty, and has the offset
 * `end`. Returns 0 or an rg_err. */
static int read_next(const struct ctl *ctl, struct rg_reader *reader, uint64_t end,
                     struct rg_record *ret_record, bool *ret_is_record)
{
    int error = RG_ERR_AGAIN;
    for (uint64_t waited_ms = 0; error == RG_ERR_AGAIN && waited_ms <= ctl->timeout_ms;
         waited_ms += LOOK_MS) {
        if (rg_reader_offset(reader) >= end) {
            *ret_record = (struct rg_record){.offset = end};
            return 0;
        }
        error = rg_reader_next(reader, LOOK_MS, ret_record);
        if (error != 0 && error != RG_ERR_AGAIN && error != RG_ERR_CORRUPT) {
            /* with more time, the reader waits for a server that starts again */
            error = rg_reader_next(reader, (uint32_t) ctl->timeout_ms, ret_record);
        }
    }
    *ret_is_record = true;
    return error;
}

/* The reader begins at `offset`. The records before it are removed, or retention has moved the
 * stream's beginning meanwhile. Returns 0 or an rg_err. */
static int find_beginning(struct writing *self, uint64_t offset)
{
    uint64_t first = offset;
    int error = offset > self->backup.first_offset
                    ? one_stream_ends(self->ctl, self->backup.name, &first, &(uint64_t){0})
                    : 0;
    first = min_u64(first, offset);
    if (error != 0 || first >= self->backup.next_offset) {
        return error != 0 ? error : RG_ERR_OUT_OF_RANGE;
    }
    self->next = self->backup.first_offset = first;
    return 0;
}

/* Take the records up to the end of the backup. Sets *ret_is_overtaken if the next one is gone. */
static int take_records(struct writing *self, bool *ret_is_overtaken)
{
    struct ctl *ctl = self->ctl;
    struct backup *backup = &self->backup;
    /* A key that changes meanwhile loses its old record, so the backup needs the new one. */
    bool follows = backup->spec->table || backup->spec->per_key != 0;
    struct rg_reader *reader = NULL;
    struct rg_record record;
    uint64_t goal = backup->next_offset;
    int result = 0;
    int error =
        one_stream_open(ctl, backup->name, (struct rg_start){.at = RG_START_FIRST}, &reader);
    while (error == 0 && result == 0 &&
           (self->next != 0 ? self->next : backup->first_offset) < backup->next_offset) {
        if (message_is_stopped()) {
            result = ctl_refuse(ERR_IO, "stopped: the backup is not complete");
            break;
        }
        if (self->next >= goal && self->next - backup->first_offset - backup->removed >
                                      FOLLOW_TIMES * self->records + FOLLOW_RECORDS) {
            result = ctl_refuse(ERR_IO,
                                "stream '%s' changes faster than its backup is written: use a "
                                "faster target, or slow its publishers down",
                                backup->name);
            break;
        }
        goal = self->next >= goal ? backup->next_offset : goal;
        bool is_record = false;
        error = read_next(ctl, reader, backup->next_offset, &record, &is_record);
        backup->next_offset = max_u64(backup->next_offset, follows ? rg_reader_end(reader) : 0);
        error = error == 0 && self->next == 0 ? find_beginning(self, record.offset) : error;
        result = error == 0 ? take_blanks(self, min_u64(record.offset, backup->next_offset)) : 0;
        if (error == 0 && result == 0 && is_record && record.offset < backup->next_offset) {
            result = take_record(self, &record);
        }
    }
    *ret_is_overtaken =
        error == RG_ERR_OUT_OF_RANGE || (error == RG_ERR_TIMEOUT && is_emptied(self));
    if (error < 0 && !*ret_is_overtaken) {
        result =
            CTL_FAIL_CALL(ctl, error, "cannot read stream '%s'%s", backup->name,
                          error == RG_ERR_CORRUPT
                              ? "; `adminctl stream export` writes all records that can be read"
                              : "");
    }
    rg_reader_close(&reader);
    return result;
}

static int write_records(struct writing *self)
{
    bool is_overtaken = false;
    int result = take_records(self, &is_overtaken);
    while (result == 0 && is_overtaken && self->restarts < RESTARTS_MAX && !is_emptied(self)) {
        result = restart(self);
        result = result == 0 ? take_records(self, &is_overtaken) : result;
    }
    if (result == 0 && is_overtaken && !is_emptied(self)) {
        return ctl_refuse(ERR_OUT_OF_RANGE,
                          "stream '%s' removes its records before the backup has read them: raise "
                          "its limits, or pause its publishers or consumers",
                          self->backup.name);
    }
    return result != 0 ? result : write_rest(self);
}

static void settle_ends(struct writing *self)
{
    if (self->next != 0) {
        self->backup.next_offset = self->next;
    } else {
        self->backup.first_offset = self->backup.next_offset;
    }
}

/* Let the description say what the archive has, and tell the user if that is less than planned. */
static void settle(struct writing *self)
{
    struct backup *backup = &self->backup;
    uint64_t end = self->next != 0 ? self->next : backup->first_offset;
    bool ends_early = end < backup->next_offset;
    settle_ends(self);
    for (size_t i = 0; i < backup->group_count; i++) {
        if (backup->groups[i].position >= backup->next_offset) {
            backup->groups[i].position = backup->next_offset - 1;
        }
    }
    const char *where = self->prefix[0] != '\0' ? STR_FORMAT(300, "%s: ", backup->name) : "";
    if (self->next == 0 && ends_early) {
        ctl_note("%sall records of the stream were removed before they were read: the backup has "
                 "none",
                 where);
    } else if (ends_early || self->restarts != 0) {
        ctl_note("%sretention or a purge removed records before they were read, so the backup %s. "
                 "It has the offsets %" PRIu64 " to %" PRIu64,
                 where, ends_early ? "ends before the stream's newest records" : "began again",
                 backup->first_offset, backup->next_offset - 1);
    }
}

/* --- the files of one stream --- */

static int write_description(struct writing *self)
{
    LOCAL_BUF(json);
    backup_write(&self->backup, &json);
    if (json.size > ARCHIVE_FILE_BYTES_MAX) {
        return ctl_refuse(ERR_TOO_LARGE,
                          "the groups of stream '%s' have too many dead letters for a backup: "
                          "replay or drop some",
                          self->backup.name);
    }
    const char *name = STR_FORMAT(ARCHIVE_NAME_SIZE, "%s" BACKUP_DESCRIPTION, self->prefix);
    int error = archive_write(&self->archive, name, buf_span(&json));
    return error != 0 ? fail_writing(error) : 0;
}

static int begin_files(struct writing *self, struct span stream, const char *prefix)
{
    backup_release(&self->backup);
    offset_set_release(&self->blanks);
    self->backup.name = mem_text(stream.data, stream.size);
    (void) str_format(self->prefix, sizeof(self->prefix), "%s", prefix);
    self->earlier_bytes = self->is_file ? lseek(self->archive.fd, 0, SEEK_CUR) : 0;
    self->earlier_sums = self->archive.sums.size;
    self->earlier_records = self->progress.count;
    self->next = self->run_ts_us = self->restarts = 0;
    return describe(self);
}

/* --- timers --- */

/* If the table's beginning overtakes the backup, the timers between them have ended. */
static int write_table(struct writing *self)
{
    bool is_overtaken = true;
    int result = runs_read_mark(self->ctl, &self->backup);
    for (unsigned leaps = 0; result == 0 && is_overtaken && !is_emptied(self); leaps++) {
        result = leaps < LEAPS_MAX
                     ? take_records(self, &is_overtaken)
                     : ctl_refuse(ERR_IO, "stream '%s' changes faster than it is read",
                                  self->backup.name);
    }
    if (result != 0) {
        return result;
    }
    result = write_rest(self);
    if (result != 0) {
        return result;
    }
    self->progress.count = self->earlier_records;
    self->timers += self->backup.timers;
    self->tables++;
    settle_ends(self);
    result = write_description(self);
    return result == 0 ? runs_find(self->ctl, &self->backup, &self->runs) : result;
}

/* Write the stream's table. Then describe the stream again, so that it ends after their runs. */
static int write_timers(struct writing *self)
{
    char room[NAME_SIZE_MAX];
    const char *name = STR_FORMAT(NAME_SIZE_MAX + 1, "%s", self->backup.name);
    const char *prefix = STR_FORMAT(ARCHIVE_NAME_SIZE, "%s", self->prefix);
    struct span table = timer_table_name(span_of(name), room);
    const char *table_prefix = STR_FORMAT(ARCHIVE_NAME_SIZE, BACKUP_TIMERS "%s", prefix);
    int result = moved_join_series(
        self->ctl, STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) table.size, table.data));
    if (result != 0) {
        return result;
    }
    result = begin_files(self, table, table_prefix);
    if (result != 0) {
        return result;
    }
    result = write_table(self);
    if (result != 0) {
        return result;
    }
    result = transactions_await(self->ctl, name, self->runs.end);
    return result == 0 ? begin_files(self, span_of(name), prefix) : result;
}

/* The runs that the stream does not take now, and the messages that it has moved, become the last
 * records of its backup. */
static int write_waiting_runs(struct writing *self)
{
    struct rg_record record = {.ts_us = max_u64(self->run_ts_us, self->archive.now_s * 1000000)};
    struct span rest = buf_span(&self->runs.waiting);
    int result = 0;
    for (struct batch_record run; result == 0 && batch_next(&rest, &run) == 1;) {
        record.offset = self->backup.next_offset++;
        record.raw.data = run.raw.data;
        record.raw.size = run.raw.size;
        result = take_record(self, &record);
    }
    buf_reset(&self->runs.waiting);
    return result != 0 ? result : write_rest(self);
}

/* --- the command --- */

/* Write the records that are on their way into or out of the stream: the waiting runs of its
 * timers, and then the messages that it has moved. A restore may omit the chunks of the latter. */
static int write_records_in_transit(struct writing *self)
{
    int result = transactions_await_outputs(self->ctl, &self->backup);
    if (result != 0) {
        return result;
    }
    result = write_waiting_runs(self);
    if (result != 0) {
        return result;
    }
    result = moved_read(self->ctl, &self->backup, &self->blanks, &self->runs.waiting);
    return result != 0 ? result : write_waiting_runs(self);
}

static int write_stream(struct writing *self)
{
    uint64_t series_us = moved_join_relay(self->ctl, &self->backup);
    int result = self->backup.spec->timers ? write_timers(self) : 0;
    if (result != 0) {
        return result;
    }
    result = write_records(self);
    if (result != 0) {
        return result;
    }
    settle(self);
    self->backup.series_us = series_us;
    backup_name_groups(&self->backup, self->groups);
    self->partitions++;
    result = write_records_in_transit(self);
    if (result != 0) {
        return result;
    }
    result = routing_save(self->ctl, &self->backup);
    if (result != 0) {
        return result;
    }
    result = awaits_save(self->ctl, &self->backup);
    return result != 0 ? result : write_description(self);
}

static int write_next_partition(struct writing *self)
{
    const char *name = PARTITION_NAME(self->ctl->partitions->topic, self->partitions);
    int result = moved_join_series(self->ctl, name);
    result =
        result == 0 ? begin_files(self, span_of(name), BACKUP_PREFIX(self->partitions)) : result;
    return result == 0 ? write_stream(self) : result;
}

static void count_records(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    *(uint64_t *) ud += partition != 0 ? item->records : 0;
}

/* The description of partition 0 says how many the archive has, also if the topic grows. */
static int write_topic(struct writing *self)
{
    (void) str_format(self->prefix, sizeof(self->prefix), "%s", BACKUP_PREFIX(0));
    int result = partitions_walk(self->ctl, self->ctl->partitions->topic, PARTITIONS_COUNTED,
                                 count_records, &self->progress.total);
    result = result == 0 ? write_stream(self) : result;
    uint32_t count = result == 0 ? stored_partitions(self->backup.spec) : 0;
    while (result == 0 && self->partitions < count) {
        result = write_next_partition(self);
    }
    return result;
}

static int write_archive(struct writing *self)
{
    int result = self->ctl->partitions->is_whole ? write_topic(self) : write_stream(self);
    if (result == 0 && self->ctl->partitions->wants_whole && !self->ctl->partitions->is_whole &&
        stored_partitions(self->backup.spec) > 1) {
        return ctl_refuse(ERR_DIFFERS,
                          "stream '%s' has got partitions meanwhile: repeat the command",
                          self->backup.name);
    }
    return result == 0 && archive_write_end(&self->archive) != 0 ? fail_writing(ERR_IO) : result;
}

static int show(const struct writing *self, const char *path)
{
    struct output *out = report_object(self->ctl);
    output_text(out, "stream", span_of(self->ctl->arguments[0]));
    output_text(out, "file", span_of(path));
    output_number(out, "records", self->progress.count);
    if (self->ctl->partitions->is_whole) {
        output_number(out, "partitions", self->partitions);
    } else {
        output_number(out, "first_offset", self->backup.first_offset);
        output_number(out, "next_offset", self->backup.next_offset);
    }
    output_number(out, "groups", hash_count(self->groups));
    if (self->tables != 0) {
        output_number(out, "timers", self->timers);
    }
    return report_end(&out);
}

static int write_file(struct writing *self, const char *path)
{
    struct new_file file = {.fd = -1};
    bool is_output = strcmp(path, "-") == 0;
    if (!is_output && new_file_open(&file, path) != 0) {
        int result = ctl_refuse(ERR_IO, "cannot create '%s': %s", path, strerror(errno));
        new_file_release(&file);
        return result;
    }
    if (is_output) {
        new_file_protect_output();
    }
    self->archive.fd = is_output ? STDOUT_FILENO : file.fd;
    self->is_file = !is_output;
    message_catch_stop();
    progress_start(&self->progress, "backed up", self->records, 0);
    int result = write_archive(self);
    (void) progress_stop(&self->progress); /* the time is not shown */
    if (is_output) {
        return result;
    }
    result = result == 0 ? new_file_end(&file) : result;
    new_file_release(&file);
    return result == 0 ? show(self, path) : result;
}

/* Wait for the open transactions of the stream, and write its file. */
static int back_up(struct writing *self, struct ctl *ctl)
{
    int result = transactions_await_chosen(ctl, UINT64_MAX);
    if (result != 0) {
        return result;
    }
    result = moved_join_series(ctl, ctl->arguments[0]);
    if (result != 0) {
        return result;
    }
    result = describe(self);
    if (result != 0) {
        return result;
    }
    if (backup_timers_of(&self->backup).size != 0) {
        return ctl_refuse(ERR_BAD_REQUEST, "timers are backed up with their stream: name '%s'",
                          self->backup.spec->timers_of);
    }
    return write_file(self, ctl->arguments[1]);
}

static int stream_backup(struct ctl *ctl)
{
    struct writing self = {.ctl = ctl, .groups = hash_new()};
    self.backup.name = mem_strdup(ctl->arguments[0]);
    self.archive.now_s = timesource_real_us(timesource_system()) / 1000000;
    int result = back_up(&self, ctl);
    chunk_writer_destroy(&self.chunk);
    archive_writer_release(&self.archive);
    backup_release(&self.backup);
    buf_release(&self.run);
    offset_set_release(&self.blanks);
    buf_release(&self.runs.waiting);
    hash_destroy_all(&self.groups);
    return result;
}

const struct command backup_commands[] = {
    {.usage = "adminctl stream backup NAME FILE.tar",
     .summary = "write a stream with its groups to a file",
     .help =
         "Write a stream to a new file, or with - to standard output: records with offsets, times "
         "and IDs, the configuration, the timers, and the groups with their positions. "
         "`stream restore` makes a stream of it.\n"
         "The backup ends where the stream ended when it began; that of a table "
         "or compacted stream, when it has caught up. It has no removed records. If retention "
         "removes records before they are read, it begins again, and says which offsets it has. It "
         "waits "
         "for open transactions for at most 30 s, or the given timeout, and then fails.\n"
         "All partitions of a Kafka topic go into one file, one after the other.",
     PARTITIONS(.runs_once = true),
     .run = stream_backup},
    {0},
};
