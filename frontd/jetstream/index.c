/* index: finds the stream that stores a subject, and the push consumers that deliver to one. It
 * follows the catalogue. */
#include "frontd/jetstream/private.h"

#include "common/base/minmax.h"
#include "common/base/topic.h"

enum { CHECK_MS = 100 };

struct entry {
    struct entry *next; /* with the same key */
    struct buf key;
    struct buf stream;
    struct buf what; /* a matcher, or a group */
    uint64_t group_id;
    struct jet_traits traits;
};

static struct span key_of(struct jetstream *self, struct span namespace_, struct span subject)
{
    buf_set(&self->key, namespace_);
    buf_append_byte(&self->key, ' ');
    buf_append(&self->key, subject);
    return buf_span(&self->key);
}

static struct entry *entry_add(struct hash *table, struct span key, struct span stream,
                               struct span what)
{
    struct entry *entry = MEM_NEW(struct entry);
    struct entry *first = hash_get(table, key);
    buf_append(&entry->key, key);
    buf_append(&entry->stream, stream);
    buf_append(&entry->what, what);
    if (first != NULL) {
        entry->next = first->next;
        first->next = entry;
    } else {
        (void) hash_put(table, buf_span(&entry->key), entry);
    }
    return entry;
}

static void entry_free(struct entry *entry)
{
    buf_release(&entry->key);
    buf_release(&entry->stream);
    buf_release(&entry->what);
    mem_free(entry);
}

static void entries_remove(struct hash *table, struct span key, struct span stream)
{
    struct entry *first = hash_remove(table, key);
    for (struct entry **link = &first, *entry; (entry = *link) != NULL;) {
        if (span_equal(buf_span(&entry->stream), stream)) {
            *link = entry->next;
            entry_free(entry);
        } else {
            link = &entry->next;
        }
    }
    if (first != NULL) {
        (void) hash_put(table, buf_span(&first->key), first);
    }
}

static void table_destroy(struct hash **table)
{
    HASH_EACH (struct entry, entry, *table) {
        for (struct entry *next = NULL; entry != NULL; entry = next) {
            next = entry->next;
            entry_free(entry);
        }
    }
    hash_destroy(table);
}

static void on_stream(void *ud, const struct catalog_stream *stream, bool has_come)
{
    struct jetstream *self = ud;
    struct jet_traits traits = jet_traits_of(stream->spec);
    for (struct span all = stream_spec_view(stream->spec).subjects; all.size != 0;) {
        struct span matcher = str_take(&all, ' ');
        struct span fixed = span_make(matcher.data, 0);
        unsigned depth = 0;
        if (topic_check_matcher(matcher) != NULL) {
            continue;
        }
        for (struct span rest = matcher; rest.size != 0; depth++) {
            struct span word = str_take(&rest, '.');
            if (span_is(word, "*") || span_is(word, "#")) {
                break;
            }
            fixed.size = (size_t) (word.data + word.size - matcher.data);
        }
        struct span key = key_of(self, stream->namespace_, fixed);
        if (has_come) {
            self->depths |= UINT32_C(1) << depth;
            entry_add(self->streams, key, stream->name, matcher)->traits = traits;
        } else {
            entries_remove(self->streams, key, stream->name);
        }
    }
}

static bool has_push(const struct hash *table, struct span key, const struct catalog_group *group)
{
    const struct entry *entry = hash_get(table, key);
    while (entry != NULL && entry->group_id != group->group_id) {
        entry = entry->next;
    }
    return entry != NULL;
}

static void group_add(struct jetstream *self, const struct hash *old, struct span namespace_,
                      const struct catalog_group *group)
{
    static const char name[] = "\"deliver_subject\"";
    struct span json = gateway_setting(GATEWAY_GROUP, group->spec, JET_SETTING_CONFIG);
    LOCAL_OBJECT(config);
    if (json.size == 0 || memmem(json.data, json.size, name, sizeof(name) - 1) == NULL) {
        return;
    }
    (void) jet_object_read(&config, json);
    struct span subject = jet_text(&config, "deliver_subject");
    struct span key = key_of(self, namespace_, subject);
    bool is_new = !has_push(old, key, group);
    entry_add(self->pushes, key, group->stream, group->name)->group_id = group->group_id;
    if (subject.size != 0 && is_new) { /* a client may have subscribed */
        LIST_EACH (struct jet, jet, &self->connections, link) {
            if (span_equal(jet->session->namespace_, namespace_)) {
                self->attach(jet, subject, group->stream, group->name);
            }
        }
    }
}

/* Add the groups that are newer than all in the index. Returns false if another has changed. `old`
 * has the pushes that subscribers know already. */
