/* cluster upgrade, recover and resume: the level of a cluster, and the way back after the loss of
 * the catalogue's majority. Must never send a recovery with accept_loss again after one has begun:
 * it only asks until all nodes have the new catalogue. */
#include <inttypes.h>
#include <openssl/crypto.h>
#include <poll.h>
#include <string.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/cluster.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#include "adminctl/backup/awaits.h"
#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/repair/census.h"
#include "adminctl/repair/command.h"
#include "adminctl/repair/repair.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/saved_streams.h"

enum {
    PAUSE_MS = 200,
    SETTLE_MS = 4000, /* a leader notices within this time that it is alone, and sessions begin */
    JOIN_MS = 120000,
    SHOWN_MAX = 10, /* streams in a table */
};

/* The node's reason says what to do; the general remedy of its error would mislead. */
static int explain(struct ctl *ctl, int error, const Railgun__Error *refusal, const char *what)
{
    if (refusal == NULL || refusal->detail == NULL || error == ERR_DENIED) {
        return ask_explain(ctl, error, refusal, what);
    }
    return ctl_refuse(error, "cannot %s: %s", what, refusal->detail);
}

/* --- upgrade and resume --- */

/* What the operator has to know after `cluster recover` and `cluster resume`. Prints notes, and
 * needs a connection as root. Changes nothing. The store may also be older than the catalogue, so
 * only the operator can decide. */

