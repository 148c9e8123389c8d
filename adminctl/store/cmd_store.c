/* store: the object store, where old records are kept. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/base/hint.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/chunk/chunk.h"
#include "common/run/aws_address.h"
#include "common/run/credentials.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"
#include "common/wire/tier.view.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/new_file.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/request.h"
#include "adminctl/store/key_file.h"
#include "adminctl/store/missing.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/saved_streams.h"
#include "adminctl/store/store.h"

int store_show(const struct ctl *ctl, const Railgun__ClusterOk *answer, const char *behind)
{
    static const Railgun__StoreInfo none = RAILGUN__STORE_INFO__INIT;
    INVARIANT(answer != NULL); /* store_ask returned 0 */
    const Railgun__StoreInfo *store = answer->store != NULL ? answer->store : &none;
    struct output *out = report_object(ctl);
    output_text(out, "address", span_or_empty(store->address));
    output_text(out, "state", span_or_empty(store->address != NULL ? store->state : "not set"));
    if (store->address != NULL) {
        report_columns(out, &store->base, "problem access_key changed=changed_us:time");
        output_text(out, "master_key_made",
                    span_of(store->has_key_made_us ? TIME_TEXT(store->key_made_us) : ""));
        report_columns(out, &store->base,
                       "old_master_keys=old_keys old_master_keys_needed_by=old_keys_for");
    }
    if (store->has_max_lag_ms) {
        report_columns(out, &store->base, "max_lag=max_lag_ms:duration_if_set");
    }
    if (behind != NULL && store->address != NULL) {
        output_text(out, "behind", span_or_empty(behind));
    }
    if (store->cache != NULL && store->cache[0] != '\0') {
        bool is_known = store->state != NULL && strcmp(store->state, "unknown") != 0;
        output_text(out, "cache", span_or_empty(store->cache));
        output_text(out, "cache_state",
                    span_or_empty(!is_known                      ? "unknown"
                                  : store->cache_problem == NULL ? "works"
                                                                 : "fails"));
        output_text(out, "cache_problem", span_or_empty(store->cache_problem));
    }
    return report_end(&out);
}

int store_require(struct ctl *ctl, struct buf *ret_wait)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* store_ask returned 0 */
    const Railgun__StoreInfo *store = answer->store;
    if (store == NULL || store->address == NULL) {
        result = ctl_refuse(ERR_NOT_FOUND, "no store is set: `adminctl store set URL`");
    } else if (store->state != NULL && strcmp(store->state, "fails") == 0) {
        result = ctl_refuse(ERR_TIER_UNAVAILABLE,
                            "the store does not work: %s. When this is corrected, `adminctl store "
                            "check` tests it again",
                            store->problem != NULL ? store->problem : "unknown reason");
    } else if (ret_wait != NULL) {
        buf_set(ret_wait, span_or_empty(store->problem));
    }
    return result;
}

/* Add what the settings of AWS in this shell say, so that all nodes use the same. */
static int complete_address(const char *url, struct buf *out, struct buf *problem)
{
    LOCAL_BUF(sources);
    int error = aws_address_complete(url, true, out, &sources, problem);
    if (error == 0 && sources.size != 0) {
        ctl_note("the address gets its %s", buf_text(&sources));
    }
    return error;
}

int store_use(struct ctl *ctl, const char *url, Railgun__Cluster *request,
              Railgun__ClusterOk **ret_answer)
{
    struct credentials found = {0};
    LOCAL_BUF(problem);
    LOCAL_BUF(complete);
    bool is_s3 = url != NULL && strncmp(url, "s3:", 3) == 0;
    int error = is_s3 ? complete_address(url, &complete, &problem) : ERR_NOT_FOUND;
    url = error == 0 ? buf_text(&complete) : url;
    error = error == 0 ? credentials_find(&found, &problem) : error;
    if (error != 0 && error != ERR_NOT_FOUND) {
        return ctl_refuse(ERR_BAD_CONFIG, "cannot set the store: %s", buf_text(&problem));
    }
    Railgun__StoreAddress address = RAILGUN__STORE_ADDRESS__INIT;
    address.address = borrowed(url);
    if (error == 0) {
        address.access_key = found.access_key;
        address.secret_key = found.secret_key;
        address.session_token = found.session_token[0] != '\0' ? found.session_token : NULL;
    }
    request->op = RAILGUN__CLUSTER__OP__SET_STORE;
    request->store = url != NULL ? &address : NULL;
    int result = store_send(ctl, request, "use this store", ret_answer);
    request->store = NULL; /* it is on the stack */
    if (result == 0 && address.session_token != NULL) {
        ctl_note("these credentials have a session token, so they expire: then run the command "
                 "again with new ones");
    }
    credentials_clear(&found);
    return result;
}

