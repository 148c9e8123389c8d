/* spread: see the header. Must never create a group. */
#include "adminctl/spec/spread.h"

#include "common/base/err.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"

struct growth {
    struct ctl *ctl;
    const char *topic;
    uint32_t old_count;
};

/* `item` has the sums of all partitions, of which the new ones are not paused yet. */
static int on_group(void *ud, const Railgun__ListItem *item)
{
    const struct growth *self = ud;
    for (uint32_t i = self->old_count; item->paused == self->old_count && i < item->partitions;
         i++) {
        const char *stream = PARTITION_NAME(self->topic, i);
        int error = rg_group_pause(self->ctl->client, stream, item->group, NULL);
        if (error < 0 && error != ERR_NOT_FOUND) {
            return CTL_FAIL_CALL(self->ctl, error, "cannot pause group '%s' of stream '%s'",
                                 item->group, stream);
        }
    }
    return 0;
}

int spread_pauses(struct ctl *ctl, const char *topic, uint32_t old_count)
{
    struct growth growth = {ctl, topic, old_count};
    const Railgun__List request = {MESSAGE(list),
                                   WITH(kind, RAILGUN__KIND__KIND_GROUP),
                                   .stream = borrowed(PARTITION_NAME(topic, 0)),
                                   WITH(counts, true),
                                   WITH(details, true),
                                   WITH(sums, true)};
    uint32_t count = 0;
    int result = partitions_count(ctl, topic, &count);
    if (result == 0 && count > old_count) {
        result = namespaces_walk(ctl, &request, "list the groups", on_group, &growth);
    }
    if (result != 0) {
        ctl_note("'%s' has grown, but paused groups may run in the new partitions. Repeat their "
                 "`adminctl group pause`",
                 topic);
    }
    return result;
}
