/* topic_glance: see the header. */
#include "adminctl/base/topic_glance.h"

#include "common/wire/client.view.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

struct topic_glance topic_glance(struct ctl *ctl, const char *topic)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    struct topic_glance self = {0};
    const char *first = PARTITION_NAME(topic, 0);
    Railgun__List request = {MESSAGE(list),
                             WITH(kind, RAILGUN__KIND__KIND_STREAM),
                             .prefix = borrowed(first),
                             WITH(limit, 1),
                             WITH(counts, true),
                             WITH(details, true),
                             WITH(sums, true),
                             WITH(parts, true)};
    if (ASK_QUIETLY(ctl, &request, &page, NULL) != 0 || page->n_items == 0 ||
        strcmp(or_empty(page->items[0]->name), first) != 0) {
        return self;
    }
    const Railgun__ListItem *item = page->items[0];
    for (size_t i = 0; i < item->n_parts; i++) {
        struct list_item_view part = list_item_view(bytes_of(item->parts[i]));
        if (part.unavailable != 0 && part.has_spec && part.partition < KAFKA_PARTITIONS_MAX) {
            self.first_leaderless = self.leaderless++ == 0 ? part.partition : self.first_leaderless;
            self.is_leaderless[part.partition] = true;
        }
    }
    return self;
}
