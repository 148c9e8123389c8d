/* status: fills in DaemonInfo. */
#include "common/daemon/status.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_line.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

_Static_assert((int) DAEMON_STATUS_TYPE == (int) RAILGUN__BUS_TYPE__BUS_STATUS, "of bus.proto");

enum { STATUS_COUNTERS_MAX = 256 };

struct status_counters {
    size_t count;
    struct buf *out;
};

static void status_visit(void *ud, const char *name, uint64_t value, const char *help)
{
    (void) help;
    struct status_counters *counters = ud;
    if (counters->count++ < STATUS_COUNTERS_MAX) {
        VIEW_WRITE(counters->out, daemon_info,
                   WITH_MESSAGE(counters, counter, WITH(name, span_of(name)), WITH(value, value)));
    }
}

static void status_append_histogram(void *ud, const char *name, const struct histogram *histogram,
                                    const char *help)
{
    (void) help;
    struct buf *out = ud;
    size_t whole = pb_begin(out, DAEMON_INFO__HISTOGRAMS);
    pb_append_bytes(out, HISTOGRAM__NAME, span_of(name));
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        pb_append_varint(out, HISTOGRAM__LIMITS_US, histogram_limits_us[i]);
    }
    for (unsigned i = 0; i <= HISTOGRAM_BUCKETS; i++) {
        pb_append_varint(out, HISTOGRAM__COUNTS, histogram->counts[i]);
    }
    pb_end(out, whole);
}

uint64_t daemon_rss_bytes(void)
{
    char text[128];
    uint64_t pages = 0;
    (void) fs_line_find("/proc/self/statm", "", text, sizeof(text)); /* or the text is empty */
    const char *resident = strchr(text, ' '); /* the resident size is the second number */
    if (resident == NULL ||
        str_to_u64(span_make(resident + 1, strcspn(resident + 1, " ")), &pages) < 0) {
        return 0;
    }
    return pages * (uint64_t) sysconf(_SC_PAGESIZE);
}

void daemon_status_write(const struct daemon_status *status, struct buf *out)
{
    VIEW_WRITE(out, daemon_info, WITH(daemon, span_of(status->daemon)),
               WITH(pid, (uint32_t) getpid()), WITH(version, span_of(RAILGUN_VERSION)),
               WITH(state, span_of(status->state)), WITH(uptime_ms, status->uptime_ms),
               WITH(rss_bytes, daemon_rss_bytes()), WITH(epoch, status->epoch));
    metrics_list(status->metrics, status_visit, &(struct status_counters){.out = out});
    VIEW_WRITE(out, daemon_info, .detail = span_of(status->detail), .http = span_of(status->http));
    metrics_list_histograms(status->metrics, status_append_histogram, out);
}