static bool groups_add_new(struct jetstream *self, const struct hash *old)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    uint64_t newest = self->newest_group_id;
    uint64_t missing = self->groups_sum;
    self->groups_sum = 0;
    for (size_t at = 0;
         (group = catalog_walk_pushes(self->frontd->catalog, &at, &stream)) != NULL;) {
        uint64_t hash = hash_bytes(group->spec, group->group_id);
        self->groups_sum += hash;
        self->newest_group_id = max_u64(self->newest_group_id, group->group_id);
        if (group->group_id > newest) {
            group_add(self, old, stream->namespace_, group);
        } else {
            missing -= hash;
        }
    }
    return missing == 0;
}

static void pushes_update(struct wheel_timer *timer, void *ud)
{
    struct jetstream *self = ud;
    uint64_t revision = catalog_revision(self->frontd->catalog);
    struct hash *old = self->pushes;
    loop_timer_start(self->frontd->loop, timer, CHECK_MS);
    if (self->pushes_revision != revision && !groups_add_new(self, old)) {
        self->pushes = hash_new();
        self->groups_sum = self->newest_group_id = 0;
        (void) groups_add_new(self, old); /* all are new */
        table_destroy(&old);
    }
    self->pushes_revision = revision;
}

static bool has_open_end(struct span matcher)
{
    return matcher.size > 2 && memcmp(matcher.data + matcher.size - 2, ".#", 2) == 0;
}

struct span jet_index_stream(struct jet *jet, struct span subject, bool is_matcher)
{
    bool is_open = is_matcher && has_open_end(subject);
    subject.size -= is_open ? 2 : 0;
    struct jetstream *self = jet->shared;
    struct span rest = subject;
    struct span fixed = span_make(subject.data, 0);
    /* a wildcard must not store replies, or each acknowledgement would be stored */
    uint32_t depths = self->depths & ~(uint32_t) span_begins_with(subject, span_of("_INBOX."));
    jet->subject_problem = NULL;
    for (; depths != 0; depths >>= 1) {
        const struct entry *entry =
            depths & 1 ? hash_get(self->streams, key_of(self, jet->session->namespace_, fixed))
                       : NULL;
        if (entry != NULL && !is_matcher && topic_check_subject(subject) != NULL) {
            jet->subject_problem = fixed.size != 0 ? topic_check_subject(subject) : NULL;
            break;
        }
        for (; entry != NULL; entry = entry->next) {
            if (topic_matches(buf_span(&entry->what), subject) &&
                (!is_open || has_open_end(buf_span(&entry->what)))) {
                jet->traits = entry->traits;
                return buf_span(&entry->stream);
            }
        }
        if (rest.size == 0) {
            break;
        }
        struct span word = str_take(&rest, '.');
        fixed.size = (size_t) (word.data + word.size - subject.data);
    }
    return (struct span){0};
}

struct span jet_index_event(struct jetstream *self, struct span namespace_, struct span subject)
{
    for (struct span rest = subject; rest.size != 0;) {
        struct span word = str_take(&rest, '.');
        struct span fixed =
            span_make(subject.data, (size_t) (word.data + word.size - subject.data));
        const struct entry *entry = hash_get(self->streams, key_of(self, namespace_, fixed));
        for (; entry != NULL; entry = entry->next) {
            if (!entry->traits.is_sealed && topic_matches(buf_span(&entry->what), subject)) {
                return buf_span(&entry->stream);
            }
        }
    }
    return (struct span){0};
}

void jet_index_attach(struct jet *jet, struct span subject)
{
    struct jetstream *self = jet->shared;
    const struct entry *entry =
        hash_get(self->pushes, key_of(self, jet->session->namespace_, subject));
    for (; entry != NULL; entry = entry->next) {
        self->attach(jet, subject, buf_span(&entry->stream), buf_span(&entry->what));
    }
}

static void index_end(void *ud)
{
    struct jetstream *self = ud;
    catalog_listen(self->frontd->catalog, NULL, NULL);
    table_destroy(&self->streams);
    table_destroy(&self->pushes);
}

struct jetstream *jet_index_new(struct frontd *frontd, struct owner *owner, jet_attach_fn *attach)
{
    struct jetstream *self = OWNER_NEW(owner, struct jetstream);
    owner_buf(owner, &self->key);
    self->frontd = frontd;
    self->attach = attach;
    self->streams = hash_new();
    self->pushes = hash_new();
    catalog_listen(frontd->catalog, on_stream, self); /* it has no streams yet */
    list_init(&self->connections);
    owner_on_end(owner, index_end, self);
    owner_timer(owner, &self->timer, pushes_update, self);
    loop_timer_start(frontd->loop, &self->timer, CHECK_MS);
    return self;
}
