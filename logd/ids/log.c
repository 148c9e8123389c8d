/* ids_log: applies log entries to message IDs, and rebuilds the IDs in memory from chunks and the
 * journal after a restart. Reads records only as far back as the window reaches. */

#include "common/base/bytes.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "logd/chunk/chunks.h"
#include "logd/records/cold.h"
#include "logd/ids/private.h"
#include "logd/ids/cold.h"
#include "logd/ids/import.h"
#include "logd/ids/run.h"
#include "logd/base/core.h"
#include "logd/base/kinds.h"
#include "logd/base/origin.h"

enum { KEY_SIZE = 16, FORGOTTEN_BYTES_MAX = 4096 * IDS_BLOCK_ENTRY_SIZE };

/* --- batches --- */

void ids_replay(struct ids *self, const struct journal_entry *entry, uint64_t from)
{
    if (entry->payload.bytes.size == 0 || batch_is_packed(entry_batch(entry).bytes)) {
        return; /* a blank, or Kafka's records, which have no IDs */
    }
    struct ids_mark *marks = mem_new_array(entry->count, sizeof(*marks));
    uint32_t count =
        ids_marks_read(ids_salt(self), entry_batch(entry).bytes, marks, entry->count, NULL);
    bool hashes_records = ids_hashes_records(self);
    if (count != 0) {
        ids_expire(self, entry->ts_us);
    }
    for (uint32_t i = 0; count != 0 && i < entry->count; i++) {
        uint64_t offset = entry->base + i;
        if (offset >= from && offset >= self->forgotten_below && !ids_key_is_none(&marks[i].key)) {
            uint64_t hash = hashes_records ? marks[i].record : marks[i].payload;
            (void) ids_hot_remove(self->hot, &marks[i].key); /* the ID may be missing */
            ids_hot_put(self->hot, &(struct ids_entry){marks[i].key, hash, offset, entry->ts_us});
        }
    }
    mem_free(marks);
    ids_settle(self);
}

void ids_take_back(struct ids *self, struct span batch, uint32_t count, uint64_t base)
{
    struct ids_mark *marks = mem_new_array(count, sizeof(*marks));
    struct ids_entry entry;
    uint32_t found = ids_marks_read(ids_salt(self), batch, marks, count, NULL);
    for (uint32_t i = 0; found != 0 && i < count; i++) {
        if (!ids_key_is_none(&marks[i].key) && ids_hot_find(self->hot, &marks[i].key, &entry) &&
            entry.offset >= base) {
            /* cannot fail: the ID was just found */
            (void) ids_hot_remove(self->hot, &marks[i].key);
        }
    }
    mem_free(marks);
    ids_account(self);
}

/* --- control entries --- */

static void ids_forget(struct ids *self, struct ids_key key, uint64_t below)
{
    struct ids_entry entry;
    if (ids_hot_find(self->hot, &key, &entry) && entry.offset < below) {
        (void) ids_hot_remove(self->hot, &key); /* cannot fail: the ID was just found */
        self->forgotten++;
    }
    if (ids_cold_forget(self, &key, below)) {
        self->forgotten = self->forgotten != 0 ? self->forgotten : 1;
    }
}

/* Take the next ID that the entry forgets. It counts for records below the row's offset. */
static bool next_forgotten(const struct ids *self, struct entry_ids_view *view,
                           struct ids_entry *ret_row)
{
    struct span id;
    if (!view_next_bytes(&view->forget, &id)) {
        return ids_block_next(&view->forgotten, ret_row);
    }
    *ret_row = (struct ids_entry){.key = ids_key_make(ids_salt(self), id),
                                  .offset = view->has_below ? view->below : UINT64_MAX};
    return true;
}

/* Keep the forgotten IDs for mirrors, until they would have expired there. */
static void note_forgotten(struct ids *self, const struct journal_entry *entry)
{
    struct entry_ids_view view = entry_ids_view(entry->payload.bytes);
    struct buf *rows = &self->forgotten_rows;
    struct ids_entry row;
    while (next_forgotten(self, &view, &row)) {
        row.ts_us = entry->ts_us;
        ids_block_append(rows, &row);
    }
    size_t size = rows->size;
    for (struct span rest = buf_span(rows);
         ids_block_next(&rest, &row) &&
         (size > FORGOTTEN_BYTES_MAX || row.ts_us < ids_window_start(self, entry->ts_us));) {
        size = rest.size;
    }
    buf_consume(rows, rows->size - size);
}

