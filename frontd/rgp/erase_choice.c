/* erase_choice: see the header. Many keys become one filter, so that a stream is searched once for
 * all of them. Must never put a key into a filter if the filter would then match another key. */
#include "frontd/rgp/erase_choice.h"

#include "common/base/hash.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/wire/filter_hint.h"

enum { SINGLE_KEYS_MAX = 4 }; /* summaries find a few single keys faster than a filter */

struct erase_choice {
    struct buf request;
    struct hash *keys;         /* they point into `request`; NULL unless keys are given */
    struct key_filter *filter; /* NULL unless one is given */
    bool is_all;
    struct buf *selectors;
    size_t count;
    size_t capacity;
};

static int selector_count(const struct erase_view *ask)
{
    return (ask->ranges.count != 0) + (ask->keys.count != 0) + ask->has_filter + ask->all;
}

bool erase_choice_is_given(const struct erase_view *ask)
{
    return selector_count(ask) != 0;
}

static const char *problem_of(const struct erase_view *ask)
{
    struct view_list keys = ask->keys;
    for (struct span key; view_next_bytes(&keys, &key);) {
        if (key.size == 0 || key.size > KEY_READ_SIZE_MAX) {
            return "keys: each must have 1 to 4,096 bytes";
        }
    }
    VIEW_EACH (offset_range, range, ask->ranges) {
        if (range.first == 0 || range.first > range.last || range.last > INT64_MAX) {
            return "ranges: offsets begin with 1, and `first` must not be above `last`";
        }
    }
    if (ask->has_filter && ask->filter.size == 0) {
        return "filter: must not be empty";
    }
    if (selector_count(ask) == 0 && ask->resume.size != 0) {
        return "resume: not from an answer";
    }
    return selector_count(ask) > 1 ? "give at most one of ranges, keys, filter and all"
                                   : key_filter_check(ask->filter);
}

bool erase_choice_problem(const struct erase_view *ask, struct buf *problem)
{
    if (filter_hint("filter", ask->filter, problem)) {
        return true;
    }
    const char *text = problem_of(ask);
    if (text != NULL) {
        buf_append_text(problem, text);
    }
    return text != NULL;
}

static struct buf *add_selector(struct erase_choice *self)
{
    MEM_GROW(self->selectors, self->count, self->capacity, 4);
    self->selectors[self->count] = (struct buf){0};
    return &self->selectors[self->count++];
}

/* As a matcher, does the key match only itself? */
static bool is_matcher(struct span key)
{
    for (size_t i = 0; i < key.size; i++) {
        if (key.data[i] <= ' ' || strchr("*#,>", key.data[i]) != NULL) {
            return false;
        }
    }
    return pb_is_text(key) && key_filter_check(key) == NULL;
}

static void flush_filter(struct erase_choice *self, struct buf *filter)
{
    if (filter->size != 0) {
        VIEW_WRITE(add_selector(self), remove, .filter = buf_span(filter));
        buf_reset(filter);
    }
}

static void take_keys(struct erase_choice *self, struct view_list keys)
{
    LOCAL_BUF(filter);
    self->keys = hash_new();
    for (struct span key; view_next_bytes(&keys, &key);) {
        if (hash_put(self->keys, key, self) != NULL) {
            continue;
        }
        if (keys.count <= SINGLE_KEYS_MAX || !is_matcher(key)) {
            VIEW_WRITE(add_selector(self), remove, .key = key);
            continue;
        }
        if (filter.size + 1 + key.size > KEY_FILTER_SIZE_MAX) {
            flush_filter(self, &filter);
        }
        buf_append_text(&filter, filter.size != 0 ? "," : "");
        buf_append(&filter, key);
    }
    flush_filter(self, &filter);
}

struct erase_choice *erase_choice_new(const struct erase_view *ask)
{
    struct erase_choice *self = MEM_NEW(struct erase_choice);
    buf_set(&self->request, ask->encoded);
    struct erase_view own = erase_view(buf_span(&self->request));
    self->is_all = own.all;
    self->filter = key_filter_new(own.filter);
    if (own.keys.count != 0) {
        take_keys(self, own.keys);
    } else if (own.has_filter) {
        VIEW_WRITE(add_selector(self), remove, .filter = own.filter);
    } else if (own.ranges.count != 0) {
        struct buf *selector = add_selector(self);
        VIEW_EACH (offset_range, range, own.ranges) {
            VIEW_WRITE(selector, remove, .ranges_view = &range);
        }
    }
    return self;
}

void erase_choice_destroy(struct erase_choice **self)
{
    for (size_t i = 0; i < (*self)->count; i++) {
        buf_release(&(*self)->selectors[i]);
    }
    mem_free((*self)->selectors);
    hash_destroy(&(*self)->keys);
    key_filter_destroy(&(*self)->filter);
    buf_release(&(*self)->request);
    MEM_FREE(*self);
}

bool erase_choice_is_all(const struct erase_choice *self)
{
    return self->is_all;
}

bool erase_choice_is_by_content(const struct erase_choice *self)
{
    return self->is_all || self->keys != NULL || self->filter != NULL;
}

bool erase_choice_has(const struct erase_choice *self, struct span key)
{
    return self->is_all || (self->filter != NULL && key_filter_matches(self->filter, key)) ||
           (self->keys != NULL && key.size != 0 && hash_get(self->keys, key) != NULL);
}

struct span erase_choice_selector(const struct erase_choice *self, uint64_t index)
{
    return index < self->count ? buf_span(&self->selectors[index]) : span_of("");
}
