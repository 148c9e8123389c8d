/* deletions: see the header. Owns nothing. Must not let a record pass that carries much data. */
#include "frontd/stream/deletions.h"

#include "common/gateways/jet_message.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

enum { EXTRA_BYTES_MAX = 2048 }; /* besides the key, and an object's name */

bool deletions_only(struct span batch, struct span spec)
{
    struct batch_record record;
    do {
        if (batch_next(&batch, &record) != 1 || record.key.size == 0 ||
            record.raw.size > 2 * record.key.size + EXTRA_BYTES_MAX ||
            !(record.is_null || jet_deletes_object(&record))) {
            return false;
        }
    } while (batch.size != 0);
    struct stream_spec_view settings = stream_spec_view(spec);
    return settings.table || settings.per_key != 0;
}
