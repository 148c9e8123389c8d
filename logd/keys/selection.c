/* selection: see the header. A selection of last records is corrected by the keys that were
 * appended since, so that a repeated question costs what has changed. Must never leave out a kept
 * record that matches.
 *
 * A record is the last of its key if no later summary has the key. Asking each later summary gives
 * the first results at once, but is quadratic for a whole stream. So if that turns out costly, the
 * next queries merge the later summaries (merge.h), in steps. The result is a *survey*: a cached
 * selection that spans many summaries. A survey only saves lookups, and may be dropped at any
 * time. */
#include "logd/keys/selection.h"

#include <stdlib.h>

#include "common/base/search.h"
#include "common/base/str.h"
#include "logd/keys/key_search.h"
#include "logd/keys/merge.h"
#include "logd/keys/private.h"
#include "logd/keys/selection_cache.h"
#include "logd/stream/body.h"

enum {
    FEW_RECORDS = 1024,      /* so many in memory are simply scanned */
    DRAFT_WINDOW = 8192,     /* records of a draft that are looked at in one step */
    LOOKUPS_MAX = 1 << 18,   /* of keys in later summaries, in one step */
    CORRECTED_MAX = 1 << 20, /* new records by which a selection is corrected */
    SURVEY_LOOKUPS = 3,      /* a survey costs as much as so many lookups for each record */
    SURVEY_STEPS = 64,       /* in a row; then the query gets some results without the survey */
    SURVEY_OFFSETS_MAX = 1 << 24, /* its bits fill a quarter of the cache */
    SURVEY_SUMMARIES_MAX = 1024,  /* a step holds a page of each */
    NEAR_BYTES = 64 << 10,
    READ_NEARS_MAX = 16,
    KEY_WORK = 32,
    FILTER_WORK = 96,
    SEEK_WORK = 4096,
    RUN_WORK = 64, /* for finding a run of removed offsets */
    COSTLY_WORK = 16 << 10,
    FILL_WORK_MAX = 16 << 20, /* in case the disk breaks each new summary */
};

/* --- the chosen offsets --- */

static void choose(struct selection *self, uint64_t offset)
{
    uint64_t at = offset - self->first;
    if (at / 64 >= self->words) {
        size_t words = (self->end - self->first) / 64 + 1;
        self->bits = mem_resize(self->bits, words, sizeof(uint64_t));
        memset(self->bits + self->words, 0, (words - self->words) * sizeof(uint64_t));
        self->words = words;
    }
    self->bits[at / 64] |= UINT64_C(1) << at % 64;
}

/* The offset must be chosen. */
static void unchoose(struct selection *self, uint64_t offset)
{
    self->bits[(offset - self->first) / 64] &= ~(UINT64_C(1) << (offset - self->first) % 64);
}

/* Returns `end` if none before it is chosen. */
static uint64_t next_chosen(const struct selection *self, uint64_t from, uint64_t end)
{
    while (from < end && (from - self->first) / 64 < self->words) {
        uint64_t at = from - self->first;
        uint64_t word = self->bits[at / 64] >> at % 64;
        if (word != 0) {
            return min_u64(from + (uint64_t) __builtin_ctzll(word), end);
        }
        from += 64 - at % 64;
    }
    return self->is_all ? min_u64(from, end) : end;
}

bool selection_has(const struct selection *self, uint64_t offset)
{
    uint64_t at = offset - self->first;
    return at / 64 < self->words ? (self->bits[at / 64] >> at % 64 & 1) != 0 : self->is_all;
}

uint64_t selection_next(const struct selection *self, uint64_t from)
{
    for (;;) {
        uint64_t chosen = next_chosen(self, from, self->end);
        from = offset_set_skip(removal_hidden(self->stream), chosen);
        if (from == chosen || chosen == self->end) {
            return chosen;
        }
    }
}

