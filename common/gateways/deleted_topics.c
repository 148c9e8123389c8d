/* deleted_topics: see the header. Must not hide a partition of a topic that still exists. */
#include "common/gateways/deleted_topics.h"

#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/info.h"
#include "common/show/words.h"

/* By topic, then the newest first. Partition 0 is deleted last, so the others follow it. */
static int compare(const void *a, const void *b)
{
    const Railgun__ListItem *one = *(Railgun__ListItem *const *) a;
    const Railgun__ListItem *other = *(Railgun__ListItem *const *) b;
    struct span topics[2];
    int64_t ahead = kafka_partition_of(span_or_empty(one->name), &topics[0]) -
                    kafka_partition_of(span_or_empty(other->name), &topics[1]);
    int order = span_compare(topics[0], topics[1]);
    if (order == 0) {
        order = (one->deleted_us < other->deleted_us) - (one->deleted_us > other->deleted_us);
    }
    return order != 0 ? order : (int) ahead;
}

static bool belongs_to(const Railgun__ListItem *item, const Railgun__ListItem *first)
{
    struct span topic;
    int64_t partition = kafka_partition_of(span_or_empty(item->name), &topic);
    return partition != 0 && partition < first->partitions && span_is(topic, or_empty(first->name));
}

void deleted_topics_sort(Railgun__ListOk *page)
{
    sort_items(page->items, page->n_items, sizeof(Railgun__ListItem *), compare);
}

struct deleted_row deleted_topics_next(const Railgun__ListOk *page, size_t *at)
{
    struct deleted_row row = {*page->items[(*at)++], 1};
    for (; *at < page->n_items && row.count < row.item.partitions &&
           belongs_to(page->items[*at], &row.item);
         ++*at, row.count++) {
        row.item.undelete_until_us =
            min_u64(row.item.undelete_until_us, page->items[*at]->undelete_until_us);
    }
    return row;
}

void deleted_topics_show(struct output *out, const struct deleted_row *row)
{
    const Railgun__ListItem *item = &row->item;
    output_text(out, "name", span_or_empty(item->name));
    ensure_put_stream_id(out, item->stream_id);
    words_put_time(out, "deleted", item->deleted_us);
    output_text(out, "undelete_until", span_of(TIME_TEXT(item->undelete_until_us)));
    output_text(out, "description", span_or_empty(item->description));
    if (item->partitions > 1) {
        output_number(out, "partitions", row->count);
    } else {
        output_unknown(out, "partitions");
    }
}
