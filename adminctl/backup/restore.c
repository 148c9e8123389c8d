/* stream restore: makes a new stream from a backup. The stream is closed to everybody until it is
 * complete. The server says after each piece where to continue. So nothing is stored twice, and an
 * interrupted restore continues when the command is repeated. */
#include <inttypes.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/chunk/chunk.h"
#include "common/wire/scan.h"

#include "adminctl/backup/archive.h"
#include "adminctl/backup/manifest.h"
#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/base/command.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

struct restoring {
    struct ctl *ctl;
    char *stream; /* name of the new stream; owned */
    const char *path;
    struct archive archive;
    struct backup backup;
    struct uuid stream_id; /* of the new stream */
    uint64_t next;         /* the server has everything below this offset */
    struct buf file;       /* a chunk file */
    struct buf content;    /* a block of it */
    struct progress progress;
    uint64_t max_age_ms; /* --max-age; UINT64_MAX: not given */
};

/* --- reading --- */

static int open_chunk(struct restoring *self, const struct archive_file *file, struct chunk *chunk)
{
    int error = archive_read(&self->archive, file, &self->file);
    error = error == 0 ? chunk_open(chunk, buf_span(&self->file), NULL) : error;
    return error == 0 ? 0
                      : ctl_refuse(ERR_BAD_FORMAT, "cannot read %s in '%s': %s", file->name,
                                   self->path, err_text(error));
}

static int refuse_block(const struct restoring *self, const struct chunk_block *block)
{
    return ctl_refuse(ERR_BAD_FORMAT, "'%s' has damaged records at offset %" PRIu64, self->path,
                      block->first);
}

static int read_block(struct restoring *self, const struct chunk *chunk,
                      const struct chunk_block *block, struct chunk_records *ret_records)
{
    int error = ERR_BAD_FORMAT;
    if ((uint64_t) block->position + block->bytes <= self->file.size) {
        error = chunk_read(chunk, block, span_make(self->file.data + block->position, block->bytes),
                           &self->content, ret_records);
    }
    return error == 0 ? 0 : refuse_block(self, block);
}

/* The first offset of a chunk file, from its name; 0: it is no chunk. */
static uint64_t chunk_offset(const struct archive_file *file)
{
    size_t digits = strcspn(file->name, ".");
    uint64_t offset = 0;
    return strcmp(file->name + digits, BACKUP_CHUNK_END) == 0 &&
                   str_to_u64(span_make(file->name, digits), &offset) == 0
               ? offset
               : 0;
}

/* The chunk file with this offset, or NULL. */
static const struct archive_file *find_file(const struct restoring *self, uint64_t offset)
{
    const struct archive_file *found = NULL;
    for (size_t i = 0; i < self->archive.count; i++) {
        uint64_t first = chunk_offset(&self->archive.files[i]);
        found = first != 0 && first <= offset ? &self->archive.files[i] : found;
    }
    return found;
}

/* Open the chunk that has this offset, and find its block. Close the chunk in any case. */
static int find_block(struct restoring *self, uint64_t offset, struct chunk *chunk,
                      struct chunk_block *ret_block)
{
    const struct archive_file *file = find_file(self, offset);
    int result = file != NULL ? open_chunk(self, file, chunk) : 0;
    if (result == 0 && (file == NULL || !chunk_find_offset(chunk, offset, ret_block) ||
                        ret_block->first > offset)) {
        result = ctl_refuse(ERR_BAD_FORMAT, "'%s' has no record with offset %" PRIu64, self->path,
                            offset);
    }
    return result;
}

/* Send the records from the next offset to the end of their chunk. */
static int send_chunk(struct restoring *self)
{
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    struct refill refill = {
        .ctl = self->ctl, .name = self->stream, .id = &self->stream_id, .next = self->next};
    int result = find_block(self, self->next, &chunk, &block);
    for (bool more = true; result == 0 && more; more = chunk_block_next(&chunk, &block)) {
        struct chunk_records records;
        struct chunk_batch batch;
        int found = 0;
        result = read_block(self, &chunk, &block, &records);
        refill.added = 0;
        while (result == 0 && (found = chunk_batch_next(&records, &batch)) == 1) {
            result = refill_add(&refill, &batch) ? 0 : refill.result;
        }
        progress_step(&self->progress, refill.added);
        result = found < 0 ? refuse_block(self, &block) : result;
    }
    chunk_close(&chunk);
    refill.result = result;
    result = refill_end(&refill);
    self->next = refill.next;
    return result;
}

static int send_records(struct restoring *self)
{
    int result = 0;
    if (self->next == self->backup.next_offset) {
        /* only say where the stream continues */
        return rebuild_send(self->ctl, self->stream, &self->stream_id, (struct span){0},
                            &self->next);
    }
    while (result == 0 && self->next < self->backup.next_offset) {
        result = send_chunk(self);
    }
    return result;
}

