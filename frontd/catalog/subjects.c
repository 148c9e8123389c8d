/* subjects: see the header. Owns an entry for each matcher of each stream. Must not walk the
 * streams: each message of a NATS client is looked up here. */
#include "frontd/catalog/subjects.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/client.view.h"

struct entry {
    struct entry *next; /* with the same key */
    struct span key;
    struct span matcher;
    struct subject_stream stream;
    uint8_t texts[];
};

struct subjects {
    struct hash *entries; /* by the namespace, a space, and the words before the first wildcard */
    uint32_t depths;      /* a bit for each number of such words that has occurred */
    bool has_new_advisories;
    struct buf key;
};

static struct span key_of(struct subjects *self, struct span namespace_, struct span words)
{
    buf_set(&self->key, namespace_);
    buf_append_byte(&self->key, ' ');
    buf_append(&self->key, words);
    return buf_span(&self->key);
}

/* --- following the catalogue --- */

static struct span keep(uint8_t *at, struct span text)
{
    span_copy(at, text);
    return span_make(at, text.size);
}

static void entry_add(struct subjects *self, struct span key, struct span matcher,
                      const struct subject_stream *stream)
{
    struct entry *entry = mem_new(sizeof(*entry) + key.size + matcher.size + stream->name.size);
    entry->key = keep(entry->texts, key);
    entry->matcher = keep(entry->texts + key.size, matcher);
    entry->stream.name = keep(entry->texts + key.size + matcher.size, stream->name);
    entry->stream.traits = stream->traits;
    entry->next = hash_remove(self->entries, key);
    (void) hash_put(self->entries, entry->key, entry); /* the key is free */
}

static void entries_remove(struct subjects *self, struct span key, struct span stream)
{
    struct entry *first = hash_remove(self->entries, key);
    for (struct entry **link = &first, *entry; (entry = *link) != NULL;) {
        if (span_equal(entry->stream.name, stream)) {
            *link = entry->next;
            mem_free(entry);
        } else {
            link = &entry->next;
        }
    }
    if (first != NULL) {
        (void) hash_put(self->entries, first->key, first); /* the key is free */
    }
}

static void on_stream(void *ud, const struct catalog_stream *stream, bool has_come)
{
    struct subjects *self = ud;
    struct span all = stream_spec_view(stream->spec).subjects;
    if (all.size == 0) {
        return;
    }
    const struct subject_stream known = {stream->name, jet_traits_of(stream->spec)};
    while (all.size != 0) {
        struct span matcher = str_take(&all, ' ');
        struct span fixed = span_make(matcher.data, 0);
        unsigned depth = 0;
        if (topic_check_matcher(matcher) != NULL) {
            continue;
        }
        for (struct span rest = matcher; rest.size != 0; depth++) {
            struct span word = str_take(&rest, '.');
            if (topic_word_is_wildcard(word)) {
                break;
            }
            fixed.size = (size_t) (word.data + word.size - matcher.data);
        }
        struct span key = key_of(self, stream->namespace_, fixed);
        if (has_come) {
            self->depths |= UINT32_C(1) << depth;
            self->has_new_advisories |= span_begins_with(matcher, span_of("$JS."));
            entry_add(self, key, matcher, &known);
        } else {
            entries_remove(self, key, stream->name);
        }
    }
}

struct subjects *subjects_new(struct catalog *catalog)
{
    struct subjects *self = MEM_NEW(struct subjects);
    self->entries = hash_new();
    catalog_listen(catalog, on_stream, self);
    return self;
}

void subjects_destroy(struct subjects **self)
{
    INVARIANT(hash_count((*self)->entries) == 0);
    hash_destroy(&(*self)->entries);
    buf_release(&(*self)->key);
    MEM_FREE(*self);
}

bool subjects_have_new_advisories(struct subjects *self)
{
    bool has_new = self->has_new_advisories;
    self->has_new_advisories = false;
    return has_new;
}

/* --- finding --- */

static bool has_open_end(struct span matcher)
{
    return matcher.size > 2 && memcmp(matcher.data + matcher.size - 2, ".#", 2) == 0;
}

static const struct subject_stream *find(struct subjects *self, struct span namespace_,
                                         struct span subject, bool is_matcher,
                                         const char **ret_problem)
{
    bool is_open = is_matcher && has_open_end(subject);
    subject.size -= is_open ? 2 : 0;
    struct span rest = subject;
    struct span fixed = span_make(subject.data, 0);
    /* a wildcard must not store replies, or each acknowledgement would be stored */
    uint32_t depths = self->depths & ~(uint32_t) span_begins_with(subject, span_of(TOPIC_INBOX));
    *ret_problem = NULL;
    for (; depths != 0; depths >>= 1) {
        const struct entry *entry =
            depths & 1 ? hash_get(self->entries, key_of(self, namespace_, fixed)) : NULL;
        if (entry != NULL && !is_matcher && topic_check_subject(subject) != NULL) {
            *ret_problem = fixed.size != 0 ? topic_check_subject(subject) : NULL;
            break;
        }
        for (; entry != NULL; entry = entry->next) {
            if (topic_matches(entry->matcher, subject) &&
                (!is_open || has_open_end(entry->matcher))) {
                return &entry->stream;
            }
        }
        if (rest.size == 0) {
            break;
        }
        struct span word = str_take(&rest, '.');
        fixed.size = (size_t) (word.data + word.size - subject.data);
    }
    return NULL;
}

const struct subject_stream *subjects_find(struct subjects *self, struct span namespace_,
                                           struct span subject, const char **ret_problem)
{
    const char *ignored = NULL;
    return find(self, namespace_, subject, false, ret_problem != NULL ? ret_problem : &ignored);
}

const struct subject_stream *subjects_find_all(struct subjects *self, struct span namespace_,
                                               struct span matcher)
{
    const char *ignored = NULL;
    return find(self, namespace_, matcher, true, &ignored);
}
