/* restoring: see the header. Must never write to a stream that another backup has begun. */
#include "adminctl/backup/restoring.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/chunk/chunk.h"
#include "common/wire/scan.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/backup/routing.h"
#include "adminctl/base/request.h"

/* --- reading --- */

static int open_chunk(struct restoring *self, const struct archive_file *file, struct chunk *chunk)
{
    int error = archive_read(&self->from->archive, file, &self->from->file);
    error = error == 0 ? chunk_open(chunk, buf_span(&self->from->file), NULL) : error;
    return error == 0 ? 0
                      : ctl_refuse(ERR_BAD_FORMAT, "cannot read %s in '%s': %s", file->name,
                                   self->from->path, err_text(error));
}

static int refuse_block(const struct restoring *self, const struct chunk_block *block)
{
    return ctl_refuse(ERR_BAD_FORMAT, "'%s' has damaged records at offset %" PRIu64,
                      self->from->path, block->first);
}

static int read_block(struct restoring *self, const struct chunk *chunk,
                      const struct chunk_block *block, struct chunk_records *ret_records)
{
    int error = ERR_BAD_FORMAT;
    if ((uint64_t) block->position + block->bytes <= self->from->file.size) {
        error = chunk_read(chunk, block,
                           span_make(self->from->file.data + block->position, block->bytes),
                           &self->from->content, ret_records);
    }
    return error == 0 ? 0 : refuse_block(self, block);
}

/* The first offset of a chunk file, from its name; 0: it is no chunk. */
static uint64_t chunk_offset(const struct restoring *self, const struct archive_file *file)
{
    const char *name = file->name + self->prefix_size;
    size_t digits = strcspn(name, ".");
    uint64_t offset = 0;
    return strcmp(name + digits, BACKUP_CHUNK_END) == 0 &&
                   str_to_u64(span_make(name, digits), &offset) == 0
               ? offset
               : 0;
}

/* The chunk file with this offset, or NULL. */
static const struct archive_file *find_file(const struct restoring *self, uint64_t offset)
{
    const struct archive_file *found = NULL;
    for (size_t i = 0; i < self->file_count; i++) {
        uint64_t first = chunk_offset(self, &self->files[i]);
        found = first != 0 && first <= offset ? &self->files[i] : found;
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
        result = ctl_refuse(ERR_BAD_FORMAT, "'%s' has no record with offset %" PRIu64,
                            self->from->path, offset);
    }
    return result;
}

/* Send the records from the next offset to the end of their chunk. */
static int send_chunk(struct restoring *self)
{
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    struct refill refill = {
        .ctl = self->from->ctl, .name = self->stream, .id = &self->stream_id, .next = self->next};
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
        progress_step(&self->from->progress, refill.added);
        result = found < 0 ? refuse_block(self, &block) : result;
    }
    chunk_close(&chunk);
    refill.result = result;
    result = refill_end(&refill);
    self->next = refill.next;
    return result;
}

int restoring_send(struct restoring *self)
{
    int result = 0;
    if (self->next == self->backup.next_offset) {
        /* only say where the stream continues */
        return rebuild_send(self->from->ctl, self->stream, &self->stream_id, (struct span){0},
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

int restoring_find_times(struct restoring *self, uint64_t *oldest_us, uint64_t *newest_us)
{
    uint64_t first_us = 0;
    uint64_t last_us = 0;
    if (self->next + self->backup.removed >= self->backup.next_offset) {
        return 0;
    }
    int result = find_time(self, self->next, false, &first_us);
    result = result == 0 ? find_time(self, self->backup.next_offset - 1, true, &last_us) : result;
    *oldest_us = min_u64(*oldest_us, first_us);
    *newest_us = max_u64(*newest_us, last_us);
    return result;
}

/* The stream exists. Continue if it is an unfinished restore of the same records. */
static int continue_stream(struct restoring *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    uint64_t ts_us = 0;
    const char *what = STR_FORMAT(320, "restore stream '%.255s'", self->stream);
    int result = ask_describe(self->from->ctl, self->stream, NULL, what, &answer);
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
            result = ctl_refuse(
                ERR_DIFFERS, "another backup is being restored to stream '%s'. To begin again: %s",
                self->stream,
                HINT("adminctl stream delete %s --now --yes %s", self->stream, self->stream));
        }
    }
    if (result == 0 && info->spec != NULL &&
        info->spec->max_age_ms != self->backup.spec->max_age_ms) {
        result = ctl_refuse(ERR_DIFFERS,
                            "the restore of stream '%s' began with another max_age. To continue, "
                            "add --max-age %" PRIu64 "ms. Otherwise delete the stream first",
                            self->stream, info->spec->max_age_ms);
    }
    (void) uuid_from_bytes(bytes_of(info->stream_id), &self->stream_id); /* the server sends it */
    return result;
}

int restoring_create(struct restoring *self)
{
    bool is_new = false;
    if (strcmp(self->stream, self->backup.name) != 0) { /* a copy has its source's name */
        MEM_FREE(self->backup.spec->copy_of);
        routing_rename(self->from->ctl, &self->backup, self->stream);
        for (size_t i = 0; i < self->backup.group_count; i++) {
            self->backup.groups[i].spec->has_copied = false;
        }
    }
    int result = rebuild_create(self->from->ctl, self->stream, &self->backup, NULL,
                                &self->stream_id, &is_new);
    return result == 0 && !is_new ? continue_stream(self) : result;
}

uint64_t restoring_left(const struct restoring *self)
{
    const struct backup *backup = &self->backup;
    return backup->next_offset - max_u64(self->next, backup->first_offset + backup->removed);
}

int restoring_add_groups(struct restoring *self)
{
    int result = routing_restore(self->from->ctl, &self->backup);
    for (size_t i = 0; result == 0 && i < self->backup.group_count; i++) {
        result = rebuild_group(self->from->ctl, self->stream, &self->backup,
                               &self->backup.groups[i], NULL);
    }
    return result;
}

/* --- its files --- */

int restoring_read(struct restoring *self, const char *prefix, struct buf *problem)
{
    size_t count = 0;
    const char *name = STR_FORMAT(ARCHIVE_NAME_SIZE, "%s" BACKUP_DESCRIPTION, prefix);
    const struct archive_file *description = archive_find(&self->from->archive, name, &count);
    if (count == 0 || strcmp(description->name, name) != 0) {
        return ERR_NOT_FOUND;
    }
    self->files = archive_find(&self->from->archive, prefix, &self->file_count);
    self->prefix_size = strlen(prefix);
    int error = archive_read(&self->from->archive, description, &self->from->content);
    error = error == 0 ? backup_read(&self->from->content, &self->backup, problem) : error;
    for (size_t i = 0; error == 0 && self->next == 0 && i < self->file_count; i++) {
        uint64_t first = chunk_offset(self, &self->files[i]);
        self->next = first >= self->backup.first_offset ? first : 0;
    }
    if (self->next == 0) {
        self->next = self->backup.next_offset; /* there are no records */
    }
    return error;
}

void restoring_release(struct restoring *self)
{
    mem_free(self->stream);
    backup_release(&self->backup);
}
