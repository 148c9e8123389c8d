/* offset_set: a sorted array of pages. A page covers 8,192 offsets, and lists its runs with 16-bit
 * numbers. Adjacent full pages are one item, and empty pages are left out. So a change moves a few
 * kilobytes at most. */
#include "common/wire/offset_set.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"

enum { PAGE_OFFSETS = 8192, RUNS_MIN = 4 };

struct offset_run { /* relative to the page's base */
    uint16_t first;
    uint16_t last;
};

struct offset_page {
    uint64_t base;           /* a multiple of PAGE_OFFSETS */
    uint64_t total;          /* offsets in the set */
    struct offset_run *runs; /* NULL: the item is one or more full pages */
    uint32_t run_count;
    uint32_t run_capacity;
};

static uint64_t page_end(const struct offset_page *page)
{
    return page->base + (page->runs != NULL ? PAGE_OFFSETS : page->total);
}

/* The first page that ends after the offset. */
static size_t find_page(const struct offset_set *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->page_count, page_end(&self->pages[at]) <= offset);
    return at;
}

/* The first run that contains the offset or comes after it. */
static size_t find_run(const struct offset_page *page, uint64_t offset)
{
    if (page->run_count == 0 || page->base + page->runs[page->run_count - 1].last < offset) {
        return page->run_count; /* as when a set is filled in order */
    }
    /* Without branches: tables add offsets at random, so the processor cannot predict them. */
    size_t at = 0;
    for (size_t left = page->run_count; left != 0; left /= 2) {
        size_t is_before = page->base + page->runs[at + left / 2].last < offset;
        at += (left - left / 2) & (0 - is_before);
    }
    return at;
}

/* Remove the pages from `at` to before `end`, and put `page` there unless it is NULL. */
static void replace_pages(struct offset_set *self, size_t at, size_t end,
                          const struct offset_page *page)
{
    size_t rest_at = at + (page != NULL ? 1 : 0);
    for (size_t i = at; i < end; i++) {
        self->total -= self->pages[i].total;
        mem_free(self->pages[i].runs);
    }
    if (rest_at > end) {
        MEM_GROW(self->pages, self->page_count, self->page_capacity, 2);
    }
    if (end < self->page_count && rest_at != end) {
        memmove(self->pages + rest_at, self->pages + end,
                (self->page_count - end) * sizeof(*self->pages));
    }
    self->page_count = self->page_count - end + rest_at;
    if (page != NULL) {
        self->pages[at] = *page;
        self->total += page->total;
    }
}

void offset_set_release(struct offset_set *self)
{
    replace_pages(self, 0, self->page_count, NULL);
    mem_free(self->pages);
    *self = (struct offset_set){0};
}

uint64_t offset_set_bytes(const struct offset_set *self)
{
    uint64_t bytes = self->page_capacity * sizeof(*self->pages);
    for (size_t i = 0; i < self->page_count; i++) {
        bytes += self->pages[i].run_capacity * sizeof(struct offset_run);
    }
    return bytes;
}

/* --- changing --- */

/* Fill the pages from the offset `base` to before `end`, and join them with full neighbours. */
static void add_full_pages(struct offset_set *self, uint64_t base, uint64_t end)
{
    const struct offset_page *pages = self->pages;
    size_t at = find_page(self, base);
    if (at > 0 && pages[at - 1].runs == NULL && page_end(&pages[at - 1]) == base) {
        at--;
    }
    size_t after = at;
    while (after < self->page_count &&
           (pages[after].base < end || (pages[after].base == end && pages[after].runs == NULL))) {
        base = min_u64(base, pages[after].base);
        end = max_u64(end, page_end(&pages[after]));
        after++;
    }
    replace_pages(self, at, after, &(struct offset_page){.base = base, .total = end - base});
}

/* Keep room for one more run, but not for many more. */
static void page_resize(struct offset_page *page)
{
    uint32_t count = page->run_count;
    if (count == page->run_capacity || 2 * (count + RUNS_MIN) < page->run_capacity) {
        page->run_capacity = count + count / 4 + RUNS_MIN;
        page->runs = mem_resize(page->runs, page->run_capacity, sizeof(*page->runs));
    }
}

