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

/* --- for the engine --- */

/* Add the remarks of one stream, with its name. */
void remarks_append(struct buf *remarks, const char *stream, struct span others);
/* Make them fit for storing: leave out repeated texts, and count the remarks that have no room. */
void remarks_pack(struct buf *remarks, size_t bytes_max);

#endif
