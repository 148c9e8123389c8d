/* object_store: see the header. Must never give the master key to tierd, nor the keys for the store
 * to logd. */
#include "raftd/store/object_store.h"

#include <openssl/hmac.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/daemon/envelope.h"
#include "common/daemon/isolation.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "common/wire/tier.pb-c.h"
#include "common/wire/tier.view.h"
#include "raftd/base/to_leader.h"
#include "raftd/store/master_keys.h"

enum {
    CACHE_KEY_SIZE = 32,
    CHECK_MS_MAX = 8000,
    PUT_MS_MAX = 150000,
    TIE_US = 1000, /* two nodes that change the same settings rarely choose the same time */
};

static const char FILE_NAME[] = "object-store";
static const char OWNER_NAME[] = "owner";

/* What each node has said in this session. */
struct done {
    uint32_t node;       /* 0: this one */
    uint64_t changed_us; /* it needs none of the older master keys in these settings */
    struct master_key_sign key;
};

struct object_store {
    struct bus *bus;
    char *data_dir;
    Railgun__StoreSettings *settings; /* NULL: there never was a store */
    bool is_known;                    /* the tierd of this node has told its state */
    char problem[512];                /* "": the store works */
    char cache_problem[256];          /* the same for its cache */
    bool may_change;                  /* logd may store and delete objects */
    bool waits;                       /* not yet */
    const char *owner_problem;        /* why not; "": unknown */
    uint64_t max_lag_ms;
    struct done *dones;
    size_t done_count;
};

static uint64_t changed_us(const struct object_store *self)
{
    return self->settings != NULL ? self->settings->changed_us : 0;
}

bool object_store_is_set(const struct object_store *self)
{
    return self->settings != NULL && self->settings->store != NULL;
}

/* Take over these settings if they are newer. */
static int settings_take(struct object_store *self, struct span message, bool *ret_is_new)
{
    Railgun__StoreSettings *read = NULL;
    int error = SCAN_UNPACK(message, railgun__store_settings, &read);
    if (error == 0 &&
        (read->master_key.len != MASTER_KEY_BYTES || read->old_keys.len % MASTER_KEY_BYTES != 0 ||
         (read->store != NULL && read->store->address == NULL))) {
        error = ERR_BAD_FORMAT;
    }
    *ret_is_new = error == 0 && read->changed_us > changed_us(self);
    if (*ret_is_new) {
        SCAN_FREE(&self->settings);
        self->settings = read;
        read = NULL;
    }
    SCAN_FREE(&read);
    return error;
}

static int settings_save(const struct object_store *self, struct span content)
{
    int error = small_file_save(self->data_dir, FILE_NAME, content);
    if (error != 0) {
        log_error("the address of the object store cannot be saved", "dir=\"%s\" error=%s",
                  self->data_dir, err_name(error));
    }
    return error;
}

/* --- who needs the older master keys --- */

static struct done *find_node(struct object_store *self, uint32_t node)
{
    for (size_t i = 0; i < self->done_count; i++) {
        if (self->dones[i].node == node) {
            return &self->dones[i];
        }
    }
    self->dones = mem_resize(self->dones, self->done_count + 1, sizeof(*self->dones));
    self->dones[self->done_count] = (struct done){.node = node};
    return &self->dones[self->done_count++];
}

static uint64_t *find_done(struct object_store *self, uint32_t node)
{
    return &find_node(self, node)->changed_us;
}

bool object_store_has_old_keys(const struct object_store *self)
{
    return self->settings != NULL && self->settings->old_keys.len != 0;
}

bool object_store_is_done(struct object_store *self, uint32_t node)
{
    return *find_done(self, node) == changed_us(self);
}

/* --- whose master key is right: the file of an earlier release has no checksum --- */

/* Count the other nodes that have this key, and those that have another one in its place. */
static void count_votes(const struct object_store *self, const struct master_key_sign *key,
                        unsigned *ret_same, unsigned *ret_other)
{
    *ret_same = *ret_other = 0;
    for (size_t i = 0; i < self->done_count; i++) {
        *ret_same += memcmp(&self->dones[i].key, key, sizeof(*key)) == 0;
        *ret_other += master_key_contradicts(&self->dones[i].key, key);
    }
}

