/* old_records: the record formats 0 and 1, which Kafka had before 0.11. They have no headers and no
 * producer, and format 0 has no timestamps. No I/O. */
#ifndef FRONTD_KAFKA_CORE_OLD_RECORDS_H
#define FRONTD_KAFKA_CORE_OLD_RECORDS_H

#include "frontd/kafka/core/records.h"

bool kafka_records_are_old(struct span bytes);
/* Like kafka_records_open and packed_convert. `size_max` is for all compressed parts together. */
enum kafka_error kafka_old_records_read(struct span bytes, size_t size_max, struct buf *plain,
                                        struct buf *out, struct kafka_batch *ret_batch);
/* Append the first record, and the next ones while all fit into `size_max` bytes. Returns their
 * number. */
int64_t kafka_old_records_write(struct kafka_page page, int format, size_t size_max,
                                struct buf *out);

#endif