/* Add the chosen offsets of a range, whether their records are kept or not. */
static void count_bits(const struct selection *self, uint64_t from, uint64_t end,
                       struct selection_count *count)
{
    end = min_u64(end, self->first + self->words * 64);
    for (uint64_t at = from - self->first; self->first + at < end; at += 64 - at % 64) {
        uint64_t left = end - self->first - at;
        uint64_t word = self->bits[at / 64] >> at % 64;
        word &= left < 64 ? (UINT64_C(1) << left) - 1 : UINT64_MAX;
        count->work++;
        if (word != 0) {
            count->records += (uint64_t) __builtin_popcountll(word);
            count->last = self->first + at + 63 - (uint64_t) __builtin_clzll(word);
        }
    }
}

struct selection_count selection_count(const struct selection *self, uint64_t from, uint64_t end)
{
    struct selection_count count = {0};
    for (from = selection_next(self, from); from < end; from = selection_next(self, from)) {
        struct range removed;
        bool has_removed = offset_set_find_from(removal_hidden(self->stream), from, &removed);
        uint64_t kept_end = has_removed ? min_u64(removed.first, end) : end;
        count.first = count.first != 0 ? count.first : from;
        count.work += RUN_WORK;
        count_bits(self, from, kept_end, &count);
        from = kept_end;
    }
    return count;
}

uint64_t selection_read_end(const struct selection *self, uint64_t from)
{
    uint64_t end = self->is_all ? self->end : from + 1;
    while (end < self->end && end - from < READ_NEARS_MAX * self->near) {
        struct selection_count near = {0};
        count_bits(self, end, min_u64(end + self->near, self->end), &near);
        if (near.records == 0) {
            break;
        }
        end = near.last + 1;
    }
    return end;
}

/* --- choosing --- */

/* The last record of its key in a summary. */
struct candidate {
    uint64_t offset;
    uint32_t key_at; /* in choice.keys */
    uint32_t key_size;
};

struct choice {
    struct stream *stream;
    struct key_query *query;
    struct span key;         /* the query's, folded */
    struct summary *summary; /* NULL: the draft */
    struct cached_selection *cached;
    struct selection *made; /* in `cached` */
    struct kept kept;
    const struct cached_selection *survey; /* a finished one for the whole range; may be NULL */
    uint64_t lookups;   /* that it takes to learn that a key has no later record */
    uint64_t looked_up; /* keys, in later summaries */
    struct candidate *candidates;
    bool are_sorted; /* by their keys; several matchers may mix them */
    size_t count;
    size_t capacity;
    struct buf keys;
};

static bool may_match(struct choice *self, struct span key)
{
    if (self->key.size != 0 && !span_equal(key, self->key)) {
        return false;
    }
    if (key.size == SUMMARY_KEY_BYTES && self->query->filter != NULL) {
        self->made->is_exact = false; /* only the record has the whole key */
        return true;
    }
    self->query->work += self->query->filter != NULL ? FILTER_WORK : 0;
    return key_filter_matches(self->query->filter, key);
}

/* This record outdates a record of the selection's range. 0 is ignored. Returns `offset`. */
static uint64_t note_newer(struct cached_selection *cached, uint64_t offset)
{
    if (offset != 0) {
        cached->newer_first =
            cached->newer_end != 0 ? min_u64(cached->newer_first, offset) : offset;
        cached->newer_end = max_u64(cached->newer_end, offset + 1);
    }
    return offset;
}

static bool has_later(struct choice *self, struct span key, uint64_t from)
{
    self->query->work += self->lookups * KEY_WORK;
    return note_newer(self->cached, key_search_between(self->stream, key, from, self->kept.end)) !=
           0;
}

/* Has the key a later record in the next entries of this summary? */
static bool goes_on_after(struct choice *self, struct span key, uint64_t offset)
{
    uint64_t newest = summary_newest(self->summary, key, &self->kept);
    self->query->work += KEY_WORK;
    return note_newer(self->cached, newest > offset ? newest : 0) != 0;
}

static bool is_outdated_in_survey(struct choice *self, uint64_t offset)
{
    const struct cached_selection *survey = self->survey;
    if (survey == NULL || selection_has(&survey->selection, offset)) {
        return false;
    }
    if (survey->newer_end > offset) { /* only the survey's range of newer records is known */
        (void) note_newer(self->cached, max_u64(survey->newer_first, offset));
        (void) note_newer(self->cached, survey->newer_end - 1);
    }
    return true;
}