/* --- the stream --- */

/* Find the time of a record in the backup. If it is removed, take the next kept record, or with
 * `goes_back` the one before it. The time is 0 if there is none. */
static int find_time(struct restoring *self, uint64_t offset, bool goes_back, uint64_t *ret_ts_us)
{
    int result = 0;
    *ret_ts_us = 0;
    while (result == 0 && *ret_ts_us == 0 && offset >= self->next &&
           offset < self->backup.next_offset) {
        struct chunk chunk = {0};
        struct chunk_block block = {0};
        struct chunk_records records;
        struct chunk_batch batch;
        result = find_block(self, offset, &chunk, &block);
        result = result == 0 ? read_block(self, &chunk, &block, &records) : result;
        while (result == 0 && chunk_batch_next(&records, &batch) == 1 &&
               (batch.base <= offset || (!goes_back && *ret_ts_us == 0))) {
            *ret_ts_us = batch.batch.size != 0 ? batch.ts_us : goes_back ? *ret_ts_us : 0;
        }
        offset = goes_back ? block.first - 1 : block.first + block.records;
        chunk_close(&chunk);
    }
    return result;
}

/* Records keep their times, so max_age may remove them as soon as the stream is opened. If that
 * would leave none, drop the limit. Otherwise warn. */
static int choose_max_age(struct restoring *self)
{
    Railgun__StreamSpec *spec = self->backup.spec;
    uint64_t times_us[2] = {0}; /* of the oldest and the newest record */
    char limit[32];
    if (self->max_age_ms != UINT64_MAX) {
        spec->has_max_age_ms = true;
        spec->max_age_ms = self->max_age_ms;
    }
    if (spec->max_age_ms == 0 || self->next + self->backup.removed >= self->backup.next_offset) {
        return 0;
    }
    int result = find_time(self, self->next, false, &times_us[0]);
    result =
        result == 0 ? find_time(self, self->backup.next_offset - 1, true, &times_us[1]) : result;
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    uint64_t kept_ms = now_ms > spec->max_age_ms ? now_ms - spec->max_age_ms : 0;
    (void) output_duration(spec->max_age_ms, limit); /* returns `limit` */
    if (result == 0 && times_us[1] / 1000 <= kept_ms && self->max_age_ms == UINT64_MAX) {
        ctl_note("warning: all records of the backup are older than its max_age (%s). So that they "
                 "do not expire at once, the stream gets no max_age. To set it again: adminctl "
                 "stream set %s max_age_ms=%" PRIu64 " --allow-data-loss",
                 limit, self->stream, spec->max_age_ms);
        spec->max_age_ms = 0;
    } else if (result == 0 && times_us[0] / 1000 <= kept_ms) {
        ctl_note("warning: the records before %s are older than max_age (%s), and expire at once. "
                 "To keep them, restore with --max-age 0",
                 TIME_TEXT(kept_ms * 1000), limit);
    }
    return result;
}

