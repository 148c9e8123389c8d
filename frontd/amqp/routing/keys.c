/* keys: see the header. Owns the words. Must never go back in a topic, or a pattern with many `#`
 * would take exponential time: it follows all possible paths at once. */
#include "frontd/amqp/routing/keys.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/key_words.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_codec.h"

enum { PATH_SIZE_MAX = sizeof(uintptr_t) + AMQP_SHORT_MAX };

struct amqp_word {
    struct amqp_word *parent;
    struct amqp_word *one;  /* its child `*` */
    struct amqp_word *many; /* its child `#` */
    size_t child_count;
    struct list keys; /* those that end here */
    struct span path; /* the parent's address, then the word; it follows this struct */
    uint64_t search;  /* the last one that has visited its keys */
    uint64_t step;    /* the last one that has reached it */
    struct amqp_word *next_reached[2]; /* in an even and in an odd step */
};

struct amqp_keys {
    struct amqp_word root;
    struct hash *by_path;
    uint64_t step;
};

struct amqp_keys *amqp_keys_new(void)
{
    struct amqp_keys *self = MEM_NEW(struct amqp_keys);
    list_init(&self->root.keys);
    self->by_path = hash_new();
    return self;
}

void amqp_keys_destroy(struct amqp_keys **self)
{
    INVARIANT(hash_count((*self)->by_path) == 0);
    hash_destroy(&(*self)->by_path);
    MEM_FREE(*self);
}

/* --- words --- */

static struct span path_write(void *room, const struct amqp_word *parent, struct span text)
{
    uintptr_t address = (uintptr_t) parent;
    span_copy(mempcpy(room, &address, sizeof(address)), text);
    return span_make(room, sizeof(address) + text.size);
}

static struct amqp_word *child_find(const struct amqp_keys *self, const struct amqp_word *parent,
                                    struct span text)
{
    uint8_t room[PATH_SIZE_MAX];
    return parent->child_count != 0 && text.size <= AMQP_SHORT_MAX
               ? hash_get(self->by_path, path_write(room, parent, text))
               : NULL;
}

static struct amqp_word *child_new(struct amqp_keys *self, struct amqp_word *parent,
                                   struct span text)
{
    struct amqp_word *word = mem_new(sizeof(*word) + sizeof(uintptr_t) + text.size);
    word->parent = parent;
    word->path = path_write(word + 1, parent, text);
    list_init(&word->keys);
    parent->child_count++;
    parent->one = span_is(text, "*") ? word : parent->one;
    parent->many = span_is(text, "#") ? word : parent->many;
    (void) hash_put(self->by_path, word->path, word); /* the key is new */
    return word;
}

void amqp_keys_add(struct amqp_keys *self, struct amqp_key *key, struct span text)
{
    INVARIANT(text.size <= AMQP_SHORT_MAX);
    key->last = &self->root;
    for (struct key_words words = key_words_of(text); words.has_more;) {
        struct span word = key_words_take(&words);
        struct amqp_word *child = child_find(self, key->last, word);
        key->last = child != NULL ? child : child_new(self, key->last, word);
    }
    list_push_back(&key->last->keys, &key->link);
}

void amqp_keys_remove(struct amqp_keys *self, struct amqp_key *key)
{
    struct amqp_word *word = key->last;
    list_remove(&key->link);
    while (word->parent != NULL && word->child_count == 0 && list_is_empty(&word->keys)) {
        struct amqp_word *parent = word->parent;
        parent->child_count--;
        parent->one = parent->one == word ? NULL : parent->one;
        parent->many = parent->many == word ? NULL : parent->many;
        mem_free(hash_remove(self->by_path, word->path));
        word = parent;
    }
}

/* --- searching --- */

static void visit_keys(struct amqp_word *word, const struct amqp_search *search)
{
    if (word != NULL && word->search != search->number) {
        word->search = search->number;
        LIST_EACH (struct amqp_key, key, &word->keys, link) {
            search->visit(search->ud, key);
        }
    }
}

void amqp_keys_find_equal(struct amqp_keys *self, struct span text,
                          const struct amqp_search *search)
{
    struct amqp_word *word = &self->root;
    for (struct key_words words = key_words_of(text); word != NULL && words.has_more;) {
        word = child_find(self, word, key_words_take(&words));
    }
    visit_keys(word, search);
}

/* A `#` after the word is reached with it, because that may stand for nothing. */
static void reach(struct amqp_word **reached, struct amqp_word *word, uint64_t step)
{
    for (; word != NULL && word->step != step; word = word->many) {
        word->step = step;
        word->next_reached[step % 2] = *reached;
        *reached = word;
    }
}

void amqp_keys_find_topic(struct amqp_keys *self, struct span text,
                          const struct amqp_search *search)
{
    struct amqp_word *reached = NULL;
    reach(&reached, &self->root, ++self->step);
    for (struct key_words words = key_words_of(text); reached != NULL && words.has_more;) {
        struct span word = key_words_take(&words);
        struct amqp_word *from = reached;
        uint64_t step = ++self->step;
        for (reached = NULL; from != NULL; from = from->next_reached[(step - 1) % 2]) {
            reach(&reached, child_find(self, from, word), step);
            reach(&reached, from->one, step);
            reach(&reached, from->parent != NULL && from->parent->many == from ? from : NULL, step);
        }
    }
    for (; reached != NULL; reached = reached->next_reached[self->step % 2]) {
        visit_keys(reached, search);
    }
}
