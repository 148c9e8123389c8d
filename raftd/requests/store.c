/* store: the parts of BUS_CATALOG_CLUSTER about the object store. A new address is tested by
 * the tierd of this node before it is stored.
 *
 * A take-over has three steps. PREPARE sets the address and the keys, so that adminctl can read
 * the store, and take what it has beyond this cluster. FENCE replaces the object `owner`, so that
 * the former owner stops. adminctl then takes what has arrived meanwhile. Only FINISH lets this
 * cluster upload, which would hide whatever it has not taken. */
#include "raftd/requests/handle.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/chunk/stream_head.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "common/wire/tier.view.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"
#include "raftd/store/master_keys.h"
#include "raftd/store/object_store.h"
#include "raftd/base/changes.h"
#include "raftd/base/raftd.h"
#include "raftd/store/copy.h"

enum { READ_BYTES = 256 << 10, KEYS_MAX = 64 };

/* An open test. */
struct check {
    struct raftd *raftd;
    uint64_t ticket;
    Railgun__StoreAddress *address; /* to be stored if the test succeeds; NULL: only a test */
    bool takes_over;                /* also from another cluster */
    bool only_prepares;             /* only set address and keys: adminctl reads the store first */
    bool is_waiting;                /* for the store that is in use now */
    struct buf master_keys;         /* to be stored with it, the newest first; empty: none */
    struct uuid owner;              /* the cluster that uses the store; nil: none */
};

static void check_free(struct check *check)
{
    buf_erase(&check->master_keys);
    SCAN_FREE(&check->address);
    mem_free(check);
}

static void answer(struct raftd *self, uint64_t ticket, bool with_key)
{
    LOCAL_SECRET(meta);
    LOCAL_BUF(nodes);
    struct object_store *store = claim_store(raftd_claim(self));
    if (object_store_has_old_keys(store)) {
        claim_old_keys_for(raftd_claim(self), &nodes);
    }
    const struct store_copy *copy = claim_copy(raftd_claim(self));
    Railgun__StoreInfo info = {MESSAGE(store_info)};
    if (object_store_has_key(store)) {
        info = (Railgun__StoreInfo){MESSAGE(store_info), .old_keys_for = borrowed(buf_text(&nodes)),
                                    UNLESS_0(copy_lag_ms, store_copy_lag_ms(copy)),
                                    WITH(copy_checked_ms, store_copy_checked_ms(copy)),
                                    UNLESS_0(is_ahead, claim_is_behind(raftd_claim(self)))};
    }
    object_store_describe(store, with_key, info, &meta);
    if (!raftd_leads(self)) {
        pb_append_varint(&meta, CLUSTER_OK__NO_QUORUM, 1);
    }
    handle_cluster_answer(self, ticket, buf_span(&meta));
}

static const char NOT_SET[] = "no store is set; `adminctl store set URL` does it";
static const char NO_TIERD[] = "tierd does not run on the node that leads the catalogue: start it";
static const char NO_STORE[] = "a cache needs a store: `adminctl store set URL` first";

static void answer_set(struct raftd *self, uint64_t ticket, int error)
{
    if (error == ERR_NOT_FOUND) {
        handle_refuse(self, ticket, error, NO_STORE);
    } else if (error != 0) {
        handle_refuse(self, ticket, error, "the coordinator cannot write its file");
    } else {
        answer(self, ticket, false);
    }
}

/* A cluster that never had a stream takes a store over: it may restore the streams afterwards. */
static int note_owner(const struct check *check, struct object_store *store)
{
    const struct catalog *catalog = raftd_catalog(check->raftd);
    struct uuid owner = check->owner;
    Railgun__StoreRestored restored = RAILGUN__STORE_RESTORED__INIT;
    restored.has_cluster = 1;
    restored.cluster = (ProtobufCBinaryData){sizeof(owner.bytes), owner.bytes};
    bool follows = !uuid_is_nil(&owner) && !uuid_equal(&owner, catalog_cluster(catalog)) &&
                   object_store_restored(store) == NULL &&
                   catalog_next_log_group(catalog) == CATALOG_LOG_GROUP_FIRST;
    return follows ? object_store_note_restored(store, &restored) : 0;
}

/* If an interrupted take-over has replaced `owner` already, keep the former owner's ID. */
static int fence(const struct check *check, struct object_store *store)
{
    bool is_repeated = object_store_is_being_taken(store) &&
                       uuid_equal(&check->owner, catalog_cluster(raftd_catalog(check->raftd)));
    int error = note_owner(check, store);
    error = error == 0 && !is_repeated ? object_store_note_taking(store, &check->owner) : error;
    return error == 0 ? object_store_renew_mark(store, 0) : error;
}

