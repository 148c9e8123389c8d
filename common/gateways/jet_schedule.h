/* jet_schedule: JetStream's schedules as timers. The message's subject is the timer's name, and its
 * target is the key of each run. A timer and its runs keep the message's headers; those that NATS
 * clients expect in a run are derived when it is shown. */
#ifndef COMMON_GATEWAYS_JET_SCHEDULE_H
#define COMMON_GATEWAYS_JET_SCHEDULE_H

#include "common/gateways/jet_message.h"

/* A schedule's sequence is this plus its offset in the table of timers. So it never names a message
 * of the stream, and JavaScript's numbers still hold it. */
#define JET_SCHEDULE_BASE UINT64_C(1000000000000000)

/* The offset for a schedule's sequence; 0 for all other sequences. */
static inline uint64_t jet_schedule_offset(uint64_t sequence)
{
    return sequence / JET_SCHEDULE_BASE == 1 ? sequence - JET_SCHEDULE_BASE : 0;
}

/* Call it after jet_headers_read, with the same `fields`. If the message is a schedule, append the
 * timer's fields, and change the wishes to those for the table. Or refuse it. */
void jet_schedule_read(struct jet_wishes *self, const struct jet_traits *traits,
                       struct span subject, struct buf *fields);

/* If the record is a run of such a schedule, append the headers to show, as fields of a Record. */
bool jet_run_headers(const struct batch_record *record, struct buf *out);

#endif
