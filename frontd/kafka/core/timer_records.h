/* timer_records: turns a record for the topic NAME._timers into a timer, or into a cancellation.
 * Its headers give the name and the time. @thread any */
#ifndef FRONTD_KAFKA_CORE_TIMER_RECORDS_H
#define FRONTD_KAFKA_CORE_TIMER_RECORDS_H

#include "common/wire/batch.h"

/* Append the table's record to `batch`. Or return false, and append the reason to `why`. */
bool kafka_timer_append(struct buf *batch, const struct batch_record *record, struct buf *why);
/* Do its headers give a time? */
bool kafka_timer_is_meant(const struct batch_record *record);

#endif