static int store_set(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = RAILGUN__CLUSTER__INIT;
    int result = store_use(ctl, ctl->arguments[0], &request, &answer);
    return result != 0 ? result : store_show(ctl, answer, NULL);
}

static int store_cache(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    const char *url = ctl->arguments[0];
    const char *password = getenv("REDISCLI_AUTH");
    Railgun__StoreAddress address = {MESSAGE(store_address),
                                     .cache = borrowed(strcmp(url, "off") == 0 ? "" : url),
                                     .cache_password = borrowed(or_empty(password))};
    Railgun__Cluster request = {MESSAGE(cluster), .op = RAILGUN__CLUSTER__OP__SET_STORE,
                                .store = &address};
    int result = store_send(ctl, &request, "use this cache", &answer);
    return result != 0 ? result : store_show(ctl, answer, NULL);
}

static int store_unset(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, before);
    LOCAL_MESSAGE(Railgun__ClusterOk, after);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "unset the store", &before);
    result = result == 0
                 ? store_ask(ctl, RAILGUN__CLUSTER__OP__UNSET_STORE, "unset the store", &after)
                 : result;
    const Railgun__StoreInfo *store = before != NULL ? before->store : NULL;
    if (result == 0 && store != NULL && store->address != NULL) {
        ctl_note("records that are only in the store cannot be read any more. To get them back: %s",
                 HINT("adminctl store set '%s'", store->address));
    }
    return result != 0 ? result : store_show(ctl, after, NULL);
}

/* Append which nodes have changes that are older than `store.max_lag`, and not in the store. */
static void ask_behind(struct ctl *ctl, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (health_ask_once(ctl, "find out whether uploads are behind", &answer) != 0) {
        buf_append_text(out, "unknown");
        return;
    }
    for (size_t i = 0; answer->health != NULL && i < answer->health->n_reasons; i++) {
        const Railgun__HealthReason *reason = answer->health->reasons[i];
        if (reason->kind != NULL && strcmp(reason->kind, "store_behind") == 0) {
            buf_append_text(out, out->size != 0 ? "; " : "");
            health_put_problem(reason, out);
        }
    }
}

static int store_status(struct ctl *ctl)
{
    LOCAL_BUF(behind);
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "get the state of the store", &answer);
    INVARIANT(result != 0 || answer != NULL);
    if (result == 0 && answer->store != NULL && answer->store->has_max_lag_ms) {
        ask_behind(ctl, &behind);
    }
    return result == 0 ? store_show(ctl, answer, buf_text(&behind)) : result;
}

static bool is_failing(const Railgun__ClusterOk *answer)
{
    INVARIANT(answer != NULL); /* store_ask returned 0 */
    const Railgun__StoreInfo *store = answer->store;
    return store != NULL && store->state != NULL && strcmp(store->state, "fails") == 0;
}

/* Test the store, and print its state. The small test object fits into a store that is too full
 * for others, so also say what has failed before. */
static int test_store(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, before);
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &before);
    result = result == 0
                 ? store_ask(ctl, RAILGUN__CLUSTER__OP__CHECK_STORE, "use the store", &answer)
                 : result;
    bool fails = result == 0 && is_failing(answer);
    if (result == 0 && !fails && is_failing(before) && before->store->problem != NULL) {
        ctl_note("a small object passes the test, but the request before it failed: %s. "
                 "`adminctl store ship --wait` shows whether uploads work again",
                 before->store->problem);
    }
    result = result == 0 ? store_show(ctl, answer, NULL) : result;
    return result == 0 && fails
               ? ctl_refuse(ERR_TIER_UNAVAILABLE, "this cluster cannot upload: see `problem`")
               : result;
}