static void choose_all_in_entry(struct choice *self, struct summary_walk *walk)
{
    self->query->work += walk->offsets.size;
    while (summary_next_offset(walk)) {
        choose(self->made, walk->offset);
    }
}

static struct span key_of(const struct choice *self, const struct candidate *candidate)
{
    return span_make(self->keys.data + candidate->key_at, candidate->key_size);
}

/* Choose the entry's last record. Later summaries are asked afterwards. */
static void choose_last_in_entry(struct choice *self, struct summary_walk *walk)
{
    self->query->work += walk->offsets.size;
    bool has_several = summary_has_several(walk);
    uint64_t last = summary_last_offset(walk, &self->kept);
    if (last == 0 || !may_match(self, walk->key) || selection_has(self->made, last) ||
        is_outdated_in_survey(self, last) ||
        (summary_may_go_on(walk) && goes_on_after(self, walk->key, last))) {
        return;
    }
    (void) note_newer(self->cached, has_several ? last : 0);
    choose(self->made, last);
    self->are_sorted &=
        self->count == 0 ||
        span_compare(key_of(self, &self->candidates[self->count - 1]), walk->key) < 0;
    MEM_GROW(self->candidates, self->count, self->capacity, 16);
    self->candidates[self->count++] =
        (struct candidate){last, (uint32_t) self->keys.size, (uint32_t) walk->key.size};
    buf_append(&self->keys, walk->key);
}

/* Drop the candidates whose keys have a kept record in this summary; NULL: in the draft. */
static void drop_outdated(struct choice *self, struct summary *later)
{
    const struct draft *draft = &self->stream->summaries->draft;
    struct summary_finder finder;
    size_t left = 0;
    self->query->work += self->count * KEY_WORK;
    if (later != NULL) {
        summary_finder_begin(&finder, later, self->count);
        self->looked_up += self->count;
    }
    for (size_t i = 0; i < self->count; i++) {
        struct span key = key_of(self, &self->candidates[i]);
        uint64_t newer = later != NULL ? summary_finder_newest(&finder, key, &self->kept)
                                       : draft_newest(draft, key, &self->kept);
        if (note_newer(self->cached, newer) != 0) {
            unchoose(self->made, self->candidates[i].offset);
        } else {
            self->candidates[left++] = self->candidates[i];
        }
    }
    self->count = left;
}

static int compare_candidates(const void *a, const void *b, void *ud)
{
    return span_compare(key_of(ud, a), key_of(ud, b));
}

/* Looking for later records is the costly part. End the selection after so many candidates. */
static void limit_candidates(struct choice *self, uint64_t count)
{
    struct selection *made = self->made;
    uint64_t end = next_chosen(made, made->first, made->end);
    for (; count != 0 && end < made->end; count--) {
        end = next_chosen(made, end + 1, made->end);
    }
    size_t left = 0;
    for (size_t i = 0; i < self->count; i++) {
        self->candidates[left] = self->candidates[i];
        left += self->candidates[i].offset < end;
    }
    self->count = left;
    made->end = end;
}

static uint64_t lookups_max(const struct summaries *of)
{
    return of->lookups_max != 0 ? of->lookups_max : LOOKUPS_MAX;
}

/* Ask each later summary for all candidates at once, so that its pages are read in order. */
static void check_candidates(struct choice *self)
{
    const struct summaries *of = self->stream->summaries;
    if (self->count * self->lookups > lookups_max(of)) {
        limit_candidates(self, lookups_max(of) / self->lookups + 1);
    }
    if (!self->are_sorted) {
        qsort_r(self->candidates, self->count, sizeof(*self->candidates), compare_candidates, self);
    }
    uint64_t surveyed_end = self->survey != NULL ? self->survey->as_of : 0;
    drop_outdated(self, NULL);
    for (size_t i = of->count - 1; self->count != 0 && &of->items[i]->summary != self->summary;
         i--) {
        struct summary *later = &of->items[i]->summary;
        if (later->first < self->kept.end && later->end > surveyed_end) {
            drop_outdated(self, later);
        }
    }
    MEM_FREE(self->candidates);
    buf_release(&self->keys);
}

