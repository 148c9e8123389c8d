/* selection: see the header. Owns the selections that were costly, because their readers come back
 * for the next page. Must never leave out a kept record that matches. */
#include "logd/keys/selection.h"

#include "common/base/search.h"
#include "common/base/str.h"
#include "logd/keys/key_search.h"
#include "logd/keys/private.h"
#include "logd/stream/body.h"

enum {
    SLOTS = 64,
    UNUSED_MS = 5000,
    FEW_RECORDS = 1024, /* so many in memory are simply scanned */
    WINDOW_MIN = 256,   /* records that are looked at one by one for a selection */
    WINDOW_MAX = 8192,
    LOOKUPS_MAX = 1 << 18,
    NEAR_BYTES = 64 << 10,
    READ_NEARS_MAX = 16,
    KEY_WORK = 32,
    FILTER_WORK = 96,
    SEEK_WORK = 4096,
    COSTLY_WORK = 64 << 10,
    FILL_WORK_MAX = 16 << 20, /* in case the disk breaks each new summary */
};

struct slot {
    struct buf name; /* all that the selection depends on */
    struct selection selection;
};

struct selections {
    struct slot slots[SLOTS];
    size_t next; /* it has the last cheap selection */
    struct wheel_timer timer;
};

static void slot_release(struct slot *self)
{
    buf_release(&self->name);
    mem_free(self->selection.bits);
    self->selection = (struct selection){0};
}

static void release_all(void *ud)
{
    struct selections *self = ud;
    for (size_t i = 0; i < SLOTS; i++) {
        slot_release(&self->slots[i]);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    release_all(ud);
}

struct selections *selections_new(struct logd *logd)
{
    struct selections *self = OWNER_NEW(logd->owner, struct selections);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, release_all, self);
    return self;
}

/* --- the chosen offsets --- */

static void choose(struct selection *self, uint64_t offset)
{
    if (self->bits == NULL) {
        self->bits = MEM_NEW_ARRAY((self->end - self->first) / 64 + 1, uint64_t);
    }
    self->bits[(offset - self->first) / 64] |= UINT64_C(1) << (offset - self->first) % 64;
}

