/* dead_list: changes lists of dead letters. Only for this room; everyone else reads them with the
 * functions of dead.h. */
#ifndef LOGD_GROUP_DEAD_LIST_H
#define LOGD_GROUP_DEAD_LIST_H

#include "logd/group/dead.h"

/* Add a range that does not overlap with the list. Texts are copied. */
void dead_list_put(struct dead_list *self, const struct dead_letters *letters);
/* Remove [first, last], and put what was removed into *ret_cut unless it is NULL. */
void dead_list_cut(struct dead_list *self, uint64_t first, uint64_t last,
                   struct dead_list *ret_cut);
/* Remove the first `count` ranges. */
void dead_list_remove_lowest(struct dead_list *self, size_t count);

void dead_letters_release(struct dead_letters *letters); /* frees their texts */

#endif
