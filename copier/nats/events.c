/* events: tells the messages of clients from those that the server writes by itself. These go on
 * after all programs are stopped, and each of our own requests makes an advisory. */
#include "copier/nats/private.h"

enum { PAGE_BYTES = 128 << 10 };

bool events_have_subject(struct span subject)
{
    return span_begins_with(subject, span_of("$JS.")) ||
           span_begins_with(subject, span_of("$SYS."));
}

static bool has_subject(const struct reader *self, bool is_event)
{
    bool has = false;
    for (struct span rest = stream_spec_view(buf_span(&self->spec)).subjects; rest.size != 0;) {
        has |= events_have_subject(str_take(&rest, ' ')) == is_event;
    }
    return has;
}

bool events_are_stored(const struct reader *self)
{
    return self->traits.has_markers || has_subject(self, true);
}

static bool is_from_client(const struct batch_record *record)
{
    struct span name;
    struct span value;
    for (struct span rest = record->raw; batch_header_next(&rest, &name, &value) == 1;) {
        if (span_is(name, "Nats-Marker-Reason") && span_is(value, "MaxAge")) {
            return false;
        }
    }
    return !events_have_subject(record->key);
}

int events_find_client(struct reader *self, uint64_t from, uint64_t end, bool *ret_is_found,
                       struct buf *why)
{
    int result = self->spec.size == 0 ? stream_ask(self, false, why) : 0;
    bool is_found = from < end && (result == ERR_BAD_CONFIG || !events_are_stored(self));
    result = result == ERR_BAD_CONFIG ? 0 : result; /* changed after the promotion */
    while (result == 0 && !is_found && from < end && has_subject(self, false)) {
        LOCAL_PAGE(page, from);
        struct batch_record record;
        result = fetch_page(self, PAGE_BYTES, &page, why);
        for (struct span rest = buf_span(&page.batch); batch_next(&rest, &record) == 1;) {
            is_found |= is_from_client(&record);
        }
        from = page.is_at_end ? end : page.next;
    }
    *ret_is_found = is_found;
    return result;
}