static void save(const struct check *check, bool has_no_owner)
{
    struct claim *claim = raftd_claim(check->raftd);
    int error = object_store_set(claim_store(claim), check->address, buf_span(&check->master_keys));
    bool takes_over = check->takes_over && !check->only_prepares;
    if (error == 0 && takes_over) {
        error = fence(check, claim_store(claim));
    }
    claim_begin(claim, takes_over || has_no_owner);
    catch_up_trust(claim_catch_up(claim));
    answer_set(check->raftd, check->ticket, error);
}

static void refuse_empty(const struct check *check)
{
    handle_refuse(
        check->raftd, check->ticket, ERR_BAD_CONFIG,
        "this store has no records of this cluster, but the store that you set before may "
        "have some. Copy all objects from there first. If nobody needs them: `adminctl "
        "store take-over URL --yes`");
}

static void on_old_listed(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct check *check = ud;
    int error = changes_check(raftd_changes(check->raftd), check->ticket);
    if (error != 0) {
        handle_refuse(check->raftd, check->ticket, error, NULL);
    } else if (outcome == BUS_OK && reply->status == 0 &&
               tier_list_ok_view(reply->meta).objects.count == 0) {
        save(check, true);
    } else {
        refuse_empty(check);
    }
    check_free(check);
}

/* The new store has no records of this cluster. Refuse it if the old store may have some: they
 * would be lost. */
static void leave_old(struct check *check)
{
    struct object_store *store = claim_store(raftd_claim(check->raftd));
    const struct catalog *catalog = raftd_catalog(check->raftd);
    const Railgun__StoreAddress *old = object_store_address(store);
    struct ownership_marks marks = {0};
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_LIST};
    object_store_marks(store, &marks);
    bool is_same = old != NULL && strcmp(old->address, check->address->address) == 0;
    if (is_same || marks.mark == 0 ||
        catalog_stream_count(catalog) + catalog_deleted_count(catalog) == 0) {
        save(check, true);
        return;
    }
    VIEW_WRITE(&meta, tier_list, WITH(prefix, span_of("s/")), .limit = 1);
    out.meta = buf_span(&meta);
    check->is_waiting = old != NULL && object_store_ask(store, &out, on_old_listed, check) == 0;
    if (!check->is_waiting) {
        refuse_empty(check);
    }
}

/* Does one of these master keys open a stream in the store, or are there none? */
static bool opens(struct span keys, struct span checked)
{
    struct span item;
    struct view_list heads = store_checked_view(checked).heads;
    while (view_next_bytes(&heads, &item)) {
        if (stream_head_opens(keys, item)) {
            return true;
        }
    }
    return heads.count == 0;
}

/* The test has succeeded. */
static void use(struct check *check, struct span checked)
{
    struct claim *claim = raftd_claim(check->raftd);
    struct span key = buf_span(&check->master_keys);
    struct span owner = store_checked_view(checked).owner;
    if (check->address->address == NULL) { /* only a cache */
        answer_set(check->raftd, check->ticket,
                   object_store_set(claim_store(claim), check->address, (struct span){0}));
        return;
    }
    struct span text = owner;
    (void) uuid_parse(str_take(&text, ' '), &check->owner); /* else it stays nil */
    bool is_ours = owner.size != 0 && claim_accepts(claim, owner);
    if (!check->takes_over && is_ours && object_store_is_set(claim_store(claim)) &&
        object_store_is_key(claim_store(claim), key)) {
        answer(check->raftd, check->ticket, false); /* the keys of a restore may only read */
    } else if (!check->takes_over && key.size == 0 && !claim_accepts(claim, owner)) {
        handle_refuse(check->raftd, check->ticket, ERR_BAD_CONFIG,
                      "another cluster uses this store, or a copy of this one. Choose another "
                      "folder or prefix. If only this cluster shall use it: `adminctl store "
                      "take-over URL --yes`");
    } else if (key.size == 0 && !object_store_has_key(claim_store(claim)) && !opens(key, checked)) {
        handle_refuse(check->raftd, check->ticket, ERR_BAD_CONFIG,
                      "this cluster has no master key for the streams in this store. Give it the "
                      "file with the key: `adminctl store take-over URL --key FILE --yes`. If you "
                      "do not need these streams, choose another folder or prefix");
    } else if (check->takes_over && key.size != 0 && !opens(key, checked)) {
        handle_refuse(check->raftd, check->ticket, ERR_BAD_CONFIG,
                      "this master key does not open the streams in this store");
    } else if (!check->takes_over && key.size == 0 && owner.size == 0) {
        leave_old(check);
    } else {
        save(check, false); /* a restore first looks for streams there */
    }
}

