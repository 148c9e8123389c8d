/* dead_sources: see the header. Thousands of streams may share a dead-letter stream, so each keeps
 * its last verdicts. Must allow for circles, which share groups can form. */
#include "frontd/catalog/dead_sources.h"

#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"

enum { ORIGINS_BYTES_MAX = 16 << 10 }; /* more are written as "#", which stands for all names */

struct source {
    const struct catalog_stream *stream;
    size_t group_count;
};

struct verdict {
    struct rules *rules; /* a reference */
    uint64_t serial;
    const char *denial;
};

struct target {
    struct hash64 *sources; /* by log group; never empty */
    struct verdict of_sub;
    struct verdict of_consume;
    uint64_t search; /* the last one that came here */
    struct list to_visit;
    uint8_t path[];
};

struct dead_sources {
    struct hash *targets; /* by path */
    uint64_t serial;      /* of the verdicts that still hold */
    uint64_t search;
    bool has_grown;
};

struct dead_sources *dead_sources_new(void)
{
    struct dead_sources *self = MEM_NEW(struct dead_sources);
    self->targets = hash_new();
    return self;
}

void dead_sources_destroy(struct dead_sources **self)
{
    hash_destroy(&(*self)->targets);
    MEM_FREE(*self);
}

/* Empty if the group has no dead letters. */
static struct span target_path(const struct catalog_stream *stream, struct span spec,
                               uint8_t room[NAME_PATH_SIZE_MAX])
{
    struct span name = dlq_spec_view(group_spec_view(spec).dlq).stream;
    return name.size != 0 ? name_path(stream->namespace_, name, room) : span_of("");
}

void dead_sources_add(struct dead_sources *self, const struct catalog_stream *stream,
                      struct span spec)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct span path = target_path(stream, spec, room);
    if (path.size == 0) {
        return;
    }
    struct target *target = hash_get(self->targets, path);
    if (target == NULL) {
        target = mem_new(sizeof(*target) + path.size);
        target->sources = hash64_new();
        path.data = memcpy(target->path, path.data, path.size);
        (void) hash_put(self->targets, path, target); /* the key is new */
    }
    struct source *source = hash64_get(target->sources, stream->log_group);
    if (source == NULL) {
        source = MEM_NEW(struct source);
        source->stream = stream;
        (void) hash64_put(target->sources, stream->log_group, source); /* the key is new */
        self->has_grown = true;
        dead_sources_forget_verdicts(self);
    }
    source->group_count++;
}

void dead_sources_remove(struct dead_sources *self, const struct catalog_stream *stream,
                         struct span spec)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct span path = target_path(stream, spec, room);
    struct target *target = hash_get(self->targets, path);
    struct source *source = target != NULL ? hash64_get(target->sources, stream->log_group) : NULL;
    if (source == NULL || --source->group_count != 0) {
        return;
    }
    mem_free(hash64_remove(target->sources, stream->log_group));
    dead_sources_forget_verdicts(self);
    if (hash64_count(target->sources) == 0) {
        hash64_destroy(&target->sources);
        rules_destroy(&target->of_sub.rules);
        rules_destroy(&target->of_consume.rules);
        mem_free(hash_remove(self->targets, path));
    }
}

void dead_sources_forget_verdicts(struct dead_sources *self)
{
    self->serial++;
}

bool dead_sources_have_grown(struct dead_sources *self)
{
    bool has_grown = self->has_grown;
    self->has_grown = false;
    return has_grown;
}

static struct target *target_find(const struct dead_sources *self, struct span namespace_,
                                  struct span name)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    return hash_get(self->targets, name_path(namespace_, name, room));
}

const char *dead_sources_former_denial(const struct catalog_stream *stream,
                                       const struct rules *rules, enum access_verb verb)
{
    const char *denial = NULL;
    for (struct span rest = stream->origins; denial == NULL && rest.size != 0;) {
        denial = rules_stream_denial(rules, verb, str_take(&rest, ' '), span_of(""));
    }
    return denial;
}

/* Visit the streams whose dead letters reach `first`, until `visit` returns false. */
typedef bool source_fn(void *ud, const struct catalog_stream *source);
static void visit_sources(struct dead_sources *self, struct target *first, source_fn *visit,
                          void *ud)
{
    bool goes_on = true;
    struct list to_visit;
    list_init(&to_visit);
    list_push_back(&to_visit, &first->to_visit);
    first->search = ++self->search;
    LIST_POP_EACH (const struct target, target, &to_visit, to_visit) {
        HASH64_EACH (const struct source, source, target->sources) {
            const struct catalog_stream *stream = source->stream;
            goes_on = goes_on && visit(ud, stream);
            if (!goes_on) {
                break;
            }
            struct target *next = target_find(self, stream->namespace_, stream->name);
            if (next != NULL && next->search != self->search) {
                next->search = self->search;
                list_push_back(&to_visit, &next->to_visit);
            }
        }
    }
}

struct question {
    const struct rules *rules;
    enum access_verb verb;
    const char *denial;
};

static bool is_allowed(void *ud, const struct catalog_stream *source)
{
    struct question *self = ud;
    self->denial = rules_stream_denial(self->rules, self->verb, source->name, source->spec);
    if (self->denial == NULL) {
        self->denial = dead_sources_former_denial(source, self->rules, self->verb);
    }
    return self->denial == NULL;
}

static const char *search(struct dead_sources *self, const struct rules *rules,
                          enum access_verb verb, struct target *first)
{
    struct question question = {rules, verb, NULL};
    visit_sources(self, first, is_allowed, &question);
    return question.denial;
}

static bool add_origins(void *ud, const struct catalog_stream *source)
{
    struct buf *names = ud;
    buf_append(names, source->name);
    buf_append_byte(names, ' ');
    buf_append(names, source->origins);
    return names->size <= ORIGINS_BYTES_MAX;
}

void dead_sources_put_origins(struct dead_sources *self, const struct catalog_stream *stream,
                              uint32_t field, struct buf *out)
{
    struct target *target = target_find(self, stream->namespace_, stream->name);
    LOCAL_BUF(names);
    buf_append(&names, stream->origins);
    if (target != NULL && !span_is(stream->name, AMQP_RELAY_STREAM)) { /* it passes records on */
        visit_sources(self, target, add_origins, &names);
    }
    if (names.size != 0) {
        pb_append_bytes(out, field,
                        names.size <= ORIGINS_BYTES_MAX ? buf_span(&names) : span_of("# "));
    }
}

const char *dead_sources_denial(struct dead_sources *self, struct rules *rules,
                                enum access_verb verb, struct span namespace_, struct span name)
{
    struct target *target = target_find(self, namespace_, name);
    if (target == NULL) {
        return NULL;
    }
    struct verdict *last = verb == ACCESS_SUB ? &target->of_sub : &target->of_consume;
    if (last->rules != rules || last->serial != self->serial) {
        struct rules *earlier = last->rules;
        *last = (struct verdict){rules_ref(rules), self->serial, search(self, rules, verb, target)};
        rules_destroy(&earlier);
    }
    return last->denial;
}
