/* ship: see the header. Owns the parts of this module, and the timer that makes them look for
 * work. */
#include "logd/ship/ship.h"

#include "common/run/turns.h"
#include "common/wire/store_check.h"
#include "logd/base/clocks.h"
#include "logd/ship/audit.h"
#include "logd/ship/clean.h"
#include "logd/ship/due.h"
#include "logd/ship/evict.h"
#include "logd/ship/leave.h"
#include "logd/ship/load.h"
#include "logd/ship/moment.h"
#include "logd/ship/recall.h"
#include "logd/ship/store.h"
#include "logd/ship/upload.h"
#include "logd/stream/body.h"

enum {
    /* A round that is so many intervals late waits for a few more: after a suspension, connections
     * break and leaders change. */
    LATE_LOOKS = 60,
    SETTLE_LOOKS = 2,
    CLEANINGS_AGAIN = 2, /* in one round */
};

static const char ROUND_FILE[] = "store-round";

struct shipper {
    struct logd *logd;
    struct store *store;
    struct due_queue due;
    struct uploader *uploader;
    struct loader *loader;
    struct evictor *evictor;
    struct recaller *recaller;
    struct leaver *leaver;
    struct auditor *auditor;
    struct cleaner *cleaner;
    struct rewriter *rewriter;
    struct wheel_timer timer;
    uint64_t round_ms;       /* when to upload all records, also those of streams with few */
    uint64_t began_ms;       /* the last such round */
    bool has_recalled;       /* the last round before the start */
    unsigned cleanings_left; /* of this round; 0: it is over */
    bool is_interrupted;     /* the store's state has changed since the cleaning began */
};

static void save_round(struct logd *logd)
{
    (void) moment_write(logd->dir_fd, ROUND_FILE, clocks_real_us(logd)); /* or a round is early */
}

/* Otherwise a node that is restarted each day would never clean the store. */
static void recall_round(struct shipper *self)
{
    struct logd *logd = self->logd;
    uint64_t now_us = clocks_real_us(logd);
    uint64_t last_us = moment_read(logd->dir_fd, ROUND_FILE);
    self->has_recalled = true;
    if (last_us == 0 || last_us > now_us) {
        save_round(logd);
        return;
    }
    uint64_t left_ms =
        logd->options.ship_ms - min_u64(logd->options.ship_ms, (now_us - last_us) / 1000);
    self->round_ms =
        min_u64(self->round_ms, loop_now_ms(logd->loop) + left_ms + logd->options.ship_look_ms);
}

void shipper_begin_round(struct shipper *self)
{
    self->round_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
    self->began_ms = loop_now_ms(self->logd->loop);
    save_round(self->logd);
    cleaner_begin(self->cleaner);
    self->cleanings_left = CLEANINGS_AGAIN;
    self->is_interrupted = false;
    STREAM_EACH (self->logd, stream) {
        if (due_can_ship(stream)) {
            shipper_ship(self, stream);
            auditor_check(self->auditor, stream, SHIP_CHECK_NAMES);
        }
    }
}

static void look_at_round(struct shipper *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    uint64_t look_ms = self->logd->options.ship_look_ms;
    if (!self->has_recalled) {
        recall_round(self);
    }
    if (now_ms >= self->round_ms + LATE_LOOKS * look_ms) {
        self->round_ms = now_ms + SETTLE_LOOKS * look_ms;
    } else if (now_ms >= self->round_ms) {
        shipper_begin_round(self);
    } else if (self->cleanings_left != 0 && self->is_interrupted) {
        self->cleanings_left--;
        self->is_interrupted = false;
        cleaner_begin(self->cleaner);
    } else if (!shipper_is_cleaning(self)) {
        self->cleanings_left = 0;
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("working with the object store");
    struct shipper *self = ud;
    struct logd *logd = self->logd;
    logd->needs_room = false;                          /* without a store */
    if (logd->ready && store_is_usable(self->store)) { /* before that, it may be an old copy */
        look_at_round(self);
        cleaner_look(self->cleaner);
        evictor_look(self->evictor, recaller_lacks_room(self->recaller));
        self->due.is_crowded = evictor_is_crowded(self->evictor);
        due_look(&self->due);
    }
    if (logd->ready) {
        auditor_look(self->auditor);
        recaller_look(self->recaller);
    }
    loop_timer_start(logd->loop, timer, logd->options.ship_look_ms); /* its turn starts uploads */
}

void shipper_turn(struct shipper *self)
{
    TURN_JOB("working with the object store");
    auditor_turn(self->auditor); /* it may want a head */
    if (uploader_turn(self->uploader) && self->logd->needs_room) {
        evictor_look(self->evictor, recaller_lacks_room(self->recaller));
    }
    evictor_turn(self->evictor);
    leaver_turn(self->leaver);
    recaller_turn(self->recaller);
    loader_turn(self->loader);
    cleaner_turn(self->cleaner);
    rewriter_turn(self->rewriter);
}

struct shipper *shipper_new(struct logd *logd)
{
    struct shipper *self = OWNER_NEW(logd->owner, struct shipper);
    self->logd = logd;
    self->store = store_new(logd);
    self->loader = loader_new(logd, self->store);
    self->evictor = evictor_new(logd, self->store);
    self->recaller = recaller_new(logd);
    self->leaver = leaver_new(logd, self->store);
    self->rewriter = rewriter_new(logd, self->store);
    self->cleaner = cleaner_new(logd, self->store, self->rewriter);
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

bool shipper_is_cleaning(const struct shipper *self)
{
    return !cleaner_is_idle(self->cleaner) || !rewriter_is_idle(self->rewriter);
}

bool shipper_may_copy(const struct shipper *self, const struct stream *stream)
{
    return rewriter_uses(self->rewriter, stream) || auditor_uses(self->auditor, stream);
}

uint64_t shipper_mark(const struct shipper *self, const struct stream *stream)
{
    return uploader_mark(self->uploader, stream);
}

uint64_t shipper_round_ms(const struct shipper *self)
{
    return self->began_ms;
}

void shipper_take_request(struct shipper *self, struct stream *stream, bool ships, uint32_t check)
{
    if (ships && !stream->spec.transient) {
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
    rewriter_forget(self->rewriter);
    self->is_interrupted = true;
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
