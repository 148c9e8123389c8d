/* take_over: lets this cluster change an object store that another one has used, or a copy of this
 * one. raftd/requests/store.c explains the steps. Keeps no state between two runs. Must never let
 * the uploads begin before it has looked at the store after the former owner was fenced. */
#include <poll.h>
#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/repair/command.h"
#include "adminctl/repair/newer_routes.h"
#include "adminctl/repair/newer_users.h"
#include "adminctl/repair/take_newer.h"
#include "adminctl/store/key_file.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_users.h"
#include "adminctl/store/store.h"
#include "adminctl/store/store_hold.h"

enum {
    LOOK_MS = 50,
    FENCE_MS = 120000,
    OWNER_BYTES = 80,
    OWNER_MARK_BYTES = 53, /* the cluster's ID and its mark */
    OWNER_LOOK_MS_MAX = 60000,
    LAST_UPLOADS_MS = 1000, /* for those that are under way when the former owner stops */
};

static bool given_sure;
static bool given_loss;
static bool given_nothing;
static const char *given_file;
static const struct option_spec store_take_over_specs[] = {
    {"yes", 'y', OPTION_FLAG, &given_sure, NULL, "the other cluster does not need the store"},
    {"key", 0, OPTION_TEXT, &given_file, "FILE", "what `adminctl store key` has printed"},
    {"accept-loss", 0, OPTION_FLAG, &given_loss, NULL, "give up what cannot be taken"},
    {"take-nothing", 0, OPTION_FLAG, &given_nothing, NULL,
     "with --accept-loss: give up all that only the store has"},
};

struct taking {
    struct ctl *ctl;
    struct buf keys;   /* the given master keys, and then the cluster's */
    size_t given_size; /* of `keys` */
    struct uuid former;
    bool is_last_owner; /* these three as in struct left_behind */
    bool uploads;
    bool is_old_copy;
    bool is_incomplete; /* the store has lost some of what was taken */
};

static int send_step(struct taking *self, Railgun__Cluster__TakeOverStep step,
                     Railgun__ClusterOk **ret_answer)
{
    struct ctl *ctl = self->ctl;
    bool prepares = step == RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_PREPARE;
    Railgun__Cluster request = {MESSAGE(cluster),
                                WITH(take_over, true),
                                WITH(take_over_step, step),
                                .has_accept_loss = prepares, /* so 0.5.0 only prepares, too */
                                .has_master_key = prepares && self->given_size != 0,
                                .master_key = {self->given_size, self->keys.data}};
    const char *url = prepares && ctl->argument_count != 0 ? ctl->arguments[0] : NULL;
    return store_use(ctl, url, &request, ret_answer);
}

/* Set the address and the keys, without changing the store. A repair may need them. */
static int prepare(struct taking *self, Railgun__ClusterOk **ret_answer)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, before);
    int result = store_ask(self->ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &before);
    result = result == 0
                 ? send_step(self, RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_PREPARE, ret_answer)
                 : result;
    const Railgun__StoreInfo *old = result == 0 ? before->store : NULL;
    if (old != NULL && old->address != NULL && (*ret_answer)->store != NULL &&
        strcmp(old->address, or_empty((*ret_answer)->store->address)) == 0) {
        self->uploads = old->has_copy_checked_ms && old->copy_checked_ms != UINT64_MAX;
        self->is_last_owner = self->uploads || strcmp(or_empty(old->state), "waits") == 0;
    }
    return result;
}

/* Append the object `owner` (raftd/store/ownership.h), if it exists. */
static int read_owner(struct ctl *ctl, struct buf *out)
{
    char *refusal = NULL;
    int result = lost_read(ctl, "owner", 0, OWNER_BYTES, out, &refusal);
    if (result == 0 && refusal != NULL) {
        result = ctl_refuse(ERR_TIER_UNAVAILABLE,
                            "the store does not say who owns it: %s. Repeat the command", refusal);
    }
    mem_free(refusal);
    return result;
}

