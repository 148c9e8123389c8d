/* subject_index: see the header. Owns a sorted skip list, which a search walks like a tree of
 * words. A wildcard must visit all words at its place. So each matcher is kept with its words in
 * three orders, and a search takes the cheapest.
 *
 * The catalogue's replay depends on the answers, so they must never change. */
#include "raftd/spec/subject_index.h"

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/base/topic.h"

enum { LEVELS = 12, WORDS_MAX = 1 + TOPIC_WORDS_MAX, FIRST_VISITS = 32 };

enum order {
    FORWARD,
    BACKWARD,
    ENDS_FIRST, /* the first word, then the others backwards */
    ORDERS,
    OPEN_START = ORDERS, /* backwards: replaces ENDS_FIRST for a matcher that begins with `#` */
};

/* The key follows `next`: the namespace, the order, and each word with a dot after it. */
struct entry {
    const void *owner;
    struct entry *sibling; /* of the same owner */
    uint32_t key_size;
    uint32_t levels;
    struct entry *next[];
};

struct subject_index {
    struct entry *first[LEVELS];
    struct hash64 *by_owner;
    struct prng lot;
    uint64_t visits;
};

struct subject_index *subject_index_new(void)
{
    struct subject_index *self = MEM_NEW(struct subject_index);
    self->by_owner = hash64_new();
    prng_init(&self->lot, entropy_u64());
    return self;
}

void subject_index_destroy(struct subject_index **self)
{
    if (*self == NULL) {
        return;
    }
    for (struct entry *entry; (entry = (*self)->first[0]) != NULL; mem_free(entry)) {
        (*self)->first[0] = entry->next[0];
    }
    hash64_destroy(&(*self)->by_owner);
    MEM_FREE(*self);
}

uint64_t subject_index_visits(const struct subject_index *self)
{
    return self->visits;
}

/* --- the list --- */

static struct span key_of(const struct entry *entry)
{
    return entry != NULL ? span_make(entry->next + entry->levels, entry->key_size) : span_of("");
}

static bool is_before(const struct entry *entry, struct span key, const struct entry *other)
{
    int order = span_compare(key_of(entry), key);
    return order < 0 || (order == 0 && (uintptr_t) entry < (uintptr_t) other);
}

/* Get the links of all levels that lead to the place of `entry`, which has this key. NULL comes
 * before all entries with the key. */
static void find_links(struct subject_index *self, struct span key, const struct entry *entry,
                       struct entry **ret_links[LEVELS])
{
    struct entry **next = self->first;
    for (unsigned level = LEVELS; level-- != 0;) {
        while (next[level] != NULL && is_before(next[level], key, entry)) {
            next = next[level]->next;
        }
        ret_links[level] = &next[level];
    }
}

static const struct entry *find_from(struct subject_index *self, const struct buf *key)
{
    struct entry **links[LEVELS];
    find_links(self, buf_span(key), NULL, links);
    return *links[0];
}

static void insert(struct subject_index *self, const void *owner, struct span key)
{
    struct entry **links[LEVELS];
    uint32_t levels = 1;
    while (levels < LEVELS && prng_below(&self->lot, 4) == 0) {
        levels++;
    }
    struct entry *entry = mem_new(sizeof(*entry) + levels * sizeof(*entry->next) + key.size);
    entry->owner = owner;
    entry->sibling = hash64_put(self->by_owner, (uintptr_t) owner, entry);
    entry->key_size = (uint32_t) key.size;
    entry->levels = levels;
    span_copy(entry->next + levels, key);
    find_links(self, key, entry, links);
    for (unsigned level = 0; level < levels; level++) {
        entry->next[level] = *links[level];
        *links[level] = entry;
    }
}

static void forget(struct subject_index *self, const void *owner)
{
    struct entry **links[LEVELS];
    struct entry *next = hash64_remove(self->by_owner, (uintptr_t) owner);
    for (struct entry *entry; (entry = next) != NULL; mem_free(entry)) {
        find_links(self, key_of(entry), entry, links);
        for (unsigned level = 0; level < entry->levels; level++) {
            INVARIANT(*links[level] == entry);
            *links[level] = entry->next[level];
        }
        next = entry->sibling;
    }
}

/* --- keys --- */

static bool has_open_start(struct span matcher)
{
    return span_is(str_take(&matcher, '.'), "#");
}

/* Set `key` to what comes before the words. Returns their number. An added first word stands for
 * the topic's length, which keeps matchers of different lengths apart. */
static size_t begin_key(struct buf *key, struct span namespace_, struct span matcher,
                        enum order order, struct span ret_words[WORDS_MAX])
{
    struct span words[WORDS_MAX];
    size_t count = topic_split(matcher, words);
    static const char lengths[WORDS_MAX + 1] = "0123456789abcdefg";
    ret_words[0] = span_make(&lengths[count], 1);
    for (size_t i = 0; i < count; i++) {
        ret_words[0] = span_is(words[i], "#") ? span_of("*") : ret_words[0];
        ret_words[1 + i] = words[order == FORWARD      ? i
                                 : order == ENDS_FIRST ? (count - i) % count
                                                       : count - 1 - i];
    }
    buf_set(key, namespace_);
    buf_append_byte(key, (uint8_t) order); /* no name has such a byte */
    return 1 + count;
}

