/* visit: shows the kept records of a range to a function, a limited amount in each turn. */
#ifndef LOGD_STREAM_VISIT_H
#define LOGD_STREAM_VISIT_H

#include "logd/stream/pick.h"

struct visit {
    struct stream *stream;
    /* Returns false to stop before this record. It may hide records. */
    bool (*on_record)(void *ud, const struct page_walk *record);
    void *ud;
    bool is_paced;   /* as in read_rate.h */
    bool met_damage; /* damaged records were left out */
    uint64_t work;   /* done so far, in bytes; on_record may add to it */
};

/* Visit the records from *at to before `end`, and move *at. Returns false if the rest has to wait.
 * Then the stream gets another turn. */
bool visit_records(struct visit *self, uint64_t *at, uint64_t end);

#endif