/* Add a run, and join it with the runs that it touches. */
static void page_add(struct offset_page *page, struct offset_run run)
{
    struct offset_run *runs = page->runs;
    size_t at = run.first == 0 ? 0 : find_run(page, page->base + run.first - 1);
    size_t after = at;
    for (; after < page->run_count && runs[after].first <= run.last + 1; after++) {
        run.first = runs[after].first < run.first ? runs[after].first : run.first;
        run.last = runs[after].last > run.last ? runs[after].last : run.last;
        page->total -= runs[after].last + 1U - runs[after].first;
    }
    if (after != at + 1) {
        memmove(runs + at + 1, runs + after, (page->run_count - after) * sizeof(*runs));
    }
    runs[at] = run;
    page->run_count = (uint32_t) (page->run_count - after + at + 1);
    page->total += run.last + 1U - run.first;
    page_resize(page);
}

static void add_within_page(struct offset_set *self, uint64_t first, uint64_t last)
{
    uint64_t base = first - first % PAGE_OFFSETS;
    size_t at = find_page(self, first);
    if (at == self->page_count || self->pages[at].base > first) {
        replace_pages(self, at, at, &(struct offset_page){.base = base});
        page_resize(&self->pages[at]);
    }
    struct offset_page *page = &self->pages[at];
    if (page->runs == NULL) {
        return;
    }
    self->total -= page->total;
    page_add(page, (struct offset_run){(uint16_t) (first - base), (uint16_t) (last - base)});
    self->total += page->total;
    if (page->total == PAGE_OFFSETS) {
        add_full_pages(self, base, base + PAGE_OFFSETS);
    }
}

uint64_t offset_set_add(struct offset_set *self, uint64_t first, uint64_t last)
{
    uint64_t before = self->total;
    for (uint64_t end; first <= last; first = end) {
        end = (last + 1) - (last + 1) % PAGE_OFFSETS;
        if (first % PAGE_OFFSETS == 0 && first < end) {
            add_full_pages(self, first, end);
        } else {
            end = min_u64(first | (PAGE_OFFSETS - 1), last) + 1;
            add_within_page(self, first, end - 1);
        }
    }
    return self->total - before;
}

static void copy_pages(struct offset_set *self, const struct offset_set *other)
{
    for (size_t i = 0; i < other->page_count; i++) {
        struct offset_page page = other->pages[i];
        if (page.runs != NULL) {
            page.runs = mem_copy(page.runs, page.run_capacity * sizeof(*page.runs));
        }
        replace_pages(self, i, i, &page);
    }
}

uint64_t offset_set_add_from(struct offset_set *self, const struct offset_set *other,
                             uint64_t first, uint64_t end)
{
    if (self->page_count == 0 && first == 0 && end == UINT64_MAX) {
        copy_pages(self, other);
        return self->total;
    }
    uint64_t added = 0;
    for (struct range run; offset_set_find_from(other, first, &run) && run.first < end;
         first = run.last + 1) {
        added += offset_set_add(self, run.first, min_u64(run.last, end - 1));
    }
    return added;
}

void offset_set_drop_below(struct offset_set *self, uint64_t offset)
{
    struct range lowest;
    replace_pages(self, 0, find_page(self, offset), NULL);
    if (offset_set_find_from(self, 0, &lowest) && lowest.first < offset) {
        LOCAL_OFFSET_SET(rest); /* of the first page */
        offset_set_add_from(&rest, self, offset, page_end(&self->pages[0]));
        replace_pages(self, 0, 1, NULL);
        offset_set_add_from(self, &rest, 0, UINT64_MAX);
    }
}

/* --- asking --- */

/* As offset_set_find_from, within one page that ends after `from`. */
static bool page_find_from(const struct offset_page *page, uint64_t from, struct range *ret_run)
{
    struct range run = {.first = page->base, .last = page_end(page) - 1};
    if (page->runs != NULL) {
        size_t at = find_run(page, from);
        if (at == page->run_count) {
            return false;
        }
        run.first = page->base + page->runs[at].first;
        run.last = page->base + page->runs[at].last;
    }
    run.first = max_u64(run.first, from);
    *ret_run = run;
    return true;
}

bool offset_set_find_from(const struct offset_set *self, uint64_t from, struct range *ret_run)
{
    size_t at = find_page(self, from);
    while (at < self->page_count && !page_find_from(&self->pages[at], from, ret_run)) {
        at++;
    }
    if (at >= self->page_count) {
        return false;
    }
    struct range next;
    while (++at < self->page_count && self->pages[at].base == ret_run->last + 1 &&
           page_find_from(&self->pages[at], 0, &next) && next.first == ret_run->last + 1) {
        ret_run->last = next.last;
    }
    return true;
}

