/* long_list: the stored form of a setting that lists replicas. That of a large topic would not fit
 * into a stream's specification, so it is packed. */
#ifndef FRONTD_KAFKA_ADMIN_LONG_LIST_H
#define FRONTD_KAFKA_ADMIN_LONG_LIST_H

#include "common/base/buf.h"

/* Replace the list by its stored form. A short one stays as it is. */
void long_list_pack(struct buf *list);
/* Returns the list: `stored` itself unless it is packed, else bytes in the empty buffer `room`. */
struct span long_list_unpack(struct span stored, struct buf *room);

#endif
