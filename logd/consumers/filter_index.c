/* filter_index: see the header. Owns the places. Must never miss a filter that matches. */
#include "logd/consumers/filter_index.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/key_words.h"
#include "common/base/list.h"
#include "common/base/mem.h"

enum { WORDS = 8 };

/* An arrangement of literal words. */
struct shape {
    struct list node;
    unsigned literals; /* bit i: word i is a literal */
    size_t matcher_count;
};

struct matcher {
    struct list ring; /* of all matchers with this hash; the ring has no head */
    uint64_t hash;
    struct shape *shape;
    void *owner;
};

struct filter_place {
    size_t count;
    struct matcher matchers[];
};

struct filter_index {
    struct hash64 *rings; /* by hash: one matcher of each ring */
    struct list shapes;
};

struct filter_index *filter_index_new(void)
{
    struct filter_index *self = MEM_NEW(struct filter_index);
    self->rings = hash64_new();
    list_init(&self->shapes);
    return self;
}

void filter_index_destroy(struct filter_index **self)
{
    if (*self != NULL) {
        INVARIANT(list_is_empty(&(*self)->shapes));
        hash64_destroy(&(*self)->rings);
        MEM_FREE(*self);
    }
}

/* The hash of a matcher is the sum of these for its literal words. */
static uint64_t word_hash(struct span word, unsigned position)
{
    return hash_bytes(word, position + 1);
}

static struct shape *shape_of(struct filter_index *self, unsigned literals)
{
    LIST_EACH (struct shape, shape, &self->shapes, node) {
        if (shape->literals == literals) {
            return shape;
        }
    }
    struct shape *shape = MEM_NEW(struct shape);
    shape->literals = literals;
    list_push_back(&self->shapes, &shape->node);
    return shape;
}

static void matcher_add(struct filter_index *self, struct matcher *matcher, struct span text)
{
    struct key_words words = key_words_of(text);
    unsigned literals = 0;
    for (unsigned i = 0; i < WORDS && words.has_more; i++) {
        struct span word = key_words_take(&words);
        if (span_is(word, "#")) {
            break;
        }
        if (!span_is(word, "*")) {
            literals |= 1U << i;
            matcher->hash += word_hash(word, i);
        }
    }
    matcher->shape = shape_of(self, literals);
    matcher->shape->matcher_count++;
    list_init(&matcher->ring);
    struct matcher *first = hash64_get(self->rings, matcher->hash);
    if (first != NULL) {
        list_insert_before(&first->ring, &matcher->ring);
    } else {
        hash64_put(self->rings, matcher->hash, matcher);
    }
}

static struct matcher *matcher_next(const struct matcher *matcher)
{
    return LIST_ENTRY(matcher->ring.next, struct matcher, ring);
}

static void matcher_remove(struct filter_index *self, struct matcher *matcher)
{
    if (list_is_linked(&matcher->ring)) {
        hash64_put(self->rings, matcher->hash, matcher_next(matcher));
        list_remove(&matcher->ring);
    } else {
        hash64_remove(self->rings, matcher->hash);
    }
    if (--matcher->shape->matcher_count == 0) {
        list_remove(&matcher->shape->node);
        mem_free(matcher->shape);
    }
}

struct filter_place *filter_index_add(struct filter_index *self, const struct key_filter *filter,
                                      void *owner)
{
    struct span text = key_filter_text(filter);
    text = key_filter_is_long(text) ? span_of("#") : text;
    size_t count = 1;
    for (size_t i = 0; i < text.size; i++) {
        count += text.data[i] == ',';
    }
    struct filter_place *place = mem_new(sizeof(*place) + count * sizeof(struct matcher));
    place->count = count;
    for (size_t i = 0; i < count; i++) {
        place->matchers[i] = (struct matcher){.owner = owner};
        matcher_add(self, &place->matchers[i], str_trim(str_take(&text, ',')));
    }
    return place;
}

void filter_index_remove(struct filter_index *self, struct filter_place **place)
{
    for (size_t i = 0; i < (*place)->count; i++) {
        matcher_remove(self, &(*place)->matchers[i]);
    }
    MEM_FREE(*place);
}

static bool ring_visit(const struct matcher *first, filter_found_fn *found, void *ud)
{
    const struct matcher *matcher = first;
    do {
        if (!found(ud, matcher->owner)) {
            return false;
        }
        matcher = matcher_next(matcher);
    } while (matcher != first);
    return true;
}

bool filter_index_find(const struct filter_index *self, struct span key, filter_found_fn *found,
                       void *ud)
{
    if (self == NULL) {
        return true;
    }
    uint64_t hashes[WORDS];
    unsigned count = 0;
    for (struct key_words words = key_words_of(key); count < WORDS && words.has_more; count++) {
        hashes[count] = word_hash(key_words_take(&words), count);
    }
    LIST_EACH (const struct shape, shape, &self->shapes, node) {
        if (shape->literals >> count != 0) {
            continue; /* the key has too few words */
        }
        uint64_t hash = 0;
        for (unsigned i = 0; i < count; i++) {
            hash += (shape->literals >> i & 1) != 0 ? hashes[i] : 0;
        }
        const struct matcher *first = hash64_get(self->rings, hash);
        if (first != NULL && !ring_visit(first, found, ud)) {
            return false;
        }
    }
    return true;
}
