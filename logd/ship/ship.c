/* ship: see the header. Owns the parts of this module, and the timer that makes them look for
 * work. */
#include "logd/ship/ship.h"

#include "common/wire/store_check.h"
#include "logd/ship/audit.h"
#include "logd/ship/clean.h"
#include "logd/ship/due.h"
#include "logd/ship/evict.h"
#include "logd/ship/leave.h"
#include "logd/ship/load.h"
#include "logd/ship/store.h"
#include "logd/ship/upload.h"
#include "logd/stream/body.h"

struct shipper {
    struct logd *logd;
    struct store *store;
    struct due_queue due;
    struct uploader *uploader;
    struct loader *loader;
    struct evictor *evictor;
    struct leaver *leaver;
    struct auditor *auditor;
    struct cleaner *cleaner;
    struct wheel_timer timer;
    uint64_t round_ms; /* when to upload all records, also those of streams with few */
    uint64_t began_ms; /* the last such round */
};

void shipper_begin_round(struct shipper *self)
{
    self->round_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
    self->began_ms = loop_now_ms(self->logd->loop);
    cleaner_begin(self->cleaner);
    STREAM_EACH (self->logd, stream) {
        if (due_can_ship(stream)) {
            shipper_ship(self, stream);
            auditor_check(self->auditor, stream, SHIP_CHECK_NAMES);
        }
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct shipper *self = ud;
    struct logd *logd = self->logd;
    logd->needs_room = false;                          /* without a store */
    if (logd->ready && store_is_usable(self->store)) { /* before that, it may be an old copy */
        if (loop_now_ms(logd->loop) >= self->round_ms) {
            shipper_begin_round(self);
        }
        cleaner_look(self->cleaner);
        evictor_look(self->evictor);
        self->due.is_crowded = evictor_is_crowded(self->evictor);
        due_look(&self->due);
    }
    if (logd->ready) {
        auditor_look(self->auditor);
    }
    loop_timer_start(logd->loop, timer,
                     logd->options.ship_look_ms); /* the turn after it looks for uploads */
}

void shipper_turn(struct shipper *self)
{
    auditor_turn(self->auditor); /* it may want a head */
    if (uploader_turn(self->uploader) && self->logd->needs_room) {
        evictor_look(self->evictor);
    }
    evictor_turn(self->evictor);
    leaver_turn(self->leaver);
    loader_turn(self->loader);
    cleaner_turn(self->cleaner);
}

struct shipper *shipper_new(struct logd *logd)
{
    struct shipper *self = OWNER_NEW(logd->owner, struct shipper);
    self->logd = logd;
    self->store = store_new(logd);
    self->loader = loader_new(logd, self->store);
    self->evictor = evictor_new(logd, self->store);
    self->leaver = leaver_new(logd, self->store);
    self->cleaner = cleaner_new(logd, self->store);
    due_init(&self->due, logd, self->store);
    self->auditor = auditor_new(logd, self->store, &self->due);
    self->uploader = uploader_new(logd, self->store, &self->due);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}

void shipper_ship(struct shipper *self, struct stream *stream)
{
    stream->ship.upto = stream->next_offset;
    stream->ship.wants_head =
        stream->ship.has_new_groups || stream->ship.head_index != stream->applied_index;
    due_add(&self->due, stream);
    uploader_hurry(self->uploader, stream);
    logd_start_saving(self->logd); /* this also looks for records to copy into chunks */
}

void shipper_want_head(struct shipper *self, struct stream *stream)
{
    stream->ship.wants_head = true;
    stream->ship.is_urgent = true;
    due_add(&self->due, stream);
    uploader_hurry(self->uploader, stream);
}

uint64_t shipper_round_ms(const struct shipper *self)
{
    return self->began_ms;
}

void shipper_take_request(struct shipper *self, struct stream *stream, bool ships, uint32_t check)
{
    if (ships) {
        shipper_ship(self, stream);
    }
    if (ships || check != 0) {
        auditor_check(self->auditor, stream,
                      check == STORE_CHECK_ALL ? SHIP_CHECK_ALL : SHIP_CHECK_NEWEST);
    }
}

void shipper_receive(const struct request *request)
{
    struct shipper *self = request->logd->shipper;
    if (request->message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_STORE) {
        store_ask_settings(self->store);
        return;
    }
    store_take_state(self->store, request->message->meta);
    evictor_forget(self->evictor);
    leaver_forget(self->leaver);
    auditor_forget(self->auditor);
    if (!wheel_timer_is_running(&self->timer)) {
        self->round_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
}

bool shipper_uses(const struct shipper *self, const struct stream *stream)
{
    return uploader_uses(self->uploader, stream) || auditor_uses(self->auditor, stream) ||
           evictor_uses(self->evictor, stream) || leaver_uses(self->leaver, stream);
}

struct store *shipper_store(const struct shipper *self)
{
    return self->store;
}
