/* spread: see the header. Must never change the settings or position of a group that exists. */
#include "adminctl/spec/spread.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/stored.h"

struct spread {
    struct ctl *ctl;
    const char *topic;
    const char *group;
    const char *from;
    uint32_t count; /* of the partitions that are searched */
    uint32_t found;
    bool has[KAFKA_PARTITIONS_MAX];
    bool is_paused;
};

static int search(struct spread *self)
{
    for (uint32_t i = 0; i < self->count; i++) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                                     .name = borrowed(PARTITION_NAME(self->topic, i)),
                                     .group = borrowed(self->group), WITH(only_settings, true)};
        int error = ASK_QUIETLY(self->ctl, &request, NULL, &refusal);
        if (error != 0 && error != ERR_NOT_FOUND && error != ERR_STREAM_DELETED &&
            error != ERR_DENIED) {
            return ask_explain(self->ctl, error, refusal, "look for the group in all partitions");
        }
        self->has[i] = error == 0;
        self->found += error == 0;
    }
    return 0;
}

/* *ret_model is NULL if there is nothing to copy. */
static int read_model(struct spread *self, Railgun__DescribeOk **ret_model)
{
    self->is_paused = true;
    for (uint32_t i = 0; i < self->count && self->is_paused; i++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, other);
        Railgun__DescribeOk **answer = *ret_model == NULL ? ret_model : &other;
        if (!self->has[i]) {
            continue;
        }
        int result = ask_describe(self->ctl, PARTITION_NAME(self->topic, i), self->group,
                                  "read the group in another partition", answer);
        if (result != 0) {
            return result;
        }
        self->is_paused = (*answer)->group->paused;
    }
    const Railgun__GroupInfo *info = *ret_model != NULL ? (*ret_model)->group : NULL;
    if (info != NULL && (info->ephemeral || info->spec == NULL || info->spec->push != NULL)) {
        SCAN_FREE(ret_model);
    }
    return 0;
}

static int add_to(const struct spread *self, const Railgun__GroupInfo *model, uint32_t partition)
{
    const char *stream = PARTITION_NAME(self->topic, partition);
    const char *what = STR_FORMAT(640, "add group '%s' to the partition '%s'", self->group, stream);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    LOCAL_MESSAGE(Railgun__GroupSpec, spec);
    Railgun__GroupSpec settings = *model->spec;
    settings.start = NULL;
    settings.has_copied = false;
    spec = stored_merge(NULL, &settings.base);
    int result = configure_start(self->from, spec);
    if (result != 0) {
        return result;
    }
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_GROUP),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                               WITH(version, model->version),
                               .name = borrowed(stream),
                               .group = borrowed(self->group),
                               .group_spec = spec};
    int error = ASK_QUIETLY(self->ctl, &request, NULL, &refusal);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED) {
        return 0; /* the command itself reports a missing partition */
    }
    if (error != 0) {
        return ask_explain(self->ctl, error, refusal, what);
    }
    bool changed = false;
    error = self->is_paused ? rg_group_pause(self->ctl->client, stream, self->group, &changed) : 0;
    return error < 0 ? CTL_FAIL_CALL(self->ctl, error, "cannot pause group '%s' of stream '%s'",
                                     self->group, stream)
                     : 0;
}

int spread_group(struct ctl *ctl, const char *group, const char *from)
{
    const struct partitions *chosen = ctl->partitions;
    struct spread self = {ctl, chosen->topic, group, from, .count = chosen->count};
    LOCAL_MESSAGE(Railgun__DescribeOk, model);
    int result = search(&self);
    if (result != 0 || (chosen->is_whole ? self.found == self.count : self.has[chosen->current])) {
        return result;
    }
    result = read_model(&self, &model);
    for (uint32_t i = 0; result == 0 && model != NULL && i < self.count; i++) {
        if (!self.has[i] && (chosen->is_whole || i == chosen->current)) {
            result = add_to(&self, model->group, i);
        }
    }
    return result;
}

/* --- growth --- */

struct growth {
    struct ctl *ctl;
    const struct planfile *file;
    const struct planfile_object *topic;
    uint32_t old_count;
    uint32_t count;
};

static bool has_only_partitions(const struct growth *self, const char *group)
{
    const struct planfile_object *end = self->file->objects + self->file->count;
    for (const struct planfile_object *at = self->topic + 1; at < end && at->group != NULL; at++) {
        if (at->only != NULL && strcmp(at->group, group) == 0) {
            return true;
        }
    }
    return false;
}

static int on_group(void *ud, const Railgun__ListItem *item)
{
    const struct growth *growth = ud;
    struct spread self = {growth->ctl, growth->topic->name, or_empty(item->group),
                          .count = growth->old_count};
    LOCAL_MESSAGE(Railgun__DescribeOk, model);
    int result = search(&self);
    if (result != 0 || self.found != self.count || has_only_partitions(growth, self.group)) {
        return result;
    }
    if (item->push_url != NULL) {
        ctl_note("warning: push '%s' does not post the new partitions of '%s', because its secret "
                 "cannot be copied. Repeat its `adminctl push ensure` with --all-partitions and "
                 "--secret-file",
                 self.group, self.topic);
        return 0;
    }
    result = read_model(&self, &model);
    if (result != 0 || model == NULL || model->group->has_note || model->group->has_note_floor ||
        or_empty(model->group->spec->gateway)[0] != '\0') {
        return result; /* the clients of a gateway choose their own start */
    }
    for (uint32_t i = self.count; result == 0 && i < growth->count; i++) {
        result = add_to(&self, model->group, i);
    }
    if (result == 0 && model->group->n_members != 0) {
        ctl_note("the running consumers of group '%s' do not read the new partitions of '%s' yet",
                 self.group, self.topic);
    }
    return result;
}

int spread_after_growth(struct ctl *ctl, const struct planfile *file,
                        const struct planfile_object *topic, uint32_t old_count)
{
    struct growth growth = {ctl, file, topic, old_count, 0};
    const Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                                   .stream = borrowed(PARTITION_NAME(topic->name, 0))};
    int result = partitions_count(ctl, topic->name, &growth.count);
    if (result == 0 && growth.count > old_count) {
        result = namespaces_walk(ctl, &request, "list the groups", on_group, &growth);
    }
    if (result != 0) {
        ctl_note("'%s' has grown, but some groups may lack the new partitions. Add those with "
                 "`adminctl group ensure` and --all-partitions",
                 topic->name);
    }
    return result != 0 ? CTL_FAILED : 0;
}
