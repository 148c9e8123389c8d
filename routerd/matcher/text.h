/* matcher_text: a matcher with its holders, parsed matchers and topics, and the test whether they
 * match. */
#ifndef ROUTERD_MATCHER_TEXT_H
#define ROUTERD_MATCHER_TEXT_H

#include "common/base/topic.h"

#include "routerd/matcher/holders.h"

/* An entry of the index: a matcher that is alone under its key, or a bucket of several. Both begin
 * with this struct. */
struct matcher_entry {
    bool is_bucket;
};

struct matcher_text {
    struct matcher_entry entry; /* has is_bucket cleared */
    uint8_t size;
    bool has_wildcard;
    uint8_t kind;    /* the kind of the matcher's anchor; used by the index */
    uint32_t place;  /* the matcher's place in its bucket */
    uint64_t anchor; /* the matcher's key in the index */
    struct matcher_holders holders;
    char bytes[]; /* the text in normal form */
};

/* Create a matcher without holders. `text` must be valid and in normal form; it is copied. */
struct matcher_text *matcher_text_new(struct span text);
void matcher_text_destroy(struct matcher_text **self);
struct span matcher_text_span(const struct matcher_text *self);
/* Heap memory in bytes, text included. */
size_t matcher_text_memory(const struct matcher_text *self);

/* A parsed topic. Borrows the text. */
struct matcher_topic {
    struct span words[TOPIC_WORDS_MAX];
    uint64_t hashes[TOPIC_WORDS_MAX]; /* keyed hashes of the words */
    int before[TOPIC_WORDS_MAX];      /* index of the previous equal word, or -1 */
    uint32_t same[TOPIC_WORDS_MAX];   /* bit k: word k is equal to this one */
    uint32_t begins[128];             /* bit k: word k begins with this character */
    size_t count;
    bool is_system; /* the topic begins with `$` */
};
void matcher_topic_init(struct matcher_topic *self, struct span topic, uint64_t seed);

/* Returns the same as topic_matches. Only for texts with wildcards. */
bool matcher_text_matches(struct span text, const struct matcher_topic *topic);

/* A parsed matcher in normal form. Its steps are its words without `#`. */
struct matcher_pattern {
    uint64_t hashes[TOPIC_WORDS_MAX]; /* keyed hashes; undefined for `*` */
    bool is_star[TOPIC_WORDS_MAX];
    /* hash_before[i]: is a `#` before step i? hash_before[steps]: is a `#` at the end? */
    bool hash_before[TOPIC_WORDS_MAX + 1];
    size_t steps;
    size_t hash_count;
    size_t left;  /* number of steps before the first `#` */
    size_t right; /* number of steps after the last `#`; 0 if there is none */
    size_t literals;
};
void matcher_pattern_init(struct matcher_pattern *self, struct span text, uint64_t seed);

#endif
