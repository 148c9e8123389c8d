/* aftermath: see the header. Changes nothing. The store may also be older than the catalogue, so
 * only the operator can decide. */
#include "adminctl/cluster/aftermath.h"

#include <poll.h>
#include <string.h>

#include <openssl/crypto.h>

#include "adminctl/base/health.h"
#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"
#include "adminctl/repair/census.h"
#include "adminctl/store/saved_streams.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/repair/repair.h"

enum { PAUSE_MS = 200, TRIES = 25, NAMED_MAX = 10, NODES_WANTED = 3 };

/* Get the state of the store with the master key, when tierd has a session with raftd again. */
static int ask_store(struct ctl *ctl, Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STORE_KEY)};
    for (unsigned tries = 1;; tries++) {
        int result = ASK(ctl, &request, NULL, ret_answer);
        const Railgun__StoreInfo *store = result == 0 ? (*ret_answer)->store : NULL;
        if (store == NULL || store->address == NULL || store->state == NULL ||
            strcmp(store->state, "unknown") != 0 || tries == TRIES) {
            return result;
        }
        SCAN_FREE(ret_answer);
        (void) poll(NULL, 0, PAUSE_MS); /* a signal only shortens the pause */
    }
}

/* --- tokens --- */

/* Returns false if the store does not give the copy. */
static bool read_copy(struct ctl *ctl, struct span master_key, struct users *users)
{
    struct uuid id;
    struct lost_copy copy = {0};
    bool is_read = lost_own_cluster(ctl, &id) == 0 &&
                   lost_copy_read(ctl, master_key, &id, &copy) == 0 && copy.error == 0 &&
                   users_set(users, copy.users) == 0;
    lost_copy_release(&copy);
    return is_read;
}

static void compare(const Railgun__AccessOk *now, const struct users *copy)
{
    const Railgun__UserToken *found;
    for (size_t i = 0; i < now->n_users; i++) {
        const Railgun__User *user = now->users[i];
        for (size_t k = 0; k < user->n_tokens; k++) {
            const char *id = user->tokens[k]->token_id;
            if (id != NULL && users_find_token(copy, span_of(id), 0, &found) == NULL) {
                ctl_note("the store's copy of the users lacks token %s of user %s: it is new, or "
                         "it was revoked by a change that is lost",
                         id, user->name);
            }
        }
    }
}

static void tell_tokens(struct ctl *ctl, struct span master_key)
{
    LOCAL_MESSAGE(Railgun__AccessOk, now);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    if (access_fetch(ctl, &request, NULL, &now) == 0 && now->n_users != 0) {
        struct users *copy = users_new();
        if (read_copy(ctl, master_key, copy)) {
            compare(now, copy);
        } else {
            ctl_note("the store gives no copy of the users, so their tokens were not compared");
        }
        users_destroy(&copy);
    }
}

/* --- streams --- */

/* Add a copy of the key to the set. Returns false if it was there. */
static bool set_add(struct hash *set, struct span key)
{
    if (hash_get(set, key) != NULL) {
        return false;
    }
    char *copy = mem_text(key.data, key.size);
    (void) hash_put(set, span_make(copy, key.size), copy); /* it was not in the table */
    return true;
}

/* Returns the set of the streams that the catalogue or a replica has, by ID and by name. */
static struct hash *list_known(const struct census *census)
{
    struct hash *known = hash_new();
    for (size_t i = 0; i < census->count; i++) {
        uint8_t room[NAME_PATH_SIZE_MAX];
        const Railgun__CatalogStream *stream = census->streams[i].stream;
        const Railgun__EntryConfig *config = repair_config(&census->streams[i], census->node_count);
        /* a name may come twice */
        if (stream != NULL && stream->namespace_ != NULL && stream->name != NULL) {
            (void) set_add(known, bytes_of(stream->stream_id));
            (void) set_add(known,
                           name_path(span_of(stream->namespace_), span_of(stream->name), room));
        } else if (config != NULL) {
            (void) set_add(known, span_of(config->name));
        }
    }
    return known;
}

/* Returns false if not all streams in the store could be read. */
static bool name_unknown(struct ctl *ctl, struct span master_key,
                         const struct lost_folders *folders, struct hash *known)
{
    LOCAL_BUF(names);
    LOCAL_BUF(problems);
    size_t count = 0;
    int result = 0;
    for (size_t i = 0; result == 0 && i < folders->count; i++) {
        struct lost_stream stream = {0};
        int error = ERR_ALREADY;
        if (hash_get(known, uuid_span(&folders->items[i].id)) == NULL) {
            result = lost_read_state(ctl, master_key, NULL, &folders->items[i], &stream, &error,
                                     &problems);
        }
        if (result == 0 && error == 0 && set_add(known, span_of(stream.path)) &&
            count++ < NAMED_MAX) {
            buf_printf(&names, "%s%s", names.size != 0 ? ", " : "", stream.path);
        }
        lost_stream_release(&stream);
    }
    if (count != 0) {
        ctl_note("only the object store has these streams (%zu): %s%s. After `adminctl cluster "
                 "resume`, `adminctl restore` gets them back",
                 count, buf_text(&names), count > NAMED_MAX ? ", ..." : "");
    }
    return result == 0 && problems.size == 0;
}

static void tell_streams(struct ctl *ctl, struct span master_key)
{
    struct census census = {.ctl = ctl};
    struct lost_folders folders = {0};
    bool is_read = lost_list_folders(ctl, &folders) == 0 && census_take(&census) == 0;
    if (is_read) {
        struct hash *known = list_known(&census);
        is_read = name_unknown(ctl, master_key, &folders, known);
        hash_destroy_all(&known);
    }
    if (!is_read) {
        ctl_note("not all of the object store can be read: it may have streams that the catalogue "
                 "has lost");
    }
    census_release(&census);
    mem_free(folders.items);
}

void aftermath_compare_store(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (ask_store(ctl, &answer) == 0 && answer->store != NULL && answer->store->address != NULL) {
        ProtobufCBinaryData key = answer->store->master_key;
        tell_tokens(ctl, bytes_of(key));
        tell_streams(ctl, bytes_of(key));
        OPENSSL_cleanse(key.data, key.len);
    }
}

/* --- nodes --- */

void aftermath_tell_nodes(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (health_ask_once(ctl, NULL, &answer) == 0 && answer->n_nodes < NODES_WANTED) {
        ctl_note("with fewer than three nodes, the cluster does not survive the loss of one. Add "
                 "nodes: `adminctl cluster token` here, then `adminctl up --join TOKEN` there, "
                 "with an empty folder");
    }
}
