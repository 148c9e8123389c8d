/* exchange: es ensure, ls, info and delete: the exchanges of ephemeral messages. */
#include "adminctl/spec/exchange.h"

#include <stdio.h>
#include <string.h>

#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/base/options.h"

int exchange_ensure(struct ctl *ctl, int argc, char **argv)
{
    uint64_t version = UINT64_MAX; /* not given */
    uint64_t subscriptions = UINT64_MAX;
    uint64_t topics = UINT64_MAX;
    uint64_t fanout = UINT64_MAX;
    const char *description = NULL;
    unsigned mode = RAILGUN__ENSURE__MODE__MODE_UPDATE;
    const struct option_spec specs[] = {
        {"version", 'V', OPTION_NUMBER, &version, "N",
         "version of this configuration; changes need a higher one (default: the stored one, at "
         "first 1)"},
        ENSURE_MODE_OPTION(&mode),
        {"description", 0, OPTION_TEXT, &description, "TEXT", "for people"},
        {"max-subscriptions", 0, OPTION_NUMBER, &subscriptions, "N",
         "maximum number of subscriptions; 0: the server's limit"},
        {"max-topics", 0, OPTION_NUMBER, &topics, "N",
         "maximum number of topics in use at the same time, in each frontd; 0: the server's limit"},
        {"max-fanout", 0, OPTION_NUMBER, &fanout, "N",
         "maximum number of subscriptions and groups that get one message; 0: the server's limit"},
    };
    const struct command_help help = {"adminctl es ensure NAME [options]",
                                      "Create an exchange, or check its configuration. Each "
                                      "exchange has its own topics and limits."};
    struct options_result args;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    Railgun__Ensure request = {MESSAGE(ensure), .name = borrowed(args.arguments[0])};
    Railgun__ExchangeSpec spec = {MESSAGE(exchange_spec), .description = borrowed(description)};
    request.has_kind = true;
    request.kind = RAILGUN__KIND__KIND_EXCHANGE;
    request.has_version = version != UINT64_MAX;
    request.version = version;
    request.has_mode = true;
    request.mode = (Railgun__Ensure__Mode) mode;
    request.exchange = &spec;
    spec.has_max_subscriptions = subscriptions != UINT64_MAX;
    spec.max_subscriptions = subscriptions;
    spec.has_max_topics = topics != UINT64_MAX;
    spec.max_topics = topics;
    spec.has_max_fanout = fanout != UINT64_MAX;
    spec.max_fanout = fanout > UINT32_MAX ? UINT32_MAX : (uint32_t) fanout;
    const struct ensure_object object = {"exchange", NULL, args.arguments[0]};
    return ensure_ask(ctl, &object, &request);
}

static void put_exchange(struct output *out, const Railgun__ListItem *item)
{
    const char *name = or_empty(item->name);
    const char *description = or_empty(item->description);
    output_text(out, "name", span_of(name));
    report_columns(out, &item->base, "version created=created_us:time_if_set");
    output_text_as(out, "description", span_of(description),
                   name[0] == 0 ? "(the default exchange, without a name)" : description);
}

int exchange_ls(struct ctl *ctl, int argc, char **argv)
{
    const char *prefix = NULL;
    const struct option_spec specs[] = {
        {"prefix", 0, OPTION_TEXT, &prefix, "TEXT", "only names that begin with TEXT"}};
    const struct command_help help = {
        "adminctl es ls [--prefix TEXT]",
        "List the exchanges of the namespace. The default exchange comes first, without a name."};
    struct options_result args;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 0, 0, &args)) {
        return args.exit_code;
    }
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_EXCHANGE,
                             .prefix = borrowed(prefix)};
    return ask_list(ctl, &request, "list exchanges", put_exchange);
}

static void put_info(struct output *out, const Railgun__ExchangeInfo *info)
{
    output_object(out, NULL);
    report_columns(out, &info->base, "name version");
    output_text(out, "description",
                span_of(info->spec != NULL && info->spec->description != NULL
                            ? info->spec->description
                            : ""));
    report_columns(
        out, &info->base,
        "created=created_us:time_if_set frontds routerds subscriptions matchers live_topics "
        "published unmatched refused matched delivered dropped queued requests");
    output_list(out, "groups");
    for (size_t i = 0; i < info->n_groups; i++) {
        const Railgun__EsGroupInfo *group = info->groups[i];
        output_object(out, NULL);
        report_columns(out, &group->base, "name members sticky_by_key");
        output_end(out);
    }
    output_end(out);
    output_end(out);
}

int exchange_info(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl es info [NAME]",
        "Show subscriptions, groups and counters of an exchange, summed over all frontds. Without "
        "a NAME: those of the default exchange."};
    struct options_result args;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    char what[320];

    if (!options_read(&help, NULL, 0, argc, argv, 0, 1, &args)) {
        return args.exit_code;
    }
    static const char *const own = "";
    const char *name = args.count == 1 ? args.arguments[0] : own;
    Railgun__Describe request = {MESSAGE(describe), .name = borrowed(name),
                                 WITH(kind, RAILGUN__KIND__KIND_EXCHANGE)};
    (void) snprintf(what, sizeof(what), "describe exchange '%.255s'", name);
    int result = ASK(ctl, &request, what, &answer);
    if (result != 0) {
        return result;
    }
    if (answer->exchange == NULL) {
        return ctl_fail(ctl, RG_ERR_PROTOCOL, "the answer is incomplete", "cannot %s", what);
    }
    struct output *out = output_new(ctl->format);
    put_info(out, answer->exchange);
    return report_end(&out);
}

int exchange_delete(struct ctl *ctl, int argc, char **argv)
{
    const char *confirm = NULL;
    const struct option_spec specs[] = {
        {"yes", 'y', OPTION_TEXT, &confirm, "NAME", "repeat the exchange's name to confirm"}};
    const struct command_help help = {"adminctl es delete NAME --yes NAME",
                                      "Delete an exchange and end its subscriptions."};
    struct options_result args;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    if (confirm == NULL || strcmp(confirm, args.arguments[0]) != 0) {
        return ctl_usage("es delete: repeat the name to confirm: --yes %s", args.arguments[0]);
    }
    int result = ask_delete(ctl, args.arguments[0], NULL);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "exchange", span_of(args.arguments[0]));
    output_text(out, "result", span_of("deleted"));
    return report_end(&out);
}
