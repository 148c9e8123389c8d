/* dead_list: a sorted list of ranges of dead letters. Owns copies of their texts. Adjacent ranges
 * that differ only in their offsets are joined. */
#include "logd/group/dead_list.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/search.h"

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

void dead_list_release(struct dead_list *self)
{
    for (size_t i = 0; i < self->count; i++) {
        dead_letters_release(&self->items[i]);
    }
    mem_free(self->items);
    *self = (struct dead_list){0};
}

/* The index of the first range that ends at or after `offset`; `count` if there is none. */
static size_t dead_list_index(const struct dead_list *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at].last < offset);
    return at;
}

const struct dead_letters *dead_list_from(const struct dead_list *self, uint64_t offset)
{
    size_t i = dead_list_index(self, offset);
    return i < self->count ? &self->items[i] : NULL;
}

const struct dead_letters *dead_list_find(const struct dead_list *self, uint64_t offset)
{
    const struct dead_letters *letters = dead_list_from(self, offset);
    return letters != NULL && letters->first <= offset ? letters : NULL;
}

uint64_t dead_list_count_in(const struct dead_list *self, uint64_t first, uint64_t last)
{
    uint64_t count = 0;
    for (size_t i = dead_list_index(self, first); i < self->count && self->items[i].first <= last;
         i++) {
        const struct dead_letters *letters = &self->items[i];
        uint64_t from = letters->first > first ? letters->first : first;
        uint64_t until = letters->last < last ? letters->last : last;
        count += until - from + 1;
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

static void dead_list_insert(struct dead_list *self, size_t at, const struct dead_letters *letters)
{
    MEM_GROW(self->items, self->count, self->capacity, 4);
    memmove(&self->items[at + 1], &self->items[at], (self->count - at) * sizeof *self->items);
    self->items[at] = *letters;
    self->items[at].error = text_copy(letters->error);
    self->items[at].consumer = text_copy(letters->consumer);
    self->count++;
    self->text_bytes += letters_text_size(&self->items[at]);
}

static void dead_list_remove(struct dead_list *self, size_t at, size_t count)
{
    if (count == 0) {
        return;
    }
    for (size_t i = at; i < at + count; i++) {
        self->text_bytes -= letters_text_size(&self->items[i]);
        dead_letters_release(&self->items[i]);
    }
    memmove(&self->items[at], &self->items[at + count],
            (self->count - at - count) * sizeof *self->items);
    self->count -= count;
}

void dead_list_put(struct dead_list *self, const struct dead_letters *letters)
{
    INVARIANT(letters->first <= letters->last);
    size_t at = dead_list_index(self, letters->first);
    INVARIANT(at == self->count || self->items[at].first > letters->last);
    self->total += letters_length(letters);
    if (at > 0 && letters_continues(&self->items[at - 1], letters)) {
        at--;
        self->items[at].last = letters->last;
    } else {
        dead_list_insert(self, at, letters);
    }
    if (at + 1 < self->count && letters_continues(&self->items[at], &self->items[at + 1])) {
        self->items[at].last = self->items[at + 1].last;
        dead_list_remove(self, at + 1, 1);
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

void dead_list_cut(struct dead_list *self, uint64_t first, uint64_t last, struct dead_list *ret_cut)
{
    size_t at = dead_list_index(self, first);
    size_t whole = at; /* ranges from `whole` on are removed completely */
    size_t whole_count = 0;
    while (at < self->count && self->items[at].first <= last) {
        struct dead_letters *letters = &self->items[at];
        uint64_t from = letters->first > first ? letters->first : first;
        uint64_t until = letters->last < last ? letters->last : last;
        struct dead_letters part = letters_from(letters, from, until);
        if (ret_cut != NULL) {
            dead_list_put(ret_cut, &part);
        }
        self->total -= until - from + 1;
        if (from > letters->first && until < letters->last) { /* the cut lies inside one range */
            struct dead_letters rest = letters_from(letters, until + 1, letters->last);
            letters->last = from - 1;
            dead_list_insert(self, at + 1, &rest);
            return;
        }
        if (from > letters->first) {
            letters->last = from - 1;
            whole = at + 1;
        } else if (until < letters->last) {
            *letters = letters_from(letters, until + 1, letters->last);
        } else {
            whole_count++;
        }
        at++;
    }
    dead_list_remove(self, whole, whole_count);
}

void dead_list_remove_lowest(struct dead_list *self, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        self->total -= letters_length(&self->items[i]);
    }
    dead_list_remove(self, 0, count);
}

bool dead_list_invariant(const struct dead_list *self)
{
    uint64_t total = 0;
    size_t text_bytes = 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct dead_letters *letters = &self->items[i];
        if (letters->first == 0 || letters->first > letters->last ||
            (i > 0 && (self->items[i - 1].last >= letters->first ||
                       letters_continues(&self->items[i - 1], letters)))) {
            return false;
        }
        total += letters_length(letters);
        text_bytes += letters_text_size(letters);
    }
    return total == self->total && text_bytes == self->text_bytes;
}
