/* copy_report: see the header. Reads only memory, and never wakes a stream that sleeps. */
#include "logd/copy_report.h"

#include "common/base/name.h"
#include "common/wire/mirror.h"
#include "common/wire/report.pb-c.h"
#include "common/wire/report.view.h"
#include "logd/stream/body.h"

#define KIND(name) RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_##name

enum { FIRST_REPORT_MS = 15000 }; /* the time that a new leader gives its copier */

/* Keep the problem if it is the largest of its mirror and kind. */
static void keep(struct hash64 *all, const struct stream *stream, const struct copy_info_view *info,
                 uint32_t kind, uint64_t number)
{
    struct span mirror = stream->spec.has_mirror ? mirror_name(stream_name(stream)) : info->mirror;
    uint64_t key = hash_bytes(mirror, hash_bytes(name_path_namespace(stream_path(stream)), kind));
    struct daemon_problem_view *worst = hash64_get(all, key);
    if (worst == NULL) {
        worst = MEM_NEW(struct daemon_problem_view);
        (void) hash64_put(all, key, worst); /* it is new */
    }
    if (number > worst->number) {
        *worst = (struct daemon_problem_view){.kind = kind,
                                              .number = number,
                                              .cause = info->problem,
                                              .log_group = stream->log_group,
                                              .mirror = mirror};
    }
}

uint64_t copy_report_write(const struct logd *logd, struct buf *out)
{
    struct hash64 *all = hash64_new();
    uint64_t highest_ms = 0;
    STREAM_EACH (logd, stream) {
        if (stream->copy->applied.size == 0 || !stream_is_open(stream) || stream_is_gone(stream)) {
            continue;
        }
        struct copy_info_view info = copy_info(stream);
        if (stream->spec.has_mirror) { /* its copier looks for new streams only now and then */
            info.lag_ms -= min_u64(info.lag_ms - 1, MIRROR_SILENCE_MS);
        }
        highest_ms = max_u64(highest_ms, info.lag_ms);
        uint64_t led_ms = loop_now_ms(logd->loop) - stream->leads_since_ms;
        bool is_inherited = info.complete_us != 0 && info.complete_us + led_ms * 1000 < info.now_us;
        if (is_inherited && led_ms < FIRST_REPORT_MS) {
            info.lag_ms -= min_u64(info.lag_ms - 1, COPY_TIMES_MS);
        }
        if (stream->is_copy && info.problem.size != 0) { /* the mirror's own one comes first */
            keep(all, stream, &info, KIND(STOPPED), 1U + stream->spec.has_mirror);
        }
        if (stream->is_copy && info.frozen != 0 && !info.orphaned && !stream->spec.has_mirror) {
            keep(all, stream, &info, KIND(FROZEN), 1);
        }
        if (stream->is_copy) {
            keep(all, stream, &info, KIND(LAG), info.lag_ms);
        } else if (info.has_fork && info.source_end > info.fork) {
            keep(all, stream, &info, KIND(SPLIT), info.source_end - info.fork);
        }
    }
    HASH64_EACH (struct daemon_problem_view, problem, all) {
        VIEW_WRITE(out, daemon_report, .problems_view = problem);
    }
    hash64_destroy_all(&all);
    return highest_ms;
}