/* Look at the key `text`, or at all that begin with it. */
static void choose_among(struct choice *self, struct span text, bool is_whole)
{
    struct summary_walk walk;
    self->query->work += SEEK_WORK;
    if (is_whole && !summary_may_have(self->summary, summary_hash(text))) {
        return;
    }
    for (bool has = summary_seek(&walk, self->summary, text);
         has && (is_whole ? span_equal : span_begins_with)(walk.key, text);
         has = summary_next(&walk)) {
        self->query->work += KEY_WORK;
        if (self->query->only_last) {
            choose_last_in_entry(self, &walk);
        } else if (may_match(self, walk.key)) {
            choose_all_in_entry(self, &walk);
        }
    }
}

/* Keys are sorted, so the words before a matcher's first wildcard say where to look. Returns false
 * if it has looked at all keys. */
static bool choose_for_matcher(struct choice *self, struct span matcher)
{
    size_t plain = min_u64(span_find(matcher, '*'), span_find(matcher, '#'));
    size_t size = min_u64(plain, SUMMARY_PLAIN_BYTES);
    choose_among(self, span_make(matcher.data, size), size != 0 && size == matcher.size);
    if (size > 1 && size < matcher.size && matcher.data[size] == '#') { /* it may be no word */
        choose_among(self, span_make(matcher.data, size - 1), true);
    }
    return size != 0;
}

static void choose_by_keys(struct choice *self)
{
    struct span rest = key_filter_text(self->query->filter);
    if (self->key.size != 0 || rest.size == 0) {
        choose_among(self, self->key, self->key.size != 0);
        return;
    }
    /* With many matchers, it is cheaper to look at each key once. */
    uint64_t work_max = self->query->work + self->summary->records * (KEY_WORK + FILTER_WORK);
    for (bool goes_on = true; goes_on && rest.size != 0;) {
        size_t size = self->query->work < work_max ? span_find(rest, ',') : 0;
        goes_on = choose_for_matcher(self, str_trim(span_make(rest.data, size)));
        rest = span_after(rest, min_u64(size + 1, rest.size));
    }
}

static void choose_in_summary(struct choice *self)
{
    self->made->end = self->summary->end;
    if (self->query->only_last) {
        self->made->end = min_u64(self->made->end, self->kept.end);
        self->are_sorted = true;
        choose_by_keys(self);
        check_candidates(self);
    } else {
        self->made->first = self->summary->first;
        choose_by_keys(self);
    }
}

/* Some bytes with which all matching keys begin, also folded ones. */
static struct span common_start(const struct key_filter *filter)
{
    struct span text = str_trim(key_filter_text(filter));
    if (text.size == 0 || span_find(text, ',') != text.size) {
        return span_of("");
    }
    size_t plain = min_u64(span_find(text, '*'), span_find(text, '#'));
    plain -= plain != 0; /* the dot: `#` may match no word */
    return span_make(text.data, min_u64(plain, SUMMARY_PLAIN_BYTES));
}

/* The index of the draft's first record from this offset on. */
static size_t index_in(const struct draft *draft, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, draft->count, draft->first + draft->records[at].after < offset);
    return at;
}

/* Lengthen the selection by the next records of the draft. */
static void choose_in_draft(struct choice *self, const struct draft *draft)
{
    struct selection *made = self->made;
    size_t at = index_in(draft, made->end);
    made->end = at + DRAFT_WINDOW < draft->count
                    ? draft->first + draft->records[at + DRAFT_WINDOW].after
                    : draft->end;
    made->end = self->query->only_last ? min_u64(made->end, self->kept.end) : made->end;
    size_t end = index_in(draft, made->end);
    struct span start = common_start(self->query->filter);
    for (; at < end; at++) {
        uint64_t offset = draft->first + draft->records[at].after;
        struct span key = draft_key(draft, draft->records[at].key);
        if (!span_begins_with(key, start)) {
            self->query->work += KEY_WORK / 4;
            continue;
        }
        self->query->work += KEY_WORK;
        if (may_match(self, key) &&
            (!self->query->only_last || !has_later(self, key, offset + 1))) {
            choose(self->made, offset);
        }
    }
}