uint64_t offset_set_skip(const struct offset_set *self, uint64_t from)
{
    struct range run;
    return offset_set_find_from(self, from, &run) && run.first == from ? run.last + 1 : from;
}

bool offset_set_has(const struct offset_set *self, uint64_t offset)
{
    return offset_set_skip(self, offset) != offset;
}

static uint64_t page_count_below(const struct offset_page *page, uint64_t offset)
{
    uint64_t end = offset - min_u64(offset, page->base);
    if (page->runs == NULL || end >= PAGE_OFFSETS) {
        return min_u64(end, page->total);
    }
    uint64_t count = 0;
    for (size_t i = 0; i < page->run_count && page->runs[i].first < end; i++) {
        count += min_u64(page->runs[i].last + 1U, end) - page->runs[i].first;
    }
    return count;
}

uint64_t offset_set_count(const struct offset_set *self, uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    for (size_t at = find_page(self, first);
         first < end && at < self->page_count && self->pages[at].base < end; at++) {
        const struct offset_page *page = &self->pages[at];
        count += page_count_below(page, end) - page_count_below(page, first);
    }
    return count;
}

uint64_t offset_set_pass(const struct offset_set *self, uint64_t from, uint64_t count)
{
    for (size_t at = find_page(self, from); at < self->page_count; at++) {
        const struct offset_page *page = &self->pages[at];
        uint64_t absent = page_end(page) - from - (page->total - page_count_below(page, from));
        if (absent > count) {
            break;
        }
        count -= absent;
        from = page_end(page);
    }
    for (struct range run; offset_set_find_from(self, from, &run) && run.first - from <= count;) {
        count -= run.first - from;
        from = run.last + 1;
    }
    return from + count;
}

/* --- encoding --- */

/* In a large set, most numbers take one byte. */
static inline uint8_t *put_number(uint8_t *at, uint64_t number)
{
    *at = (uint8_t) number;
    return number < 0x80 ? at + 1 : pb_put_varint(at, number);
}

/* Encode the page's runs after *last and before `end`, without searching for each. Its last run is
 * left out, because that may go on in the next page. */
static void page_write(const struct offset_page *page, uint64_t *last, uint64_t end,
                       size_t bytes_max, struct buf *out)
{
    enum { RUN_BYTES_MAX = 4 };
    uint64_t previous = *last;
    size_t i = find_run(page, previous + 1);
    uint8_t *room = buf_reserve(out, (page->run_count - i) * RUN_BYTES_MAX + 1);
    uint8_t *at = room;
    for (; i + 1 < page->run_count && page->base + page->runs[i].last < end &&
           (size_t) (at - room) < bytes_max;
         i++) {
        struct offset_run run = page->runs[i];
        at = put_number(at, page->base + run.first - previous);
        at = put_number(at, (uint64_t) run.last - run.first);
        previous = page->base + run.last;
    }
    buf_advance(out, (size_t) (at - room));
    *last = previous;
}

uint64_t offset_set_write(const struct offset_set *self, uint64_t first, uint64_t end,
                          size_t bytes_max, struct buf *out)
{
    size_t begin = out->size;
    uint64_t last = 0;
    for (struct range run; offset_set_find_from(self, first, &run) && run.first < end;
         first = last + 1) {
        if (out->size - begin >= bytes_max) {
            return first;
        }
        uint8_t *room = buf_reserve(out, (size_t) 2 * PB_VARINT_SIZE_MAX);
        uint8_t *at = pb_put_varint(room, run.first - last);
        last = min_u64(run.last, end - 1);
        buf_advance(out, (size_t) (pb_put_varint(at, last - run.first) - room));
        page_write(&self->pages[find_page(self, last)], &last, end,
                   bytes_max - min_u64(bytes_max, out->size - begin), out);
    }
    return end;
}

int offset_set_read(struct offset_set *self, struct span bytes)
{
    for (uint64_t last = 0; bytes.size != 0;) {
        uint64_t distance;
        uint64_t more;
        if (!pb_take_varint(&bytes, &distance) || !pb_take_varint(&bytes, &more) ||
            distance > INT64_MAX - last || more > INT64_MAX - last - distance) {
            return ERR_BAD_FORMAT;
        }
        offset_set_add(self, last + distance, last + distance + more);
        last += distance + more;
    }
    return 0;
}

void range_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last)
{
    size_t range = pb_begin(out, number);
    VIEW_WRITE(out, offset_range, WITH(first, first), WITH(last, last));
    pb_end(out, range);
}
