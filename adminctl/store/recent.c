/* recent: see the header. Owns nothing between calls. */
#include "adminctl/store/recent.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "adminctl/base/ctl.h"
#include "adminctl/backup/rebuild.h"
#include "adminctl/store/reader.h"

enum {
    OBJECT_BYTES_MAX = 64 << 20,
    /* When a request has this much, it is sent. The server's limits are 4 MiB and 65,536
     * records. */
    PIECE_BYTES = 1 << 20,
    PIECE_RECORDS = 32768,
    PIECE_TIMES = 8192,
};

/* --- reading all objects --- */

struct reading {
    struct ctl *ctl;
    struct recents *recents;
    bool lacks; /* an object was empty, or was deleted meanwhile */
    int result;
};

static bool read_object(void *ud, const char *name)
{
    struct reading *self = ud;
    LOCAL_BUF(object);
    char *problem = NULL;
    if (!recents_lack(self->recents, span_of(name))) {
        return true;
    }
    self->result = lost_read(self->ctl, name, 0, OBJECT_BYTES_MAX, &object, &problem);
    self->lacks = self->lacks || (problem == NULL && object.size == 0);
    if (problem != NULL) {
        recents_add_problem(self->recents, name, problem);
        buf_reset(&object);
    }
    int error = self->result == 0 ? recents_add(self->recents, name, buf_span(&object)) : 0;
    if (error != 0) {
        self->result = ctl_refuse(ERR_IO,
                                  "the recent changes do not fit into a temporary file: %s. Set "
                                  "TMPDIR to a folder with more room",
                                  err_reason(error));
    }
    mem_free(problem);
    return self->result == 0;
}

int recents_read(struct ctl *ctl, struct recents **ret_recents)
{
    const char *folder = getenv("TMPDIR");
    struct reading self = {ctl, recents_new(folder != NULL ? folder : "/var/tmp"), true, 0};
    for (unsigned i = 0; self.result == 0 && self.lacks && i < RECENTS_LISTS_MAX; i++) {
        self.lacks = false;
        int result = lost_walk(ctl, RECENT_FOLDER, "", read_object, &self);
        self.result = result != 0 ? result : self.result;
    }
    *ret_recents = self.recents;
    return self.result;
}

/* --- sending records --- */

/* The server may take only the first records of a request. The others are sent again. */
static void send_piece(struct refill *self)
{
    const struct time_mark_view *times = (const void *) self->times.data;
    LOCAL_BUF(request);
    uint64_t base = self->next;
    while (self->result == 0 && self->next < base + self->count) {
        uint32_t taken = (uint32_t) (self->next - base);
        uint32_t count = 0;
        struct span rest = {0};
        buf_reset(&request);
        for (size_t i = 0; i < self->times.size / sizeof(*times); i++) {
            VIEW_WRITE(
                &request, restore,
                WITH_MESSAGE(times, time_mark,
                             WITH(after, times[i].after > taken ? times[i].after - taken : 0),
                             WITH(ts_us, times[i].ts_us)));
        }
        (void) batch_slice(buf_span(&self->batch), taken, UINT32_MAX, UINT64_MAX, &rest,
                           &count); /* refill_add has checked it */
        pb_append_bytes(&request, RESTORE__BATCH, rest);
        self->result =
            rebuild_send(self->ctl, self->name, self->id, buf_span(&request), &self->next);
        if (self->result == 0 && self->next <= base + taken) {
            self->result =
                ctl_refuse(ERR_IO, "stream '%s' takes no records: repeat the command", self->name);
        }
    }
    buf_reset(&self->times);
    buf_reset(&self->batch);
    self->count = 0;
}

bool refill_add(void *ud, const struct chunk_batch *batch)
{
    struct refill *self = ud;
    while (self->result == 0 && self->next + self->count < batch->base + batch->count) {
        struct time_mark_view time = {.after = self->count, .ts_us = batch->ts_us};
        struct span records;
        uint32_t count = 0;
        if (batch_slice(batch->batch, (uint32_t) (self->next + self->count - batch->base),
                        PIECE_RECORDS, PIECE_BYTES, &records, &count) != 0 ||
            count == 0) {
            self->result = ctl_refuse(ERR_CORRUPT, "stream '%s' has damaged records", self->name);
            break;
        }
        buf_append(&self->times, span_make(&time, sizeof(time)));
        buf_append(&self->batch, records);
        self->count += count;
        if (self->batch.size >= PIECE_BYTES || self->count >= PIECE_RECORDS ||
            self->times.size >= PIECE_TIMES * sizeof(time)) {
            send_piece(self);
        }
    }
    return self->result == 0;
}

int refill_end(struct refill *self)
{
    send_piece(self);
    buf_release(&self->times);
    buf_release(&self->batch);
    return self->result;
}
