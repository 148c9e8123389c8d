/* copy: see the header. Owns the object that is being written. It has the format of a
 * stream's state, with a key of its own (common/chunk/stream_head.h). Must never count a copy as
 * stored before both names have it. */
#include "raftd/store/copy.h"

#include <openssl/crypto.h>

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/rand.h"
#include "common/chunk/key.h"
#include "common/chunk/stream_head.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "common/wire/tier.view.h"
#include "raftd/catalog/items.h"
#include "raftd/store/claim.h"
#include "raftd/store/object_store.h"
#include "raftd/base/raftd.h"

enum {
    TICK_MS = 1000,
    PAUSE_MS = 15000,
    END_BYTES = 16,        /* of an object: its tag, which differs each time */
    LOOK_BYTES = 32 << 10, /* a look reads at most so much of each copy, on average */
};

struct version {
    uint64_t revision; /* of the catalogue */
    uint64_t settings; /* hash of the master key's name, and of what was restored */
    uint64_t content;  /* hash of what is copied: many revisions change none of it */
};

struct store_copy {
    struct raftd *raftd;
    struct object_store *store;
    struct loop *loop;
    struct wheel_timer timer;
    uint64_t pause_ms;
    uint64_t next_ms;     /* the pause ends */
    uint64_t current_ms;  /* the store has the catalogue as it was then */
    uint64_t began_ms;    /* `version` was collected */
    uint64_t owned_ms;    /* the store belonged to this cluster then; 0: not known */
    uint64_t checking_ms; /* `owned_ms` when the last check began */
    uint64_t checked_ms;  /* the same for the last check that has found both copies */
    uint64_t seed;
    struct version version; /* of the copy that is stored, or being written */
    bool is_stored;
    bool is_busy;      /* tierd has not answered yet */
    bool is_forgotten; /* what is being written does not count */
    unsigned name;     /* that is being written or checked */
    struct buf object;
    uint64_t size; /* of the stored object */
    uint8_t end[END_BYTES];
    uint64_t hash;
    uint64_t looks_left; /* until the copies are read whole; the others read only their ends */
    bool reads_whole;
    bool is_doubted; /* read them whole as soon as possible */
};

/* --- the content --- */

/* Groups follow their stream. A restore applies locks by name, so deleted streams have none. */
static void add_stream(const struct catalog_stream *stream, struct buf *out)
{
    struct catalog_stream plain = *stream;
    plain.founders.count = 0;
    plain.placement = NULL;
    plain.locked = stream->deleted_us == 0 ? stream->locked : 0;
    size_t begin = pb_begin(out, CATALOG_CHANGES__STREAMS);
    catalog_stream_pack(&plain, out);
    pb_end(out, begin);
    if (stream->deleted_us != 0) {
        return;
    }
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        begin = pb_begin(out, CATALOG_CHANGES__GROUPS);
        catalog_group_pack(group, out);
        pb_end(out, begin);
    }
}

/* Append fields of a CatalogChanges. */
static void collect(const struct catalog *catalog, struct buf *out)
{
    struct span users = users_bytes(catalog_users(catalog));
    size_t begin = pb_begin(out, CATALOG_CHANGES__MODE);
    cluster_mode_write(catalog_mode(catalog), out);
    pb_end(out, begin);
    if (users.size != 0) {
        pb_append_bytes(out, CATALOG_CHANGES__USERS, users);
    }
    WALK_EACH (const struct catalog_exchange, exchange, catalog_next_exchange, catalog) {
        begin = pb_begin(out, CATALOG_CHANGES__EXCHANGES);
        catalog_exchange_pack(exchange, out);
        pb_end(out, begin);
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        add_stream(stream, out);
    }
}

static void add_numbers(const struct store_copy *self, uint64_t saved_us, struct buf *out)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    Railgun__CatalogNumbers lost = catalog_lost(catalog);
    Railgun__CatalogNumbers next = {MESSAGE(catalog_numbers),
                                    WITH(log_group, catalog_next_log_group(catalog)),
                                    WITH(group_id, catalog_next_group_id(catalog))};
    Railgun__StoreCopy copy = {MESSAGE(store_copy), .next = &next, .lost = &lost,
                               .restored = object_store_restored(self->store),
                               WITH(saved_us, saved_us)};
    scan_pack_field(out, CATALOG_CHANGES__STORE_COPY, &copy.base);
}

