/* scanner: searches records for traces in a thread that runs only on an idle core, so that no
 * publisher waits for a trace. The loop only chooses the pieces of each job (scan_job.h).
 *
 * The scanner *declines* a scan that it cannot do, and the caller then reads the records in the
 * usual way. So only that way reports damage, and asks the object store. The scanner also declines
 * a scan of a few records, and some scans while its thread gets no core. */
#ifndef LOGD_READERS_SCANNER_H
#define LOGD_READERS_SCANNER_H

#include "logd/readers/scan_job.h"

struct logd;
struct scan_order;
struct stream;

struct scanner *scanner_new(struct logd *logd);

struct scan_ask {
    struct span sought; /* a valid encoded Sought */
    uint64_t first;     /* an offset in the stream */
    uint64_t end;       /* at most the stream's next offset */
    uint32_t matches_max;
};

/* Search the records from ask.first on. *order is NULL at first, and keeps the state between calls.
 * Returns:
 * - 0: take the result, and destroy the order. The result reaches beyond ask.first, or is too new.
 *   All its blanks are removed records. Its matches may be removed, or lie before ask.first;
 * - ERR_AGAIN: call again when the stream's readers are woken. ask.first may rise meanwhile;
 * - ERR_UNSUPPORTED: the scan is declined, and so are all later ones with this order. */
int scanner_search(struct stream *stream, struct scan_ask ask, struct scan_order **order,
                   const struct scan_result **ret_result);

/* Has scanner_search returned only ERR_AGAIN for this order so far? Accepts NULL. */
bool scan_order_is_pending(const struct scan_order *self);
/* Call it before the stream is destroyed. Never waits for the thread. Accepts NULL. */
void scan_order_destroy(struct scan_order **self);

#endif
