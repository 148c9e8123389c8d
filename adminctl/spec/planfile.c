/* planfile: see the header. Owns the objects and checks only their form. An unknown key is an
 * error, because it may be a typing mistake. */
#include "adminctl/spec/planfile.h"

#include <libconfig.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/conf_text.h"
#include "common/run/conf_yaml.h"
#include "common/show/fields.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"
#include "common/wire/table_spec.h"

#include "adminctl/base/node_conf.h"

void planfile_release(struct planfile *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->objects[i].name);
        mem_free(self->objects[i].group);
        mem_free(self->objects[i].only);
        scan_free(&self->objects[i].spec);
    }
    MEM_FREE(self->objects);
    self->count = self->capacity = 0;
}

struct planfile_object *planfile_add(struct planfile *self)
{
    MEM_GROW(self->objects, self->count, self->capacity, 1);
    self->objects[self->count] = (struct planfile_object){0};
    return &self->objects[self->count++];
}

const char *planfile_take_partitions(struct planfile_object *object)
{
    Railgun__StreamSpec *spec = (Railgun__StreamSpec *) object->spec;
    if (spec->partitions > SPEC_STREAM_PARTITIONS_LIMIT) {
        return "partitions: a topic has at most 10,000";
    }
    if (spec->has_partitions) {
        object->partitions = spec->partitions > 1 ? spec->partitions : 1;
        spec->partitions = spec->partitions > 1 ? spec->partitions : 0;
    }
    return NULL;
}

static int refuse(struct buf *problem, const config_setting_t *setting, const char *reason)
{
    buf_printf(problem, "line %u: %s", config_setting_source_line(setting), reason);
    return ERR_BAD_FORMAT;
}

/* --- values --- */

/* Append one value, or the elements of a list with this separator. */
static int value_append(const config_setting_t *setting, const char *separator, struct buf *out)
{
    if (config_setting_type(setting) == CONFIG_TYPE_STRING) {
        buf_append_text(out, config_setting_get_string(setting));
        return 0;
    }
    int error = config_setting_is_list(setting) ? 0 : ERR_BAD_FORMAT;
    for (int i = 0; error == 0 && i < config_setting_length(setting); i++) {
        const char *element = config_setting_get_string_elem(setting, i);
        buf_printf(out, "%s%s", i == 0 ? "" : separator, element != NULL ? element : "");
        error = element != NULL ? 0 : ERR_BAD_FORMAT;
    }
    return error;
}

static int field_put(ProtobufCMessage *spec, const char *path, const config_setting_t *setting,
                     struct buf *problem)
{
    LOCAL_BUF(value);
    LOCAL_BUF(reason);
    /* a subject may contain commas */
    int error = value_append(setting, strcmp(path, "subjects") == 0 ? " " : ",", &value);
    if (error != 0) {
        buf_printf(&reason, "%s: must be a text, a number or a list of them", path);
    } else {
        error = setting_put(spec, path, buf_text(&value), &reason);
    }
    if (error != 0) {
        return refuse(problem, setting, buf_text(&reason));
    }
    return 0;
}

/* --- objects --- */

static bool is_own_key(const char *key)
{
    return strcmp(key, "name") == 0 || strcmp(key, "version") == 0 || strcmp(key, "groups") == 0 ||
           strcmp(key, "only_partitions") == 0;
}

/* Read the fields of a configuration group. It may contain groups, but only one level. */
static int fields_put(ProtobufCMessage *spec, const char *prefix, const config_setting_t *from,
                      struct buf *problem)
{
    int error = 0;
    for (int i = 0; error == 0 && i < config_setting_length(from); i++) {
        const config_setting_t *setting = config_setting_get_elem(from, (unsigned) i);
        const char *key = config_setting_name(setting);
        LOCAL_BUF(path);
        if (prefix == NULL && is_own_key(key)) {
            continue;
        }
        buf_printf(&path, "%s%s%s", prefix != NULL ? prefix : "", prefix != NULL ? "." : "", key);
        if (config_setting_is_group(setting) && prefix == NULL) {
            error = fields_put(spec, key, setting, problem);
        } else {
            error = field_put(spec, buf_text(&path), setting, problem);
        }
    }
    return error;
}

