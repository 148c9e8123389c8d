/* deletions: see the header. Owns nothing. Must not let a record pass that carries much data. */
#include "frontd/stream/deletions.h"

#include <string.h>

#include "common/wire/batch.h"
#include "common/wire/client.view.h"

enum { EXTRA_BYTES_MAX = 2048 }; /* besides the key, and an object's name */

/* Clients of NATS replace the description of an object before they purge its chunks. */
static bool deletes_object(const struct batch_record *record)
{
    static const char mark[] = "\"deleted\":";
    struct span text = record->payload;
    if (!record->replaces || text.size == 0 || !span_begins_with(record->key, span_of("$O."))) {
        return false;
    }
    const uint8_t *found = memmem(text.data, text.size, mark, strlen(mark));
    size_t at = found != NULL ? (size_t) (found - text.data) + strlen(mark) : text.size;
    text = span_make(text.data + at, text.size - at);
    return span_begins_with(text, span_of("true")) || span_begins_with(text, span_of(" true"));
}

bool deletions_only(struct span batch, struct span spec)
{
    struct batch_record record;
    do {
        if (batch_next(&batch, &record) != 1 || record.key.size == 0 ||
            record.raw.size > 2 * record.key.size + EXTRA_BYTES_MAX ||
            !(record.is_null || deletes_object(&record))) {
            return false;
        }
    } while (batch.size != 0);
    struct stream_spec_view settings = stream_spec_view(spec);
    return settings.table || settings.per_key != 0;
}
