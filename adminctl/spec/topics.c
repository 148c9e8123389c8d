/* topics: see the header. Only reads. Must not give the records of an earlier topic to a new
 * one. */
#include "adminctl/spec/topics.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"
#include "adminctl/spec/topic_spec.h"

#define MODE(name) RAILGUN__ENSURE__MODE__MODE_##name

struct expansion {
    struct ctl *ctl;
    const struct planfile *file;
    struct planfile *parts;
    struct hash *named; /* the streams of the file */
    const struct planfile_object *object;
    uint64_t version; /* that the deciding partition has; 0: it does not exist */
};

/* Takes `spec`. */
static struct planfile_object *add(struct expansion *self, const char *stream, void *spec)
{
    struct planfile_object *part = planfile_add(self->parts);
    *part = *self->object;
    part->name = mem_strdup(stream);
    part->group = part->group != NULL ? mem_strdup(part->group) : NULL;
    part->spec = spec;
    part->only = NULL;
    part->origin = (size_t) (self->object - self->file->objects);
    return part;
}

static bool is_stale(const struct expansion *self)
{
    return self->object->has_version && self->object->version < self->version;
}

static bool may_change(const struct expansion *self)
{
    return self->version == 0 ||
           (self->object->version > self->version && self->object->mode != MODE(CREATE_ONLY));
}

/* Add a partition that does not decide. `version` is its own, or 0. */
static void add_follower(struct expansion *self, const char *stream, void *spec, uint64_t version)
{
    struct planfile_object *part = add(self, stream, spec);
    part->has_version = true;
    if (version != 0) {
        part->version = may_change(self) ? max_u64(part->version, version + 1) : version;
    }
    if (may_change(self) && (version == 0 || self->version == 0)) {
        part->mode = MODE(UPDATE);
    }
}

/* --- groups --- */

static int expand_group(struct expansion *self)
{
    const struct planfile_object *object = self->object;
    uint64_t *versions = MEM_NEW_ARRAY(object->partitions, uint64_t);
    uint32_t decider = 0; /* the first that has the group; else the first that gets it */
    int result = 0;
    for (uint32_t i = object->partitions; result == 0 && i-- > 0;) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        if (object->only != NULL && !object->only[i]) {
            continue;
        }
        result = stored_find(self->ctl, PARTITION_NAME(object->name, i), object->group, &answer);
        versions[i] = answer != NULL ? answer->group->version : 0;
        if (versions[i] != 0 || self->version == 0) {
            decider = i;
            self->version = versions[i];
        }
    }
    for (uint32_t i = 0; i < object->partitions && !is_stale(self); i++) {
        if (i != decider && (object->only == NULL || object->only[i])) {
            /* one that exists keeps its start: a later partition has begun at its first record */
            Railgun__GroupSpec spec = *(const Railgun__GroupSpec *) object->spec;
            spec.start = versions[i] != 0 ? NULL : spec.start;
            add_follower(self, PARTITION_NAME(object->name, i), stored_merge(NULL, &spec.base),
                         versions[i]);
        }
    }
    (void) add(self, PARTITION_NAME(object->name, decider), stored_merge(NULL, object->spec));
    mem_free(versions);
    return result;
}

/* --- streams --- */

static int check_unused(struct ctl *ctl, const char *stream, bool has_first)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, stream, NULL, "add a partition", &answer);
    if (result == 0 && (answer->stream->next_offset > 1 || answer->stream->spec->restoring)) {
        return ctl_refuse(ERR_DIFFERS,
                          "stream '%s' has had records, so it cannot become a new partition: "
                          "delete it first%s",
                          stream, has_first ? "" : ". " PARTITIONS_LEFT_OVER);
    }
    return result;
}

