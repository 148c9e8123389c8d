/* ids_import: see the header. Applying an entry twice must change nothing. Must never take an ID
 * beyond the stream's end: a publish would wait for its record. */
#include "logd/ids/import.h"

#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "logd/base/core.h"
#include "logd/ids/cold.h"
#include "logd/ids/run.h"

void ids_import_salt(struct ids *self, struct span cursor, bool is_live)
{
    struct uuid before = *ids_salt(self);
    self->has_salt = uuid_from_bytes(ids_cursor_view(cursor).salt, &self->salt) == 0;
    if (uuid_equal(&before, ids_salt(self))) {
        return;
    }
    buf_release(&self->forgotten_rows);
    if (is_live) {
        ids_cold_drop_all(self);
        ids_unload(self);
    }
}

static bool is_new(struct ids *self, const struct ids_entry *entry)
{
    struct ids_entry known;
    return entry->ts_us > self->start_us && entry->offset >= self->forgotten_below &&
           (ids_find(self, &entry->key, &known) != 1 || known.offset < entry->offset ||
            (known.offset == entry->offset && known.ts_us < entry->ts_us));
}

int ids_import_prepare(struct ids *self, struct span copied, struct buf *entry)
{
    struct copied_ids_view view = copied_ids_view(copied);
    uint64_t end = *self->of.next_offset;
    struct ids_entry row;
    struct ids_entry known;
    LOCAL_BUF(rows);
    LOCAL_BUF(forgotten);
    for (uint64_t ts_us = 0; ids_block_next(&view.rows, &row); ts_us = row.ts_us) {
        if (ids_key_is_none(&row.key) || row.offset == 0 || row.offset >= end ||
            row.ts_us < ts_us) {
            return ERR_BAD_REQUEST;
        }
        if (is_new(self, &row)) {
            ids_block_append(&rows, &row);
        }
    }
    while (ids_block_next(&view.forgotten, &row)) {
        if (ids_key_is_none(&row.key) || row.offset > end) {
            return ERR_BAD_REQUEST;
        }
        if (ids_find(self, &row.key, &known) == 1 && known.offset < row.offset) {
            ids_block_append(&forgotten, &row);
        }
    }
    if (view.rows.size != 0 || view.forgotten.size != 0 || view.forgotten_below > end ||
        ids_cursor_view(view.cursor).salt.size != sizeof(struct uuid)) {
        return ERR_BAD_REQUEST;
    }
    VIEW_WRITE(entry, entry_ids, .rows = buf_span(&rows), .forgotten = buf_span(&forgotten));
    if (view.forgotten_below > self->forgotten_below) {
        VIEW_WRITE(entry, entry_ids, .all = true, .below = view.forgotten_below);
    }
    return 0;
}

/* Recovery meets entries again. IDs enter the database in order, so one read is enough to tell. */
static bool are_in_database(struct ids *self, struct span rows)
{
    struct ids_entry row = {0};
    struct ids_entry known;
    while (ids_block_next(&rows, &row)) {
        if (!ids_cold_may_have(self, &row.key)) {
            return false;
        }
    }
    return ids_cold_find(self, &row.key, &known) == 1 && known.offset == row.offset &&
           known.ts_us == row.ts_us;
}

void ids_import_rows(struct ids *self, struct span rows)
{
    struct ids_entry row = {0};
    if (are_in_database(self, rows)) {
        return;
    }
    while (ids_block_next(&rows, &row)) {
        if (is_new(self, &row)) {
            (void) ids_hot_remove(self->hot, &row.key); /* the ID may be missing */
            ids_hot_put(self->hot, &row);
        }
    }
    /* A copy may get no records for days. Those that follow must keep their times. */
    uint64_t ts_us = *self->of.ts_us;
    ids_expire(self, max_u64(self->now_us, row.ts_us));
    *self->of.ts_us = ts_us;
    ids_settle(self);
}
