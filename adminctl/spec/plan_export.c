/* stream plan: prints the settings of a namespace as a file for `stream ensure -f`. Applied to the
 * same cluster, that file must change nothing. Must never print a secret. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/kafka_txn.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/plan_text.h"
#include "adminctl/spec/planfile.h"
#include "adminctl/spec/stored.h"
#include "adminctl/spec/topic_spec.h"

static const char reading[] = "read the settings";

/* A group with the same settings in some partitions. */
struct variant {
    struct buf name_and_fields;
    uint64_t version; /* in the first of them */
    struct buf partitions;
    uint32_t count;
};

struct exporting {
    struct ctl *ctl;
    struct buf out;
    const char *separator;
    uint32_t replicas; /* that a new stream gets here; 0: unknown */
    struct hash *done; /* names of streams */
    size_t objects;
    size_t copies;
    size_t pushes;
    size_t locks;
    /* of the present topic: */
    uint32_t partition;
    struct hash *by_text;
    struct variant **variants;
    size_t variant_count;
    size_t variant_capacity;
};

static void begin_entry(struct exporting *self, struct buf *out, const char *name, uint64_t version)
{
    buf_printf(out, "%s\n  {\n    name = \"%s\";\n", self->separator, name);
    buf_printf(out, "    version = %" PRIu64 ";\n", version);
    self->separator = ",";
}

/* --- groups --- */

static int take_group(void *ud, const Railgun__ListItem *item)
{
    struct exporting *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(text);
    int result = stored_find(self->ctl, item->name, item->group, &answer);
    if (answer == NULL || answer->group->ephemeral) {
        return result;
    }
    buf_printf(&text, "        name = \"%s\";\n", item->group);
    plan_text_of_group(&text, answer->group->spec);
    struct variant *variant = hash_get(self->by_text, buf_span(&text));
    if (variant == NULL) {
        MEM_GROW(self->variants, self->variant_count, self->variant_capacity, 1);
        variant = self->variants[self->variant_count++] = MEM_NEW(struct variant);
        variant->version = answer->group->version;
        buf_append(&variant->name_and_fields, buf_span(&text));
        (void) hash_put(self->by_text, buf_span(&variant->name_and_fields), variant); /* new */
    }
    buf_printf(&variant->partitions, "%s%" PRIu32, variant->count != 0 ? ", " : "",
               self->partition);
    variant->count++;
    self->objects++;
    self->pushes += answer->group->spec->push != NULL;
    self->locks += answer->group->n_locked;
    return 0;
}

/* Print and forget the groups of a topic with so many partitions. */
static void put_groups(struct exporting *self, uint32_t partitions)
{
    struct buf *out = &self->out;
    hash_destroy(&self->by_text);
    for (size_t i = 0; i < self->variant_count; i++) {
        struct variant *variant = self->variants[i];
        buf_printf(out, "%s\n      {\n%s        version = %" PRIu64 ";\n",
                   i == 0 ? "    groups = (" : ",", buf_text(&variant->name_and_fields),
                   variant->version);
        if (variant->count != partitions) {
            buf_printf(out, "        only_partitions = [ %s ];\n", buf_text(&variant->partitions));
        }
        buf_append_text(out, "      }");
        buf_release(&variant->name_and_fields);
        buf_release(&variant->partitions);
        mem_free(variant);
    }
    buf_append_text(out, self->variant_count != 0 ? "\n    );\n" : "");
    self->variant_count = 0;
}

/* --- streams --- */

static void put_shared(const struct exporting *self, const Railgun__StreamSpec *spec,
                       struct buf *out)
{
    LOCAL_MESSAGE(Railgun__StreamSpec, shared);
    shared = topic_spec_shared(spec);
    plan_text_of_stream(out, shared, self->replicas);
}

/* Take the groups of a partition. If its settings are not `usual`, append its entry to `odd`. */
static int take_partition(struct exporting *self, const char *stream, struct span usual,
                          struct buf *odd)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(own);
    int result = stored_find(self->ctl, stream, NULL, &answer);
    if (result == 0 && answer == NULL) {
        ctl_note("warning: the partition '%s' is missing: the plan would create it", stream);
    }
    if (answer == NULL) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    char *name = mem_strdup(stream);
    mem_free(hash_put(self->done, span_of(name), name));
    self->objects++;
    self->locks += info->n_locked;
    put_shared(self, info->spec, &own);
    if (self->partition != 0 &&
        (!span_equal(buf_span(&own), usual) || or_empty(info->spec->subjects)[0] != '\0')) {
        begin_entry(self, odd, stream, info->version);
        plan_text_of_stream(odd, info->spec, self->replicas);
        buf_append_text(odd, "  }");
    }
    Railgun__List groups = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                            .stream = borrowed(stream)};
    return info->groups != 0 ? namespaces_walk(self->ctl, &groups, reading, take_group, self) : 0;
}

