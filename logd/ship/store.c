/* store: see the header. Owns the master keys, which come from raftd. */
#include "logd/ship/store.h"

#include <openssl/crypto.h>

#include "common/daemon/envelope.h"
#include "common/wire/tier.view.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"

enum {
    TIMEOUT_MS = 150000, /* tierd answers earlier */
    SETTINGS_MS = 5000,
    AGAIN_MS = 1000,
};

#define PEER "tierd-0"

struct store {
    struct logd *logd;
    struct bus_peer *peer; /* NULL: there is no bus */
    bool works;
    struct bus_peer *raftd; /* NULL: none */
    struct wheel_timer again;
    uint64_t request;   /* for the settings */
    bool may_change;    /* the store belongs to this cluster */
    struct buf masters; /* the newest first; empty: not known */
    uint8_t newest[CHUNK_MASTER_NAME_BYTES];
    uint64_t changed_us; /* of the settings */
    uint64_t mark;       /* of the cluster in the object `owner`; 0: not known yet */
    uint64_t max_lag_ms;
    uint64_t address_hash;
};

static void take_keys(struct store *self, struct span newest, struct span older)
{
    OPENSSL_cleanse(self->masters.data, self->masters.size);
    buf_set(&self->masters, newest);
    buf_append(&self->masters, older);
    chunk_master_name(newest.data, self->newest);
}

static void on_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    store_ask_settings(ud);
}

static void store_on_end(void *ud)
{
    struct store *self = ud;
    OPENSSL_cleanse(self->masters.data, self->masters.size);
    buf_release(&self->masters);
}

struct store *store_new(struct logd *logd)
{
    struct store *self = OWNER_NEW(logd->owner, struct store);
    self->logd = logd;
    owner_timer(logd->owner, &self->again, on_again, self);
    if (logd->bus != NULL) {
        self->peer = bus_connect(logd->bus, PEER);
    }
    if (logd->bus != NULL && logd->options.catalog != NULL) {
        self->raftd = bus_connect(logd->bus, logd->options.catalog);
    }
    if (logd->options.store_keys.size != 0) {
        take_keys(self, logd->options.store_keys, (struct span){0});
    }
    owner_on_end(logd->workers, store_on_end, self);
    return self;
}

bool store_is_readable(const struct store *self)
{
    return self->works && self->masters.size != 0;
}

bool store_has_refused(const struct store *self, int error)
{
    return self->works && error == ERR_TIER_UNAVAILABLE;
}

bool store_is_usable(const struct store *self)
{
    return store_is_readable(self) && self->may_change;
}

uint64_t store_max_lag_ms(const struct store *self)
{
    return self->max_lag_ms;
}

uint64_t store_address_hash(const struct store *self)
{
    return self->address_hash;
}

struct span store_master_keys(const struct store *self)
{
    return buf_span(&self->masters);
}

bool store_needs_wrap(const struct store *self, const struct stream *stream)
{
    return self->masters.size > CHUNK_KEY_BYTES && !uuid_is_nil(&stream->shipped.key_id) &&
           !stream_is_deleted(stream) &&
           memcmp(stream->shipped.key, self->newest, sizeof(self->newest)) != 0;
}

/* Does no replica on this node need an older master key? */
static bool is_done(const struct store *self)
{
    STREAM_EACH (self->logd, stream) {
        if (stream_is_usable(stream) && store_needs_wrap(self, stream)) {
            return false;
        }
    }
    return true;
}

void store_take_state(struct store *self, struct span meta)
{
    self->works = tier_state_view(meta).is_set && tier_state_view(meta).works;
}

/* --- the settings --- */

/* Streams whose key could not be opened need not wait any longer: the master key may be back. */
static void end_pauses(const struct store *self)
{
    STREAM_EACH (self->logd, stream) {
        stream->ship.after_ms = 0;
    }
}

/* The cluster has taken the store back if its mark does not follow an older one. A copy of its
 * disks may have stored states of the same streams meanwhile: store newer ones. */
static void take_mark(struct store *self, const struct store_settings_view *settings)
{
    uint64_t before = self->mark;
    self->mark = settings->has_mark ? settings->mark : before;
    bool is_taken_back = before != 0 && self->mark != before && settings->old_mark == 0;
    STREAM_EACH_WHILE (self->logd, stream, is_taken_back) {
        if (!stream_is_deleted(stream) && !uuid_is_nil(&stream->shipped.key_id)) {
            stream->ship.has_new_groups = true; /* so the head gets a later time */
            shipper_want_head(self->logd->shipper, stream);
        }
    }
}

