/* dead_list: a sorted list of ranges of dead letters. Owns the ranges and copies of their texts.
 * Adjacent ranges that differ only in their offsets are joined. The list is a tree, so a change of
 * one range takes O(log n), wherever the range is. */
#include "logd/group/dead_list.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/ranges_walk.h"

static size_t text_size(const char *text)
{
    return text != NULL ? strlen(text) : 0;
}

static size_t letters_text_size(const struct dead_letters *letters)
{
    return text_size(letters->error) + text_size(letters->consumer);
}

static uint64_t letters_length(const struct dead_letters *letters)
{
    return letters->last - letters->first + 1;
}

void dead_letters_release(struct dead_letters *letters)
{
    MEM_FREE(letters->error);
    MEM_FREE(letters->consumer);
}

static struct dead_letters *letters_of(const struct range *entry)
{
    return (struct dead_letters *) (uintptr_t) entry->value;
}

void dead_list_release(struct dead_list *self)
{
    if (self->index != NULL) {
        RANGE_WALK (entry, self->index) {
            dead_letters_release(letters_of(entry));
            mem_free(letters_of(entry));
        }
    }
    ranges_destroy(&self->index);
    *self = (struct dead_list){0};
}

static struct dead_letters *first_from(const struct dead_list *self, uint64_t offset)
{
    struct range entry;
    bool is_found = self->index != NULL && ranges_find_from(self->index, offset, &entry);
    return is_found ? letters_of(&entry) : NULL;
}

const struct dead_letters *dead_list_from(const struct dead_list *self, uint64_t offset)
{
    return first_from(self, offset);
}

uint64_t dead_list_lowest(const struct dead_list *self)
{
    return self->count != 0 ? first_from(self, 0)->first : 0;
}

const struct dead_letters *dead_list_find(const struct dead_list *self, uint64_t offset)
{
    const struct dead_letters *letters = dead_list_from(self, offset);
    return letters != NULL && letters->first <= offset ? letters : NULL;
}

uint64_t dead_list_count_in(const struct dead_list *self, uint64_t first, uint64_t last)
{
    uint64_t count = 0;
    DEAD_LIST_EACH (letters, self, first) {
        if (letters->first > last) {
            break;
        }
        count += min_u64(letters->last, last) - max_u64(letters->first, first) + 1;
    }
    return count;
}

/* --- changes --- */

static bool same_text(const char *one, const char *other)
{
    return one == other || (one != NULL && other != NULL && strcmp(one, other) == 0);
}

/* Can `next` be joined to the range `letters`? */
static bool letters_continues(const struct dead_letters *letters, const struct dead_letters *next)
{
    uint64_t dlq_next = letters->dlq_first == 0 ? 0 : letters->dlq_first + letters_length(letters);
    return letters->last + 1 == next->first && dlq_next == next->dlq_first &&
           letters->dlq_log_group == next->dlq_log_group && letters->reason == next->reason &&
           letters->failed == next->failed && letters->attempts == next->attempts &&
           letters->round == next->round && same_text(letters->error, next->error) &&
           same_text(letters->consumer, next->consumer);
}

static char *text_copy(const char *text)
{
    return text != NULL && text[0] != '\0' ? mem_strdup(text) : NULL;
}

/* Add a copy of the range, without joining it. */
static struct dead_letters *dead_list_insert(struct dead_list *self,
                                             const struct dead_letters *letters)
{
    struct dead_letters *item = MEM_NEW(struct dead_letters);
    *item = *letters;
    item->error = text_copy(letters->error);
    item->consumer = text_copy(letters->consumer);
    self->index = self->index != NULL ? self->index : ranges_new();
    ranges_set(self->index, item->first, item->last, (uintptr_t) item);
    self->count++;
    self->text_bytes += letters_text_size(item);
    return item;
}

/* Free a range to which the index no longer points. */
static void dead_list_free(struct dead_list *self, struct dead_letters *item)
{
    self->count--;
    self->text_bytes -= letters_text_size(item);
    dead_letters_release(item);
    mem_free(item);
}

static void dead_list_extend(struct dead_list *self, struct dead_letters *item, uint64_t last)
{
    ranges_set(self->index, item->last + 1, last, (uintptr_t) item);
    item->last = last;
}

void dead_list_put(struct dead_list *self, const struct dead_letters *letters)
{
    INVARIANT(letters->first != 0 && letters->first <= letters->last);
    struct dead_letters *item = first_from(self, letters->first - 1);
    bool is_before = item != NULL && item->last < letters->first;
    struct dead_letters *next = is_before ? first_from(self, letters->first) : item;
    INVARIANT(next == NULL || next->first > letters->last);
    self->total += letters_length(letters);
    if (is_before && letters_continues(item, letters)) {
        dead_list_extend(self, item, letters->last);
    } else {
        item = dead_list_insert(self, letters);
    }
    if (next != NULL && letters_continues(item, next)) {
        dead_list_extend(self, item, next->last);
        dead_list_free(self, next);
    }
}

/* Returns the part [first, last] of the range. */
static struct dead_letters letters_from(const struct dead_letters *letters, uint64_t first,
                                        uint64_t last)
{
    struct dead_letters part = *letters;
    part.first = first;
    part.last = last;
    part.dlq_first = letters->dlq_first == 0 ? 0 : letters->dlq_first + (first - letters->first);
    return part;
}

/* Remove the part [first, last] of one range. */
static void dead_list_cut_part(struct dead_list *self, struct dead_letters *item, uint64_t first,
                               uint64_t last)
{
    struct dead_letters rest = letters_from(item, last + 1, item->last);
    bool has_rest = last < item->last;
    self->total -= ranges_clear_range(self->index, first, last);
    if (first > item->first) {
        item->last = first - 1;
        if (has_rest) {
            (void) dead_list_insert(self, &rest); /* returns the new range */
        }
    } else if (has_rest) {
        *item = rest;
    } else {
        dead_list_free(self, item);
    }
}

void dead_list_cut(struct dead_list *self, uint64_t first, uint64_t last, struct dead_list *ret_cut)
{
    struct dead_letters *item;
    while (first <= last && (item = first_from(self, first)) != NULL && item->first <= last) {
        struct dead_letters part =
            letters_from(item, max_u64(item->first, first), min_u64(item->last, last));
        if (ret_cut != NULL) {
            dead_list_put(ret_cut, &part);
        }
        dead_list_cut_part(self, item, part.first, part.last);
        first = part.last + 1;
    }
    if (self->count == 0) {
        ranges_destroy(&self->index);
    }
}

void dead_list_remove_lowest(struct dead_list *self, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        dead_list_cut(self, 0, first_from(self, 0)->last, NULL);
    }
}

bool dead_list_invariant(const struct dead_list *self)
{
    const struct dead_letters *previous = NULL;
    size_t text_bytes = 0;
    if (self->index == NULL) {
        return self->count == 0 && self->total == 0 && self->text_bytes == 0;
    }
    RANGE_WALK (entry, self->index) {
        const struct dead_letters *letters = letters_of(entry);
        if (letters->first == 0 || letters->first != entry->first || letters->last != entry->last ||
            (previous != NULL && letters_continues(previous, letters))) {
            return false;
        }
        text_bytes += letters_text_size(letters);
        previous = letters;
    }
    return ranges_invariant(self->index) && ranges_count(self->index) == self->count &&
           ranges_total(self->index) == self->total && text_bytes == self->text_bytes;
}