/* --- correcting a selection of last records --- */

/* The record `newer` was appended. `older` is the last record of its key in the selection's range;
 * 0: there is none. */
static void outdate(struct choice *self, uint64_t older, uint64_t newer)
{
    if (older != 0 && selection_has(self->made, older)) {
        unchoose(self->made, older);
        (void) note_newer(self->cached, newer);
    }
}

static struct kept kept_between(const struct choice *self, uint64_t first, uint64_t end)
{
    return (struct kept){first, end, self->kept.removed};
}

/* The last kept record of a key in the selection's range; 0: none. */
static uint64_t last_in_range(const struct choice *self, struct span key)
{
    struct kept range = kept_between(self, self->made->first, self->made->end);
    if (self->summary == NULL) {
        return draft_newest(&self->stream->summaries->draft, key, &range);
    }
    return summary_may_have(self->summary, summary_hash(key))
               ? summary_newest(self->summary, key, &range)
               : 0;
}

static void outdate_by_draft(struct choice *self, const struct draft *draft)
{
    struct kept added = kept_between(self, self->cached->as_of, self->kept.end);
    for (size_t at = index_in(draft, added.first); at < draft->count; at++) {
        uint64_t offset = draft->first + draft->records[at].after;
        struct span key = draft_key(draft, draft->records[at].key);
        if (draft_newest(draft, key, &added) == offset) {
            outdate(self, last_in_range(self, key), offset);
        }
    }
}

static void outdate_by_summary(struct choice *self, struct summary *later)
{
    struct kept range = kept_between(self, self->made->first, self->made->end);
    struct kept added = kept_between(self, self->cached->as_of, self->kept.end);
    struct summary_finder finder;
    struct summary_walk walk;
    summary_finder_begin(&finder, self->summary, later->end - max_u64(later->first, added.first));
    for (bool has = summary_seek(&walk, later, span_of("")); has; has = summary_next(&walk)) {
        uint64_t newer = summary_last_offset(&walk, &added);
        if (newer != 0) {
            outdate(self, summary_finder_newest(&finder, walk.key, &range), newer);
        }
    }
}

/* May a removal have made an outdated record the last of its key again? Removals before the first
 * kept record do not matter: no older record is left. */
static bool has_lost_newer(const struct choice *self, const struct cached_selection *cached)
{
    uint64_t first = max_u64(cached->newer_first,
                             offset_set_skip(self->kept.removed, self->stream->first_offset));
    return first < cached->newer_end &&
           offset_set_count(self->kept.removed, first, cached->newer_end) != 0 &&
           removal_kept(self->stream, cached->newer_first, cached->newer_end) != cached->newer_kept;
}

/* Bring a cached selection of last records up to date. Returns false if a new one is needed, or
 * is cheaper. */
static bool correct(struct choice *self)
{
    struct summaries *of = self->stream->summaries;
    uint64_t as_of = self->cached->as_of;
    if (has_lost_newer(self, self->cached)) {
        return false;
    }
    if (as_of == self->kept.end || self->made->bits == NULL) {
        return true;
    }
    size_t first = summaries_find(of, as_of);
    uint64_t records = of->draft.count - index_in(&of->draft, as_of);
    for (size_t i = first; i < of->count; i++) {
        records += of->items[i]->summary.records;
    }
    if (records * KEY_WORK > self->cached->work || records > CORRECTED_MAX) {
        return false;
    }
    self->query->work += records * KEY_WORK;
    for (size_t i = first; i < of->count; i++) {
        outdate_by_summary(self, &of->items[i]->summary);
    }
    outdate_by_draft(self, &of->draft);
    return true;
}

/* --- the cache --- */

