/* key_check: see the header. Owns nothing. Leaves the streams' own damaged and missing objects to
 * their leaders, which upload them again. */
#include "adminctl/store/key_check.h"

#include "common/base/err.h"
#include "common/base/mem.h"

#include "adminctl/base/ctl.h"
#include "adminctl/store/recent.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/saved_streams.h"

static const char GIVE_OBJECT[] = "let the store give this object";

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
        }
        lost_stream_release(&stream);
    }
    mem_free(folders.items);
    return result;
}

static int check_catalogue(const struct lost_copy *copy, const char *remedy)
{
    if (copy->error == ERR_NOT_FOUND) {
        ctl_note("the store has no copy of the catalogue yet: `adminctl store ship --wait` waits "
                 "for it");
    }
    if (copy->error == 0 || copy->error == ERR_NOT_FOUND) {
        return 0;
    }
    return ctl_fail_with(ERR_TIER_UNAVAILABLE, (const char *) copy->problem.data,
                         copy->error == ERR_DENIED ? remedy
                         : copy->error == ERR_CORRUPT
                             ? "delete this object: the cluster then writes it again"
                             : GIVE_OBJECT,
                         "a restore could not read the catalogue");
}

static int check_recent_changes(struct ctl *ctl)
{
    struct recents *recents = NULL;
    int result = recents_read(ctl, &recents);
    if (result == 0 && recents_problems(recents)[0] != '\0') {
        result = ctl_fail_with(ERR_TIER_UNAVAILABLE, recents_problems(recents),
                               "run `adminctl store ship --wait`. When it has succeeded, delete "
                               "these objects",
                               "a restore could not read all recent changes");
    }
    recents_destroy(&recents);
    return result;
}

int key_check_run(struct ctl *ctl, struct span masters, const char *remedy)
{
    struct uuid cluster;
    struct lost_copy copy = {0};
    int result = lost_own_cluster(ctl, &cluster);
    result = result == 0 ? lost_copy_read(ctl, masters, &cluster, &copy) : result;
    result = result == 0 ? check_catalogue(&copy, remedy) : result;
    result = result == 0 ? check_streams(ctl, masters, &copy, remedy) : result;
    lost_copy_release(&copy);
    return result == 0 ? check_recent_changes(ctl) : result;
}