bool object_store_doubts_key(const struct object_store *self)
{
    unsigned same = 0;
    unsigned other = 0;
    struct master_key_sign own = master_key_sign(self->settings);
    count_votes(self, &own, &same, &other);
    return other > same; /* this node's own vote must make a majority, not a tie */
}

/* --- the others --- */

static bool is_tierd(const struct bus_link *link)
{
    return bus_link_node(link) == 0 && strncmp(bus_link_name(link), "tierd-", 6) == 0;
}

static bool is_logd(const struct bus_link *link)
{
    return bus_link_node(link) == 0 && strncmp(bus_link_name(link), "logd-", 5) == 0;
}

static void tell(struct object_store *self, struct bus_link *link)
{
    LOCAL_SECRET(meta);
    if (link_is_other_raftd(link)) {
        if (self->settings != NULL) {
            scan_pack(&meta, &self->settings->base);
        }
        pb_append_fixed64(&meta, STORE_SETTINGS__DONE_US, *find_done(self, 0));
    }
    if ((link_is_other_raftd(link) || is_tierd(link) || is_logd(link)) &&
        bus_tell(link, RAILGUN__BUS_TYPE__BUS_CATALOG_STORE, buf_span(&meta)) != 0) {
        bus_link_close(link); /* the next session begins with the settings */
    }
}

static void tell_all(struct object_store *self)
{
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        tell(self, link);
    }
}

static void tell_raftds(struct object_store *self)
{
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        if (self->settings != NULL && link_is_other_raftd(link)) {
            tell(self, link);
        }
    }
}

void object_store_on_up(struct object_store *self, struct bus_link *link)
{
    if (is_logd(link) || link_is_other_raftd(link)) {
        *find_done(self, bus_link_node(link)) = 0; /* its data may be an older copy */
    }
    if (self->settings != NULL && link_is_other_raftd(link)) {
        tell(self, link);
    }
}

static void take_state(struct object_store *self, struct span state)
{
    struct span problem = tier_state_view(state).problem;
    struct span cache_problem = tier_state_view(state).cache_problem;
    self->is_known = true;
    (void) snprintf(self->problem, sizeof(self->problem), "%.*s", (int) problem.size,
                    problem.size != 0 ? (const char *) problem.data : "");
    /* tierd's text is not longer */
    (void) str_copy(self->cache_problem, sizeof(self->cache_problem), cache_problem);
}

/* Add the master keys that only this node has to the settings of another one. Returns ERR_AGAIN if
 * the two contradict each other, unless that node has the support of a third one. */
static int join(struct object_store *self, uint32_t node, struct span message, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__StoreSettings, theirs);
    LOCAL_SECRET(old);
    int error = SCAN_UNPACK(message, railgun__store_settings, &theirs);
    if (error != 0) {
        return error;
    }
    Railgun__StoreSettings joined = *theirs;
    struct master_key_sign own = master_key_sign(self->settings);
    struct master_key_sign key = find_node(self, node)->key = master_key_sign(theirs);
    bool contradicts = master_key_contradicts(&own, &key);
    unsigned same = 0;
    unsigned other = 0;
    count_votes(self, &key, &same, &other);
    if (contradicts && same <= other + 1) {
        return ERR_AGAIN;
    }
    if (contradicts) {
        small_file_log_damage(self->data_dir, FILE_NAME, "it has a wrong master key",
                              "none: the key of the other nodes is used");
        joined.changed_us = max_u64(joined.changed_us, changed_us(self) + 1);
    }
    if (self->settings != NULL && joined.changed_us > changed_us(self)) {
        master_keys_join(theirs, self->settings, object_store_is_done(self, 0), &old);
        joined.has_old_keys = old.size != 0;
        joined.old_keys = (ProtobufCBinaryData){old.size, old.data};
        joined.changed_us += old.size != theirs->old_keys.len ? 1 + entropy_u64() % TIE_US : 0;
    }
    joined.has_done_us = 0;
    scan_pack(out, &joined.base);
    return 0;
}