/* Restart the window of an ID. Returns 0 or ERR_BAD_FORMAT. */
static int ids_refresh(struct ids *self, struct span packed, uint64_t ts_us)
{
    struct ids_entry entry = {.ts_us = ts_us};
    struct refreshed_id_view id;
    int error = refreshed_id_view_read(packed, &id);
    entry.payload = id.payload;
    entry.offset = id.offset;
    if (error != 0 || id.key.size != KEY_SIZE || entry.offset == 0) {
        return ERR_BAD_FORMAT;
    }
    entry.key = (struct ids_key){bytes_get_u64(id.key.data), bytes_get_u64(id.key.data + 8)};
    struct ids_entry known;
    if (ids_hot_find(self->hot, &entry.key, &known) && known.offset > entry.offset) {
        return 0; /* the ID had expired, and a later record has used it again */
    }
    if (entry.offset >= self->forgotten_below) {
        (void) ids_hot_remove(self->hot, &entry.key); /* the ID may have expired */
        ids_hot_put(self->hot, &entry);
    }
    return 0;
}

static int ids_change(struct ids *self, const struct journal_entry *entry)
{
    struct entry_ids_view view;
    int error =
        view_read_strictly(&entry_ids_view_type, VIEW_STRICT_MESSAGES, entry->payload.bytes, &view);
    uint64_t below = view.has_below ? view.below : UINT64_MAX;
    if (error != 0) {
        return ERR_BAD_FORMAT;
    }
    uint64_t before = ids_count(self);
    self->forgotten = 0;
    if (view.all) {
        ids_forget_below(self, below);
        self->forgotten = before - ids_count(self);
    }
    for (struct ids_entry row; next_forgotten(self, &view, &row);) {
        ids_forget(self, row.key, row.offset);
    }
    if (view.has_rows) {
        ids_import_rows(self, view.rows);
    }
    for (struct span id; error == 0 && view_next_bytes(&view.refreshed, &id);) {
        error = ids_refresh(self, id, entry->ts_us);
    }
    ids_account(self);
    return error;
}

void ids_append_numbers(struct ids *self, struct buf *meta)
{
    struct ids_entry oldest;
    VIEW_WRITE(meta, dedup_ok, WITH(ids, ids_count(self)), WITH(hot, ids_hot_count(self->hot)),
               WITH(cold, ids_count(self) - ids_hot_count(self->hot)),
               WITH(memory_bytes, ids_memory(self)));
    if (ids_oldest(self, &oldest)) {
        pb_append_fixed64(meta, DEDUP_OK__OLDEST_US, oldest.ts_us);
    }
    pb_append_varint(meta, DEDUP_OK__SHRUNK, self->shrunk);
}

int ids_apply(struct ids *self, const struct journal_entry *entry, struct buf *reply)
{
    note_forgotten(self, entry);
    int error = ids_change(self, entry);
    struct entry_ids_view view = entry_ids_view(entry->payload.bytes);
    if (view.all || view.forget.count != 0) {
        ids_append_numbers(self, reply);
        pb_append_varint(reply, DEDUP_OK__FORGOTTEN, self->forgotten);
    }
    return error;
}

void ids_apply_cold(struct ids *self, const struct journal_entry *entry)
{
    struct entry_ids_view view = entry_ids_view(entry->payload.bytes); /* it was applied before */
    note_forgotten(self, entry);
    for (struct ids_entry row; next_forgotten(self, &view, &row);) {
        (void) ids_cold_forget(self, &row.key, row.offset); /* the ID may be missing */
    }
}

/* --- after a restart --- */

uint64_t ids_from(struct ids *self)
{
    struct ids_entry entry;
    uint64_t next = *self->of.next_offset;
    if (!ids_hot_first(self->hot, &entry)) {
        return next;
    }
    return entry.offset < next ? entry.offset : next;
}

void ids_load(struct ids *self, uint64_t from, uint64_t forgotten_below, struct span forgotten_rows)
{
    buf_set(&self->forgotten_rows, forgotten_rows);
    self->load_from = from;
    self->forgotten_below = forgotten_below;
}

void ids_unload(struct ids *self)
{
    self->load_from = ids_from(self);
    ids_spill_cancel(self);
    ids_hot_clear(self->hot);
    self->keep_target = 0;
    self->settled_end = ids_hot_end(self->hot);
    ids_account(self);
}

struct ids_walk {
    struct ids *ids;
    uint64_t from;
    int error;
};