void subject_index_set(struct subject_index *self, const void *owner, struct span namespace_,
                       struct span subjects)
{
    LOCAL_BUF(key);
    struct span words[WORDS_MAX];
    forget(self, owner);
    while (subjects.size != 0) {
        struct span matcher = str_take(&subjects, ' ');
        for (enum order order = FORWARD; order < ORDERS; order++) {
            bool is_open = order == ENDS_FIRST && has_open_start(matcher);
            size_t count =
                begin_key(&key, namespace_, matcher, is_open ? OPEN_START : order, words);
            for (size_t i = 0; i < count; i++) {
                buf_append(&key, words[i]);
                buf_append_byte(&key, '.');
            }
            insert(self, owner, buf_span(&key));
        }
    }
}

/* --- searching --- */

/* Bit i of a set `reached` says that some topic matches both the words in `key` and the first i of
 * `words`. A `#` at i may have begun. */
struct search {
    struct subject_index *index;
    const void *owner;
    struct buf *key;
    struct span words[WORDS_MAX];
    size_t count;
    uint64_t visits_max;
    bool is_found;
};

static uint32_t places_of(const struct search *self, struct span word)
{
    uint32_t places = 0;
    for (size_t i = 0; i < self->count; i++) {
        places |= (uint32_t) span_equal(self->words[i], word) << i;
    }
    return places;
}

static uint32_t reached_after(const struct search *self, uint32_t reached, struct span word)
{
    uint32_t all = (2U << self->count) - 1;
    if (span_is(word, "#")) {
        return all & (reached | -reached); /* from the lowest one on */
    }
    uint32_t fit = span_is(word, "*") ? all : places_of(self, word) | places_of(self, span_of("*"));
    return all & ((reached & fit) << 1 | (reached & places_of(self, span_of("#"))));
}

static bool goes_on(const struct search *self)
{
    return !self->is_found && self->index->visits < self->visits_max;
}

static void visit(struct search *self, uint32_t reached);

static void visit_word(struct search *self, uint32_t reached, struct span word)
{
    if (goes_on(self)) {
        buf_append(self->key, word);
        buf_append_byte(self->key, '.');
        visit(self, reached_after(self, reached, word));
        self->key->size -= word.size + 1;
    }
}

static void visit_all_words(struct search *self, uint32_t reached, const struct entry *entry)
{
    while (goes_on(self) && span_begins_with(key_of(entry), buf_span(self->key))) {
        struct span rest = span_after(key_of(entry), self->key->size);
        struct span word = str_take(&rest, '.');
        visit_word(self, reached, word);
        buf_append(self->key, word);
        buf_append_byte(self->key, '.' + 1);
        entry = find_from(self->index, self->key);
        self->key->size -= word.size + 1;
    }
}

/* Search the entries that begin with `key`. */
static void visit(struct search *self, uint32_t reached)
{
    const struct entry *entry = reached != 0 ? find_from(self->index, self->key) : NULL;
    self->index->visits++;
    if (!span_begins_with(key_of(entry), buf_span(self->key))) {
        return;
    }
    uint32_t hashes = places_of(self, span_of("#"));
    for (size_t i = 0; i < self->count; i++) {
        reached |= (reached & hashes) << 1;
    }
    for (; entry != NULL && span_equal(key_of(entry), buf_span(self->key));
         entry = entry->next[0]) {
        self->is_found |= reached >> self->count != 0 && entry->owner != self->owner;
    }
    if ((reached & (hashes | places_of(self, span_of("*")))) != 0) {
        visit_all_words(self, reached, entry);
        return;
    }
    visit_word(self, reached, span_of("#"));
    visit_word(self, reached, span_of("*"));
    uint32_t left = reached;
    for (size_t i = 0; i < self->count; i++) {
        if ((left >> i & 1) != 0) {
            visit_word(self, reached, self->words[i]);
            left &= ~places_of(self, self->words[i]);
        }
    }
}

bool subject_index_overlaps(struct subject_index *self, const void *owner, struct span namespace_,
                            struct span subjects)
{
    LOCAL_BUF(key);
    struct search search = {.index = self, .owner = owner, .key = &key};
    while (subjects.size != 0 && !search.is_found) {
        struct span matcher = str_take(&subjects, ' ');
        unsigned round = 0;
        do { /* in turns, and with ever more visits, until one order gets through */
            enum order order = round % (has_open_start(matcher) ? ENDS_FIRST : ORDERS);
            search.visits_max = self->visits + ((uint64_t) FIRST_VISITS << round++ / ORDERS);
            search.count = begin_key(&key, namespace_, matcher, order, search.words);
            visit(&search, 1);
            if (order == ENDS_FIRST) {
                search.count = begin_key(&key, namespace_, matcher, OPEN_START, search.words);
                visit(&search, 1);
            }
        } while (!search.is_found && self->visits >= search.visits_max);
    }
    return search.is_found;
}
