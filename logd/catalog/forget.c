/* forget: see the header. Owns nothing. Must never leave a pointer to a stream that it destroys. */
#include "logd/catalog/forget.h"

#include <malloc.h>

#include "logd/recovery/database.h"
#include "logd/recovery/release.h"
#include "logd/repair/survivor.h"
#include "logd/ship/lag.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"
#include "logd/stream/group_index.h"
#include "logd/stream/trim.h"

bool forget_must_wait(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    return stream->holds != 0 || release_uses(logd->release, stream) ||
           pending_repairs_use(logd->pending_repairs, stream) ||
           shipper_uses(logd->shipper, stream) || lag_uses(logd->lag, stream);
}

void forget_streams(struct logd *logd, const struct hash64 *streams)
{
    group_index_forget(logd->groups, streams);
    HASH64_EACH (struct stream, stream, streams) {
        INVARIANT(!stream_has_data(stream) && !forget_must_wait(stream));
        HASH64_EACH (struct hash64, of_link, logd->links) {
            (void) hash64_remove(of_link, stream->log_group); /* it may be absent */
        }
        trim_chunks(stream); /* a start may have found some in shared files */
        lag_forget(logd->lag, stream);
        database_forget(logd->database, stream->log_group);
        streams_remove(logd, stream);
    }
    if (hash64_shrink(logd->streams)) {
        (void) hash_shrink(logd->stream_ids); /* these follow the number of streams */
        (void) hash64_shrink(logd->groups);
        (void) hash64_shrink(logd->catalog_progress.log_groups);
        (void) malloc_trim(0); /* returns free memory to the system */
    }
    logd_start_saving(logd);
}