/* `first` is what the first stream will have. `old_count` is 0 for a new topic. */
static int expand_partition(struct expansion *self, uint32_t partition,
                            const Railgun__StreamSpec *first, uint32_t old_count)
{
    const char *stream = PARTITION_NAME(self->object->name, partition);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = stored_find(self->ctl, stream, NULL, &answer);
    if (result == 0 && answer != NULL && partition >= old_count) {
        result = check_unused(self->ctl, stream, old_count != 0);
    }
    if (result != 0 || hash_get(self->named, span_of(stream)) != NULL) {
        return result;
    }
    if (answer != NULL) {
        const void *wanted = partition < old_count ? self->object->spec : &first->base;
        add_follower(self, stream, topic_spec_shared(wanted), answer->stream->version);
        return 0;
    }
    if (!((const Railgun__StreamSpec *) self->object->spec)->has_partitions) {
        return ctl_refuse(ERR_NOT_FOUND,
                          "the partition '%s' is missing: restore it, or add it without records "
                          "with --partitions %" PRIu32,
                          stream, old_count);
    }
    if (first->frozen != 0 || first->restoring || or_empty(first->copy_of)[0] != '\0') {
        return ctl_refuse(ERR_READ_ONLY,
                          "cannot add partitions to '%s': it is frozen, a mirror's copy, or being "
                          "restored",
                          self->object->name);
    }
    LOCAL_BUF(packed);
    struct span topic;
    scan_pack(&packed, &first->base);
    (void) kafka_partition_in(span_of(self->object->name), buf_span(&packed), &topic); /* 0 */
    add_follower(self, stream, topic_spec_other(first, topic, partition), 0);
    return 0;
}

static int check_count(const struct expansion *self, uint32_t old_count)
{
    const struct planfile_object *object = self->object;
    const char *problem = object->partitions > 1 ? stored_topic_problem(object->name) : NULL;
    if (problem != NULL) {
        return ctl_refuse(ERR_USAGE, "'%s' cannot be a topic: %s", object->name, problem);
    }
    if (object->partitions < old_count && !is_stale(self) && object->mode == MODE(UPDATE)) {
        return ctl_refuse(ERR_IMMUTABLE,
                          "'%s' has %" PRIu32 " partitions, and their number can only rise",
                          object->name, old_count);
    }
    return 0;
}

/* What the first stream will have. */
static Railgun__StreamSpec *first_of(const struct expansion *self, const Railgun__StreamInfo *info)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, brokers);
    if (info != NULL) {
        return stored_merge(&info->spec->base,
                            may_change(self) ? self->object->spec : &info->spec->base);
    }
    brokers = stored_peek(self->ctl, KAFKA_BROKER_STREAM, NULL);
    return topic_spec_first((const void *) self->object->spec, span_of(self->object->name),
                            brokers != NULL ? brokers->stream->spec : NULL);
}

static int expand_topic(struct expansion *self, uint32_t *ret_old_count)
{
    const struct planfile_object *object = self->object;
    const char *name = PARTITION_NAME(object->name, 0);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__StreamSpec, first);
    int result = stored_find(self->ctl, name, NULL, &answer);
    const Railgun__StreamInfo *info = answer != NULL ? answer->stream : NULL;
    uint32_t old_count = info != NULL ? stored_partitions(info->spec) : 0;
    *ret_old_count = old_count;
    self->version = info != NULL ? info->version : 0;
    result = result == 0 ? check_count(self, old_count) : result;
    if (result != 0) {
        return result;
    }
    first = first_of(self, info);
    uint32_t count = may_change(self) ? object->partitions : is_stale(self) ? 0 : old_count;
    for (uint32_t i = 1; result == 0 && i < count; i++) {
        result = expand_partition(self, i, first, old_count);
    }
    (void) add(self, name, stored_merge(NULL, info == NULL ? &first->base : object->spec));
    return result;
}

int topics_expand(struct ctl *ctl, const struct planfile *file, struct planfile *ret_parts,
                  uint32_t *old_counts)
{
    struct expansion self = {ctl, file, ret_parts, .named = hash_new()};
    int result = 0;
    *ret_parts = (struct planfile){0};
    for (size_t i = 0; i < file->count; i++) {
        if (file->objects[i].kind == RAILGUN__KIND__KIND_STREAM) {
            (void) hash_put(self.named, span_of(file->objects[i].name), ctl); /* a set */
        }
    }
    for (size_t i = 0; result == 0 && i < file->count; i++) {
        self.object = &file->objects[i];
        self.version = 0;
        if (self.object->partitions == 0) {
            (void) add(&self, self.object->name, stored_merge(NULL, self.object->spec));
        } else {
            result = self.object->group != NULL ? expand_group(&self)
                                                : expand_topic(&self, &old_counts[i]);
        }
        if (result == 0 && ret_parts->count > PLANFILE_OBJECTS_MAX) {
            result = ctl_refuse(ERR_USAGE, "with all partitions, the file has more than 10,000 "
                                           "objects: split it");
        }
    }
    hash_destroy(&self.named);
    return result;
}