static int ids_walk_visit(void *ud, const struct journal_entry *entry, uint64_t position,
                          uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct ids_walk *self = ud;
    if (entry->type != JOURNAL_ENTRY) {
        return 0;
    }
    if (entry_has_records(entry) && entry->base + entry->count > self->from) {
        ids_replay(self->ids, entry, self->from);
    } else if (entry->kind == LOG_KIND_IDS) { /* applying an entry twice changes nothing */
        self->error = ids_change(self->ids, entry);
    }
    return self->error;
}

/* Find the first extent whose records may not be expired yet. */
static size_t ids_walk_begin(const struct ids *self, uint64_t from)
{
    const struct extents *extents = self->of.extents;
    uint64_t start_us = ids_window_start(self, *self->of.last_ts_us);
    const struct extent *first = extents_find_offset(extents, from);
    size_t i = first != NULL ? (size_t) (first - extents->items) : extents->count;
    if (self->has_salt) { /* a mirror's IDs may follow the records before, whatever their times */
        while (i > 0 && extents->items[--i].records == 0) {
        }
        return i;
    }
    while (i < extents->count && extents->items[i].last_ts_us <= start_us) {
        i++;
    }
    return i;
}

/* Read the records from offset `from` on that only chunks have. The database has their IDs, unless
 * it was lost. Then IDs that were forgotten one by one are remembered again. */
static int ids_recover_chunks(struct ids *self, uint64_t from)
{
    const struct chunks *chunks = self->pool->logd->chunks;
    const struct extent *extent = extents_find_offset(self->of.extents, from);
    uint64_t end = extent != NULL ? extent->base : *self->of.next_offset;
    uint64_t young =
        chunks_find_time(chunks, self->of.id, ids_window_start(self, *self->of.last_ts_us) + 1);
    const struct chunk_place *place;
    int error = 0;
    LOCAL_BUF(content);
    from = young > from ? young : from;
    while (young != 0 && error == 0 && from < end &&
           (place = chunks_find(chunks, self->of.id, from)) != NULL) {
        struct chunk_block block = {0};
        struct chunk_records records;
        struct chunk_batch batch;
        from = place->first > from ? place->first : from;
        error = chunks_read_stored(chunks, place, from, &block, &content, &records);
        while (error == 0 && chunk_batch_next(&records, &batch) == 1) {
            struct journal_entry entry = {.type = JOURNAL_ENTRY,
                                          .kind = LOG_KIND_BATCH,
                                          .base = batch.base,
                                          .count = batch.count,
                                          .ts_us = batch.ts_us,
                                          .payload = {NULL, batch.batch}};
            ids_replay(self, &entry, from);
        }
        from = block.records != 0 ? block.first + block.records : place->last + 1;
        if (error == ERR_AGAIN) { /* evicted: as for removed records, only the database has them */
            error = 0;
        } else if (error != 0 && error != ERR_NO_MEMORY) {
            log_error("records of a stream are damaged",
                      "log_group=%" PRIu64 " last=%" PRIu64
                      " action=\"their message ids are not known any more\"",
                      self->of.log_group, from - 1);
            error = 0;
        }
        error = error == 0 ? ids_cold_relieve(self->pool) : error;
    }
    return error;
}

int ids_recover(struct ids *self)
{
    const struct extents *extents = self->of.extents;
    struct ids_walk walk = {.ids = self, .from = self->load_from};
    walk.from = max_u64(walk.from, self->cold_upto);
    walk.from = max_u64(walk.from, self->forgotten_below);
    int chunks_error = ids_recover_chunks(self, walk.from);
    if (chunks_error != 0) {
        log_error("message ids cannot be read from chunks",
                  "log_group=%" PRIu64 " error=%s action=\"not started\"", self->of.log_group,
                  err_name(chunks_error));
        return chunks_error;
    }
    for (size_t i = ids_walk_begin(self, walk.from); i < extents->count; i++) {
        bool damaged = false;
        int error = cold_walk(self->pool->logd->journal, &extents->items[i], ids_walk_visit, &walk,
                              &damaged);
        error = error == 0 ? walk.error : error;
        error = error == 0 ? ids_cold_relieve(self->pool) : error;
        if (error != 0) {
            log_error("message ids cannot be read from the journal",
                      "log_group=%" PRIu64 " position=%" PRIx64 " error=%s action=\"not started\"",
                      self->of.log_group, extents->items[i].position, err_name(error));
            return error;
        }
        if (damaged) {
            log_error("records of a stream's log are damaged",
                      "log_group=%" PRIu64 " first_index=%" PRIu64 " last_index=%" PRIu64
                      " action=\"their message ids are not known any more\"",
                      self->of.log_group, extents->items[i].first_index,
                      extents->items[i].last_index);
        }
    }
    return 0;
}
