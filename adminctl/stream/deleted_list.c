/* deleted_list: see the header. Must not hide a partition of a topic that still exists. */
#include "adminctl/stream/deleted_list.h"

#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/info.h"
#include "common/show/words.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/request.h"

struct rows {
    const Railgun__List *request;
    struct output *out;
    bool is_cut;
};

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

static int add_rows(struct ctl *ctl, void *ud)
{
    struct rows *self = ud;
    LOCAL_MESSAGE(Railgun__ListOk, page);
    int result = ASK(ctl, self->request, "list deleted streams", &page);
    if (result != 0) {
        return result;
    }
    sort_items(page->items, page->n_items, sizeof(Railgun__ListItem *), compare);
    for (size_t i = 0; i < page->n_items;) {
        Railgun__ListItem row = *page->items[i++];
        uint32_t count = 1;
        for (; i < page->n_items && count < row.partitions && belongs_to(page->items[i], &row);
             i++, count++) {
            row.undelete_until_us =
                min_u64(row.undelete_until_us, page->items[i]->undelete_until_us);
        }
        if (!listing_shows(ctl, &row)) {
            continue;
        }
        output_object(self->out, NULL);
        output_text(self->out, "name", span_or_empty(row.name));
        ensure_put_stream_id(self->out, row.stream_id);
        words_put_time(self->out, "deleted", row.deleted_us);
        report_columns(self->out, &row.base, "undelete_until=undelete_until_us:time description");
        report_number_if(self->out, "partitions", row.partitions > 1, count);
        listing_end_row(ctl, self->out);
    }
    self->is_cut |= page->more;
    return 0;
}

int deleted_list_show(struct ctl *ctl, const Railgun__List *request)
{
    struct rows rows = {request, report_list(ctl), false};
    int result = listing_each_namespace(ctl, add_rows, &rows);
    if (result != 0) {
        output_discard(&rows.out);
        return result;
    }
    listing_set_form(ctl, "name stream_id partitions:? deleted:t undelete_until");
    result = report_end(&rows.out);
    return result == 0 && rows.is_cut ? ask_refuse_cut() : result;
}
