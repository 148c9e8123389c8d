/* deleted_list: see the header. Changes nothing. */
#include "adminctl/stream/deleted_list.h"

#include "common/gateways/deleted_topics.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/request.h"

struct rows {
    const Railgun__List *request;
    struct output *out;
    bool is_cut;
};

static int add_rows(struct ctl *ctl, void *ud)
{
    struct rows *self = ud;
    LOCAL_MESSAGE(Railgun__ListOk, page);
    int result = ASK(ctl, self->request, "list deleted streams", &page);
    if (result != 0) {
        return result;
    }
    deleted_topics_sort(page);
    for (size_t at = 0; at < page->n_items;) {
        const struct deleted_row row = deleted_topics_next(page, &at);
        if (listing_shows(ctl, &row.item)) {
            output_object(self->out, NULL);
            deleted_topics_show(self->out, &row);
            listing_end_row(ctl, self->out);
        }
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
