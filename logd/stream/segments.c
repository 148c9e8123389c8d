/* segments: see the header. Owns nothing. Must only ever keep more, so a wrong wall clock removes
 * nothing early. */
#include "logd/stream/segments.h"

#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/peaks.h"

enum { STEPS_MAX = 16 };

/* The first record below `end` whose own timestamp has not expired, or else `end`. The first
 * offset if the search is not over. */
static uint64_t first_young(struct stream *stream, uint64_t end)
{
    uint64_t now_ms = stream_wall_us(stream) / 1000;
    uint64_t young_ms = now_ms - min_u64(now_ms, stream->spec.max_age_ms);
    uint64_t at = stream->first_offset;
    uint64_t damaged = 0;
    struct pick pick __attribute__((cleanup(pick_release))) = {0};
    for (int step = 0, error = 0; error == 0 && at < end && step < STEPS_MAX; step++) {
        uint64_t peak = peaks_next_known(stream, young_ms, end);
        if (peak != 0 && chunks_is_evicted(stream->logd->chunks, &stream->id, peak)) {
            return peak; /* the exact offset is not worth a download */
        }
        pick_reset(&pick);
        error = peaks_search(stream, young_ms, &at, end, &pick, &damaged);
    }
    return pick.page.count != 0 ? pick.page.base_offset : at;
}

uint64_t segments_cut(struct stream *stream, uint64_t cut)
{
    uint64_t segment = kafka_segment_bytes(entry_config_view(buf_span(&stream->config)).spec);
    if (segment == 0) {
        return cut;
    }
    cut = first_young(stream, cut);
    /* If a copied record stays, so must all that may have shared its segment. */
    bool is_copied = cut < min_u64(copy_info(stream).fork, stream->next_offset);
    return is_copied ? size_go_back(stream, cut, segment) : cut;
}

uint64_t segments_tombstone_wait_ms(const struct stream *stream)
{
    uint64_t dirty_ms = 0;
    if (stream->copy->applied.size == 0) {
        return 0;
    }
    struct span note =
        gateway_setting(GATEWAY_STREAM, entry_config_view(buf_span(&stream->config)).spec,
                        KAFKA_SETTING_PREFIX KAFKA_NOTE_DIRTY);
    if (str_to_u64(note, &dirty_ms) != 0) {
        return 0;
    }
    struct copy_info_view info = copy_info(stream);
    uint64_t until_ms =
        info.state_us / 1000 + min_u64(dirty_ms, INT64_MAX) + stream->spec.tombstone_ms;
    return until_ms - min_u64(until_ms, info.now_us / 1000);
}
