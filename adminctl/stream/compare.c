/* compare: see the header. */
#include "adminctl/stream/compare.h"

#include "common/base/err.h"
#include "common/base/minmax.h"

enum { WAITS_MAX = 50 }; /* how often to wait for one replica that lags */

struct copy {
    uint32_t node;
    bool is_over; /* the rest of this replica is not compared */
    bool has_finding;
    bool is_unusable;
    uint64_t damaged; /* the first damaged record that is not reported yet; 0: none */
    uint64_t from;    /* records below this offset cannot be read */
    unsigned waits;
    struct compare_part part; /* its last answer */
};

struct comparison {
    const struct compare_events *events;
    struct copy copies[COMPARE_REPLICAS_MAX];
    size_t count;
    uint64_t end;
    /* the part that is being compared */
    uint64_t first;
    uint64_t before;
    /* while the replicas have different removed offsets in it: */
    unsigned repeats;       /* since the answers last changed */
    uint64_t sets;          /* sum of their checksums */
    uint64_t applied_index; /* the highest one at that time */
};

static void report(const struct comparison *self, struct copy *copy, enum compare_state state,
                   uint64_t first, uint64_t end)
{
    copy->has_finding = true;
    self->events->found(self->events->ud, copy->node, state, first, end - 1);
}

/* Report the damaged records, if there are any. Call this when it is known where they end. */
static void report_damage(const struct comparison *self, struct copy *copy)
{
    if (copy->damaged != 0) {
        report(self, copy, COMPARE_DAMAGED, copy->damaged, copy->from);
        copy->damaged = 0;
    }
}

/* The rest of this replica is not compared. */
static void give_up(const struct comparison *self, struct copy *copy, enum compare_state state,
                    uint64_t first)
{
    report_damage(self, copy);
    copy->is_over = true;
    report(self, copy, state, first, self->end);
}

static int ask(const struct comparison *self, struct copy *copy, uint64_t first, uint64_t before)
{
    copy->part = (struct compare_part){0};
    int result = self->events->ask(self->events->ud, copy->node, first, before, &copy->part);
    if (self->repeats > WAITS_MAX) { /* compare the sets instead of the records */
        copy->part.checksum = copy->part.removed != 0 ? copy->part.removed : 1;
    }
    if (result == 0 && (copy->part.first < first || copy->part.next < copy->part.first ||
                        (copy->part.next > before && copy->part.next != copy->part.first))) {
        return ERR_PROTOCOL;
    }
    return result;
}

static bool takes_part(const struct comparison *self, const struct copy *copy)
{
    return !copy->is_over && copy->from <= self->first;
}

/* The end of the longest part that could come next. */
static uint64_t next_limit(const struct comparison *self)
{
    uint64_t limit = self->end;
    for (size_t i = 0; i < self->count; i++) {
        const struct copy *copy = &self->copies[i];
        if (!copy->is_over && copy->from > self->first && copy->from < limit) {
            limit = copy->from;
        }
    }
    return limit;
}

/* Wait for a replica that lags. Returns false if it has lagged for too long. */
static bool wait_for(const struct comparison *self, struct copy *copy)
{
    if (copy->is_unusable || copy->waits == WAITS_MAX) {
        return false;
    }
    copy->waits++;
    self->events->wait(self->events->ud);
    return true;
}

/* Does the leader still have the record at this offset? */
static int leader_has(struct comparison *self, uint64_t offset)
{
    struct copy *leader = &self->copies[0];
    int result = leader->is_over ? 1 : ask(self, leader, offset, offset + 1);
    return result == 0 ? leader->part.first == offset : result < 0 ? result : 0;
}

/* The replica does not have the first records of this part any more. Every record is removed from
 * the leader before it is removed from other replicas. So if the leader still has these records,
 * this replica has lost them. */
static int skip_removed(struct comparison *self, struct copy *copy)
{
    uint64_t first = copy->part.first;
    int kept = copy == &self->copies[0] ? 0 : leader_has(self, self->first);
    if (kept < 0) {
        return kept;
    }
    if (kept == 0) {
        self->first = first;
        self->before = next_limit(self);
    } else if (!wait_for(self, copy)) {
        give_up(self, copy, COMPARE_DIFFERENT, self->first);
    }
    return 0;
}

/* Ask a replica about this part. If it has less, all others are asked for less, too. */
static int ask_part(struct comparison *self, struct copy *copy)
{
    int result = ask(self, copy, self->first, self->before);
    const struct compare_part *part = &copy->part;
    if (result < 0) {
        return result;
    }
    copy->is_unusable = part->is_unusable;
    if (result > 0) {
        give_up(self, copy, COMPARE_DOWN, self->first);
    } else if (part->first > self->first) {
        return skip_removed(self, copy);
    } else if (part->next == self->first) {
        if (!wait_for(self, copy)) {
            give_up(self, copy, copy->is_unusable ? COMPARE_DAMAGED : COMPARE_BEHIND, self->first);
        }
    } else if (part->is_damaged) {
        copy->damaged = copy->damaged != 0 ? copy->damaged : self->first;
        copy->from = part->next;
        self->before = part->next;
    } else {
        report_damage(self, copy);
        self->before = part->next;
    }
    return 0;
}

/* Returns a replica that must be asked, because its last answer was about another part. NULL: all
 * have answered for this part. */
static struct copy *find_open(struct comparison *self)
{
    for (size_t i = 0; i < self->count && self->first < self->end; i++) {
        struct copy *copy = &self->copies[i];
        if (takes_part(self, copy) &&
            (copy->part.first != self->first || copy->part.next != self->before)) {
            return copy;
        }
    }
    return NULL;
}

