/* visit: see the header. Must never hold up the loop for long. */
#include "logd/stream/visit.h"

#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"

enum { WORK_MAX = 2 << 20, PAGE_WORK = 1024, PAGE_BYTES = 256 << 10, UNREADABLE_MS = 1000 };

/* Returns false if the function has stopped. */
static bool visit_page(struct visit *self, struct stream_page *page, uint64_t *at)
{
    struct page_walk walk = page_walk_begin(page);
    bool goes_on = true;
    while (goes_on && page_walk_next(&walk)) {
        goes_on = self->on_record(self->ud, &walk);
    }
    *at = goes_on ? page->base_offset + page->count : walk.offset;
    self->work += PAGE_WORK + page->work;
    stream_page_release(page);
    return goes_on;
}

bool visit_records(struct visit *self, uint64_t *at, uint64_t end)
{
    struct stream *stream = self->stream;
    uint64_t wait_ms = 1;
    *at = min_u64(max_u64(*at, stream->first_offset), end);
    while (*at < end && self->work < WORK_MAX) {
        struct stream_page page;
        uint64_t last = 0;
        uint32_t count = (uint32_t) min_u64(end - *at, UINT32_MAX);
        int error = self->is_paced ? read_rate_scan(stream, *at, count, PAGE_BYTES, &page, &last)
                                   : stream_scan(stream, *at, count, PAGE_BYTES, &page, &last);
        if (error == ERR_REMOVED || error == ERR_CORRUPT) {
            self->met_damage |= error == ERR_CORRUPT;
            *at = min_u64(last + 1, end);
        } else if (error != 0) {
            wait_ms = UNREADABLE_MS;
            break;
        } else if (!visit_page(self, &page, at)) {
            return true;
        }
    }
    if (*at < end) {
        logd_flush_at(stream->logd, stream, loop_now_ms(stream->logd->loop) + wait_ms);
    }
    return *at >= end;
}