static const char SAVE_KEY[] = "save the key that `adminctl store key` prints";
static const char KEEP_OLD_KEY[] =
    "keep the old master key, too, until `adminctl store status` shows 0 for old_master_keys";
static const char GIVE_KEY[] =
    "give the cluster the key that you have saved: `adminctl store take-over --key FILE --yes`";

/* Does a master key open what a restore of this cluster would read? Owns nothing. The leaders of
 * the streams have mended their own objects before, if they could. */

static const char GIVE_OBJECT[] = "let the store give this object";
static const char LET_UPLOAD[] = "repeat the command when `adminctl store ship --wait` succeeds";

/* Streams that were deleted or not restored are left out. */
static int check_streams(struct ctl *ctl, struct span masters, const struct lost_copy *copy,
                         const char *remedy)
{
    struct lost_folders folders = {0};
    int result = lost_list_folders(ctl, &folders);
    for (size_t i = 0; result == 0 && i < folders.count; i++) {
        const struct lost_entry *entry =
            copy->error == 0 ? lost_copy_relative(copy, &folders.items[i].id) : NULL;
        struct lost_stream stream = {0};
        LOCAL_BUF(problem);
        int error = 0;
        if (entry != NULL
                ? entry->stream->deleted_us == 0 && uuid_equal(&entry->id, &folders.items[i].id)
                : copy->list == NULL || copy->list->restored == NULL) {
            result =
                lost_read_state(ctl, masters, NULL, &folders.items[i], &stream, &error, &problem);
        }
        if (result == 0 && (error == ERR_DENIED || error == ERR_TIER_UNAVAILABLE)) {
            result = ctl_fail_with(ERR_TIER_UNAVAILABLE, buf_text(&problem),
                                   error == ERR_DENIED ? remedy : GIVE_OBJECT,
                                   "a restore could not read the stream %s",
                                   entry != NULL ? entry->path : "in this object");
        } else if (result == 0 && entry != NULL && (error != 0 || stream.is_older)) {
            result = ctl_fail_with(ERR_TIER_UNAVAILABLE, folders.items[i].heads[0], LET_UPLOAD,
                                   "the newest state of the stream %s is damaged", entry->path);
        }
        lost_stream_release(&stream);
    }
    mem_free(folders.items);
    return result;
}

/* raftd has begun to compare both copies when the store was tested, and writes them again if one
 * differs. Wait for that. *ret_waits: it must not write yet. */
