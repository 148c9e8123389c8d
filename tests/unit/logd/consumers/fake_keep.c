/* The fake stream has no copies, so it keeps nothing for them. */
#include "logd/stream/body.h"
#include "logd/stream/keep.h"

void keep_note_inputs(struct stream *stream, uint64_t group_id, uint64_t first, uint64_t last)
{
    (void) stream, (void) group_id, (void) first, (void) last;
}

void keep_note_arrival(struct stream *stream, uint64_t group_id, const struct moved_view *moved)
{
    (void) stream, (void) group_id, (void) moved;
}

int keep_log_arrivals(struct stream *stream)
{
    (void) stream;
    return 0;
}

bool keep_delays_end(struct stream *stream)
{
    (void) stream;
    return false;
}

/* It is not AMQP's relay. */
struct span stream_name(const struct stream *self)
{
    (void) self;
    return span_of("fake");
}
