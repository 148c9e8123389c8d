/* gather: see the header. Owns one request to the store at a time. Must never end a round without
 * an error if the store has not given an object that it has. */
#include "logd/repair/gather.h"

#include "logd/base/core.h"
#include "logd/ship/requests.h"
#include "logd/ship/ship.h"

enum { KEEP_MS = 600000, FEW_OBJECTS = 16 };

struct gatherer {
    struct logd *logd;
    struct recents *recents;  /* NULL: nobody has needed them for a while */
    struct wheel_timer timer; /* begins a round, or frees them */
    struct list waiting;      /* for the next round */
    struct list served;       /* by this one */
    unsigned lists;           /* in this round; 0: there is none */
    bool lacks;               /* an object was deleted after it was listed */
    struct listing listing;
    struct buf names; /* of the new objects, each with its NUL */
    size_t next;      /* in `names` */
    size_t count;     /* of the names in this round */
};

static void end(struct gatherer *self, int error)
{
    self->lists = 0;
    self->count = 0;
    /* Requests that were repeated during a long round get its error, too. Otherwise they would be
     * repeated for ever. */
    if (error != 0) {
        list_move_all(&self->served, &self->waiting);
    }
    LIST_POP_EACH (struct gather_wait, wait, &self->served, link) {
        wait->done(wait, error);
    }
    loop_timer_start(self->logd->loop, &self->timer, list_is_empty(&self->waiting) ? KEEP_MS : 0);
}

static void list(struct gatherer *self)
{
    self->lists++;
    self->lacks = false;
    self->next = 0;
    buf_reset(&self->names);
    listing_start(&self->listing, RECENT_FOLDER);
}

static void on_name(void *ud, struct span name, uint64_t bytes)
{
    (void) bytes;
    struct gatherer *self = ud;
    if (recents_lack(self->recents, name)) {
        buf_append(&self->names, name);
        buf_append_byte(&self->names, 0);
        self->count++;
    }
}

static void read_next(void *ud, int error);

static void on_object(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct gatherer *self = ud;
    const char *name = (const char *) self->names.data + self->next;
    int error = request_error(outcome, reply);
    uint64_t room = UINT64_MAX;
    self->next += strlen(name) + 1;
    self->lacks = self->lacks || error == ERR_NOT_FOUND;
    (void) fs_free_bytes(self->logd->dir_fd, &room); /* else the write decides */
    if (error == 0 && (room < self->logd->options.journal.disk_free_min + reply->body.bytes.size ||
                       recents_add(self->recents, name, reply->body.bytes) != 0)) {
        recents_destroy(&self->recents); /* publishers need the room */
        end(self, ERR_STORAGE_FULL);
    } else {
        read_next(self, error == ERR_NOT_FOUND ? 0 : error);
    }
}

static void read_next(void *ud, int error)
{
    struct gatherer *self = ud;
    if (error == 0 && self->next < self->names.size) {
        error = store_get(self->listing.store, (const char *) self->names.data + self->next, 0, 0,
                          on_object, self);
    } else if (error == 0 && self->lacks && self->lists < RECENTS_LISTS_MAX) {
        list(self);
    } else if (error == 0) {
        end(self, 0);
    }
    if (error != 0) {
        end(self, ERR_TIER_UNAVAILABLE);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct gatherer *self = ud;
    if (list_is_empty(&self->waiting)) {
        recents_destroy(&self->recents);
        return;
    }
    list_move_all(&self->served, &self->waiting);
    if (self->recents == NULL) {
        self->recents = recents_new(self->logd->options.data_dir);
    }
    list(self);
}

void gather(struct gatherer *self, struct gather_wait *wait)
{
    list_push_back(&self->waiting, &wait->link);
    if (self->lists == 0) {
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
}

bool gatherer_is_busy(const struct gatherer *self)
{
    return self->count > FEW_OBJECTS;
}

struct recents *gatherer_recents(struct gatherer *self)
{
    return self->recents;
}

static void gatherer_on_end(void *ud)
{
    struct gatherer *self = ud;
    recents_destroy(&self->recents);
    listing_release(&self->listing);
    buf_release(&self->names);
}

struct gatherer *gatherer_new(struct logd *logd)
{
    struct gatherer *self = OWNER_NEW(logd->owner, struct gatherer);
    self->logd = logd;
    self->listing = (struct listing){
        .store = shipper_store(logd->shipper), .visit = on_name, .done = read_next, .ud = self};
    list_init(&self->waiting);
    list_init(&self->served);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->workers, gatherer_on_end, self);
    return self;
}
