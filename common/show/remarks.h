/* remarks: what an operator must know about a mirror and its copies. Copiers report some remarks,
 * and the others follow from lists of this site. No I/O: the caller asks for those lists.
 *
 * `all` is an encoded Remarks in which each item has its stream, if it has one, and its text.
 * `namespace_` is for suggested commands, and may be NULL. */
#ifndef COMMON_SHOW_REMARKS_H
#define COMMON_SHOW_REMARKS_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#define REMARK_IS(remark, KIND) ((remark).kind == RAILGUN__REMARK__KIND__##KIND)

void remarks_add(struct buf *all, uint32_t kind, struct span stream, struct span text);

/* Must the listed mirror or copy be described to learn what its copier has reported? */
bool remarks_need_description(const struct list_item_view *item);
/* Add what the copier has reported. `described` is NULL if the stream could not be described.
 * `stream` is for the remarks that name none. */
void remarks_add_reported(struct buf *all, struct span name, const Railgun__StreamInfo *described,
                          struct span stream);
/* Say what to do about a copy that no longer follows its source. Returns whether its copier's
 * remarks matter, too. *previous is 0 before the first copy of a list. */
bool remarks_add_advice(struct buf *all, const char *namespace_, const struct list_item_view *item,
                        uint64_t *previous);
/* Change the CopyInfo of a partition that its source's topic has lost, although the topic lives. */
void remarks_mark_surplus(Railgun__CopyInfo *copy);

/* These take an item whose name is that of a copy: a deleted stream; a copied push that has no
 * secret here; and a group, if the mirror is not well, so that a promotion may be forced. */
void remarks_add_deleted(struct buf *all, const char *namespace_, const Railgun__ListItem *item);
void remarks_add_secretless(struct buf *all, const char *namespace_, const Railgun__ListItem *item);
void remarks_add_repeats(struct buf *all, const Railgun__ListItem *item);

/* Visit each remark. What several partitions of a topic have in common comes once. */
typedef void remark_visit_fn(void *ud, const struct remark_view *remark, struct span stream);
void remarks_each(struct span all, remark_visit_fn *visit, void *ud);
/* Add the list "remarks" to the open object. */
void remarks_show(struct output *out, struct span all);

#endif