static void put_name(const struct choice *self, uint64_t number, struct buf *out)
{
    const struct stream *stream = self->stream;
    bool is_last = self->query->only_last;
    const uint64_t part[] = {number, self->key.size, is_last};
    const uint64_t state[] = {stream->term, stream->summaries->revelations};
    buf_append(out, span_make(part, sizeof(part)));
    buf_append(out, span_make(state, is_last ? sizeof(state) : 0));
    buf_append(out, self->key);
    buf_append(out, key_filter_text(self->query->filter));
}

static void choice_take(struct choice *self, struct cached_selection *cached)
{
    self->cached = cached;
    self->made = cached != NULL ? &cached->selection : NULL;
}

/* Take a cached selection that has the query's start, or that can be lengthened to have it. */
static void take_cached(struct choice *self, struct span name)
{
    struct selections *cache = self->stream->logd->selections;
    uint64_t from = self->kept.first;
    choice_take(self, selection_cache_find(cache, name, from, self->kept.end));
    if (self->cached != NULL && self->summary != NULL && from == self->made->end) {
        choice_take(self, NULL);
    }
    if (self->cached != NULL && self->query->only_last && !correct(self)) {
        selection_cache_drop(cache, self->cached);
        choice_take(self, NULL);
    }
}

/* Take an empty selection at the query's start. */
static void take_new(struct choice *self)
{
    const struct draft *draft = &self->stream->summaries->draft;
    const struct summary *summary = self->summary;
    uint64_t offsets = summary != NULL ? summary->end - summary->first : draft->end - draft->first;
    uint64_t bytes = summary != NULL ? summary->record_bytes : draft->record_bytes;
    self->cached = selection_cache_new(self->stream->logd->selections);
    self->made = &self->cached->selection;
    *self->made = (struct selection){.stream = self->stream,
                                     .first = self->kept.first,
                                     .end = self->kept.first,
                                     .near = NEAR_BYTES / (bytes / offsets + 1) + 1,
                                     .is_exact = true};
}

/* The selection is now right for a stream that ends before `as_of`. */
static void note_current(struct stream *stream, struct cached_selection *cached, uint64_t as_of)
{
    cached->as_of = as_of;
    cached->newer_kept = removal_kept(stream, cached->newer_first, cached->newer_end);
    stream->summaries->selected_end = max_u64(stream->summaries->selected_end, as_of);
}

/* --- surveys --- */

static struct span survey_name(const struct choice *self, struct buf *out)
{
    struct summaries *of = self->stream->summaries;
    if (of->survey_number == 0) {
        of->survey_number = ++of->items[0]->shelf->numbers;
    }
    put_name(self, of->survey_number, out);
    return buf_span(out);
}

/* Returns the survey that has the offsets from `first` to before `end`, or NULL. */
static struct cached_selection *survey_find(const struct choice *self, uint64_t first, uint64_t end)
{
    struct selections *cache = self->stream->logd->selections;
    LOCAL_BUF(name);
    struct cached_selection *survey =
        selection_cache_find(cache, survey_name(self, &name), first, self->kept.end);
    if (survey != NULL && has_lost_newer(self, survey)) {
        selection_cache_drop(cache, survey);
        return NULL;
    }
    return survey != NULL && end <= survey->selection.end ? survey : NULL;
}

/* Merge the next keys. Returns the number of entries that it took. */
static uint64_t survey_merge(const struct choice *self, struct cached_selection *survey)
{
    const struct summaries *of = self->stream->summaries;
    struct selection *made = &survey->selection;
    struct span start = common_start(self->query->filter);
    struct merge merge __attribute__((cleanup(merge_release)));
    merge_init(&merge, kept_between(self, made->first, survey->as_of));
    for (size_t i = summaries_find(of, made->first);
         i < of->count && of->items[i]->summary.first < survey->as_of; i++) {
        merge_add(&merge, &of->items[i]->summary, buf_span(&survey->next_key));
    }
    while (merge_next(&merge) && span_begins_with(merge.key, start)) {
        if (merge.newest != 0 && merge.newest < made->end) {
            choose(made, merge.newest);
        }
        (void) note_newer(survey, merge.has_older ? merge.newest : 0);
        if (merge.entries >= lookups_max(of) / 4) {
            buf_set(&survey->next_key, merge_rest(&merge));
            survey->steps_due--;
            return merge.entries;
        }
    }
    survey->is_finished = true;
    survey->steps_due = 0;
    return merge.entries;
}