void object_store_on_event(struct object_store *self, struct bus_link *link,
                           const struct bus_message *message)
{
    bool is_new = false;
    LOCAL_SECRET(content);
    if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_STATE && is_tierd(link)) {
        take_state(self, message->meta);
    }
    if (message->type != RAILGUN__BUS_TYPE__BUS_CATALOG_STORE || !link_is_other_raftd(link)) {
        return;
    }
    struct store_settings_view theirs = store_settings_view(message->meta);
    uint64_t *done_us = find_done(self, bus_link_node(link));
    *done_us = theirs.has_done_us ? theirs.done_us : *done_us;
    int error = join(self, bus_link_node(link), message->meta, &content);
    if (error == ERR_AGAIN) {
        return;
    }
    if (error != 0 || settings_take(self, buf_span(&content), &is_new) != 0) {
        log_error("the address of the object store from another node cannot be read",
                  "node=%u remedy=\"run the same version on all nodes\"", bus_link_node(link));
    } else if (is_new) {
        /* an error is logged, and the settings come again with the next session */
        (void) settings_save(self, buf_span(&content));
        tell_all(self);
    } else if (theirs.changed_us < changed_us(self)) {
        tell(self, link);
    }
}

/* With this key, tierd sees whether what is in the cache comes from this cluster. */
static void make_cache_key(const ProtobufCBinaryData *master_key, uint8_t out[CACHE_KEY_SIZE])
{
    static const uint8_t purpose[] = "railgun cache";
    INVARIANT(HMAC(EVP_sha256(), master_key->data, (int) master_key->len, purpose,
                   sizeof(purpose) - 1, out, NULL) != NULL);
}

/* Append a secret for a daemon of this node, whose name proves nothing. Without isolation, all can
 * read our files anyway. */
static int wrap_secret(const struct object_store *self, const struct bus_link *link,
                       struct span secret, struct buf *out)
{
    if (secret.size == 0 || !isolation_is_on()) {
        buf_append(out, secret);
        return 0;
    }
    int error = envelope_seal(self->data_dir, secret, out);
    if (error == ERR_STORAGE_FULL) { /* only uploads may free the disk */
        log_warn("the keys of the object store are passed on unencrypted",
                 "to=%s dir=\"%s\" reason=\"the disk is full\"", bus_link_name(link),
                 self->data_dir);
        buf_append(out, secret);
        return 0;
    }
    if (error != 0) {
        log_error(
            "the keys of the object store cannot be passed on",
            "to=%s dir=\"%s\" error=%s remedy=\"delete envelope-key there, or mend the disk\"",
            bus_link_name(link), self->data_dir, err_name(error));
    }
    return error;
}

/* What this daemon needs: tierd the address and its keys, logd the address and the master key. */
void object_store_give(struct object_store *self, const struct bus_link *link,
                       const struct bus_message *message)
{
    LOCAL_SECRET(meta);
    uint64_t done_us = store_settings_view(message->meta).done_us;
    Railgun__StoreSettings given = RAILGUN__STORE_SETTINGS__INIT;
    Railgun__StoreAddress address = RAILGUN__STORE_ADDRESS__INIT;
    uint8_t cache_key[CACHE_KEY_SIZE];
    if (!is_tierd(link) && !is_logd(link)) {
        (void) bus_reply_error(self->bus, message->ticket, ERR_DENIED, NULL); /* it may be gone */
        return;
    }
    if (is_logd(link) && *find_done(self, 0) != done_us) {
        *find_done(self, 0) = done_us;
        tell_raftds(self);
    }
    if (self->settings != NULL) {
        given = *self->settings;
    }
    if (is_tierd(link)) {
        if (self->settings != NULL) {
            make_cache_key(&self->settings->master_key, cache_key);
            given.has_cache_key = 1;
            given.cache_key = (ProtobufCBinaryData){sizeof(cache_key), cache_key};
        }
        given.has_master_key = 0;
        given.has_old_keys = 0;
    } else if (given.store != NULL) {
        address.address = given.store->address;
        given.store = &address;
        given.has_may_change = 1;
        given.may_change = self->may_change;
        given.has_max_lag_ms = 1;
        given.max_lag_ms = self->max_lag_ms;
    }
    scan_pack(&meta, &given.base);
    LOCAL_SECRET(wrapped);
    int error = wrap_secret(self, link, buf_span(&meta), &wrapped);
    if (error != 0) {
        (void) bus_reply_error(self->bus, message->ticket, error, NULL); /* it asks again */
        return;
    }
    bus_answer(self->bus, message->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_STORE,
               buf_span(&wrapped));
}