/* Read name and version. */
static int head_read(const config_setting_t *from, const char **ret_name, uint64_t *ret_version,
                     struct buf *problem)
{
    const config_setting_t *setting = config_setting_get_member(from, "version");
    if (!config_setting_is_group(from)) {
        return refuse(problem, from,
                      "a stream, group or exchange must be written as { name = ...; }");
    }
    if (config_setting_lookup_string(from, "name", ret_name) != CONFIG_TRUE) {
        return refuse(problem, from, "name: missing");
    }
    const char *version = setting != NULL ? config_setting_get_string(setting) : NULL;
    if (setting != NULL &&
        (version == NULL || str_to_u64(span_of(version), ret_version) < 0 || *ret_version < 1)) {
        return refuse(problem, setting, "version: must be a number from 1");
    }
    return 0;
}

static const ProtobufCMessageDescriptor *spec_type(Railgun__Kind kind)
{
    return kind == RAILGUN__KIND__KIND_STREAM  ? &railgun__stream_spec__descriptor
           : kind == RAILGUN__KIND__KIND_GROUP ? &railgun__group_spec__descriptor
                                               : &railgun__exchange_spec__descriptor;
}

static int list_take(struct planfile *self, const config_setting_t *list, Railgun__Kind kind,
                     const struct planfile_object *stream, struct buf *problem);

static int object_compare(const void *left, const void *right)
{
    const struct planfile_object *a = *(const struct planfile_object *const *) left;
    const struct planfile_object *b = *(const struct planfile_object *const *) right;
    int order = (a->kind > b->kind) - (a->kind < b->kind);
    if (order == 0) {
        order = strcmp(a->name, b->name);
    }
    return order != 0 || a->group == NULL ? order : strcmp(a->group, b->group);
}

static bool objects_overlap(const struct planfile_object *a, const struct planfile_object *b)
{
    bool overlap = a->only == NULL || b->only == NULL || a->partitions != b->partitions;
    for (uint32_t i = 0; !overlap && i < a->partitions; i++) {
        overlap = a->only[i] && b->only[i];
    }
    return overlap;
}

/* Refuse equal names. Otherwise the second object would fail after the first one was applied. */
static int names_check(const struct planfile *self, struct buf *problem)
{
    const struct planfile_object **sorted =
        MEM_NEW_ARRAY(self->count, const struct planfile_object *);
    const struct planfile_object *twice = NULL;
    for (size_t i = 0; i < self->count; i++) {
        sorted[i] = &self->objects[i];
    }
    if (self->count > 1) {
        qsort(sorted, self->count, sizeof(*sorted), object_compare);
    }
    for (size_t i = 1; i < self->count && twice == NULL; i++) {
        twice = object_compare(&sorted[i - 1], &sorted[i]) == 0 &&
                        objects_overlap(sorted[i - 1], sorted[i])
                    ? sorted[i]
                    : NULL;
    }
    mem_free(sorted);
    if (twice == NULL) {
        return 0;
    }
    buf_printf(problem, "%s%s%s is in the file twice", twice->name, twice->group != NULL ? "/" : "",
               twice->group != NULL ? twice->group : "");
    return ERR_BAD_FORMAT;
}

static int partitions_take(struct planfile_object *object, const config_setting_t *from,
                           struct buf *problem)
{
    const config_setting_t *only = config_setting_get_member(from, "only_partitions");
    const char *reason =
        object->kind == RAILGUN__KIND__KIND_STREAM ? planfile_take_partitions(object) : NULL;
    LOCAL_BUF(text);
    if (reason != NULL || only == NULL) {
        return reason != NULL ? refuse(problem, from, reason) : 0;
    }
    bool is_good = object->group != NULL && value_append(only, ",", &text) == 0 && text.size != 0;
    object->only = MEM_NEW_ARRAY(object->partitions + 1, bool);
    for (struct span rest = buf_span(&text); is_good && rest.size != 0;) {
        uint64_t number = 0;
        is_good = str_to_u64(str_take(&rest, ','), &number) == 0 && number < object->partitions;
        object->only[is_good ? number : 0] = true;
    }
    return is_good ? 0
                   : refuse(problem, only,
                            "only_partitions: must list partitions of a group's topic, from 0");
}

/* Read one object and the groups in it. `stream`: if the object is a group, the stream that it
 * belongs to; otherwise NULL. */