/* Each replica deletes its files of uploaded records at another time. */
static bool is_comparable(const struct comparison *self, const struct copy *copy)
{
    return takes_part(self, copy) && copy->part.checksum != 0;
}

/* Does the replica lack entries that may have changed the sets of the others? */
static bool lags(const struct comparison *self, const struct copy *copy)
{
    return self->repeats > WAITS_MAX && copy->part.applied_index < self->applied_index;
}

/* The replica that agrees with the most others; in doubt the first one. NULL: none takes part. */
static struct copy *find_usual(struct comparison *self)
{
    struct copy *usual = NULL;
    size_t most = 0;
    for (size_t i = 0; i < self->count; i++) {
        size_t same = 0;
        for (size_t k = 0; k < self->count && is_comparable(self, &self->copies[i]); k++) {
            same += is_comparable(self, &self->copies[k]) &&
                    self->copies[k].part.checksum == self->copies[i].part.checksum;
        }
        if (same > most && !lags(self, &self->copies[i])) {
            most = same;
            usual = &self->copies[i];
        }
    }
    return usual;
}

/* Find the offset of the first record of this part that differs in two replicas. If a replica stops
 * answering, *ret_offset may be too low. */
static int find_difference(const struct comparison *self, struct copy copy, struct copy other,
                           uint64_t *ret_offset)
{
    uint64_t low = self->first;
    uint64_t high = self->before;
    while (high - low > 1) {
        uint64_t middle = low + (high - low) / 2;
        int result = ask(self, &copy, low, middle);
        result = result == 0 ? ask(self, &other, low, middle) : result;
        if (result < 0) {
            return result;
        }
        if (result > 0 || copy.part.first != low || other.part.first != low ||
            copy.part.next != other.part.next || copy.part.next == low) {
            break;
        }
        if (copy.part.checksum != other.part.checksum) {
            high = copy.part.next;
        } else {
            low = copy.part.next;
        }
    }
    *ret_offset = low;
    return 0;
}

static int compare_part(struct comparison *self)
{
    const struct copy *usual = find_usual(self);
    for (size_t i = 0; i < self->count && usual != NULL; i++) {
        struct copy *copy = &self->copies[i];
        if (is_comparable(self, copy) && copy->part.checksum != usual->part.checksum) {
            uint64_t offset = self->first;
            int result = find_difference(self, *copy, *usual, &offset);
            if (result < 0) {
                return result;
            }
            give_up(self, copy, lags(self, copy) ? COMPARE_BEHIND : COMPARE_DIFFERENT, offset);
        }
    }
    return 0;
}

/* Replicas remove a record at slightly different times. If their sets differ in this part, prepare
 * to ask again, and return true. A part that keeps changing is halved. */
static bool must_repeat(struct comparison *self)
{
    const struct copy *other = NULL;
    bool differs = false;
    uint64_t sets = 0;
    uint64_t applied_index = 0;
    for (const struct copy *copy = self->copies; copy < self->copies + self->count; copy++) {
        if (takes_part(self, copy)) {
            differs = differs || (other != NULL && other->part.removed != copy->part.removed);
            sets += copy->part.removed;
            applied_index = max_u64(applied_index, copy->part.applied_index);
            other = copy;
        }
    }
    bool has_changed = self->repeats != 0 && sets != self->sets;
    if (self->repeats > WAITS_MAX ? !has_changed : !differs) {
        return false;
    }
    self->before -= has_changed ? (self->before - self->first) / 2 : 0;
    self->applied_index = self->repeats == 0 ? applied_index : self->applied_index;
    self->repeats = has_changed ? 0 : self->repeats + 1;
    self->sets = sets;
    self->events->wait(self->events->ud);
    return true;
}

/* Get an answer about the same part from all replicas. */
static int ask_all(struct comparison *self)
{
    int result = 0;
    self->repeats = 0;
    do {
        struct copy *open = NULL;
        for (size_t i = 0; i < self->count; i++) {
            self->copies[i].part = (struct compare_part){0};
        }
        while (result >= 0 && (open = find_open(self)) != NULL) {
            result = ask_part(self, open);
        }
    } while (result >= 0 && self->first < self->end && must_repeat(self));
    return result;
}

static bool has_more(const struct comparison *self)
{
    bool has_copies = false;
    for (size_t i = 0; i < self->count; i++) {
        has_copies = has_copies || !self->copies[i].is_over;
    }
    return has_copies && self->first < self->end;
}

int compare_replicas(const struct compare_events *events, const uint32_t *nodes, size_t count,
                     uint64_t first, uint64_t end)
{
    struct comparison self = {.events = events, .count = count, .first = first, .end = end};
    for (size_t i = 0; i < count; i++) {
        self.copies[i].node = nodes[i];
    }
    while (has_more(&self)) {
        self.before = next_limit(&self);
        int result = ask_all(&self);
        result = result >= 0 && self.first < end ? compare_part(&self) : result;
        if (result < 0) {
            return result;
        }
        /* if only the sets were compared, the records of the other replicas are next */
        self.first = self.repeats > WAITS_MAX ? self.first : self.before;
        events->progress(events->ud, self.first);
    }
    for (size_t i = 0; i < count; i++) {
        struct copy *copy = &self.copies[i];
        report_damage(&self, copy);
        if (!copy->has_finding) {
            report(&self, copy, copy->is_unusable ? COMPARE_DAMAGED : COMPARE_OK, first, end);
        }
    }
    return 0;
}
