/* rewinds: see the header. Owns kafka.rewinds, a ring of hashes. */
#include "frontd/kafka/core/rewinds.h"

#include "frontd/kafka/core/private.h"

static uint64_t key_of(const struct kafka_call *call, const struct catalog_stream *stream)
{
    const char *address = call->session->address_text;
    const char *port = strrchr(address, ':');
    struct span host = span_make(address, port != NULL ? (size_t) (port - address) : 0);
    return hash_bytes(host, hash_bytes(call->client_id, hash_bytes(uuid_span(&stream->id), 0)));
}

void kafka_note_rewind(const struct kafka_call *call, const struct catalog_stream *stream)
{
    call->kafka->rewinds[call->kafka->rewind_count++ % REWINDS_MAX] = key_of(call, stream);
}

bool kafka_has_rewound(const struct kafka_call *call, const struct catalog_stream *stream)
{
    uint64_t key = key_of(call, stream);
    for (size_t i = 0; i < call->kafka->rewind_count && i < REWINDS_MAX; i++) {
        if (call->kafka->rewinds[i] == key) {
            return true;
        }
    }
    return false;
}