enum { TRIES = 25, NAMED_MAX = 10, NODES_WANTED = 3 };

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
        ctl_note(
            "only the object store has these streams (%zu): %s%s. After `adminctl stream repair "
            "--all`, `adminctl restore` gets back those that are still missing",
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

/* Compare the recovered catalogue with the object store, if there is one. Names the tokens that a
 * lost change may have revoked, and the streams that only the store has. */
static void aftermath_compare_store(struct ctl *ctl)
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

/* Say how to add nodes, if there are too few to survive the loss of one. */
static void aftermath_tell_nodes(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (health_ask_once(ctl, NULL, &answer) == 0 && health_count_machines(answer) < NODES_WANTED) {
        ctl_note("with fewer than three %s, the cluster does not survive the loss of one. Add "
                 "nodes: `adminctl cluster token` here, then `adminctl up --join TOKEN` there, "
                 "with an empty folder",
                 health_count_machines(answer) < answer->n_nodes ? "machines" : "nodes");
    }
}

static size_t released; /* streams whose own hold `cluster resume` has ended */

static int release_streams(struct ctl *ctl)
{
    struct namespaces all = {0};
    int result = namespaces_list(ctl, "list the namespaces", &all);
    for (size_t i = 0; result == 0 && i < all.count; i++) {
        struct ctl inside;
        if (all.items[i].streams != 0) {
            result = namespaces_enter(ctl, all.items[i].name, &inside);
            result = result == 0 ? awaits_end_all(&inside, &released) : result;
            namespaces_leave(ctl, &inside);
        }
    }
    namespaces_release(&all);
    return result;
}

static int change_mode(struct ctl *ctl, Railgun__Cluster__Op op, const char *what, const char *done)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, op)};
    int result = 0;
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    /* A leader raises the level only to the highest that its own version knows. */
    if (op == RAILGUN__CLUSTER__OP__UPGRADE && error == 0 && answer->level < CLUSTER_LEVEL_NEWEST) {
        return ctl_refuse(ERR_UNSUPPORTED,
                          "the level %s %" PRIu32 ", but cannot become %d: the node that leads the "
                          "catalogue has an older version. Install version " RAILGUN_VERSION
                          " on all nodes first",
                          answer->unchanged ? "is" : "is raised to", answer->level,
                          CLUSTER_LEVEL_NEWEST);
    }
    if (error != 0) {
        return explain(ctl, error, refusal, what);
    }
    if (answer->n_unconfirmed != 0 && op == RAILGUN__CLUSTER__OP__UPGRADE) {
        return ctl_refuse(ERR_TIMEOUT,
                          "the level is raised, but node %" PRIu32
                          " has not confirmed it. Start that node, and run the command again",
                          answer->unconfirmed[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "result", span_of(answer->unchanged && released == 0 ? "unchanged" : done));
    output_number(out, "level", answer->level);
    result = report_end(&out);
    if (op == RAILGUN__CLUSTER__OP__RESUME && !answer->unchanged) {
        aftermath_tell_nodes(ctl);
    }
    if (result == 0 && answer->n_unconfirmed != 0) {
        return ctl_refuse(ERR_TIMEOUT,
                          "the cluster is resumed, but node %" PRIu32 " has not confirmed it, and "
                          "may still be on hold. Start that node, and run the command again",
                          answer->unconfirmed[0]);
    }
    return result;
}

static int cluster_upgrade(struct ctl *ctl)
{
    int result = access_connect_root(ctl, NULL);
    return result != 0
               ? result
               : change_mode(ctl, RAILGUN__CLUSTER__OP__UPGRADE, "upgrade the cluster", "upgraded");
}

static bool given_forced;
static const struct option_spec cluster_resume_specs[] = {
    {"force", 0, OPTION_FLAG, &given_forced, NULL, "also while streams need a repair"},
};

static int cluster_resume(struct ctl *ctl)
{
    int result = access_connect_root(ctl, NULL);
    result = result != 0 || given_forced ? result : stream_repair_check_hold(ctl, NULL);
    result = result != 0 ? result : release_streams(ctl);
    return result != 0
               ? result
               : change_mode(ctl, RAILGUN__CLUSTER__OP__RESUME, "resume the cluster", "resumed");
}

/* --- recover --- */

static bool read_lost(const char *text, uint32_t lost[CLUSTER_NODES_MAX], size_t *count)
{
    for (;;) {
        size_t size = strcspn(text, ",");
        uint64_t node = 0;
        if (*count == CLUSTER_NODES_MAX || str_to_u64(span_make(text, size), &node) != 0 ||
            node == 0 || node > UINT32_MAX) {
            return false;
        }
        lost[(*count)++] = (uint32_t) node;
        if (text[size] == '\0') {
            return true;
        }
        text += size + 1;
    }
}

static void put_nodes(struct output *out, const char *name, const uint32_t *nodes, size_t count)
{
    LOCAL_BUF(text);
    for (size_t i = 0; i < count; i++) {
        buf_printf(&text, "%s%" PRIu32, i != 0 ? "," : "", nodes[i]);
    }
    output_text_as(out, name, buf_span(&text), count != 0 ? buf_text(&text) : "-");
}

static void put_streams(struct output *out, const char *name, char *const *streams, size_t named,
                        uint32_t count)
{
    LOCAL_BUF(all);
    LOCAL_BUF(some);
    for (size_t i = 0; i < named; i++) {
        buf_printf(&all, "%s%s", i != 0 ? "," : "", streams[i]);
        if (i < SHOWN_MAX) {
            buf_printf(&some, "%s%s", i != 0 ? ", " : "", streams[i]);
        }
    }
    buf_append_text(&some, count == 0 ? "-" : count > SHOWN_MAX ? ", ..." : "");
    output_number(out, STR_FORMAT(64, "streams_%s", name), count);
    output_text_as(out, name, buf_span(&all), buf_text(&some));
}

static int show(const struct ctl *ctl, const Railgun__Cluster *request, const char *result,
                const Railgun__ClusterRecovery *recovery)
{
    struct output *out = report_object(ctl);
    output_text(out, "result", span_of(result));
    put_nodes(out, "lost_nodes", request->lost, request->n_lost);
    if (recovery != NULL) {
        put_nodes(out, "kept_nodes", recovery->kept, recovery->n_kept);
        report_columns(
            out, &recovery->base,
            "catalogue_of_node=node revision streams groups users revoked_join_tokens=join_tokens");
        put_streams(out, "without_majority", recovery->without_majority,
                    recovery->n_without_majority, recovery->without_majority_count);
        put_streams(out, "without_replica", recovery->without_replica, recovery->n_without_replica,
                    recovery->without_replica_count);
    }
    int error = output_finish(&out);
    if (recovery != NULL) {
        ctl_note(recovery->behind ? "changes of the catalogue after revision %" PRIu64
                                    " have been made, and are "
                                    "lost. Streams that were made then keep their records"
                                  : "if the catalogue was changed after revision %" PRIu64
                                    ", that is lost",
                 recovery->revision);
    }
    return error < 0 ? CTL_FAILED : CTL_OK;
}

/* Send the request until it is answered, or has been refused for a while. If `awaits_end`, only the
 * answer that the recovery is complete counts. */
static int insist(struct ctl *ctl, const Railgun__Cluster *request, bool awaits_end,
                  Railgun__ClusterOk **ret_answer)
{
    uint64_t until_ms = ctl_now_ms() + (awaits_end ? JOIN_MS : SETTLE_MS);
    for (;;) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int error = ASK_QUIETLY(ctl, request, ret_answer, &refusal);
        if (error == 0 && (!awaits_end || (*ret_answer)->unchanged)) {
            return 0;
        }
        bool may_pass = awaits_end || error == ERR_NO_QUORUM || error == ERR_DIFFERS;
        SCAN_FREE(ret_answer);
        if (error == 0 && ctl_now_ms() >= until_ms) {
            return ctl_refuse(ERR_TIMEOUT, "the recovered catalogue has no leader yet. See the log "
                                           "of raftd, then run the command again");
        }
        if (!may_pass || (error != 0 && ctl_now_ms() >= until_ms)) {
            return explain(ctl, error, refusal,
                           awaits_end ? "finish the recovery" : "recover the catalogue");
        }
        (void) poll(NULL, 0, PAUSE_MS); /* a signal only shortens the pause */
    }
}

