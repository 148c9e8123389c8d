/* jet_refusal: see the header. */
#include "common/gateways/jet_refusal.h"

#include <inttypes.h>

#include "common/base/str.h"

static const struct {
    unsigned err_code;
    unsigned status;
    const char *words;
} rows[] = {[JET_ACCEPTED] = {0, 0, ""},
#define X(name, err_code, status, words) [name] = {err_code, status, words},
            JET_REFUSALS(X)
#undef X
};

unsigned jet_err_code(enum jet_refusal refusal)
{
    return rows[refusal].err_code;
}

unsigned jet_status(enum jet_refusal refusal)
{
    return rows[refusal].status;
}

void jet_description_append(struct buf *out, enum jet_refusal refusal, const char *hint)
{
    const char *words = rows[refusal].words;
    bool needs_colon = words[0] != '\0' && hint[0] != '\0' && !str_ends_with(words, " ");
    buf_printf(out, "%s%s%s", words, needs_colon ? ": " : "", hint);
}

void jet_duration_append(struct buf *out, uint64_t ms)
{
    enum { SECOND_MS = 1000, MINUTE_MS = 60 * SECOND_MS, HOUR_MS = 60 * MINUTE_MS };
    if (ms >= HOUR_MS) {
        buf_printf(out, "%" PRIu64 "h", ms / HOUR_MS);
    }
    if (ms >= MINUTE_MS) {
        buf_printf(out, "%" PRIu64 "m", ms % HOUR_MS / MINUTE_MS);
    }
    if (ms >= SECOND_MS) {
        buf_printf(out, "%gs", (double) (ms % MINUTE_MS) / SECOND_MS);
    } else {
        buf_printf(out, "%" PRIu64 "ms", ms);
    }
}