static void on_checked(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct check *check = ud;
    char detail[600];
    int error = changes_check(raftd_changes(check->raftd), check->ticket);
    if (error != 0) {
        handle_refuse(check->raftd, check->ticket, error, NULL);
    } else if (outcome != BUS_OK) {
        handle_refuse(check->raftd, check->ticket, ERR_TIER_UNAVAILABLE,
                      "tierd did not finish the test");
    } else if (reply->status != 0) {
        struct span text = error_view(reply->meta).detail;
        (void) str_copy(detail, sizeof(detail), text); /* empty if it is too long */
        handle_refuse(check->raftd, check->ticket, reply->status, detail);
    } else if (check->address != NULL) {
        use(check, reply->meta);
    } else {
        store_copy_doubt(claim_copy(raftd_claim(check->raftd)));
        answer(check->raftd, check->ticket, false);
    }
    if (!check->is_waiting) {
        check_free(check);
    }
}

static int begin_check(struct raftd *self, struct call *call, const Railgun__StoreAddress *address)
{
    const Railgun__Cluster *request = call->cluster;
    LOCAL_SECRET(meta);
    struct check *check = MEM_NEW(struct check);
    int error = 0;
    check->raftd = self;
    check->ticket = call->ticket;
    check->takes_over = request->take_over;
    check->only_prepares =
        request->take_over_step == RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_PREPARE;
    buf_append(&check->master_keys, span_make(request->master_key.data, request->master_key.len));
    if (address != NULL) { /* a copy, because the request is about to be freed */
        scan_pack(&meta, &address->base);
        error = SCAN_UNPACK(buf_span(&meta), railgun__store_address, &check->address);
        /* a restore only reads */
        pb_append_varint(&meta, STORE_ADDRESS__ONLY_READ,
                         request->master_key.len != 0 && !request->take_over);
    }
    if (error == 0) {
        error =
            object_store_check(claim_store(raftd_claim(self)), buf_span(&meta), on_checked, check);
    }
    if (error != 0) {
        check_free(check);
    }
    return error != 0 ? call_refuse(call, ERR_TIER_UNAVAILABLE, NO_TIERD) : 0;
}

/* --- objects, for `adminctl restore` --- */

/* An open request to tierd. */
struct look {
    struct raftd *raftd;
    uint64_t ticket;
};

static void on_looked(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct look *look = ud;
    LOCAL_BUF(meta);
    char detail[600];
    if (outcome != BUS_OK) {
        handle_refuse(look->raftd, look->ticket, ERR_TIER_UNAVAILABLE, "tierd did not answer");
    } else if (reply->status != 0) {
        struct span text = error_view(reply->meta).detail;
        (void) str_copy(detail, sizeof(detail), text); /* empty if it is too long */
        handle_refuse(look->raftd, look->ticket, reply->status, detail);
    } else {
        VIEW_EACH (tier_object, object, tier_list_ok_view(reply->meta).objects) {
            pb_append_bytes(&meta, CLUSTER_OK__OBJECTS, object.name);
        }
        pb_append_bytes(&meta, CLUSTER_OK__CONTENT, reply->body.bytes);
        handle_cluster_answer(look->raftd, look->ticket, buf_span(&meta));
    }
    mem_free(look);
}

int handle_store_objects(struct raftd *self, struct call *call)
{
    const Railgun__Cluster *request = call->cluster;
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_LIST};
    struct look *look = MEM_NEW(struct look);
    struct span object = span_or_empty(request->object);
    *look = (struct look){self, call->ticket};
    if (request->op == RAILGUN__CLUSTER__OP__STORE_LIST) {
        VIEW_WRITE(&meta, tier_list, WITH(prefix, object),
                   WITH(after, span_or_empty(request->after)));
    } else {
        out.type = RAILGUN__BUS_TYPE__BUS_TIER_GET;
        VIEW_WRITE(&meta, tier_get, WITH(name, object), WITH(position, request->position),
                   WITH(size, READ_BYTES));
    }
    out.meta = buf_span(&meta);
    int error = object_store_ask(claim_store(raftd_claim(self)), &out, on_looked, look);
    if (error != 0) {
        mem_free(look);
    }
    return error != 0 ? call_refuse(call, ERR_TIER_UNAVAILABLE, NO_TIERD) : 0;
}

/* --- requests --- */