/* The stream exists. Continue if it is an unfinished restore of the same records. */
static int continue_stream(struct restoring *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    uint64_t ts_us = 0;
    const char *what = STR_FORMAT(320, "restore stream '%.255s'", self->stream);
    int result = ask_describe(self->ctl, self->stream, NULL, what, &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    bool is_same = info->spec != NULL && info->spec->restoring;
    if (!is_same) {
        result =
            ctl_refuse(ERR_DIFFERS, "stream '%s' exists. To restore under another name: --as NAME",
                       self->stream);
    } else if (info->next_offset > 1) {
        is_same = info->first_offset == self->next && info->next_offset <= self->backup.next_offset;
        if (is_same && info->records > 0) {
            result = find_time(self, info->next_offset - 1, true, &ts_us);
            is_same = ts_us == info->last_ts_us;
        }
        self->next = info->next_offset;
        if (result == 0 && !is_same) {
            result = ctl_refuse(ERR_DIFFERS,
                                "another backup is being restored to stream '%s'. To begin again: "
                                "adminctl stream delete %s --now --yes %s",
                                self->stream, self->stream, self->stream);
        }
    }
    if (result == 0 && info->spec != NULL &&
        info->spec->max_age_ms != self->backup.spec->max_age_ms) {
        ctl_note("warning: the stream keeps the max_age that it got when the restore began. For "
                 "another one, delete the stream and restore it again");
    }
    (void) uuid_from_bytes(bytes_of(info->stream_id), &self->stream_id); /* the server sends it */
    return result;
}

/* Create the stream, or continue. */
static int create_stream(struct restoring *self)
{
    bool is_new = false;
    if (strcmp(self->stream, self->backup.name) != 0) { /* a copy has its source's name */
        MEM_FREE(self->backup.spec->copy_of);
        for (size_t i = 0; i < self->backup.group_count; i++) {
            self->backup.groups[i].spec->has_copied = false;
        }
    }
    int result =
        rebuild_create(self->ctl, self->stream, &self->backup, NULL, &self->stream_id, &is_new);
    return result == 0 && !is_new ? continue_stream(self) : result;
}

/* --- the command --- */

/* Check the whole file, and read what it says about the stream. */
static int read_backup(struct restoring *self)
{
    LOCAL_BUF(problem);
    int error = archive_open(self->path, &self->archive, &problem);
    const struct archive_file *description = NULL;
    self->next = 0;
    for (size_t i = 0; error == 0 && i < self->archive.count; i++) {
        const struct archive_file *file = &self->archive.files[i];
        description = strcmp(file->name, BACKUP_DESCRIPTION) == 0 ? file : description;
    }
    if (error == 0 && description == NULL) {
        buf_append_text(&problem, "it has no " BACKUP_DESCRIPTION ": it is no backup of a stream");
        error = ERR_BAD_FORMAT;
    } else if (error == 0) {
        error = archive_read(&self->archive, description, &self->content);
        error = error == 0 ? backup_read(&self->content, &self->backup, &problem) : error;
    }
    for (size_t i = 0; error == 0 && self->next == 0 && i < self->archive.count; i++) {
        uint64_t first = chunk_offset(&self->archive.files[i]);
        self->next = first >= self->backup.first_offset ? first : 0;
    }
    if (error != 0) {
        error = ctl_refuse(error, "cannot restore from '%s': %s", self->path,
                           problem.size > 0 ? buf_text(&problem) : err_text(error));
    } else if (self->next == 0) {
        self->next = self->backup.next_offset; /* there are no records */
    }
    return error;
}

static int show(const struct restoring *self)
{
    struct output *out = report_object(self->ctl);
    output_text(out, "stream", span_of(self->stream));
    output_number(out, "records", self->progress.count);
    output_number(out, "next_offset", self->next);
    output_number(out, "groups", self->backup.group_count);
    return report_end(&out);
}

static int restore_run(struct restoring *self)
{
    int result = rebuild_check(self->ctl, self->stream);
    result = result == 0 ? choose_max_age(self) : result;
    result = result == 0 ? create_stream(self) : result;
    if (result != 0) {
        return result;
    }
    message_catch_stop();
    const struct backup *backup = &self->backup;
    progress_start(
        &self->progress, "restored",
        backup->next_offset - max_u64(self->next, backup->first_offset + backup->removed), 0);
    result = send_records(self);
    (void) progress_stop(&self->progress); /* the time is not shown */
    for (size_t i = 0; result == 0 && i < self->backup.group_count; i++) {
        result = rebuild_group(self->ctl, self->stream, &self->backup.groups[i], NULL);
    }
    result = result == 0 ? rebuild_open(self->ctl, self->stream, backup) : result;
    return result == 0 ? show(self) : result;
}

static const char *given_name;
static uint64_t given_max_age_ms = UINT64_MAX;
static const struct option_spec stream_restore_specs[] = {
    {"as", 0, OPTION_TEXT, &given_name, "NAME",
     "name of the new stream; default: as in the backup"},
    {"max-age", 0, OPTION_DURATION, &given_max_age_ms, "TIME",
     "max_age of the new stream, 0: none; default: as in the backup, but none if all records "
     "would expire at once"},
};

static int stream_restore(struct ctl *ctl)
{
    struct restoring self = {.ctl = ctl, .path = ctl->arguments[0], .max_age_ms = given_max_age_ms};
    int result = read_backup(&self);
    if (result == 0) {
        self.stream = mem_strdup(given_name != NULL ? given_name : self.backup.name);
        result = ctl_connect(ctl);
        result = result == 0 ? restore_run(&self) : result;
        archive_close(&self.archive);
    }
    mem_free(self.stream);
    backup_release(&self.backup);
    buf_release(&self.file);
    buf_release(&self.content);
    return result;
}

const struct command backup_restore_commands[] = {
    {.usage = "adminctl stream restore FILE.tar [--as NAME] [--max-age TIME]",
     .summary = "make a stream from such a file",
     .help = "Make a new stream from a file of `stream backup`, or with - from standard input. It "
             "has the same offsets, times, IDs, configuration, groups and positions. The file is "
             "checked first.\nNobody else can use the stream until it is complete. If the command "
             "is interrupted, repeat it: it continues.",
     OPTIONS(stream_restore_specs),
     .run = stream_restore},
    {0},
};