/* If an interrupted take-over has replaced the object `owner`, raftd knows the former owner. */
static int find_former(struct taking *self, Railgun__ClusterOk **ret_answer)
{
    struct uuid own;
    LOCAL_BUF(mark);
    int result = store_ask(self->ctl, RAILGUN__CLUSTER__OP__STORE_KEY, "use the store", ret_answer);
    result = result == 0 ? lost_own_cluster(self->ctl, &own) : result;
    result = result == 0 ? read_owner(self->ctl, &mark) : result;
    if (result != 0 || (*ret_answer)->store == NULL) {
        return result != 0 ? result : ctl_refuse(ERR_NOT_FOUND, "the store was just unset");
    }
    const Railgun__StoreInfo *store = (*ret_answer)->store;
    struct span rest = buf_span(&mark);
    (void) uuid_parse(str_take(&rest, ' '), &self->former); /* else it stays nil */
    buf_append(&self->keys, bytes_of(store->master_key));
    OPENSSL_cleanse(store->master_key.data, store->master_key.len);
    self->is_old_copy = store->is_ahead;
    if (!uuid_equal(&self->former, &own)) {
        self->is_last_owner = self->uploads = false;
    } else if (store->has_taking_from) {
        (void) uuid_from_bytes(bytes_of(store->taking_from), &self->former); /* raftd wrote it */
    }
    return 0;
}

static int refuse(const struct left_behind *found, const char *losses)
{
    return ctl_refuse(
        ERR_DIFFERS,
        "cannot take the store over, because this would be lost:%s\n%s. To accept this loss, add "
        "--accept-loss",
        losses,
        found->is_source_of_former
            ? "Unless that cluster was a drill, keep its records: run `adminctl restore` in an "
              "empty cluster instead"
            : "To get the store's version of a stream, save the records that only this cluster "
              "has, delete the stream here, and repeat the command");
}

static int take_found(struct taking *self, struct left_behind *found, bool is_last)
{
    LOCAL_BUF(losses);
    bool is_complete = true;
    left_behind_put_losses(found, &losses);
    if (losses.size != 0 && !given_loss) {
        return refuse(found, buf_text(&losses));
    }
    if (losses.size != 0 && is_last) {
        ctl_note("the take-over gives up what only the store has of:%s", buf_text(&losses));
    }
    /* The catalogue comes first: the records tell whether the store's catalogue is newer. */
    int result = newer_users_take(found);
    if (result == 0 && left_behind_has_catalogue(found)) {
        result = lost_settings(self->ctl, &found->live.copies[0]->mode.settings);
    }
    result = result == 0 ? newer_routes_take(found) : result;
    result = result == 0 ? take_newer_streams(found, &is_complete) : result;
    self->is_incomplete |= !is_complete;
    return result;
}

/* Compare the store with this cluster, and take what is newer there. `is_last`: no further
 * comparison follows. */
static int take_newer(struct taking *self, const Railgun__StoreRestored *restored, bool is_last)
{
    struct left_behind found = {.ctl = self->ctl,
                                .masters = buf_span(&self->keys),
                                .former = self->former,
                                .restored = restored,
                                .takes_nothing = given_nothing,
                                .is_last_owner = self->is_last_owner,
                                .uploads = self->uploads,
                                .is_old_copy = self->is_old_copy};
    int result = left_behind_find(&found);
    result = result == 0 ? take_found(self, &found, is_last) : result;
    left_behind_release(&found);
    return result;
}

/* Wait until a former owner of the store that still runs has stopped uploading. It stops when it
 * next reads the object `owner`. The parameter is that object's old text, which ends with the time
 * between two such reads. */
