/* list_join: completes a page of a list with the numbers of the logds, and adds up the partitions
 * of Kafka's topics. */
#ifndef FRONTD_RGP_LIST_JOIN_H
#define FRONTD_RGP_LIST_JOIN_H

#include "common/base/buf.h"

/* Append the ListOk for the client. `page` is a ListOk from the catalogue. Each item of `answers`
 * is a whole ListOk from one logd. That has an item for each item of the page, followed by one for
 * each of its `parts`. They are empty if the logd does not serve the stream. */
void list_join(struct span page, struct span answers, bool keeps_parts, struct buf *out);

#endif
