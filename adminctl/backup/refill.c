/* refill: see the header. Owns the piece until the server has all of it. */
#include "adminctl/backup/refill.h"

#include <poll.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/packed/packed.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/base/ctl.h"

enum {
    /* When a piece has this much, it is sent. The server's limits are 4 MiB and 65,536 records. */
    PIECE_BYTES = 1 << 20,
    PIECE_RECORDS = 32768,
    PIECE_BATCHES = 8192,
    PAUSE_MS = 50,
    PAUSES_MAX = 1200,
};

/* Append the fields of a Restore with the part of the piece that the server lacks. `skips` gets the
 * number of blank offsets before each record, and `times` a mark wherever the time changes. */
static void put_rest(const struct refill *self, struct buf *request)
{
    const struct chunk_batch *batches = (const void *) self->batches.data;
    LOCAL_BUF(records);
    uint32_t count = 0;
    uint32_t skips = 0; /* how many entries of Restore.skips are written */
    uint64_t blank = 0;
    uint64_t ts_us = 0;
    size_t total = self->batches.size / sizeof(*batches);
    for (size_t i = 0, at = 0; i < total; at += batches[i++].batch.size) {
        struct chunk_batch batch = batches[i];
        batch.batch.data = batch.batch.size != 0 ? self->records.data + at : NULL;
        (void) chunk_batch_cut(&batch, self->next, UINT64_MAX); /* refill_add has checked it */
        blank += batch.batch.size == 0 ? batch.count : 0;
        if (blank != 0 && (batch.batch.size != 0 || i + 1 == total)) {
            for (; skips <= count; skips++) {
                pb_append_varint(request, RESTORE__SKIPS, skips == count ? blank : 0);
            }
            blank = 0;
        }
        if (batch.batch.size != 0 && (count == 0 || batch.ts_us != ts_us)) {
            ts_us = batch.ts_us;
            VIEW_WRITE(request, restore,
                       WITH_MESSAGE(times, time_mark, WITH(after, count), WITH(ts_us, ts_us)));
        }
        buf_append(&records, batch.batch);
        count += batch.batch.size != 0 ? batch.count : 0;
    }
    pb_append_bytes(request, RESTORE__BATCH, buf_span(&records));
}

/* Send the piece until the server has all of it, and empty the piece. The server may take only the
 * first records of a request, or none while an earlier request is in flight. */
static void send_piece(struct refill *self)
{
    for (unsigned pauses = 0; self->result == 0 && self->next < self->end;) {
        LOCAL_BUF(request);
        uint64_t before = self->next;
        put_rest(self, &request);
        self->result =
            rebuild_send(self->ctl, self->name, self->id, buf_span(&request), &self->next);
        if (self->result == 0 && (self->next < before || pauses == PAUSES_MAX)) {
            self->result =
                ctl_refuse(ERR_IO, "stream '%s' takes no records: repeat the command", self->name);
        } else if (self->result == 0 && self->next == before) {
            (void) poll(NULL, 0, PAUSE_MS); /* a shorter pause does no harm */
            pauses++;
        }
    }
    buf_reset(&self->batches);
    buf_reset(&self->records);
    self->count = 0;
}

bool refill_add(void *ud, const struct chunk_batch *batch)
{
    struct refill *self = ud;
    struct chunk_batch whole = *batch;
    LOCAL_BUF(plain); /* the server takes packed batches only from its own gateway */
    bool is_readable = packed_to_plain(&whole.batch, &plain) == 0;
    uint64_t from;
    while (self->result == 0 &&
           (from = max_u64(self->next, self->end)) < batch->base + batch->count) {
        struct chunk_batch part = whole;
        int error = is_readable && batch->base <= from ? chunk_batch_cut(&part, from, UINT64_MAX)
                                                       : ERR_CORRUPT;
        if (error == 0 && part.batch.size != 0) {
            error =
                batch_slice(part.batch, 0, PIECE_RECORDS, PIECE_BYTES, &part.batch, &part.count);
            self->count += part.count;
            self->added += part.count;
        }
        if (error != 0 || part.count == 0) {
            self->result = ctl_refuse(ERR_CORRUPT, "stream '%s' has damaged records", self->name);
            break;
        }
        buf_append(&self->batches, span_make(&part, sizeof(part)));
        buf_append(&self->records, part.batch);
        self->end = part.base + part.count;
        if (self->records.size >= PIECE_BYTES || self->count >= PIECE_RECORDS ||
            self->batches.size >= PIECE_BATCHES * sizeof(part)) {
            send_piece(self);
        }
    }
    return self->result == 0;
}

int refill_end(struct refill *self)
{
    send_piece(self);
    buf_release(&self->batches);
    buf_release(&self->records);
    return self->result;
}