static int object_take(struct planfile *self, const config_setting_t *from, Railgun__Kind kind,
                       const struct planfile_object *stream, struct buf *problem)
{
    const char *name = NULL;
    uint64_t version = 1;
    int error = head_read(from, &name, &version, problem);
    if (error != 0) {
        return error;
    }
    const config_setting_t *groups = config_setting_get_member(from, "groups");
    if (groups != NULL && kind != RAILGUN__KIND__KIND_STREAM) {
        return refuse(problem, groups, "groups: only streams can have groups");
    }
    if (self->count == PLANFILE_OBJECTS_MAX) {
        return refuse(problem, from, "the file has more than 10,000 objects");
    }
    struct planfile_object *object = planfile_add(self);
    object->kind = kind;
    object->name = mem_strdup(stream != NULL ? stream->name : name);
    object->partitions = stream != NULL ? stream->partitions : 0;
    object->group = stream != NULL ? mem_strdup(name) : NULL;
    object->has_version = config_setting_get_member(from, "version") != NULL;
    object->version = version;
    object->spec = setting_new(spec_type(kind));
    error = fields_put(object->spec, NULL, from, problem);
    if (kind == RAILGUN__KIND__KIND_STREAM) {
        table_spec_complete((Railgun__StreamSpec *) object->spec);
    }
    error = error == 0 ? partitions_take(object, from, problem) : error;
    if (error == 0 && groups != NULL) {
        const struct planfile_object copy = *object; /* the objects move */
        error = list_take(self, groups, RAILGUN__KIND__KIND_GROUP, &copy, problem);
    }
    return error;
}

static int list_take(struct planfile *self, const config_setting_t *list, Railgun__Kind kind,
                     const struct planfile_object *stream, struct buf *problem)
{
    if (!config_setting_is_list(list)) {
        return refuse(problem, list, "must be a list: ( { name = ...; }, ... )");
    }
    int error = 0;
    for (int i = 0; error == 0 && i < config_setting_length(list); i++) {
        error =
            object_take(self, config_setting_get_elem(list, (unsigned) i), kind, stream, problem);
    }
    return error;
}

static int root_take(struct planfile *self, const config_setting_t *root, struct buf *problem)
{
    int error = 0;
    for (int i = 0; error == 0 && i < config_setting_length(root); i++) {
        const config_setting_t *setting = config_setting_get_elem(root, (unsigned) i);
        const char *key = config_setting_name(setting);
        if (strcmp(key, "streams") == 0) {
            error = list_take(self, setting, RAILGUN__KIND__KIND_STREAM, NULL, problem);
        } else if (strcmp(key, "exchanges") == 0) {
            error = list_take(self, setting, RAILGUN__KIND__KIND_EXCHANGE, NULL, problem);
        } else {
            error =
                refuse(problem, setting, "unknown key: the file can have streams and exchanges");
        }
    }
    return error;
}

typedef int parse_fn(struct span text, config_t *ret_config, unsigned *ret_line,
                     struct buf *problem);

static int parse_with(parse_fn *parse, struct span text, struct planfile *ret_file,
                      struct buf *problem)
{
    struct planfile file = {0};
    LOCAL_BUF(reason);
    config_t config;
    unsigned line = 0;
    int error = parse(text, &config, &line, &reason);
    if (error != 0) {
        if (line != 0) {
            buf_printf(problem, "line %u: ", line);
        }
        buf_append(problem, buf_span(&reason));
        return error;
    }
    error = root_take(&file, config_root_setting(&config), problem);
    error = error == 0 ? names_check(&file, problem) : error;
    config_destroy(&config);
    if (error != 0) {
        planfile_release(&file);
        return error;
    }
    *ret_file = file;
    return 0;
}

/* Both languages allow `streams:`, so a text that is a valid plan in libconfig's stays one. */
int planfile_parse(struct span text, struct planfile *ret_file, struct buf *problem)
{
    size_t size = problem->size;
    int error = parse_with(conf_text_parse, text, ret_file, problem);
    if (error == 0 || !conf_yaml_is_likely(text)) {
        return error;
    }
    problem->size = size;
    return parse_with(conf_yaml_parse, text, ret_file, problem);
}

int planfile_load(const char *path, struct planfile *ret_file, struct buf *problem)
{
    bool is_stdin = strcmp(path, "-") == 0;
    LOCAL_BUF(text);
    LOCAL_BUF(reason);
    int system_error = node_conf_load(path, PLANFILE_BYTES_MAX, &text);
    int error = system_error == 0 ? 0 : err_from_errno(system_error);
    if (error != 0) {
        buf_append_text(&reason, strerror(system_error));
    } else {
        error = planfile_parse(buf_span(&text), ret_file, &reason);
    }
    if (error != 0) {
        buf_printf(problem, "%s: %s", is_stdin ? "standard input" : path, buf_text(&reason));
    }
    return error;
}
