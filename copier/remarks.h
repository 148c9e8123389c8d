/* remarks: what the operator must know before a promotion. They are kept in a buf, as an encoded
 * Remarks. `mirror info`, `verify`, `promote` and the dry run print them. They stop nothing. Each
 * change is written to a log, so a text must have no number that changes all the time. */
#ifndef COPIER_REMARKS_H
#define COPIER_REMARKS_H

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

#define REMARK(kind) RAILGUN__REMARK__KIND__##kind

/* Add a sentence, which names its group or setting, and the remedy if there is one. */
__attribute__((format(printf, 3, 4))) void
remarks_add(struct buf *remarks, Railgun__Remark__Kind kind, const char *format, ...);

#endif