/* --- the operator --- */

/* The session with the tierd of this node; NULL if it does not run. */
static struct bus_link *find_tierd(const struct object_store *self)
{
    struct bus_link *link = NULL;
    size_t cursor = 0;
    do {
        link = bus_link_next(self->bus, &cursor);
    } while (link != NULL && !is_tierd(link));
    return link;
}

/* Save these settings and use them. */
static int change(struct object_store *self, const Railgun__StoreSettings *wanted)
{
    LOCAL_SECRET(content);
    bool is_new = false;
    scan_pack(&content, &wanted->base);
    int error = settings_save(self, buf_span(&content));
    error = error != 0 ? error : settings_take(self, buf_span(&content), &is_new);
    if (error == 0) {
        tell_all(self);
    }
    return error;
}

void object_store_set_max_lag(struct object_store *self, uint64_t max_lag_ms)
{
    self->max_lag_ms = max_lag_ms;
}

bool object_store_has_key(const struct object_store *self)
{
    return self->settings != NULL;
}

bool object_store_is_key(const struct object_store *self, struct span key)
{
    return self->settings != NULL && span_equal(key, bytes_of(self->settings->master_key));
}

/* If only the store or only its cache is to be set, keep the other one. */
static void fill_in(Railgun__StoreAddress *wanted, const Railgun__StoreAddress *present)
{
    Railgun__StoreAddress given = *wanted;
    if (given.address == NULL) {
        *wanted = *present;
        wanted->cache = given.cache;
        wanted->cache_password = given.cache_password;
    } else if (given.cache == NULL) {
        wanted->cache = present->cache;
        wanted->cache_password = present->cache_password;
    }
}

/* Use the first of these master keys from now on. Keep the others and those in the settings, in
 * `old`, until no stream needs them. */
static void add_keys(Railgun__StoreSettings *settings, struct span keys, uint64_t now_us,
                     struct buf *old)
{
    uint8_t *bytes = (uint8_t *) (uintptr_t) keys.data; /* protobuf-c has no const */
    Railgun__StoreSettings given = RAILGUN__STORE_SETTINGS__INIT;
    given.master_key = (ProtobufCBinaryData){MASTER_KEY_BYTES, bytes};
    given.old_keys = (ProtobufCBinaryData){keys.size - MASTER_KEY_BYTES, bytes + MASTER_KEY_BYTES};
    master_keys_join(&given, settings, false, old);
    settings->has_master_key = 1;
    settings->master_key = given.master_key;
    settings->has_old_keys = old->size != 0;
    settings->old_keys = (ProtobufCBinaryData){old->size, old->data};
    settings->has_key_made_us = 1;
    settings->key_made_us = now_us;
}

int object_store_set(struct object_store *self, const Railgun__StoreAddress *address,
                     struct span given)
{
    Railgun__StoreAddress store = RAILGUN__STORE_ADDRESS__INIT;
    uint8_t key[MASTER_KEY_BYTES];
    LOCAL_SECRET(old);
    Railgun__StoreSettings wanted = RAILGUN__STORE_SETTINGS__INIT;
    uint64_t now_us = timesource_real_us(timesource_system());
    if (address != NULL && address->address == NULL && !object_store_is_set(self)) {
        return ERR_NOT_FOUND; /* the store was unset while the cache was tested */
    }
    if (self->settings != NULL) {
        wanted = *self->settings;
    }
    if (given.size == 0 && self->settings == NULL) {
        entropy_fill(key, sizeof(key));
        given = span_make(key, sizeof(key));
    }
    if (given.size != 0) {
        add_keys(&wanted, given, now_us, &old);
    }
    if (address != NULL) {
        store = *address;
    }
    if (address != NULL && object_store_is_set(self)) {
        fill_in(&store, self->settings->store);
    }
    wanted.store = address != NULL ? &store : NULL;
    wanted.has_changed_us = 1;
    wanted.changed_us = now_us > changed_us(self) ? now_us : changed_us(self) + 1;
    if (wanted.mark == 0) {
        wanted.has_mark = 1;
        wanted.mark = entropy_u64();
    }
    int error = change(self, &wanted);
    explicit_bzero(key, sizeof(key));
    if (error == 0) {
        self->is_known = true; /* a test has just succeeded */
        self->problem[0] = '\0';
        self->cache_problem[0] = '\0';
        log_info("the object store was changed", "is_set=%d", address != NULL);
    }
    return error;
}

