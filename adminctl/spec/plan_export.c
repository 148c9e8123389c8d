/* stream plan: prints the settings of a namespace as a file for `stream ensure -f`. Applied to the
 * same cluster, that file must change nothing. Must never print a secret. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/bindings.h"
#include "common/wire/cut_url.h"
#include "common/wire/mirror.h"

#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/not_found.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/plan_text.h"
#include "adminctl/spec/planfile.h"
#include "adminctl/spec/stored.h"
#include "adminctl/spec/topic_spec.h"

enum { REMARKS_TOLD = 10 };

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
    uint32_t replicas; /* that a new stream gets here */
    struct hash *done; /* names of streams */
    size_t objects;
    bool has_routes;    /* a stream is a queue, or has bindings */
    bool needs_relay;   /* a group sends its dead letters there */
    struct buf remarks; /* lines that say what would differ in another cluster */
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

static void remark_locks(struct exporting *self, const char *command, char **paths, size_t count)
{
    if (count != 0) {
        buf_printf(&self->remarks, "locks are left out: %s", command);
    }
    for (size_t i = 0; i < count; i++) {
        buf_printf(&self->remarks, " %s%s", paths[i], i + 1 == count ? "\n" : "");
    }
}

/* --- groups --- */

static void remark_group(struct exporting *self, const Railgun__GroupInfo *info)
{
    const Railgun__Start *start = info->spec->start;
    remark_locks(self, HINT("adminctl group lock %s %s", info->stream, info->name), info->locked,
                 info->n_locked);
    if (info->spec->push != NULL) {
        buf_printf(&self->remarks,
                   "a push's secret and headers are left out. A new one waits for: %s\n",
                   HINT("adminctl push rotate %s %s", info->stream, info->name));
        /* The catalogue refuses a URL with a user or a password. */
        if (strchr(or_empty(info->spec->push->url), '?') != NULL) {
            ctl_note("warning: the URL of push '%s' of stream '%s' has a query: if that holds a "
                     "token, keep the plan secret",
                     info->name, info->stream);
        }
    }
    if (start != NULL && start->at == RAILGUN__START__AT__AT_OFFSET && start->offset > 1) {
        buf_printf(&self->remarks,
                   "group '%s' of stream '%s' starts at offset %" PRIu64
                   ": for a new stream, remove its start\n",
                   info->name, info->stream, start->offset);
    }
}

static int take_group(void *ud, const Railgun__ListItem *item)
{
    struct exporting *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(text);
    int result = stored_find(self->ctl, item->name, item->group, &answer);
    if (answer == NULL || answer->group->ephemeral) {
        return result;
    }
    const Railgun__PushSpec *push = answer->group->spec->push;
    if (push != NULL && url_is_cut(span_or_empty(push->url))) {
        return ctl_refuse(ERR_DENIED,
                          "the plan would lack the URL of push '%s'. That needs the role admin, or "
                          "the rule 'allow manage stream:%s@%s'",
                          item->group, item->name, item->group);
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
    const Railgun__DlqSpec *dlq = answer->group->spec->dlq;
    self->needs_relay |= dlq != NULL && or_empty(dlq->note)[0] != '\0' &&
                         strcmp(or_empty(dlq->stream), AMQP_RELAY_STREAM) == 0;
    self->objects++;
    remark_group(self, answer->group);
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

/* Remove bindings that a plan could not apply. */
static void omit_long_bindings(struct exporting *self, const char *name, char **bindings)
{
    if (span_or_empty(*bindings).size > BINDINGS_REQUEST_MAX) {
        buf_printf(&self->remarks, "the bindings of '%s' are left out: they exceed 256 KiB\n",
                   name);
        MEM_FREE(*bindings);
    }
}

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
        buf_printf(&self->remarks, "the partition '%s' is missing: the plan would create it\n",
                   stream);
    }
    if (answer == NULL) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    char *name = mem_strdup(stream);
    mem_free(hash_put(self->done, span_of(name), name));
    self->objects++;
    remark_locks(self, HINT("adminctl stream lock %s", stream), info->locked, info->n_locked);
    put_shared(self, info->spec, &own);
    if (self->partition != 0 &&
        (!span_equal(buf_span(&own), usual) || or_empty(info->spec->subjects)[0] != '\0')) {
        omit_long_bindings(self, stream, &info->spec->bindings);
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
    if (info->spec->frozen != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_NO) {
        buf_printf(&self->remarks, "stream '%s' is frozen, but a new one is not\n", info->name);
    }
    self->has_routes |= info->spec->queue || or_empty(info->spec->bindings)[0] != '\0';
    if (info->spec->timers &&
        !amqp_is_relay(span_of(info->name), span_or_empty(info->spec->gateway))) {
        buf_printf(&self->remarks, "timers and schedules are left out: %s\n",
                   HINT("adminctl timer ls %s", info->name));
    }
    omit_long_bindings(self, info->name, &info->spec->bindings);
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
    if (answer == NULL) {
        return result;
    }
    const Railgun__StreamSpec *spec = answer->stream->spec;
    if (spec->transient && !must_exist) {
        buf_printf(&self->remarks, "queue '%s' is left out: it is exclusive, or not durable\n",
                   name);
        return 0;
    }
    if (or_empty(spec->timers_of)[0] != '\0') {
        return must_exist ? ctl_refuse(ERR_USAGE, "this table comes with stream '%s': export that",
                                       spec->timers_of)
                          : 0;
    }
    if (or_empty(spec->copy_of)[0] == '\0' && spec->mirror == NULL) {
        return put_stream(self, answer->stream);
    }
    if (must_exist) {
        return ctl_refuse(ERR_USAGE, "a mirror makes stream '%s': export it at the source", name);
    }
    if (spec->mirror == NULL) {
        buf_printf(&self->remarks,
                   "stream '%s' and its groups are left out: mirror '%s' makes it\n", name,
                   spec->copy_of);
    }
    return 0;
}

static int remark_mirror(void *ud, const Railgun__ListItem *item)
{
    struct exporting *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    answer = stored_peek(self->ctl, item->name, NULL);
    if (answer != NULL && answer->stream->spec->mirror != NULL) {
        buf_printf(&self->remarks, "a mirror is left out. For its settings: %s\n",
                   HINT("adminctl mirror info %s", item->name + strlen(MIRROR_PREFIX)));
    }
    return 0;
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
        omit_long_bindings(self, item->name, &answer->exchange->spec->bindings);
        begin_entry(self, &self->out, item->name, answer->exchange->version);
        plan_text_of_exchange(&self->out, answer->exchange->spec);
        buf_append_text(&self->out, "  }");
        self->objects++;
    }
    return result;
}

