/* index: finds the stream that stores a subject, and the push consumers that deliver to one. It
 * follows the catalogue. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/minmax.h"

#include "frontd/catalog/subjects.h"

enum { CHECK_MS = 100 };

struct entry {
    struct entry *next; /* with the same key */
    struct buf key;
    struct buf stream;
    struct buf group;
    uint64_t group_id;
};

static struct span key_of(struct jetstream *self, struct span namespace_, struct span subject)
{
    buf_set(&self->key, namespace_);
    buf_append_byte(&self->key, ' ');
    buf_append(&self->key, subject);
    return buf_span(&self->key);
}

static struct entry *entry_add(struct hash *table, struct span key, struct span stream,
                               struct span group)
{
    struct entry *entry = MEM_NEW(struct entry);
    struct entry *first = hash_get(table, key);
    buf_append(&entry->key, key);
    buf_append(&entry->stream, stream);
    buf_append(&entry->group, group);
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
    buf_release(&entry->group);
    mem_free(entry);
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

struct span jet_index_stream(struct jet *jet, struct span subject, bool is_matcher)
{
    struct subjects *subjects = catalog_subjects(jet->frontd->catalog);
    struct span namespace_ = jet->session->namespace_;
    const struct subject_stream *stream =
        is_matcher ? subjects_find_all(subjects, namespace_, subject)
                   : subjects_find(subjects, namespace_, subject, &jet->subject_problem);
    if (stream == NULL) {
        return (struct span){0};
    }
    jet->traits = stream->traits;
    return stream->name;
}

struct span jet_index_event(struct jetstream *self, struct span namespace_, struct span subject)
{
    const struct subject_stream *stream =
        subjects_find(catalog_subjects(self->frontd->catalog), namespace_, subject, NULL);
    return stream != NULL && !stream->traits.is_sealed ? stream->name : (struct span){0};
}

void jet_index_attach(struct jet *jet, struct span subject)
{
    struct jetstream *self = jet->shared;
    const struct entry *entry =
        hash_get(self->pushes, key_of(self, jet->session->namespace_, subject));
    for (; entry != NULL; entry = entry->next) {
        self->attach(jet, subject, buf_span(&entry->stream), buf_span(&entry->group));
    }
}

static void index_end(void *ud)
{
    struct jetstream *self = ud;
    table_destroy(&self->pushes);
}

struct jetstream *jet_index_new(struct frontd *frontd, struct owner *owner, jet_attach_fn *attach)
{
    struct jetstream *self = OWNER_NEW(owner, struct jetstream);
    owner_buf(owner, &self->key);
    self->frontd = frontd;
    self->attach = attach;
    self->pushes = hash_new();
    list_init(&self->connections);
    owner_on_end(owner, index_end, self);
    owner_timer(owner, &self->timer, pushes_update, self);
    loop_timer_start(frontd->loop, &self->timer, CHECK_MS);
    return self;
}
