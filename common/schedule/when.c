/* when: see the header. */
#include "common/schedule/when.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/schedule/date.h"

static bool is_given(struct span word)
{
    return word.data != NULL;
}

/* A bare number is refused: some people mean seconds, and others milliseconds. */
static bool duration_read(const char *field, struct span text, struct buf *why, uint64_t *ret_ms)
{
    uint64_t number = 0;
    bool lacks_unit = str_to_u64(str_trim(text), &number) == 0 && number != 0;
    if (is_given(text) && (lacks_unit || str_to_duration_ms(text, ret_ms) != 0)) {
        buf_printf(why, "%s: '%s' %s; write 1500ms, 90s, 1h30m or 30d", field, STR_ESCAPE(48, text),
                   lacks_unit ? "has no unit" : "is not a duration");
        return false;
    }
    return true;
}

static const char *conflict_of(const struct when_words *words, const struct when *self)
{
    if (is_given(words->after) && is_given(words->at)) {
        return "after, at: give only one of them";
    }
    if (is_given(words->every) && is_given(words->cron)) {
        return "every, cron: give only one of them";
    }
    if (is_given(words->every) && self->every_ms == 0) {
        return "every: the shortest period is 1s";
    }
    if (is_given(words->cron) && words->cron.size == 0) {
        return "cron: it is empty; for example, '30 2 * * *' is 02:30 each day";
    }
    if (is_given(words->zone) && words->zone.size == 0) {
        return "zone: it is empty; use a name such as Europe/Berlin or UTC";
    }
    if (is_given(words->at) || is_given(words->cron)) {
        return NULL;
    }
    if (!is_given(words->after) && !is_given(words->every)) {
        return "a timer needs one of after, at, every and cron";
    }
    return is_given(words->zone) ? "zone: it applies only to at and cron" : NULL;
}

int when_parse(const struct when_words *words, struct buf *why, struct when *ret_when)
{
    struct when self = {.has_after_ms = is_given(words->after), .cron = words->cron};
    if (!duration_read("after", words->after, why, &self.after_ms) ||
        !duration_read("every", words->every, why, &self.every_ms)) {
        return ERR_BAD_FORMAT;
    }
    const char *conflict = conflict_of(words, &self);
    if (conflict != NULL) {
        buf_append_text(why, conflict);
        return ERR_BAD_FORMAT;
    }
    if (is_given(words->at) && date_parse(words->at, words->zone, why, &self.at_us) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (is_given(words->cron)) {
        self.zone = words->zone;
    }
    *ret_when = self;
    return 0;
}