/* Take a step, unless this turn has had its share. Returns ERR_OVERLOADED for the next turn. */
static int survey_step(const struct choice *self, struct cached_selection *survey)
{
    struct summaries *of = self->stream->summaries;
    if (!key_search_may_work(self->stream)) {
        return key_search_pause(self->stream, 0);
    }
    uint64_t entries = survey_merge(self, survey);
    of->survey_debt += entries * SURVEY_LOOKUPS;
    self->query->work += entries * KEY_WORK;
    if (summaries_drop_broken(of)) {
        selection_cache_drop(self->stream->logd->selections, survey);
    } else {
        note_current(self->stream, survey, survey->as_of);
        selection_cache_keep(self->stream->logd->selections, survey, span_of(""));
    }
    return key_search_pause(self->stream, entries * KEY_WORK);
}

/* Use the survey for the summary at this index, if there is one. ERR_OVERLOADED: it is not finished
 * yet. */
static int take_survey(struct choice *self, size_t at)
{
    const struct summaries *of = self->stream->summaries;
    struct cached_selection *survey =
        survey_find(self, self->kept.first, min_u64(self->summary->end, self->kept.end));
    if (survey != NULL && survey->steps_due != 0) {
        return survey_step(self, survey);
    }
    if (survey != NULL && survey->is_finished) {
        selection_cache_keep(self->stream->logd->selections, survey, span_of(""));
        self->survey = survey;
        self->lookups = of->count - max_u64(at, summaries_find(of, survey->as_of)) + 1;
    }
    return 0;
}

/* Returns an empty survey that begins with the summary at this index, at the offset `first`. */
static struct cached_selection *survey_new(const struct choice *self, size_t at, uint64_t first)
{
    const struct summaries *of = self->stream->summaries;
    struct selections *cache = self->stream->logd->selections;
    size_t last = min_u64(at + SURVEY_SUMMARIES_MAX, of->count) - 1;
    uint64_t as_of = min_u64(of->items[last]->summary.end, self->kept.end);
    uint64_t end = of->items[summaries_find(of, first + SURVEY_OFFSETS_MAX) - 1]->summary.end;
    struct cached_selection *survey = selection_cache_new(cache);
    LOCAL_BUF(name);
    survey->selection =
        (struct selection){.stream = self->stream, .first = first, .end = min_u64(end, as_of)};
    buf_set(&survey->next_key, common_start(self->query->filter));
    note_current(self->stream, survey, as_of);
    selection_cache_keep(cache, survey, survey_name(self, &name));
    return survey;
}

/* After a new selection of last records: if its lookups were costly, let the next queries work on a
 * survey. The cache must keep the selection, since only one selection may be unkept. */
static void plan_survey(const struct choice *self, size_t at)
{
    struct summaries *of = self->stream->summaries;
    uint64_t first = self->made->end;
    uint64_t records = min_u64(first - self->made->first, self->summary->records);
    uint64_t saved = self->survey != NULL ? records * (of->count - at + 1 - self->lookups) : 0;
    of->survey_debt -= min_u64(of->survey_debt, self->looked_up + saved);
    at = summaries_find(of, first);
    first = at < of->count ? max_u64(first, of->items[at]->summary.first) : UINT64_MAX;
    if (self->survey != NULL || first >= self->kept.end ||
        self->looked_up <= max_u64(records * SURVEY_LOOKUPS, lookups_max(of) / 8)) {
        return;
    }
    struct cached_selection *survey =
        survey_find(self, first, min_u64(of->items[at]->summary.end, self->kept.end));
    if (survey == NULL && of->survey_debt == 0) {
        survey = survey_new(self, at, first);
    }
    if (survey != NULL && !survey->is_finished) {
        survey->steps_due = SURVEY_STEPS;
    }
}

/* --- getting a selection --- */

/* Select in the summary at this index, or in the draft. Leaves *ret_selection alone if a summary
 * was broken. Returns 0 or ERR_OVERLOADED. */
