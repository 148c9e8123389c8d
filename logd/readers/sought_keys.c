/* sought_keys: see the header. Owns nothing. Must never say that a key is missing while a part of
 * the stream is unknown. */
#include "logd/readers/sought_keys.h"

#include "logd/keys/key_search.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/stream/table.h"

enum { KEYS_MAX = 4096 };

/* Append a byte for each key. Ends early if the stream's keys are not all known. */
static void append_lacks(struct stream *stream, struct view_list keys, struct buf *lacks)
{
    const struct key_index *index = NULL;
    struct range damaged;
    if (stream->spec.table && (table_get(stream, &index) != 0 ||
                               table_find_damage(stream, stream->first_offset, &damaged))) {
        return;
    }
    for (struct span key; view_next_bytes(&keys, &key);) {
        uint64_t newest = 0;
        if (index != NULL) {
            newest = key_index_newest(index, table_hash(stream, key)) != NULL;
        } else if (stream->first_offset < stream_stable_offset(stream) &&
                   key_search_newest(stream, key, stream->first_offset, &newest, &damaged) != 0) {
            return;
        }
        buf_append_byte(lacks, newest == 0);
    }
}

void sought_keys_answer(struct stream *stream, uint64_t ticket, struct view_list keys)
{
    LOCAL_BUF(lacks);
    LOCAL_BUF(meta);
    if (keys.count > KEYS_MAX) {
        answer_detail(stream->logd, ticket, ERR_TOO_LARGE, "sought_keys: at most 4,096");
        return;
    }
    append_lacks(stream, keys, &lacks);
    while (lacks.size < keys.count) {
        buf_append_byte(&lacks, 0);
    }
    read_index_answer(stream, ticket, RAILGUN__BUS_TYPE__BUS_LOG_READ,
                      VIEW_WRITE(&meta, read_ok, .lacks = buf_span(&lacks)), NULL);
}