static int find_replicated(void *ud, const Railgun__ListItem *item)
{
    bool *is_found = ud;
    *is_found = *is_found || (item->spec != NULL && item->spec->replicas >= 3);
    return 0;
}

/* Only operators learn how many machines there are. Others can tell from their streams. */
static uint32_t usual_replicas(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    if (ASK_QUIETLY(ctl, &request, &answer, NULL) == 0 && answer->n_nodes != 0) {
        return health_count_machines(answer) >= 3 ? 3 : 1;
    }
    const Railgun__List streams = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                   WITH(details, true)};
    bool is_found = false;
    (void) namespaces_walk(ctl, &streams, NULL, find_replicated, &is_found); /* only a guess */
    return is_found ? 3 : 1;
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
    if (ctl->argument_count == 0 && given_prefix == NULL) {
        Railgun__List mirrors = request;
        mirrors.prefix = borrowed(MIRROR_PREFIX);
        result = namespaces_walk(ctl, &mirrors, reading, remark_mirror, self);
    }
    buf_append_text(&self->out, "streams = (");
    for (int i = 0; result == 0 && i < ctl->argument_count; i++) {
        result = take_stream(self, PARTITION_NAME(ctl->arguments[i], 0), true);
    }
    bool lists = ctl->argument_count == 0 || given_prefix != NULL;
    if (result == 0 && lists) {
        result = namespaces_walk(ctl, &request, reading, take_listed, self);
    }
    if (result == 0 && self->needs_relay) { /* or a plain dead-letter stream would take its name */
        result = take_stream(self, AMQP_RELAY_STREAM, false);
    }
    if (self->has_routes && (!lists || given_prefix != NULL)) {
        buf_append_text(&self->remarks, "only the plan of the whole namespace has all exchanges\n");
    }
    if (result == 0 && lists) {
        buf_append_text(&self->out, "\n);\nexchanges = (");
        self->separator = "";
        request.kind = RAILGUN__KIND__KIND_EXCHANGE;
        result = namespaces_walk(ctl, &request, reading, take_exchange, self);
    }
    buf_append_text(&self->out, "\n);\n");
    return result;
}

/* The remarks end the file as comments, for whoever applies it. */
static void put_remarks(struct exporting *self)
{
    size_t told = 0;
    for (struct span rest = buf_span(&self->remarks); rest.size != 0;) {
        struct span line = str_take(&rest, '\n');
        buf_printf(&self->out, "# %.*s\n", (int) line.size, (const char *) line.data);
        if (!ctl_is_for_person(self->ctl) && told++ < REMARKS_TOLD) {
            ctl_note("%.*s", (int) line.size, (const char *) line.data);
        }
    }
    if (told > REMARKS_TOLD) {
        ctl_note("all %zu remarks are at the end of the plan", told);
    }
}

static int show(struct exporting *self)
{
    put_remarks(self);
    if (self->objects == 0) {
        ctl_note("warning: the plan is empty");
        not_found_note_namespace();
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
    buf_release(&self.remarks);
    return result;
}

const struct command plan_export_commands[] = {
    {.usage = "adminctl stream plan [NAME...] [--prefix TEXT]",
     .summary = "export the settings as a file for `stream ensure -f`",
     .help = "Print the settings of these streams and their groups; without a NAME, of all streams "
             "and exchanges of the namespace. A Kafka topic is one entry. Defaults, secrets, locks "
             "and mirrors are left out; comments at the end name what another cluster would lack.",
     OPTIONS(stream_plan_specs),
     .connect = ctl_connect,
     .run = stream_plan},
    {0},
};