static void on_settings(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct store *self = ud;
    struct logd *logd = self->logd;
    uint64_t before_us = self->changed_us;
    self->request = 0;
    LOCAL_SECRET(meta);
    if (outcome != BUS_OK || reply->status != 0 || !envelope_take(reply->meta, &meta)) {
        if (outcome == BUS_OK) {
            loop_timer_start(logd->loop, &self->again, AGAIN_MS);
        }
        return;
    }
    struct store_settings_view settings = store_settings_view(buf_span(&meta));
    if (settings.master_key.size == CHUNK_KEY_BYTES &&
        settings.old_keys.size % CHUNK_KEY_BYTES == 0) {
        take_keys(self, settings.master_key, settings.old_keys);
        self->changed_us = settings.has_changed_us ? settings.changed_us : before_us;
    }
    if (self->changed_us != before_us) {
        end_pauses(self);
        take_mark(self, &settings);
    }
    if (settings.old_keys.size != 0) { /* tell raftd when this node needs the older keys no more */
        loop_timer_start(logd->loop, &self->again, AGAIN_MS);
    }
    self->may_change = logd->options.store_keys.size != 0 || settings.may_change;
    self->max_lag_ms = settings.max_lag_ms;
    self->address_hash = hash_bytes(settings.store, 0);
    bool lacked = logd->lacks_store;
    logd->lacks_store = settings.store.size == 0 && logd->options.store_keys.size == 0;
    if (logd->lacks_store && !lacked) { /* removed records wait for no upload: tell the sealer */
        logd_start_saving(logd);
    }
    /* Only chunks can be uploaded. */
    logd->options.seals = logd->options.seals || settings.store.data != NULL;
}

void store_ask_settings(struct store *self)
{
    LOCAL_BUF(meta);
    if (self->masters.size != 0 && is_done(self)) {
        pb_append_fixed64(&meta, STORE_SETTINGS__DONE_US, self->changed_us);
    }
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_STORE,
                                     .meta = buf_span(&meta)};
    struct bus_link *link = self->raftd != NULL ? bus_peer_link(self->raftd) : NULL;
    wheel_cancel(loop_wheel(self->logd->loop), &self->again);
    bus_request_cancel(self->logd->bus, self->request);
    /* without a session, store_on_up asks later */
    if (link != NULL &&
        bus_request(link, &out, SETTINGS_MS, on_settings, self, &self->request) != 0) {
        loop_timer_start(self->logd->loop, &self->again, AGAIN_MS);
    }
}

void store_on_up(struct store *self, const struct bus_link *link)
{
    if (self->raftd != NULL && link == bus_peer_link(self->raftd)) {
        store_ask_settings(self);
    }
}

void store_on_down(struct store *self, const struct bus_link *link)
{
    if (self->peer != NULL && strcmp(bus_link_name(link), PEER) == 0) {
        self->works = false;
    }
    if (self->raftd != NULL && strcmp(bus_link_name(link), self->logd->options.catalog) == 0) {
        self->may_change = false; /* raftd could not tell us that the store has another owner */
    }
}

static int ask(struct store *self, uint16_t type, const struct buf *meta, const struct slice *body,
               bus_done_fn *done, void *ud)
{
    struct bus_outgoing out = {.type = type, .meta = buf_span(meta)};
    if (body != NULL) {
        out.body = *body;
    }
    struct bus_link *link =
        self->peer != NULL && self->logd->bus != NULL ? bus_peer_link(self->peer) : NULL;
    return bus_request(link, &out, TIMEOUT_MS, done, ud, NULL) != 0 ? ERR_AGAIN : 0;
}

int store_put(struct store *self, const char *name, const struct slice *content, bus_done_fn *done,
              void *ud)
{
    LOCAL_BUF(meta);
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of(name));
    return ask(self, RAILGUN__BUS_TYPE__BUS_TIER_PUT, &meta, content, done, ud);
}

int store_get(struct store *self, const char *name, uint64_t position, uint64_t size,
              bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, tier_get, WITH(name, span_of(name)), WITH(position, position),
               WITH(size, size));
    return ask(self, RAILGUN__BUS_TYPE__BUS_TIER_GET, &meta, NULL, done, ud);
}

static int list(struct store *self, const char *folder, const char *after, uint32_t limit,
                bool cleans_all, bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, tier_list, WITH(prefix, span_of(folder)), WITH(after, span_of(after)),
               WITH(limit, limit), WITH(clean, store_is_usable(self)), WITH(clean_all, cleans_all));
    return ask(self, RAILGUN__BUS_TYPE__BUS_TIER_LIST, &meta, NULL, done, ud);
}

int store_list(struct store *self, const char *folder, const char *after, uint32_t limit,
               bus_done_fn *done, void *ud)
{
    return list(self, folder, after, limit, false, done, ud);
}

int store_list_to_erase(struct store *self, const char *folder, const char *after, uint32_t limit,
                        bus_done_fn *done, void *ud)
{
    return list(self, folder, after, limit, true, done, ud);
}

int store_remove(struct store *self, const char *name, bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of(name));
    return ask(self, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, &meta, NULL, done, ud);
}

int store_uncache(struct store *self, const char *folder, bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, tier_list, WITH(prefix, span_of(folder)));
    return ask(self, RAILGUN__BUS_TYPE__BUS_TIER_UNCACHE, &meta, NULL, done, ud);
}

static void on_deleted(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    (void) ud;
    (void) outcome;
    (void) reply;
}

void store_forget_cached(struct store *self, const struct uuid *stream)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(stream, folder);
    (void) store_uncache(self, folder, on_deleted, NULL);
}

void store_delete(struct store *self, const char *name)
{
    (void) store_remove(self, name, on_deleted, NULL);
}