static int read_catalogue(struct ctl *ctl, struct span masters, struct lost_copy *ret_copy,
                          bool *ret_waits)
{
    enum { LOOK_MS = 200, MEND_MS = 20000, OTHER_KEY_MS = 1000 };
    LOCAL_BUF(wait);
    struct uuid cluster;
    uint64_t began_ms = ctl_now_ms();
    int result = lost_own_cluster(ctl, &cluster);
    while (result == 0) {
        result = store_require(ctl, &wait);
        result = result == 0 ? lost_copy_read(ctl, masters, &cluster, ret_copy) : result;
        int error = ret_copy->error != 0 ? ret_copy->error : ret_copy->spare_error;
        bool is_damaged = error == ERR_CORRUPT || error == ERR_NOT_FOUND;
        if (error == 0 || wait.size != 0 ||
            ctl_now_ms() - began_ms > (is_damaged ? MEND_MS : OTHER_KEY_MS)) {
            break;
        }
        lost_copy_release(ret_copy);
        (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
    }
    *ret_waits = wait.size != 0;
    return result;
}

static int check_catalogue(const struct lost_copy *copy, bool waits, const char *remedy)
{
    int error = copy->error != 0 ? copy->error : copy->spare_error;
    if (error == ERR_NOT_FOUND && waits) {
        return ctl_refuse(ERR_TIER_UNAVAILABLE,
                          "a restore could not read the catalogue, because the store has no copy "
                          "of it yet: %s",
                          LET_UPLOAD);
    }
    if (error == 0) {
        return 0;
    }
    return ctl_fail_with(ERR_TIER_UNAVAILABLE, (const char *) copy->problem.data,
                         error == ERR_DENIED             ? remedy
                         : error == ERR_TIER_UNAVAILABLE ? GIVE_OBJECT
                                                         : LET_UPLOAD,
                         "a restore could not read %sthe catalogue",
                         copy->error == 0 ? "one of the two copies of " : "");
}

/* Nobody knows which streams a damaged object has had. So it can only be replaced if this command
 * reaches all streams of the store. */
static int check_recent_changes(struct ctl *ctl, const struct lost_copy *copy)
{
    struct recents *recents = NULL;
    bool reaches_all = ctl->namespace_ == NULL && copy->list != NULL &&
                       (copy->list->restored == NULL || copy->list->restored->streams);
    int result = recents_read(ctl, &recents);
    if (result == 0 && reaches_all && recents_have_damage(recents)) {
        ctl_note("all streams are uploaded now, to replace these objects:%s",
                 recents_problems(recents));
        recents_destroy(&recents);
        result = store_ship_all(ctl, true);
        result = result == 0 ? store_missing_sweep(ctl) : result;
        result = result == 0 ? recents_read(ctl, &recents) : result;
    }
    if (result == 0 && recents_problems(recents)[0] != '\0') {
        result =
            ctl_fail_with(ERR_TIER_UNAVAILABLE, recents_problems(recents),
                          recents_have_newer_format(recents)
                              ? "keep these objects, and repeat the command with the newest "
                                "release that has used this store"
                              : "run `adminctl store ship --wait`. When it has succeeded, delete "
                                "these objects",
                          "a restore could not read all recent changes");
    }
    recents_destroy(&recents);
    return result;
}

/* Check that the master keys open all that a restore would read. `copy` gets the catalogue's
 * copy. */
static int check_all(struct ctl *ctl, struct span masters, struct lost_copy *copy,
                     const char *remedy)
{
    bool waits = false;
    int result = read_catalogue(ctl, masters, copy, &waits);
    if (result != 0) {
        return result;
    }
    result = check_catalogue(copy, waits, remedy);
    if (result != 0) {
        return result;
    }
    result = check_streams(ctl, masters, copy, remedy);
    return result != 0 ? result : check_recent_changes(ctl, copy);
}

static int key_check_run(struct ctl *ctl, struct span masters, const char *remedy)
{
    struct lost_copy copy = {0};
    int result = check_all(ctl, masters, &copy, remedy);
    lost_copy_release(&copy);
    return result;
}

/* Check the keys of a file, or else the key that `store key` prints. */
static int check_keys(struct ctl *ctl, struct span given)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int result = access_connect_root(ctl, NULL);
    if (result != 0 || given.size != 0) {
        return result != 0 ? result : key_check_run(ctl, given, SAVE_KEY);
    }
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STORE_KEY)};
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_DENIED) {
        return ctl_refuse(ERR_DENIED, "the master key, the catalogue and the recent changes were "
                                      "not tested: that needs the role root");
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, "get the master key");
    }
    const Railgun__StoreInfo *store = answer->store;
    if (store != NULL) {
        result = key_check_run(ctl, bytes_of(store->master_key),
                               store->old_keys != 0 ? KEEP_OLD_KEY : GIVE_KEY);
    }
    return result;
}

static const char *given_file;
static const struct option_spec store_check_specs[] = {
    {"key", 0, OPTION_TEXT, &given_file, "FILE", "test the master key that you have saved"},
};

static int store_check(struct ctl *ctl)
{
    LOCAL_SECRET(keys);
    int result = given_file != NULL ? key_file_open(given_file, &keys) : 0;
    result = result != 0 ? result : test_store(ctl);
    result = result != 0 ? result : store_missing_check_all(ctl);
    return result != 0 ? result : check_keys(ctl, buf_span(&keys));
}

