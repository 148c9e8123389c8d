/* take_over: lets this cluster change an object store that another one has used, or a copy of this
 * one. */
#include "common/wire/scan.h"

#include "common/wire/store_wishes.h"

#include "adminctl/base/command.h"
#include "adminctl/base/request.h"
#include "adminctl/repair/command.h"
#include "adminctl/repair/left_behind.h"
#include "adminctl/store/key_file.h"
#include "adminctl/store/store.h"

static bool given_sure;
static bool given_loss;
static const char *given_file;
static const struct option_spec store_take_over_specs[] = {
    {"yes", 'y', OPTION_FLAG, &given_sure, NULL, "the other cluster does not need the store"},
    {"key", 0, OPTION_TEXT, &given_file, "FILE", "what `adminctl store key` has printed"},
    {"accept-loss", 0, OPTION_FLAG, &given_loss, NULL, "give up records that only the store has"},
};

/* Set the address and the key, without changing the store. A repair may need them. */
static int look_first(struct ctl *ctl, const char *url, Railgun__Cluster request)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    take_over_set_only_prepares(&request);
    int result = store_use(ctl, url, &request, &answer);
    if (result != 0) {
        return result;
    }
    return left_behind_check(ctl);
}

static int store_take_over(struct ctl *ctl)
{
    LOCAL_SECRET(keys);
    if (!given_sure) {
        return ctl_usage("store take-over: make sure that no other cluster needs this store, then "
                         "add --yes");
    }
    int result = given_file != NULL ? key_file_open(given_file, &keys) : 0;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(take_over, 1),
                                .has_master_key = keys.size != 0,
                                .master_key = {keys.size, keys.data}};
    const char *url = ctl->argument_count != 0 ? ctl->arguments[0] : NULL;
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    result = result == 0 && !given_loss ? look_first(ctl, url, request) : result;
    result = result == 0 ? store_use(ctl, url, &request, &answer) : result;
    /* A repair may need this key, so then it comes afterwards. */
    result = result == 0 ? stream_repair_catch_up(ctl, given_file != NULL) : result;
    return result == 0 ? store_show(ctl, answer, NULL) : result;
}

const struct command take_over_commands[] = {
    {.usage = "adminctl store take-over [URL] [--key FILE] [--accept-loss] --yes",
     .summary = "use a store that another cluster has used",
     .help = "Let this cluster store and delete objects in a store that another cluster uses, or a "
             "copy of this one. The other one then stores and deletes nothing there any more. "
             "Without a URL, it is the store in use.\nIf this cluster has lost its master key, "
             "give it back with --key.\nExit code 4: the disks were restored, and `adminctl stream "
             "repair --all` must come first; or the store has records that the streams lack.",
     OPTIONS(store_take_over_specs),
     .run = store_take_over},
    {0},
};
