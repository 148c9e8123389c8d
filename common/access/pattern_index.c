/* pattern_index: see the header. Each pattern is filed under the hash of one run of its plain
 * words, its anchor. A name can match only if it has that anchor at the start of a word. */
#include "common/access/pattern_index.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    ANCHOR_SIZE_MAX = 255, /* longer runs are cut */
    BUCKETS_SEEN_MAX = 64,
};

struct bucket {
    const struct pattern **patterns;
    size_t count;
    size_t capacity;
};

/* The sizes of all anchors at one `enum place`, so that a search looks up only these sizes.
 * Removing a pattern does not update them. */
struct anchors {
    bool has_size[ANCHOR_SIZE_MAX + 1];
    bool ends_in_word[ANCHOR_SIZE_MAX + 1]; /* an anchor of this size may end inside a word */
    size_t longest;
};

enum place { AT_START, ANYWHERE, PLACE_COUNT }; /* also the seed of an anchor's hash */

struct pattern_index {
    struct hash64 *buckets;
    struct anchors anchors[PLACE_COUNT];
};

static uint64_t key_extend(uint64_t key, uint8_t byte)
{
    return (key * 4 + byte + 1) * UINT64_C(0x9e3779b97f4a7c15) + (key >> 31);
}

struct pattern_index *pattern_index_new(void)
{
    struct pattern_index *self = MEM_NEW(struct pattern_index);
    self->buckets = hash64_new();
    return self;
}

void pattern_index_destroy(struct pattern_index **self)
{
    if (*self == NULL) {
        return;
    }
    HASH64_EACH (struct bucket, bucket, (*self)->buckets) {
        mem_free(bucket->patterns);
    }
    hash64_destroy_all(&(*self)->buckets);
    MEM_FREE(*self);
}

struct anchor {
    enum place place;
    size_t size;
    uint64_t key;
};

/* Choose the pattern's anchor: the run under which the fewest other patterns are filed. The anchor
 * is empty if the pattern has only wildcards. */
static struct anchor anchor_choose(const struct pattern_index *self, const struct pattern *pattern)
{
    struct anchor best = {AT_START, 0, AT_START};
    size_t fewest = SIZE_MAX;
    size_t cursor = 0;
    for (struct span run; (run = pattern_next_run(pattern, &cursor)).size != 0;) {
        enum place place = run.data == pattern->text.data ? AT_START : ANYWHERE;
        struct anchor anchor = {place, min_u64(run.size, ANCHOR_SIZE_MAX), place};
        for (size_t i = 0; i < anchor.size; i++) {
            anchor.key = key_extend(anchor.key, run.data[i]);
        }
        const struct bucket *bucket = hash64_get(self->buckets, anchor.key);
        size_t count = bucket != NULL ? bucket->count : 0;
        if (count < fewest) {
            fewest = count;
            best = anchor;
        }
    }
    return best;
}

uint64_t pattern_index_add(struct pattern_index *self, const struct pattern *pattern)
{
    struct anchor anchor = anchor_choose(self, pattern);
    struct anchors *anchors = &self->anchors[anchor.place];
    struct bucket *bucket = hash64_get(self->buckets, anchor.key);
    anchors->has_size[anchor.size] = true;
    anchors->ends_in_word[anchor.size] |=
        pattern->is_prefix || anchor.size == 0 || anchor.size == ANCHOR_SIZE_MAX;
    anchors->longest = max_u64(anchors->longest, anchor.size);
    if (bucket == NULL) {
        bucket = MEM_NEW(struct bucket);
        (void) hash64_put(self->buckets, anchor.key, bucket); /* the key is free */
    }
    MEM_GROW(bucket->patterns, bucket->count, bucket->capacity, 1);
    bucket->patterns[bucket->count++] = pattern;
    return anchor.key;
}

void pattern_index_remove(struct pattern_index *self, uint64_t key, const struct pattern *pattern)
{
    struct bucket *bucket = hash64_get(self->buckets, key);
    size_t at = 0;
    while (bucket->patterns[at] != pattern) {
        at++;
    }
    bucket->patterns[at] = bucket->patterns[--bucket->count];
    if (bucket->count == 0) {
        mem_free(bucket->patterns);
        mem_free(hash64_remove(self->buckets, key));
    }
}

struct search {
    struct span name;
    pattern_visit_fn *visit;
    void *ud;
    size_t buckets_seen;
};

static void search_bucket(struct search *self, const struct bucket *bucket)
{
    self->buckets_seen++;
    for (size_t i = 0; i < bucket->count; i++) {
        if (pattern_matches(bucket->patterns[i], self->name)) {
            self->visit(self->ud, bucket->patterns[i]);
        }
    }
}

/* Search the bucket of each anchor that the name has at byte `begin`. */
static void search_at(struct search *self, const struct pattern_index *index, enum place place,
                      size_t begin)
{
    const struct anchors *anchors = &index->anchors[place];
    size_t longest = min_u64(anchors->longest, self->name.size - begin);
    uint64_t key = place;
    for (size_t size = 0;; size++) {
        bool may_end = anchors->has_size[size] && (anchors->ends_in_word[size] || size == longest ||
                                                   self->name.data[begin + size] == '.');
        const struct bucket *bucket = may_end ? hash64_get(index->buckets, key) : NULL;
        if (bucket != NULL) {
            search_bucket(self, bucket);
        }
        if (size == longest) {
            return;
        }
        key = key_extend(key, self->name.data[begin + size]);
    }
}

void pattern_index_find(const struct pattern_index *self, struct span name, pattern_visit_fn *visit,
                        void *ud)
{
    struct search search = {name, visit, ud, 0};
    if (self == NULL) {
        return;
    }
    search_at(&search, self, AT_START, 0);
    for (size_t i = 0; self->anchors[ANYWHERE].longest != 0 && i < name.size; i++) {
        /* A name that repeats its words finds the same buckets again. Search each bucket once. */
        if (search.buckets_seen > BUCKETS_SEEN_MAX) {
            HASH64_EACH (const struct bucket, bucket, self->buckets) {
                search_bucket(&search, bucket);
            }
            return;
        }
        if (i == 0 || name.data[i - 1] == '.') {
            search_at(&search, self, ANYWHERE, i);
        }
    }
}