static void tell_next_steps(struct ctl *ctl, const Railgun__Cluster *request)
{
    if (request->n_lost != 0) {
        ctl_note("keep the lost nodes switched off, or empty their folders: together they could "
                 "continue as a second cluster");
    }
    aftermath_compare_store(ctl);
    ctl_note("the cluster is on hold. Run `adminctl stream repair --all`; check users, tokens, "
             "fences and deleted streams; then run `adminctl cluster resume`");
}

static bool given_dry_run;

static int recover(struct ctl *ctl, const Railgun__Cluster *request)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_MESSAGE(Railgun__ClusterOk, end);
    int result = access_connect_root(ctl, NULL);
    result = result != 0 ? result : insist(ctl, request, false, &answer);
    if (result != 0) {
        return result;
    }
    bool is_preview = !answer->unchanged && !request->accept_loss;
    if (!answer->unchanged && !is_preview) {
        Railgun__Cluster question = *request;
        question.accept_loss = 0;
        result = insist(ctl, &question, true, &end);
    }
    if (result == 0) {
        result = show(ctl, request,
                      answer->unchanged ? "unchanged"
                      : is_preview      ? "preview"
                                        : "recovered",
                      answer->recovery);
    }
    if (result == 0 && !answer->unchanged) {
        ctl_note("the counts of streams consider only lost nodes. Streams on restored or empty "
                 "disks need a repair, too: `adminctl stream repair --all` lists them after the "
                 "recovery");
    }
    if (result == 0 && is_preview) {
        ctl_note("nothing was changed. If the lost nodes never return, add --accept-loss");
        result = given_dry_run ? CTL_OK : CTL_CONFLICT;
    } else if (result == 0) {
        tell_next_steps(ctl, request);
    }
    return result;
}

static struct option_texts given_lists;
static bool given_accepts_loss;
static const struct option_spec cluster_recover_specs[] = {
    {"lost", 0, OPTION_TEXTS, &given_lists, "NODES", "the nodes that never return, such as 2,3"},
    {"accept-loss", 0, OPTION_FLAG, &given_accepts_loss, NULL,
     "do it; otherwise only show the result"},
    {"dry-run", 0, OPTION_FLAG, &given_dry_run, NULL, "only show the result, with exit code 0"},
};

static int cluster_recover(struct ctl *ctl)
{
    uint32_t lost[CLUSTER_NODES_MAX];
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__RECOVER),
                                .lost = lost,
                                WITH(accept_loss, given_accepts_loss && !given_dry_run)};
    for (size_t i = 0; i < given_lists.count; i++) {
        if (!read_lost(given_lists.values[i], lost, &request.n_lost)) {
            return ctl_usage("cluster recover: --lost takes numbers of nodes, such as 2,3 "
                             "(`adminctl node ls`), not '%s'",
                             given_lists.values[i]);
        }
    }
    return recover(ctl, &request);
}

const struct command recover_commands[] = {
    {.usage = "adminctl cluster upgrade",
     .summary = "raise the level, when all nodes have this version",
     .help = "Raise the level of the cluster, after all nodes have got this version. New features "
             "need that. All nodes must be up.\nThis cannot be undone: older versions can no "
             "longer read the data of any node, or join.",
     .run = cluster_upgrade},
    {.usage = "adminctl cluster recover [--lost NODES] [--accept-loss] [--dry-run]",
     .summary = "continue after the catalogue has lost its majority",
     .help =
         "Continue with the newest catalogue that is left, after its majority was lost for good, "
         "or after `adminctl node restored` on all nodes. Run it on the machine of a node, as the "
         "node's user or with sudo. Every node must run, or be named in --lost.\nThe lost nodes "
         "and all join tokens are removed, the level is raised, and the cluster is on hold until "
         "`adminctl cluster resume`. If the command is interrupted, run it again.\nExit code 4: a "
         "recovery is needed, but --accept-loss was not given.",
     OPTIONS(cluster_recover_specs),
     .run = cluster_recover},
    {.usage = "adminctl cluster resume [--force]",
     .summary = "end the hold after a recovery",
     .help =
         "End the hold after `cluster recover`, `node restored`, `restore` or `stream restore`. "
         "All clients are accepted again, overdue messages expire, and timers, pushes and "
         "mirrors run.\nFirst run "
         "`adminctl stream repair --all`, and check users, tokens, fences and deleted "
         "streams.\nExit code 4: a stream needs a repair. With --force, it may lose old "
         "replicas that a repair could have used.",
     OPTIONS(cluster_resume_specs),
     .run = cluster_resume},
    {0},
};
