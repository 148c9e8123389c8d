/* long_list: see the header. Each item becomes the number of bytes that it shares with the item
 * before it, and its rest. The result is compressed with zstd, and follows "~" in base64. Must not
 * trust a stored text: users can give one to a new stream. */
#include "frontd/kafka/admin/long_list.h"

#include <zstd.h>

#include "common/base/base64.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

#include "common/packed/codecs.h"
#include "common/gateways/kafka_definitions.h"

enum { SHORT_BYTES = 1024, SHARED_MAX = 16, ZSTD_LEVEL = 15 };

void long_list_pack(struct buf *list)
{
    LOCAL_BUF(steps);
    LOCAL_BUF(packed);
    if (list->size <= SHORT_BYTES) {
        return;
    }
    for (struct span rest = buf_span(list), last = span_of(""); rest.size != 0;) {
        struct span item = str_take(&rest, ',');
        uint8_t shared = 0;
        while (shared < min_u64(min_u64(item.size, last.size), SHARED_MAX) &&
               item.data[shared] == last.data[shared]) {
            shared++;
        }
        buf_append_byte(&steps, shared);
        buf_append(&steps, span_after(item, shared));
        last = item;
    }
    size_t most = ZSTD_compressBound(steps.size);
    size_t size =
        ZSTD_compress(buf_reserve(&packed, most), most, steps.data, steps.size, ZSTD_LEVEL);
    if (!ZSTD_isError(size)) {
        buf_set(list, span_of("~"));
        base64_encode(list, span_make(packed.data, size));
    }
}

static bool steps_read(struct span text, struct buf *steps)
{
    LOCAL_BUF(packed);
    return base64_decode(text, &packed).size != 0 &&
           codecs_decompress(PACKED_ZSTD, buf_span(&packed), SETTING_SIZE_MAX + 1, steps, NULL) ==
               0;
}

struct span long_list_unpack(struct span stored, struct buf *room)
{
    LOCAL_BUF(steps);
    LOCAL_BUF(item);
    if (!span_begins_with(stored, span_of("~")) || !steps_read(span_after(stored, 1), &steps)) {
        return stored;
    }
    for (size_t i = 0; i < steps.size && room->size <= SETTING_SIZE_MAX; i++) {
        if (steps.data[i] <= SHARED_MAX) {
            item.size = min_u64(item.size, steps.data[i]);
        } else {
            buf_append_byte(&item, steps.data[i]);
        }
        if (i + 1 == steps.size || steps.data[i + 1] <= SHARED_MAX) {
            buf_append_text(room, room->size != 0 ? "," : "");
            buf_append(room, buf_span(&item));
        }
    }
    return room->size != 0 && room->size <= SETTING_SIZE_MAX ? buf_span(room) : stored;
}