static int select_at(struct summaries *of, size_t at, struct key_query *query, uint64_t from,
                     const struct selection **ret_selection)
{
    struct stream *stream = of->stream;
    struct summary *summary = at < of->count ? &of->items[at]->summary : NULL;
    uint8_t room[SUMMARY_KEY_BYTES];
    uint64_t end = query->before != 0 ? query->before : stream_stable_offset(stream);
    LOCAL_BUF(name);
    struct choice self = {.stream = stream,
                          .query = query,
                          .key = summary_fold(query->key, room),
                          .summary = summary,
                          .kept = {from, end, removal_hidden(stream)},
                          .lookups = of->count - at + 1};
    put_name(&self, summary != NULL ? of->items[at]->number : of->draft_number, &name);
    take_cached(&self, buf_span(&name));
    bool asks_later = self.cached == NULL && query->only_last && summary != NULL;
    int error = asks_later ? take_survey(&self, at) : 0;
    if (error != 0) {
        return error;
    }
    if (self.cached == NULL) {
        take_new(&self);
    }
    struct cached_selection *cached = self.cached;
    uint64_t work = query->work;
    if (from == self.made->end && summary != NULL) {
        choose_in_summary(&self);
    } else if (from == self.made->end) {
        choose_in_draft(&self, &of->draft);
    }
    cached->work += query->work - work;
    if ((query->only_last || (summary != NULL && summary->is_broken)) &&
        summaries_drop_broken(of)) {
        selection_cache_drop(stream->logd->selections, cached);
        return 0;
    }
    if (query->only_last) {
        note_current(stream, cached, end);
    }
    if (cached->work >= COSTLY_WORK) {
        selection_cache_keep(stream->logd->selections, cached, buf_span(&name));
        if (asks_later) {
            plan_survey(&self, at);
        }
    }
    *ret_selection = self.made;
    return 0;
}

static const struct selection *select_all(struct stream *stream, uint64_t first, uint64_t end)
{
    struct selection *made = &selection_cache_new(stream->logd->selections)->selection;
    *made = (struct selection){.stream = stream, .first = first, .end = end, .is_all = true};
    return made;
}

bool selection_can_help(const struct stream *stream)
{
    return stream->summaries != NULL;
}

static bool is_worth_it(struct stream *stream, const struct key_query *query, uint64_t from)
{
    bool takes_all = query->key.size == 0 && key_filter_matches(query->filter, span_of(""));
    return query->only_last || (!takes_all && (stream->next_offset - from > FEW_RECORDS ||
                                               tail_find(&stream->tail, from) == NULL));
}

static int prepare(struct stream *stream, const struct key_query *query, uint64_t from)
{
    bool is_asked = summaries_of(stream)->is_asked || !query->is_census;
    int error = key_search_prepare(stream, from);
    stream->summaries->is_asked = is_asked;
    return error;
}

int selection_get(struct stream *stream, struct key_query *query, uint64_t from,
                  const struct selection **ret_selection, uint64_t *ret_corrupt_last)
{
    const struct selection *found = NULL;
    uint64_t gap_end = stream->next_offset;
    int error = 0;
    while (found == NULL && error == 0 && is_worth_it(stream, query, from)) {
        error = query->only_last ? prepare(stream, query, from) : 0;
        if (error != 0) {
            return error;
        }
        struct summaries *of = summaries_of(stream);
        size_t at = summaries_find(of, from);
        gap_end = at < of->count         ? of->items[at]->summary.first
                  : of->draft.first != 0 ? of->draft.first
                                         : stream->next_offset;
        if (from >= gap_end) {
            error = select_at(of, at, query, from, &found);
        } else if (query->fills_gaps && query->work < FILL_WORK_MAX) {
            error = summaries_fill(of, from, gap_end, &query->work, ret_corrupt_last);
        } else {
            error = ERR_OVERLOADED;
        }
    }
    if (found == NULL && query->only_last) {
        return error;
    }
    *ret_selection = found != NULL ? found : select_all(stream, from, gap_end);
    return 0;
}