static void await_former_owner(struct span owner)
{
    uint64_t look_ms = 0;
    (void) str_take(&owner, '/'); /* the rest is that time */
    if (str_to_u64(owner, &look_ms) != 0) {
        return;
    }
    uint64_t wait_ms = min_u64(look_ms, OWNER_LOOK_MS_MAX) + LAST_UPLOADS_MS;
    ctl_note("waiting %s for the last uploads of the former owner, in case it still runs",
             DURATION_TEXT(wait_ms));
    for (uint64_t until_ms = ctl_now_ms() + wait_ms; ctl_now_ms() < until_ms;) {
        (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
    }
}

/* Write this cluster's new mark to the store, and return when the former owner has stopped. */
static int fence(struct taking *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_BUF(before);
    uint64_t until_ms = ctl_now_ms() + FENCE_MS;
    int result = read_owner(self->ctl, &before);
    result = result == 0
                 ? send_step(self, RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_FENCE, &answer)
                 : result;
    while (result == 0 && ctl_now_ms() < until_ms) {
        LOCAL_BUF(now);
        result = read_owner(self->ctl, &now);
        if (result == 0 && now.size >= OWNER_MARK_BYTES &&
            !span_begins_with(buf_span(&before), span_make(now.data, OWNER_MARK_BYTES))) {
            await_former_owner(self->uploads ? span_of("") : buf_span(&before));
            return 0;
        }
        (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
    }
    return result != 0 ? result
                       : ctl_refuse(ERR_TIMEOUT, "the store still names its former owner: see "
                                                 "`adminctl store status`, and repeat the command");
}

/* A take-over may come before the repair, to give it the store's address or key. */
static int end_hold(struct ctl *ctl)
{
    bool awaits_repair = false;
    int result = stream_repair_check_hold(ctl, &awaits_repair);
    if (awaits_repair) {
        ctl_note("the cluster stays on hold: run `adminctl stream repair --all`, and then "
                 "`adminctl cluster resume`");
    }
    return result == 0 && !awaits_repair ? store_hold_end(ctl) : result;
}

/* Let the uploads begin, and end the hold. */
static int finish(struct taking *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = send_step(self, RAILGUN__CLUSTER__TAKE_OVER_STEP__TAKE_OVER_FINISH, &answer);
    result = result == 0 ? end_hold(self->ctl) : result;
    result = result == 0 ? store_show(self->ctl, answer, NULL) : result;
    return result == 0 && self->is_incomplete ? CTL_FAILED : result;
}

static int take(struct taking *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, keyed);
    int result = find_former(self, &keyed);
    /* A cluster that has the owner's mark would begin to upload when its wait ends, even during the
     * comparison or after a refusal. So then the fence comes first. */
    bool waits = self->is_last_owner && !self->uploads;
    if (result == 0 && !waits) {
        result = take_newer(self, keyed->store->restored, false);
    }
    if (result != 0) {
        return result;
    }
    result = fence(self);
    result = result == 0 ? take_newer(self, keyed->store->restored, true) : result;
    return result == 0 ? finish(self) : result;
}

static int store_take_over(struct ctl *ctl)
{
    if (!given_sure) {
        return ctl_usage("store take-over: make sure that no other cluster needs this store, then "
                         "add --yes");
    }
    if (given_nothing && !given_loss) {
        return ctl_usage("store take-over: --take-nothing needs --accept-loss");
    }
    struct taking self = {.ctl = ctl};
    LOCAL_MESSAGE(Railgun__ClusterOk, prepared);
    bool awaits_repair = false;
    int result = given_file != NULL ? key_file_open(given_file, &self.keys) : 0;
    self.given_size = self.keys.size;
    result = result == 0 ? prepare(&self, &prepared) : result;
    /* A repair may need this key, so then it comes afterwards. */
    result = result == 0 ? stream_repair_catch_up(ctl, given_file != NULL, &awaits_repair) : result;
    if (result == 0) {
        result = awaits_repair ? store_show(ctl, prepared, NULL) : take(&self);
    }
    buf_erase(&self.keys);
    return result;
}

const struct command take_over_commands[] = {
    {.usage = "adminctl store take-over [URL] [--key FILE] [--accept-loss [--take-nothing]] --yes",
     .summary = "use a store that another cluster has used",
     .help =
         "Let this cluster store and delete objects in a store that another cluster uses, or a "
         "copy of this one. The other one then stores and deletes nothing there any more. "
         "Without a URL, it is the store in use.\nFirst it takes what the store has beyond "
         "this cluster: records, streams, timers, groups, bindings and users. If the command is "
         "interrupted, repeat it.\nIf this cluster has lost its master key, give it back with "
         "--key.\nExit code 4: the disks were restored, and `adminctl stream repair --all` "
         "must come first; or something would be lost, and --accept-loss was not given.",
     OPTIONS(store_take_over_specs),
     .run = store_take_over},
    {0},
};