/* Returns 0, ERR_CLOSED or ERR_IO. */
static int print_key(const uint8_t *key, size_t size)
{
    LOCAL_SECRET(line);
    new_file_protect_output();
    hex_append(&line, span_make(key, size));
    buf_append_byte(&line, '\n');
    return output_write(buf_span(&line));
}

/* The operator gets the new key before it is used. */
static int rotate_key(struct ctl *ctl)
{
    uint8_t key[CHUNK_KEY_BYTES];
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_require(ctl, NULL);
    if (result != 0) {
        return result;
    }
    entropy_fill(key, sizeof(key));
    result = print_key(key, sizeof(key)) == 0 ? 0 : CTL_FAILED;
    Railgun__Cluster request = {MESSAGE(cluster), .op = RAILGUN__CLUSTER__OP__ROTATE_KEY,
                                .has_master_key = true, .master_key = {sizeof(key), key}};
    if (result == 0) {
        result = store_send(ctl, &request, "change the master key", &answer);
        ctl_note(result == 0 ? "keep this key, and also the old one, until `adminctl store status` "
                               "shows 0 for old_master_keys"
                 : result == CTL_DENIED
                     ? "the cluster does not use this key: remove it from your file"
                     : "the cluster may or may not use this key: keep it, and run the "
                       "command again");
    }
    OPENSSL_cleanse(key, sizeof(key));
    return result;
}

/* Append the master key; nothing if there is none. */
static int ask_key(struct ctl *ctl, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE_KEY, "get the master key", &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* store_ask returned 0 */
    if (answer->store != NULL) {
        buf_append(out, bytes_of(answer->store->master_key));
    }
    if (answer->no_quorum && out->size != 0) {
        ctl_note("the catalogue has no leader: this is the newest key that this node has");
    }
    return 0;
}

static bool given_rotates;
static const struct option_spec store_key_specs[] = {
    {"rotate", 0, OPTION_FLAG, &given_rotates, NULL, "make a new master key, and print it"},
};

/* Reads the master key from the folder of a node that does not run. Only reads raftd's file
 * `object-store`, which is replaced as a whole, and so needs no lock. */

/* Does --dir name a folder in which no node runs? */
static bool stored_key_is_wanted(const struct ctl *ctl)
{
    char address[64];
    return ctl->dir != NULL && ctl->server == NULL && !node_is_hidden(ctl->dir) &&
           (node_owner(ctl->dir) == 0 || node_address(ctl->dir, address, sizeof(address)) < 0);
}

/* Open raftd's data directory: in the folder of `adminctl up`, in that of the package, or
 * itself. */
static int open_data_dir(const char *dir, char path[NODE_PATH_MAX])
{
    static const char *const places[] = {"data/raftd/.", "raftd/.", "."};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        int fd = node_path(dir, places[i], path) == 0 ? fs_open_dir(path) : ERR_TOO_LARGE;
        if (fd < 0 ? fd != ERR_NOT_FOUND
                   : fs_has_file(fd, "object-store") || fs_has_file(fd, "node-id")) {
            return fd;
        }
        fs_close(fd);
    }
    return ERR_NOT_FOUND;
}

/* Append the newest key; nothing if the node has none. Returns 0, or an exit code after printing
 * the error. */
static int stored_key_read(const struct ctl *ctl, struct buf *out)
{
    LOCAL_SECRET(settings);
    char path[NODE_PATH_MAX];
    int dir_fd = open_data_dir(ctl->dir, path);
    if (dir_fd == ERR_NOT_FOUND) {
        return ctl_refuse(ERR_CLOSED,
                          "no node runs in %s, and it has no data of raftd. Give the folder of a "
                          "node, or /var/lib/railgun, with --dir",
                          ctl->dir);
    }
    int error = dir_fd < 0 ? dir_fd : small_file_load(path, "object-store", &settings);
    struct span key = store_settings_view(buf_span(&settings)).master_key;
    if (error == ERR_BAD_FORMAT || (error == 0 && key.size != CHUNK_KEY_BYTES)) {
        error = ERR_CORRUPT;
    } else if (error == 0) {
        buf_append(out, key);
    }
    fs_close(dir_fd);
    return error == 0 || error == ERR_NOT_FOUND
               ? 0
               : ctl_fail_with(error, NULL,
                               "run it as the user of the node or with sudo, or use another node",
                               "cannot read the master key in %s", ctl->dir);
}

