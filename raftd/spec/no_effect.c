/* no_effect: see the header. Owns nothing. Must never refuse a copy of the stored settings, and
 * must never be used when the log is applied. */
#include "raftd/spec/no_effect.h"

#include "common/base/err.h"
#include "common/wire/filter_hint.h"
#include "raftd/spec/push.h"

struct change {
    const struct spec *next;
    uint64_t fields; /* that differ from the stored values, or from the defaults; one bit each */
    uint64_t given;
};

static bool changes(const struct change *self, unsigned field)
{
    return (self->fields & SPEC_BIT(field)) != 0;
}

/* The path of the first field that begins with `prefix`, and gets a value that is neither 0 nor
 * its default. NULL: there is none. */
static const char *first_tuned(const struct change *self, const char *prefix)
{
    unsigned count;
    const struct spec_field *rows = spec_fields(self->next->kind, &count);
    for (unsigned i = 0; i < count; i++) {
        uint64_t value = self->next->numbers[i];
        if (changes(self, i) && value != 0 && value != rows[i].normal &&
            span_begins_with(span_of(rows[i].path), span_of(prefix))) {
            return rows[i].path;
        }
    }
    return NULL;
}

/* Does the request name this field with its default value, which `first_tuned` lets pass? A copy of
 * stored settings does so, too, but it has every field that begins with `prefix` and is not
 * sparse. */
static bool asks_for_default(const struct change *self, unsigned field, const char *prefix)
{
    unsigned count;
    const struct spec_field *rows = spec_fields(self->next->kind, &count);
    bool is_copy = true;
    for (unsigned i = 0; i < count; i++) {
        is_copy &= (self->given & SPEC_BIT(i)) != 0 || rows[i].is_sparse ||
                   !span_begins_with(span_of(rows[i].path), span_of(prefix));
    }
    return !is_copy && (self->given & SPEC_BIT(field)) != 0 &&
           self->next->numbers[field] == rows[field].normal;
}

/* `path` is NULL if nothing is wrong. Returns whether something is. */
static bool blame(const char *path, const char *text, struct buf *problem)
{
    if (path != NULL) {
        buf_printf(problem, "%s: has no effect %s", path, text);
    }
    return path != NULL;
}

/* --- streams --- */

/* Does the request give this limit a value, or switch off what has made the limit work? */
static bool disables_limit(const struct change *self, unsigned limit)
{
    return self->next->numbers[limit] != 0 &&
           (changes(self, limit) || changes(self, SPEC_STREAM_RETENTION) ||
            changes(self, SPEC_STREAM_RETENTION_FORCE) ||
            (limit != SPEC_STREAM_MAX_AGE && changes(self, SPEC_STREAM_REFUSE_WHEN_FULL)));
}

static bool limits_lack_effect(const struct change *self, struct buf *problem)
{
    const uint64_t *values = self->next->numbers;
    if (values[SPEC_STREAM_RETENTION] == RAILGUN__STREAM_SPEC__RETENTION__LIMITS ||
        values[SPEC_STREAM_RETENTION_FORCE] != 0 || values[SPEC_STREAM_QUEUE] != 0) {
        return false;
    }
    const char *size = values[SPEC_STREAM_REFUSE_WHEN_FULL] != 0       ? NULL
                       : disables_limit(self, SPEC_STREAM_MAX_RECORDS) ? "max_records"
                       : disables_limit(self, SPEC_STREAM_MAX_BYTES)   ? "max_bytes"
                                                                       : NULL;
    return blame(size,
                 "with this retention. To refuse new records at the limit, set refuse_when_full. "
                 "To remove old ones that are not acknowledged, set retention_force. Or set the "
                 "limit to 0",
                 problem) ||
           blame(disables_limit(self, SPEC_STREAM_MAX_AGE) ? "max_age_ms" : NULL,
                 "with this retention. To remove old records that are not acknowledged, set "
                 "retention_force. Or set the limit to 0",
                 problem);
}