static int put_stream(struct exporting *self, const Railgun__StreamInfo *info)
{
    uint32_t count = stored_partitions(info->spec);
    LOCAL_BUF(usual);
    LOCAL_BUF(odd);
    int result = 0;
    if (or_empty(info->spec->copy_of)[0] != '\0' || info->spec->mirror != NULL) {
        self->copies++;
        return 0;
    }
    begin_entry(self, &self->out, info->name, info->version);
    plan_text_of_stream(&self->out, info->spec, self->replicas);
    put_shared(self, info->spec, &usual);
    self->by_text = hash_new();
    for (self->partition = 0; result == 0 && self->partition < count; self->partition++) {
        result = take_partition(self, PARTITION_NAME(info->name, self->partition), buf_span(&usual),
                                &odd);
    }
    put_groups(self, count);
    buf_printf(&self->out, "  }%s", buf_text(&odd));
    return result;
}

static int take_stream(struct exporting *self, const char *name, bool must_exist)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (hash_get(self->done, span_of(name)) != NULL) {
        return 0;
    }
    int result = stored_find(self->ctl, name, NULL, &answer);
    if (result == 0 && answer == NULL && must_exist) {
        return ctl_fail(self->ctl, ERR_NOT_FOUND, NULL, "cannot %s of stream '%s'", reading, name);
    }
    return answer != NULL ? put_stream(self, answer->stream) : result;
}

/* The Kafka gateway makes its table of transactions itself. */
static int take_listed(void *ud, const Railgun__ListItem *item)
{
    return item->partition != 0 || strcmp(item->name, KAFKA_TXN_TABLE) == 0
               ? 0
               : take_stream(ud, item->name, false);
}

/* --- the command --- */

static int take_exchange(void *ud, const Railgun__ListItem *item)
{
    struct exporting *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                                 .name = item->name};
    int result = or_empty(item->name)[0] != '\0' ? ASK(self->ctl, &request, reading, &answer) : 0;
    if (answer != NULL && answer->exchange != NULL && answer->exchange->spec != NULL) {
        begin_entry(self, &self->out, item->name, answer->exchange->version);
        plan_text_of_exchange(&self->out, answer->exchange->spec);
        buf_append_text(&self->out, "  }");
        self->objects++;
    }
    return result;
}

/* Only operators learn how many nodes there are. */
static uint32_t usual_replicas(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    return ASK_QUIETLY(ctl, &request, &answer, NULL) != 0 ? 0 : answer->n_nodes >= 3 ? 3 : 1;
}

static const char *given_prefix;
static bool given_all;
static const struct option_spec stream_plan_specs[] = {
    {"prefix", 0, OPTION_TEXT, &given_prefix, "TEXT", "only names that begin with TEXT"},
    {"all-partitions", 0, OPTION_FLAG, &given_all, NULL,
     "whole Kafka topics, as always in a plan"}};

static int take_all(struct exporting *self)
{
    struct ctl *ctl = self->ctl;
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                             .prefix = borrowed(given_prefix)};
    int result = 0;
    buf_append_text(&self->out, "streams = (");
    for (int i = 0; result == 0 && i < ctl->argument_count; i++) {
        result = take_stream(self, PARTITION_NAME(ctl->arguments[i], 0), true);
    }
    if (result == 0 && (ctl->argument_count == 0 || given_prefix != NULL)) {
        result = namespaces_walk(ctl, &request, reading, take_listed, self);
        buf_append_text(&self->out, "\n);\nexchanges = (");
        self->separator = "";
        request.kind = RAILGUN__KIND__KIND_EXCHANGE;
        result =
            result == 0 ? namespaces_walk(ctl, &request, reading, take_exchange, self) : result;
    }
    buf_append_text(&self->out, "\n);\n");
    return result;
}

static int show(const struct exporting *self)
{
    if (self->copies != 0) {
        ctl_note("%zu streams are left out, because mirrors make them", self->copies);
    }
    if (self->pushes != 0) {
        ctl_note("the plan lacks the secrets and headers of pushes. Where it creates a push, start "
                 "that with: adminctl push rotate");
    }
    if (self->locks != 0) {
        ctl_note("the plan does not say which fields are locked");
    }
    if (self->objects > PLANFILE_OBJECTS_MAX || self->out.size > PLANFILE_BYTES_MAX) {
        ctl_note("warning: this plan is too large to be applied at once: split it with --prefix");
    }
    if (self->ctl->format == OUTPUT_TABLE) {
        return output_write(buf_span(&self->out)) == ERR_IO ? CTL_FAILED : 0;
    }
    struct output *out = report_object(self->ctl);
    output_text(out, "plan", buf_span(&self->out));
    return report_end(&out);
}

static int stream_plan(struct ctl *ctl)
{
    struct exporting self = {
        .ctl = ctl, .separator = "", .replicas = usual_replicas(ctl), .done = hash_new()};
    int result = take_all(&self);
    result = result == 0 ? show(&self) : result;
    hash_destroy_all(&self.done);
    mem_free((void *) self.variants);
    buf_release(&self.out);
    return result;
}

const struct command plan_export_commands[] = {
    {.usage = "adminctl stream plan [NAME...] [--prefix TEXT]",
     .summary = "export the settings as a file for `stream ensure -f`",
     .help = "Print the settings of these streams and their groups; without a NAME, of all streams "
             "and exchanges of the namespace. A Kafka topic is one entry. Defaults, secrets, locks "
             "and mirrors are left out.",
     OPTIONS(stream_plan_specs),
     .connect = ctl_connect,
     .run = stream_plan},
    {0},
};