static int store_key(struct ctl *ctl)
{
    if (given_rotates) {
        return rotate_key(ctl);
    }
    LOCAL_SECRET(key);
    int result = stored_key_is_wanted(ctl) ? stored_key_read(ctl, &key) : ask_key(ctl, &key);
    if (result == 0 && key.size == 0) {
        result =
            ctl_refuse(ERR_NOT_FOUND, "there is no master key yet: `adminctl store set` makes it");
    } else if (result == 0) {
        result = print_key(key.data, key.size) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    return result;
}

const struct command store_commands[] = {
    {.usage = "adminctl store VERB ...",
     .summary = "keep old records in an object store: its address, state and test",
     .order = "set unset take-over cache status ship check key"},
    {.usage = "adminctl store set URL",
     .summary = "keep old records in this store",
     .help = "Keep old records in this store from now on, if a test of it succeeds.\nURL is "
             "dir:/PATH, a folder that all nodes share, or "
             "s3://BUCKET/PREFIX?endpoint=URL&region=NAME&addressing=virtual&ca_file=PATH. "
             "Endpoint and region may also come from AWS_ENDPOINT_URL, AWS_REGION or "
             "~/.aws/config. Without an endpoint, it is a bucket of AWS. The credentials are those "
             "of your shell: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or ~/.aws/credentials "
             "and AWS_PROFILE. If you have none, each node looks for its own in these places. Each "
             "cluster needs a folder or prefix of its own.",
     .run = store_set},
    {.usage = "adminctl store unset",
     .summary = "use no store any more",
     .help = "Use no store any more. What is there stays there, but cannot be read until you set "
             "the same store again.",
     .run = store_unset},
    {.usage = "adminctl store cache URL|off",
     .summary = "share a cache between the nodes",
     .help = "Let all nodes share a cache for what they read from the store, if a test of it "
             "succeeds.\nURL is redis://[USER@]HOST[:PORT][/DATABASE], rediss:// for TLS, or "
             "memcached://HOST[:PORT]. The password of Redis is in REDISCLI_AUTH, so that nobody "
             "else sees it. `off` removes the cache.",
     .run = store_cache},
    {.usage = "adminctl store status",
     .summary = "show the address, and whether the store works",
     .help = "Show the address of the store, and whether it works. `behind` names the nodes with "
             "changes that are older than `max_lag`, and not in the store.",
     .run = store_status},
    {.usage = "adminctl store check [--key FILE]",
     .summary = "test the store, and look for lost objects",
     .help = "Test the store: write an object there, read it, list it and delete it. Then test its "
             "cache. Then check that it still has the objects of all streams: what it has lost is "
             "uploaded again if a disk has it, and else named. Only the newest objects are read; "
             "`adminctl stream verify` reads all. With the role root, also check that the key from "
             "`adminctl store key` opens them. If something fails, say why, with exit code 5.",
     OPTIONS(store_check_specs),
     .run = store_check},
    {.usage = "adminctl store key [--rotate]",
     .summary = "print the master key, or change it",
     .help = "Print the master key, in hexadecimal digits. What is in the store is encrypted with "
             "it: keep a copy in a safe place, elsewhere. `adminctl restore` needs it. It needs no "
             "quorum; with --dir, the node need not run.\nWith --rotate, the cluster changes to a "
             "new key. `adminctl store status` says how long the old one is needed. Add the new "
             "one to the same file: `adminctl store key --rotate >> FILE`.",
     OPTIONS(store_key_specs),
     .run = store_key},
    {0},
};