static uint64_t hash_settings(const struct store_copy *self)
{
    struct span master = object_store_master_key(self->store);
    const Railgun__StoreRestored *restored = object_store_restored(self->store);
    uint8_t name[CHUNK_MASTER_NAME_BYTES] = {0};
    LOCAL_BUF(facts);
    if (master.size != 0) {
        chunk_master_name(master.data, name);
    }
    buf_append(&facts, span_make(name, sizeof(name)));
    if (restored != NULL) {
        scan_pack(&facts, &restored->base);
    }
    return hash_bytes(buf_span(&facts), self->seed);
}

/* Append what the store should have, except for revision and time. */
static struct version make(const struct store_copy *self, struct buf *out)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    collect(catalog, out);
    size_t size = out->size;
    add_numbers(self, 0, out);
    struct version version = {catalog_revision(catalog), hash_settings(self),
                              hash_bytes(buf_span(out), self->seed)};
    out->size = size;
    return version;
}

static int encrypt(const struct store_copy *self, struct span content, struct buf *out)
{
    struct span master = object_store_master_key(self->store);
    struct uuid id = uuid_random();
    uint8_t key[CHUNK_KEY_BYTES];
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    entropy_fill(key, sizeof(key));
    int error = chunk_key_wrap(master.data, &id, key, wrapped);
    OPENSSL_cleanse(key, sizeof(key));
    return error == 0
               ? stream_head_write(master, &id, span_make(wrapped, sizeof(wrapped)), content, out)
               : error;
}

/* --- writing --- */

static bool may_write(const struct store_copy *self)
{
    return object_store_is_set(self->store) && raftd_leads(self->raftd) &&
           claim_may_change(raftd_claim(self->raftd));
}

static void put(struct store_copy *self);

static void on_written(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct store_copy *self = ud;
    bool is_written = outcome == BUS_OK && reply->status == 0 && !self->is_forgotten;
    self->is_busy = false;
    if (is_written && ++self->name < STREAM_HEAD_COPIES) {
        put(self);
        return;
    }
    buf_release(&self->object);
    if (is_written) {
        self->is_stored = true;
        self->current_ms = self->began_ms;
        claim_drop_old_keys(raftd_claim(self->raftd));
    }
}

/* After a failure, both names are written again when the pause ends. */
static void put(struct store_copy *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    stream_head_copy_name(catalog_cluster(raftd_catalog(self->raftd)), self->name, name);
    self->is_busy = may_write(self) && object_store_put(self->store, name, buf_span(&self->object),
                                                        on_written, self) == 0;
    if (!self->is_busy) {
        buf_release(&self->object);
    }
}

static void write_copy(struct store_copy *self)
{
    LOCAL_BUF(content);
    struct version version = make(self, &content);
    self->is_stored = self->is_stored && version.content == self->version.content &&
                      version.settings == self->version.settings;
    self->version = version;
    self->began_ms = loop_now_ms(self->loop);
    self->next_ms = self->began_ms + self->pause_ms;
    if (!self->is_stored) {
        add_numbers(self, timesource_real_us(timesource_system()), &content);
        pb_append_varint(&content, CATALOG_CHANGES__REVISION, version.revision);
        self->is_forgotten = false;
        self->name = 0;
    }
    if (!self->is_stored && encrypt(self, buf_span(&content), &self->object) == 0) {
        self->size = self->object.size;
        self->hash = hash_bytes(buf_span(&self->object), self->seed);
        memcpy(self->end, self->object.data + self->size - END_BYTES, END_BYTES);
        put(self);
    } else {
        buf_release(&self->object);
    }
}

/* --- checking --- */

static void check(struct store_copy *self);

static bool is_as_written(const struct store_copy *self, struct span found)
{
    return self->reads_whole ? hash_bytes(found, self->seed) == self->hash
                             : span_equal(found, span_make(self->end, END_BYTES));
}