/* Returns `end` if none before it is chosen. */
static uint64_t next_chosen(const struct selection *self, uint64_t from, uint64_t end)
{
    while (self->bits != NULL && from < end) {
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
    return next_chosen(self, offset, offset + 1) == offset;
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

uint64_t selection_read_end(const struct selection *self, uint64_t from)
{
    uint64_t end = self->is_all ? self->end : from + 1;
    while (end < self->end && end - from < READ_NEARS_MAX * self->near) {
        uint64_t limit = min_u64(end + self->near, self->end);
        uint64_t next = next_chosen(self, end, limit);
        if (next == limit) {
            break;
        }
        end = next + 1;
    }
    return end;
}

/* --- choosing --- */

struct choice {
    struct stream *stream;
    struct key_query *query;
    struct span key;         /* the query's, folded */
    struct summary *summary; /* NULL: the draft */
    struct selection *made;
    struct kept kept;
    uint64_t lookups;             /* that it takes to learn that a key has no later record */
    bool checks_later;            /* otherwise the last record of each entry is chosen */
    struct candidate *candidates; /* the last records of their keys in the summary */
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

static bool has_later(struct choice *self, struct span key, uint64_t from)
{
    self->query->work += self->lookups * KEY_WORK;
    return key_search_has(self->stream, key, from, self->kept.end);
}

static void choose_all_in_entry(struct choice *self, struct summary_walk *walk)
{
    self->query->work += walk->offsets.size;
    while (summary_next_offset(walk)) {
        choose(self->made, walk->offset);
    }
}

static void choose_last_in_entry(struct choice *self, struct summary_walk *walk)
{
    self->query->work += walk->offsets.size;
    uint64_t last = summary_last_offset(walk, &self->kept);
    if (last == 0 || last >= self->made->end || !may_match(self, walk->key)) {
        return;
    }
    if (self->checks_later && !summary_may_go_on(walk)) {
        MEM_GROW(self->candidates, self->count, self->capacity, 16);
        self->candidates[self->count++] = (struct candidate){
            summary_hash(walk->key), last, (uint32_t) self->keys.size, (uint32_t) walk->key.size};
        buf_append(&self->keys, walk->key);
    } else if (!self->checks_later || !has_later(self, walk->key, last + 1)) {
        choose(self->made, last);
    }
}

static struct span key_of(const struct choice *self, const struct candidate *candidate)
{
    return span_make(self->keys.data + candidate->key_at, candidate->key_size);
}

/* Drop the candidates whose keys have a kept record in this summary. */
static void drop_outdated(struct choice *self, struct summary *later)
{
    struct candidate *items = self->candidates;
    size_t left = 0;
    for (size_t at = 0; at < self->count; at++) {
        size_t absent = summary_first_possible(later, items + at, self->count - at);
        memmove(items + left, items + at, absent * sizeof(*items));
        left += absent;
        at += absent;
        if (at < self->count) {
            items[left] = items[at];
            left += summary_newest(later, key_of(self, &items[at]), &self->kept) == 0;
        }
    }
    self->count = left;
}

static int compare_hashes(const void *a, const void *b)
{
    const struct candidate *one = a;
    const struct candidate *other = b;
    return (one->hash > other->hash) - (one->hash < other->hash);
}

/* Each later summary is asked for all candidates at once, so its Bloom filter is read in order. */
static void choose_candidates(struct choice *self)
{
    const struct summaries *of = self->stream->summaries;
    size_t left = 0;
    self->query->work += self->count * self->lookups * KEY_WORK;
    for (size_t i = 0; i < self->count; i++) {
        self->candidates[left] = self->candidates[i];
        left += draft_newest(&of->draft, key_of(self, &self->candidates[i]), &self->kept) == 0;
    }
    self->count = left;
    sort_items(self->candidates, self->count, sizeof(*self->candidates), compare_hashes);
    for (size_t i = of->count - 1; self->count != 0 && &of->items[i]->summary != self->summary;
         i--) {
        if (of->items[i]->summary.first < self->kept.end) {
            drop_outdated(self, &of->items[i]->summary);
        }
    }
    for (size_t i = 0; i < self->count; i++) {
        choose(self->made, self->candidates[i].offset);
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
        if (self->query->last_count != 0) {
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

static uint64_t window_of(const struct choice *self)
{
    uint64_t wanted = self->query->last_count != 0 ? self->query->last_count : WINDOW_MAX;
    return min_u64(min_u64(max_u64(wanted, WINDOW_MIN), WINDOW_MAX),
                   LOOKUPS_MAX / self->lookups + 1);
}

static void choose_in_summary(struct choice *self)
{
    struct selection *made = self->made;
    made->first = self->query->last_count != 0 ? made->first : self->summary->first;
    choose_by_keys(self);
    if (self->query->last_count == 0 || made->bits == NULL) {
        return;
    }
    /* Looking for later records is the costly part. Do it only for the first few candidates. */
    uint64_t end = next_chosen(made, made->first, made->end);
    for (uint64_t left = window_of(self); left != 0 && end < made->end; left--) {
        end = next_chosen(made, end + 1, made->end);
    }
    made->end = end;
    MEM_FREE(made->bits);
    self->checks_later = true;
    choose_by_keys(self);
    choose_candidates(self);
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

static void choose_in_draft(struct choice *self, const struct draft *draft)
{
    size_t at;
    SEARCH_SORTED(at, draft->count, draft->first + draft->records[at].after < self->made->first);
    size_t end = min_u64(at + window_of(self), draft->count);
    self->made->end = end < draft->count ? draft->first + draft->records[end].after : draft->end;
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
            (self->query->last_count == 0 || !has_later(self, key, offset + 1))) {
            choose(self->made, offset);
        }
    }
}

/* --- getting a selection --- */

/* Empty the slot for the next selection. */
static struct slot *slot_begin(struct stream *stream, uint64_t first, uint64_t end, bool is_all)
{
    struct selections *all = stream->logd->selections;
    struct slot *slot = &all->slots[all->next];
    slot_release(slot);
    slot->selection = (struct selection){
        .stream = stream, .first = first, .end = end, .is_all = is_all, .is_exact = !is_all};
    return slot;
}

static void put_name(const struct choice *self, uint64_t number, struct buf *out)
{
    const struct stream *stream = self->stream;
    bool is_last = self->query->last_count != 0;
    const uint64_t part[] = {number, self->key.size, is_last};
    /* Which records are the last ones changes with the stream and with its summaries. */
    const uint64_t state[] = {stream->term, stream->first_offset, self->kept.end,
                              self->kept.removed->total, stream->summaries->fills};
    buf_append(out, span_make(part, sizeof(part)));
    buf_append(out, span_make(state, is_last ? sizeof(state) : 0));
    buf_append(out, self->key);
    buf_append(out, key_filter_text(self->query->filter));
}

/* Select in the summary at this index, or in the draft. Returns NULL if a summary was broken. */
static const struct selection *select_at(struct summaries *of, size_t at, struct key_query *query,
                                         uint64_t from)
{
    struct stream *stream = of->stream;
    struct selections *all = stream->logd->selections;
    struct summary *summary = at < of->count ? &of->items[at]->summary : NULL;
    uint8_t room[SUMMARY_KEY_BYTES];
    uint64_t work = query->work;
    uint64_t end = query->before != 0 ? query->before : stream_stable_offset(stream);
    LOCAL_BUF(name);
    struct choice self = {.stream = stream,
                          .query = query,
                          .key = summary_fold(query->key, room),
                          .summary = summary,
                          .kept = {from, end, removal_hidden(stream)},
                          .lookups = of->count - at + 1};
    put_name(&self, summary != NULL ? of->items[at]->number : of->draft_number, &name);
    for (const struct slot *old = all->slots; old < all->slots + SLOTS; old++) {
        if (old->selection.first <= from && from < old->selection.end &&
            span_equal(buf_span(&old->name), buf_span(&name))) {
            return &old->selection;
        }
    }
    struct slot *slot =
        slot_begin(stream, from, summary != NULL ? summary->end : of->draft.end, false);
    uint64_t offsets = slot->selection.end - (summary != NULL ? summary->first : of->draft.first);
    uint64_t bytes = summary != NULL ? summary->record_bytes : of->draft.record_bytes;
    self.made = &slot->selection;
    self.made->near = NEAR_BYTES / (bytes / offsets + 1) + 1;
    if (summary != NULL) {
        choose_in_summary(&self);
    } else {
        choose_in_draft(&self, &of->draft);
    }
    loop_timer_ensure(stream->logd->loop, &all->timer, UNUSED_MS);
    if (summary != NULL && (summary->is_broken || self.checks_later) && summaries_drop_broken(of)) {
        return NULL;
    }
    buf_set(&slot->name, buf_span(&name));
    all->next = (all->next + (query->work - work >= COSTLY_WORK)) % SLOTS;
    return self.made;
}

bool selection_can_help(const struct stream *stream)
{
    return stream->summaries != NULL;
}

static bool is_worth_it(struct stream *stream, const struct key_query *query, uint64_t from)
{
    bool takes_all = query->key.size == 0 && key_filter_matches(query->filter, span_of(""));
    return query->last_count != 0 || (!takes_all && (stream->next_offset - from > FEW_RECORDS ||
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
        error = query->last_count != 0 ? prepare(stream, query, from) : 0;
        if (error != 0) {
            return error;
        }
        struct summaries *of = summaries_of(stream);
        size_t at = summaries_find(of, from);
        gap_end = at < of->count         ? of->items[at]->summary.first
                  : of->draft.first != 0 ? of->draft.first
                                         : stream->next_offset;
        if (from >= gap_end) {
            found = select_at(of, at, query, from);
        } else if (query->fills_gaps && query->work < FILL_WORK_MAX) {
            error = summaries_fill(of, from, gap_end, &query->work, ret_corrupt_last);
        } else {
            error = ERR_OVERLOADED;
        }
    }
    if (found == NULL && query->last_count != 0) {
        return error;
    }
    *ret_selection = found != NULL ? found : &slot_begin(stream, from, gap_end, true)->selection;
    return 0;
}