int object_store_rotate_key(struct object_store *self, struct span key)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    Railgun__StoreSettings wanted = *self->settings;
    LOCAL_SECRET(old);
    if (master_keys_has(self->settings, key)) {
        return 0; /* the request was sent again */
    }
    add_keys(&wanted, key, now_us, &old);
    wanted.changed_us = now_us > changed_us(self) ? now_us : changed_us(self) + 1;
    int error = change(self, &wanted);
    if (error == 0) {
        log_info("there is a new master key",
                 "action=\"the keys of all streams are encrypted with it\"");
    }
    return error;
}

void object_store_drop_old_keys(struct object_store *self)
{
    Railgun__StoreSettings wanted = *self->settings;
    wanted.has_old_keys = 0;
    wanted.changed_us++;              /* newer, but people see the same time */
    if (change(self, &wanted) == 0) { /* an error is logged, and it is tried again */
        log_info("all streams use the new master key", "action=\"the old one was deleted\"");
    }
}

/* --- restores --- */

Railgun__StoreRestored *object_store_restored(const struct object_store *self)
{
    return self->settings != NULL ? self->settings->restored : NULL;
}

int object_store_note_restored(struct object_store *self, Railgun__StoreRestored *restored)
{
    Railgun__StoreSettings wanted = *self->settings;
    wanted.changed_us++; /* newer, but people see the same time */
    wanted.restored = restored;
    return change(self, &wanted);
}

/* --- the owner --- */

void object_store_marks(const struct object_store *self, struct ownership_marks *ret_marks)
{
    ret_marks->mark = self->settings != NULL ? self->settings->mark : 0;
    ret_marks->old = self->settings != NULL ? self->settings->old_mark : 0;
}

int object_store_renew_mark(struct object_store *self, uint64_t old_mark)
{
    Railgun__StoreSettings wanted = *self->settings;
    wanted.changed_us++; /* newer, but people see the same time */
    wanted.has_old_mark = 1;
    wanted.old_mark = old_mark;
    wanted.has_mark = 1;
    wanted.mark = entropy_u64();
    return change(self, &wanted);
}

bool object_store_is_being_taken(const struct object_store *self)
{
    return self->settings != NULL && self->settings->has_taking_from;
}

int object_store_note_taking(struct object_store *self, const struct uuid *from)
{
    Railgun__StoreSettings wanted = *self->settings;
    struct uuid id = from != NULL ? *from : (struct uuid){{0}};
    wanted.changed_us++; /* newer, but people see the same time */
    wanted.has_taking_from = from != NULL;
    wanted.taking_from = (ProtobufCBinaryData){sizeof(id.bytes), id.bytes};
    return change(self, &wanted);
}

void object_store_allow(struct object_store *self, bool may_change, bool waits, const char *problem)
{
    bool is_news = self->may_change != may_change;
    if (!waits && problem[0] != '\0' && strcmp(problem, self->owner_problem) != 0) {
        log_warn("nothing is stored or deleted in the object store", "reason=\"%s\"", problem);
    }
    self->may_change = may_change;
    self->waits = waits;
    self->owner_problem = problem;
    if (is_news) {
        tell_all(self);
    }
}

int object_store_put(struct object_store *self, const char *name, struct span content,
                     bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_PUT};
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of(name));
    out.meta = buf_span(&meta);
    out.body.owner = payload_copy(content);
    out.body.bytes = out.body.owner != NULL ? payload_span(out.body.owner) : (struct span){0};
    int error = out.body.owner == NULL
                    ? ERR_NO_MEMORY
                    : bus_request(find_tierd(self), &out, PUT_MS_MAX, done, ud, NULL);
    slice_release(&out.body);
    return error;
}

int object_store_get(struct object_store *self, const char *name, bus_done_fn *done, void *ud)
{
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_GET};
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of(name));
    out.meta = buf_span(&meta);
    return bus_request(find_tierd(self), &out, PUT_MS_MAX, done, ud, NULL);
}

