/* list_marks: a mirror lists its source several times a second. So its session remembers the last
 * list, as a *mark* for each item, and only the differences are sent (List.known). */
#ifndef FRONTD_RGP_LIST_MARKS_H
#define FRONTD_RGP_LIST_MARKS_H

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

struct list_marks;

/* Note the request for a page; *marks may be NULL. Returns NULL, or why it is refused. */
const char *list_marks_ask(struct list_marks **marks, uint64_t corr, const Railgun__List *list);
/* Does this stream get counts? */
bool list_marks_counts(const struct list_marks *self, struct span stream, struct span spec);
/* Replace a ListOk by its differences. It stays whole if a later request has overtaken it. */
void list_marks_answer(struct list_marks *self, uint64_t corr, struct buf *page);
void list_marks_destroy(struct list_marks **self);

#endif
