/* merge: see the header. Owns one page of each summary. A key must cost a bounded time in each
 * summary, however many records the key has. */
#include "logd/keys/merge.h"

#include "common/base/bytes.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    SEEK_ENTRIES = 64,
    ENTRY_OFFSET_BYTES = 16, /* decoding so many bytes of offsets costs as much as an entry */
};

struct source {
    struct heap_node node;
    uint64_t start[2]; /* the first 16 bytes of the key, padded with zeros; they compare faster */
    struct summary_walk walk;
};

static struct source *source_of(const struct heap_node *node)
{
    return (struct source *) (uintptr_t) node;
}

static void note_start(struct source *self)
{
    for (size_t i = 0, left = self->walk.key.size; i < 2; i++, left -= min_u64(left, 8)) {
        uint64_t beyond = left < 8 ? UINT64_MAX >> left * 8 : 0;
        self->start[i] = bytes_get_big_u64(self->walk.key_bytes + i * 8) & ~beyond;
    }
}

static bool is_before(const struct heap_node *a, const struct heap_node *b)
{
    const struct source *one = source_of(a);
    const struct source *other = source_of(b);
    size_t at = one->start[0] == other->start[0];
    return one->start[at] != other->start[at] ? one->start[at] < other->start[at]
                                              : span_compare(one->walk.key, other->walk.key) < 0;
}

void merge_init(struct merge *self, struct kept kept)
{
    *self = (struct merge){.kept = kept};
    heap_init(&self->sources, is_before);
}

void merge_release(struct merge *self)
{
    while (self->sources.count != 0) {
        mem_free(source_of(heap_pop(&self->sources)));
    }
    heap_release(&self->sources);
}

void merge_add(struct merge *self, struct summary *summary, struct span from)
{
    struct source *source = MEM_NEW(struct source);
    if (!summary_seek(&source->walk, summary, from)) {
        mem_free(source);
        return;
    }
    note_start(source);
    heap_push(&self->sources, &source->node);
}

struct span merge_rest(struct merge *self)
{
    self->key_bytes[self->key.size] = 0;
    return span_make(self->key_bytes, self->key.size + 1);
}

/* Take the source's records of the current key, and move the source to its next key. */
static void take_key(struct merge *self, struct source *source)
{
    struct summary_walk *walk = &source->walk;
    bool may_go_on = summary_may_go_on(walk);
    self->entries += 1 + walk->offsets.size / ENTRY_OFFSET_BYTES;
    self->has_older |= summary_has_several(walk);
    uint64_t last = summary_last_offset(walk, &self->kept);
    bool has_next = summary_next(walk);
    if (has_next && may_go_on && span_equal(walk->key, self->key)) { /* it may fill many pages */
        self->entries += SEEK_ENTRIES;
        self->has_older = true;
        last = summary_newest(walk->summary, self->key, &self->kept);
        has_next = summary_seek(walk, walk->summary, merge_rest(self));
    }
    self->has_older |= last != 0 && self->newest != 0;
    self->newest = max_u64(self->newest, last);
    if (has_next) {
        note_start(source);
        heap_update(&self->sources, &source->node);
    } else {
        heap_remove(&self->sources, &source->node);
        mem_free(source);
    }
}

bool merge_next(struct merge *self)
{
    struct source *source = source_of(heap_peek(&self->sources));
    if (source == NULL) {
        return false;
    }
    uint64_t start[2] = {source->start[0], source->start[1]};
    span_copy(self->key_bytes, source->walk.key);
    self->key = span_make(self->key_bytes, source->walk.key.size);
    self->newest = 0;
    self->has_older = false;
    do {
        take_key(self, source);
        source = source_of(heap_peek(&self->sources));
    } while (source != NULL && source->start[0] == start[0] && source->start[1] == start[1] &&
             span_equal(source->walk.key, self->key));
    return true;
}