int object_store_ask_owner(struct object_store *self, const char *text, bus_done_fn *done, void *ud)
{
    return text != NULL ? object_store_put(self, OWNER_NAME, span_of(text), done, ud)
                        : object_store_get(self, OWNER_NAME, done, ud);
}

void object_store_master_keys(const struct object_store *self, struct buf *out)
{
    buf_append(out, bytes_of(self->settings->master_key));
    buf_append(out, bytes_of(self->settings->old_keys));
}

struct span object_store_master_key(const struct object_store *self)
{
    return self->settings != NULL ? bytes_of(self->settings->master_key) : (struct span){0};
}

const Railgun__StoreAddress *object_store_address(const struct object_store *self)
{
    return self->settings != NULL ? self->settings->store : NULL;
}

void object_store_describe(const struct object_store *self, bool with_key, Railgun__StoreInfo info,
                           struct buf *out)
{
    if (object_store_is_set(self)) {
        bool is_known = self->is_known && find_tierd(self) != NULL;
        const char *why = self->problem[0] != '\0' ? self->problem : self->owner_problem;
        const char *word = !is_known                                 ? "unknown"
                           : why[0] == '\0'                          ? "works"
                           : self->problem[0] == '\0' && self->waits ? "waits"
                                                                     : "fails";
        info.address = self->settings->store->address;
        info.access_key = self->settings->store->access_key;
        info.has_changed_us = 1;
        info.changed_us = self->settings->changed_us;
        info.has_max_lag_ms = 1;
        info.max_lag_ms = self->max_lag_ms;
        info.state = borrowed(word);
        info.problem = why[0] != '\0' ? borrowed(why) : NULL;
        info.cache = self->settings->store->cache;
        info.cache_problem = self->cache_problem[0] != '\0' ? borrowed(self->cache_problem) : NULL;
    }
    if (self->settings != NULL) {
        info.has_key_made_us = self->settings->has_key_made_us;
        info.key_made_us = self->settings->key_made_us;
        info.has_old_keys = 1;
        info.old_keys = (uint32_t) (self->settings->old_keys.len / MASTER_KEY_BYTES);
        info.restored = self->settings->restored;
        info.has_taking_from = self->settings->has_taking_from;
        info.taking_from = self->settings->taking_from;
        info.has_master_key = with_key;
        info.master_key = self->settings->master_key;
    }
    scan_pack_field(out, CLUSTER_OK__STORE, &info.base);
}

int object_store_check(struct object_store *self, struct span address, bus_done_fn *done, void *ud)
{
    LOCAL_SECRET(meta);
    const struct bus_link *link = find_tierd(self);
    int error = link != NULL ? wrap_secret(self, link, address, &meta) : ERR_CLOSED;
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_CHECK,
                                     .meta = buf_span(&meta)};
    return error != 0 ? error : object_store_ask(self, &out, done, ud);
}

int object_store_ask(struct object_store *self, const struct bus_outgoing *out, bus_done_fn *done,
                     void *ud)
{
    return bus_request(find_tierd(self), out, CHECK_MS_MAX, done, ud, NULL);
}

/* --- life --- */

int object_store_open(struct bus *bus, const char *data_dir, struct object_store **ret_store)
{
    LOCAL_SECRET(content);
    bool is_new = false;
    struct object_store *self = MEM_NEW(struct object_store);
    self->bus = bus;
    self->data_dir = mem_strdup(data_dir);
    self->owner_problem = "";
    int error = small_file_load(data_dir, FILE_NAME, &content);
    error = error != 0 ? error : settings_take(self, buf_span(&content), &is_new);
    if (error != 0 && error != ERR_NOT_FOUND) {
        log_error("the address and keys of the object store cannot be read",
                  "file=\"%s/%s\" error=%s remedy=\"restore it from a copy or from another node\"",
                  data_dir, FILE_NAME, err_name(error));
        object_store_close(&self);
        return error;
    }
    *ret_store = self;
    return 0;
}

void object_store_close(struct object_store **self)
{
    if (*self != NULL) {
        SCAN_FREE(&(*self)->settings);
        mem_free((*self)->dones);
        mem_free((*self)->data_dir);
        MEM_FREE(*self);
    }
}