static void on_checked(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct store_copy *self = ud;
    self->is_busy = false;
    if (outcome != BUS_OK || reply->status != 0 || !is_as_written(self, reply->body.bytes)) {
        self->is_stored = false;
        store_copy_write(self);
    } else if (++self->name < STREAM_HEAD_COPIES) {
        check(self);
    } else if (self->is_stored) {
        self->checked_ms = self->checking_ms;
    }
}

/* The object may be lost or damaged, or replaced by an earlier one that has arrived late. */
static void check(struct store_copy *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_GET};
    stream_head_copy_name(catalog_cluster(raftd_catalog(self->raftd)), self->name, name);
    VIEW_WRITE(&meta, tier_get, WITH(name, span_of(name)),
               WITH(position, self->reads_whole ? 0 : self->size - END_BYTES));
    out.meta = buf_span(&meta);
    self->is_busy = object_store_ask(self->store, &out, on_checked, self) == 0;
}

/* --- when --- */

bool store_copy_has_key(const struct store_copy *self)
{
    return self->is_stored && self->version.settings == hash_settings(self);
}

static bool is_new(const struct store_copy *self)
{
    return store_copy_has_key(self) &&
           self->version.revision == catalog_revision(raftd_catalog(self->raftd));
}

uint64_t store_copy_lag_ms(const struct store_copy *self)
{
    bool lags = object_store_is_set(self->store) && raftd_leads(self->raftd) && !is_new(self);
    return lags ? loop_now_ms(self->loop) - self->current_ms + 1 : 0;
}

void store_copy_write(struct store_copy *self)
{
    if (!self->is_busy && may_write(self) && !is_new(self)) {
        write_copy(self);
    }
}

uint64_t store_copy_checked_ms(const struct store_copy *self)
{
    return self->checked_ms != 0 && may_write(self) ? loop_now_ms(self->loop) - self->checked_ms
                                                    : UINT64_MAX;
}

static void look(struct store_copy *self)
{
    if (!self->is_stored || loop_now_ms(self->loop) >= self->next_ms) {
        store_copy_write(self);
    }
    if (!self->is_busy && self->is_stored && may_write(self)) {
        self->name = 0;
        self->reads_whole = self->is_doubted || self->looks_left == 0;
        self->looks_left = self->reads_whole ? self->size / LOOK_BYTES : self->looks_left - 1;
        self->is_doubted = false;
        self->checking_ms = self->owned_ms;
        check(self);
    }
}

void store_copy_look(struct store_copy *self, uint64_t owned_ms)
{
    self->owned_ms = owned_ms;
    look(self);
}

void store_copy_doubt(struct store_copy *self)
{
    self->is_doubted = true;
    look(self);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("copying the catalogue to the object store");
    struct store_copy *self = ud;
    uint64_t now_ms = loop_now_ms(self->loop);
    if (self->is_doubted && self->is_stored) {
        look(self);
    }
    if (store_copy_lag_ms(self) == 0) {
        self->current_ms = now_ms;
    } else if (now_ms >= self->next_ms) {
        store_copy_write(self);
    }
    loop_timer_start(self->loop, timer, self->pause_ms < TICK_MS ? self->pause_ms : TICK_MS);
}

void store_copy_forget(struct store_copy *self)
{
    self->is_stored = false;
    self->is_forgotten = true;
    self->owned_ms = self->checking_ms = self->checked_ms = 0;
}

struct store_copy *store_copy_new(struct owner *owner, struct raftd *raftd,
                                  struct object_store *store, struct loop *loop, uint64_t look_ms)
{
    struct store_copy *self = OWNER_NEW(owner, struct store_copy);
    owner_buf(owner, &self->object);
    self->raftd = raftd;
    self->store = store;
    self->loop = loop;
    self->pause_ms = look_ms < PAUSE_MS ? look_ms : PAUSE_MS;
    self->current_ms = loop_now_ms(loop);
    self->seed = entropy_u64();
    owner_timer(owner, &self->timer, on_timer, self);
    loop_timer_start(loop, &self->timer, TICK_MS);
    return self;
}
