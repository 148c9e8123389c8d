/* ownership: see the header. */
#include "raftd/store/ownership.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/minmax.h"
#include "common/base/str.h"

enum {
    GIVE_UP_CHANGES = 2, /* one may be a late write of this cluster */
    INTERVAL_MS_MAX = 60000,
    MARK_DIGITS = 16,
    DAMAGED_BYTES_MAX = 4,
    COUNTED_BITS = 36, /* of the number after a count: the text must fit in OWNER_TEXT */
};

static void put_mark(const struct ownership_marks *marks, uint64_t mark, char ret_text[OWNER_TEXT])
{
    (void) snprintf(ret_text, OWNER_TEXT, "%s %016" PRIx64 " ", UUID_TEXT(&marks->cluster), mark);
}

static bool begins_with_mark(const struct ownership_marks *marks, uint64_t mark, const char *text)
{
    char own[OWNER_TEXT];
    put_mark(marks, mark, own);
    return strncmp(text, own, strlen(own)) == 0;
}

bool ownership_has_mark(const struct ownership_marks *marks, const char *text)
{
    return begins_with_mark(marks, marks->mark, text) ||
           (marks->old != 0 && begins_with_mark(marks, marks->old, text));
}

uint64_t ownership_mark_to_keep(const struct ownership *self, const struct ownership_marks *marks)
{
    return begins_with_mark(marks, marks->old, self->seen) ? marks->old : marks->mark;
}

bool ownership_is_confirmed(const struct ownership *self, const char *found)
{
    return found[0] != '\0' && strcmp(found, self->written) == 0;
}

bool ownership_is_damaged(const struct ownership *self, const char *found)
{
    struct span rest = span_of(found);
    struct uuid cluster;
    if (uuid_parse(str_take(&rest, ' '), &cluster) != 0 ||
        str_take(&rest, ' ').size != MARK_DIGITS || rest.size == 0) {
        return true;
    }
    size_t size = strlen(self->written);
    size_t others = 0;
    for (size_t i = 0; found[i] != '\0'; i++) {
        others += i >= size || found[i] != self->written[i];
    }
    return others <= DAMAGED_BYTES_MAX && !ownership_is_confirmed(self, found);
}

uint64_t ownership_interval_ms(const struct ownership *self, const char *text)
{
    const char *said = strrchr(text, '/');
    uint64_t ms = 0;
    bool says = said != NULL && str_to_u64(span_of(said + 1), &ms) == 0 && ms <= INTERVAL_MS_MAX;
    return says ? ms : self->usual_ms;
}

/* Returns 0 if the text has no count. */
static uint64_t count_of(const char *text)
{
    const char *number = strrchr(text, ' ');
    char *end = NULL;
    uint64_t count = number != NULL ? strtoull(number, &end, 16) : 0;
    return end != NULL && *end == '.' ? count : 0;
}

/* The text has this cluster's mark. Was it written after the disks were copied? A node that has
 * written or followed since its start is no copy. */
static bool is_ahead_of_disks(struct ownership *self, const char *found)
{
    if (self->written[0] != '\0' || self->adopts_count) {
        self->count = max_u64(self->count, count_of(found));
    }
    return count_of(found) >= self->count + OWNER_COUNTS_AHEAD;
}

/* Has the writer, if it runs, had time for enough new numbers? It may be slower than this node. */
static bool has_waited(const struct ownership *self)
{
    return self->looks >= OWNER_LOOKS &&
           self->looks * self->look_ms >= OWNER_LOOKS * ownership_interval_ms(self, self->seen);
}

static enum ownership_step look_at_unknown(struct ownership *self, const char *found)
{
    if (!self->has_seen || strcmp(found, self->seen) != 0) {
        self->changes += self->has_seen;
        self->has_seen = true;
        /* No number is written twice. So nobody has written while this node was down either. */
        self->looks =
            found[0] != '\0' && strcmp(found, self->resumed) == 0 ? self->resumed_looks : 0;
        (void) snprintf(self->seen, sizeof(self->seen), "%s", found);
        self->state = self->changes >= GIVE_UP_CHANGES ? OWNER_OTHER : OWNER_UNKNOWN;
        return self->state == OWNER_OTHER ? OWNER_GIVE_UP : OWNER_WAIT;
    }
    self->looks++;
    if (!has_waited(self)) {
        return OWNER_WAIT;
    }
    self->has_seen = false;
    memcpy(self->written, found, strlen(found) + 1); /* so that writing can be tried again */
    return OWNER_CONTINUE;
}

/* Do both texts have the same cluster and mark? */
static bool is_alike(const char *a, const char *b)
{
    const char *number = strrchr(a, ' ');
    return number != NULL && strncmp(a, b, (size_t) (number - a) + 1) == 0;
}

enum ownership_step ownership_look(struct ownership *self, const struct ownership_marks *marks,
                                   const char *found)
{
    if (ownership_is_confirmed(self, found)) {
        self->state = OWNER_THIS;
        self->takes = false;
        self->is_behind = false;
        self->has_seen = false;
        self->changes = 0;
        return OWNER_WRITE;
    }
    if (self->takes && found[0] != '\0' && !ownership_has_mark(marks, found)) {
        (void) snprintf(self->displaced, sizeof(self->displaced), "%s", found);
    }
    if (self->takes ||
        (self->state == OWNER_THIS && (found[0] == '\0' || is_alike(found, self->displaced)))) {
        return OWNER_WRITE;
    }
    if (self->written[0] != '\0' && strcmp(found, self->before) == 0) {
        return OWNER_AGAIN;
    }
    self->is_behind = ownership_has_mark(marks, found) && is_ahead_of_disks(self, found);
    if (found[0] != '\0' && !ownership_has_mark(marks, found)) {
        self->state = OWNER_OTHER;
        return OWNER_WAIT;
    }
    if (self->is_behind) {
        self->state = OWNER_OTHER;
        return OWNER_WAIT;
    }
    return look_at_unknown(self, found);
}

void ownership_follow(struct ownership *self, const char *text)
{
    if (strcmp(text, self->written) == 0) {
        return;
    }
    memcpy(self->before, self->written, sizeof(self->before));
    (void) snprintf(self->written, sizeof(self->written), "%s", text);
    self->count = max_u64(self->count, count_of(text));
}

bool ownership_is_followed(const struct ownership *self, const char *found)
{
    return is_alike(found, self->written) || is_alike(found, self->before);
}

const char *ownership_next(struct ownership *self, const struct ownership_marks *marks,
                           uint64_t number)
{
    char text[OWNER_TEXT];
    put_mark(marks, marks->mark, text);
    size_t size = strlen(text);
    if (self->count != 0) {
        (void) snprintf(text + size, sizeof(text) - size, "%08" PRIx64 ".%09" PRIx64, self->count,
                        number % (UINT64_C(1) << COUNTED_BITS));
    } else {
        (void) snprintf(text + size, sizeof(text) - size, "%016" PRIx64, number);
    }
    size = strlen(text);
    if (self->look_ms != 0) {
        (void) snprintf(text + size, sizeof(text) - size, "/%" PRIu64, self->look_ms);
    }
    ownership_follow(self, text);
    return self->written;
}