static bool stream_lacks_effect(const struct change *self, const struct spec *wanted,
                                struct buf *problem)
{
    const uint64_t *values = self->next->numbers;
    bool has_no_size = values[SPEC_STREAM_MAX_RECORDS] == 0 && values[SPEC_STREAM_MAX_BYTES] == 0;
    bool has_no_ids = values[SPEC_STREAM_DEDUP_MODE] == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
    const struct change tuning = {self->next, self->fields & ~SPEC_BIT(SPEC_STREAM_DEDUP_MODE),
                                  self->given};
    bool always_shrinks = values[SPEC_STREAM_DEDUP_MODE] == RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO;
    return limits_lack_effect(self, problem) ||
           blame(has_no_size ? first_tuned(self, "refuse_when_full") : NULL,
                 "without max_records or max_bytes", problem) ||
           blame(has_no_ids ? first_tuned(&tuning, "dedup.") : NULL, "while dedup.mode is off",
                 problem) ||
           blame(always_shrinks &&
                         asks_for_default(self, SPEC_STREAM_DEDUP_SHRINK_WHEN_FULL, "dedup.")
                     ? "dedup.shrink_when_full"
                     : NULL,
                 "while dedup.mode is auto, which always forgets the oldest IDs. To refuse new IDs "
                 "instead, set dedup.mode to optional",
                 problem) ||
           (changes(self, SPEC_STREAM_MIRROR_STREAMS) &&
            filter_hint("mirror.streams", span_of(spec_text(wanted, SPEC_STREAM_MIRROR_STREAMS)),
                        problem)) ||
           (changes(self, SPEC_STREAM_MIRROR_EXCLUDE) &&
            filter_hint("mirror.exclude", span_of(spec_text(wanted, SPEC_STREAM_MIRROR_EXCLUDE)),
                        problem));
}

/* --- groups --- */

static bool group_lacks_effect(const struct change *self, struct buf *problem)
{
    const struct spec *next = self->next;
    const uint64_t *values = next->numbers;
    /* A gateway reads these settings, too, and may give the group its dead-letter stream later. */
    bool has_no_dlq = values[SPEC_GROUP_DLQ_STREAM] == 0 && values[SPEC_GROUP_GATEWAY] == 0 &&
                      values[SPEC_GROUP_QUEUE] == 0;
    bool is_exclusive = values[SPEC_GROUP_MODE] == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    bool waits =
        spec_is_keyed(next) || values[SPEC_GROUP_PRIORITIES] != 0 || values[SPEC_GROUP_QUEUE] != 0;
    const char *dlq_field = asks_for_default(self, SPEC_GROUP_DLQ_MAX_FAILED, "dlq.")
                                ? "dlq.max_failed"
                                : first_tuned(self, "dlq.");
    return blame(has_no_dlq ? dlq_field : NULL,
                 "without a stream for dead letters: give dlq.stream, too", problem) ||
           blame(!is_exclusive ? first_tuned(self, "order") : NULL, "unless the mode is exclusive",
                 problem) ||
           blame(!waits && !spec_is_push(next) ? first_tuned(self, "max_waiting") : NULL,
                 "unless the mode is keyed, or the group has priorities", problem) ||
           blame(values[SPEC_GROUP_RATE] == 0 ? first_tuned(self, "rate_per_ms") : NULL,
                 "without a rate", problem) ||
           (changes(self, SPEC_GROUP_FILTER) &&
            filter_hint("filter", span_of(spec_text(next, SPEC_GROUP_FILTER)), problem));
}

int spec_check_effect(const struct spec *stored, const struct spec *wanted, struct buf *problem)
{
    struct spec next;
    if (stored != NULL) {
        spec_copy(&next, stored);
    } else {
        spec_init(&next, wanted->kind);
        spec_fill(&next);
    }
    const struct change change = {&next, spec_differences(&next, wanted), wanted->given};
    spec_merge(&next, wanted, UINT64_MAX);
    bool is_refused = wanted->kind == SPEC_STREAM  ? stream_lacks_effect(&change, wanted, problem)
                      : wanted->kind == SPEC_GROUP ? group_lacks_effect(&change, problem)
                                                   : false;
    spec_release(&next);
    return is_refused ? ERR_BAD_CONFIG : 0;
}