static int check_key(const struct raftd *self, const Railgun__Cluster *request, struct buf *detail)
{
    struct span key = span_make(request->master_key.data, request->master_key.len);
    const struct catalog *catalog = raftd_catalog(self);
    bool is_empty = catalog_stream_count(catalog) + catalog_deleted_count(catalog) == 0;
    struct object_store *store = claim_store(raftd_claim(self));
    if (key.size % MASTER_KEY_BYTES != 0 || key.size > (size_t) KEYS_MAX * MASTER_KEY_BYTES) {
        buf_append_text(detail, "master_key: up to 64 keys of 32 bytes");
        return ERR_BAD_REQUEST;
    }
    if (key.size != 0 && !is_empty && !request->take_over && object_store_has_key(store) &&
        !object_store_is_key(store, key)) {
        buf_append_text(detail, "this cluster has streams and another master key: restore to an "
                                "empty one");
        return ERR_DIFFERS;
    }
    return 0;
}

/* Use another cache, if a test of it succeeds, or none. */
static int set_cache(struct raftd *self, struct call *call, const Railgun__StoreAddress *cache)
{
    struct object_store *store = claim_store(raftd_claim(self));
    if (!object_store_is_set(store)) {
        return call_refuse(call, ERR_NOT_FOUND, NO_STORE);
    }
    if (cache->cache[0] == '\0') {
        answer_set(self, call->ticket, object_store_set(store, cache, (struct span){0}));
        return 0;
    }
    return begin_check(self, call, cache);
}

int handle_rotate_key(struct raftd *self, struct call *call)
{
    struct object_store *store = claim_store(raftd_claim(self));
    if (!object_store_is_set(store)) {
        return call_refuse(call, ERR_NOT_FOUND, NOT_SET);
    }
    if (call->cluster->master_key.len != MASTER_KEY_BYTES) {
        return call_refuse(call, ERR_BAD_REQUEST, "master_key: it has 32 bytes");
    }
    struct span key = span_make(call->cluster->master_key.data, call->cluster->master_key.len);
    answer_set(self, call->ticket, object_store_rotate_key(store, key));
    return 0;
}

static int finish_take_over(struct raftd *self, const struct call *call)
{
    struct object_store *store = claim_store(raftd_claim(self));
    int error = object_store_is_being_taken(store) ? object_store_note_taking(store, NULL) : 0;
    claim_look(raftd_claim(self));
    answer_set(self, call->ticket, error);
    return 0;
}

int handle_set_store(struct raftd *self, struct call *call)
{
    const Railgun__StoreAddress *address = call->cluster->store;
    if (call->cluster->take_over && !call->cluster->has_take_over_step) {
        return call_refuse(call, ERR_UNSUPPORTED,
                           "this take-over could hide records that only the store has: use "
                           "adminctl of the server's release");
    }
    if (call->cluster->take_over_step == RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_FINISH) {
        return finish_take_over(self, call);
    }
    if (address == NULL && call->cluster->take_over) {
        address = object_store_address(claim_store(raftd_claim(self)));
    }
    if (address != NULL && address->address == NULL && address->cache != NULL) {
        return set_cache(self, call, address);
    }
    if (address == NULL || address->address == NULL || address->address[0] == '\0') {
        return call_refuse(call, ERR_BAD_REQUEST, "there is no address, and no store is set");
    }
    int error = check_key(self, call->cluster, &call->detail);
    return error != 0 ? error : begin_check(self, call, address);
}

int handle_unset_store(struct raftd *self, struct call *call)
{
    struct object_store *store = claim_store(raftd_claim(self));
    answer_set(self, call->ticket, object_store_set(store, NULL, (struct span){0}));
    return 0;
}

int handle_check_store(struct raftd *self, struct call *call)
{
    bool is_set = object_store_is_set(claim_store(raftd_claim(self)));
    return is_set ? begin_check(self, call, NULL) : call_refuse(call, ERR_NOT_FOUND, NOT_SET);
}

int handle_note_restore(struct raftd *self, struct call *call)
{
    struct object_store *store = claim_store(raftd_claim(self));
    if (!object_store_is_set(store)) {
        return call_refuse(call, ERR_NOT_FOUND, NOT_SET);
    }
    answer_set(self, call->ticket, object_store_note_restored(store, call->cluster->restored));
    return 0;
}

int handle_store(struct raftd *self, struct call *call)
{
    /* A look while the cluster waits for its turn would shorten that wait. */
    if (call->cluster->copy_now && claim_may_change(raftd_claim(self))) {
        store_copy_write(claim_copy(raftd_claim(self)));
        claim_look(raftd_claim(self));
    }
    answer(self, call->ticket, call->cluster->op == RAILGUN__CLUSTER__OP__STORE_KEY);
    return 0;
}
