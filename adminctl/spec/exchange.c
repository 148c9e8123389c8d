/* exchange: es ensure, ls, info and delete: the exchanges of ephemeral messages. */
#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/exchange_show.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/ensure.h"

enum { RATES_MS = 2000 };

static uint64_t given_version = UINT64_MAX; /* not given */
static unsigned given_mode = RAILGUN__ENSURE__MODE__MODE_UPDATE;
static const struct option_spec exchange_ensure_specs[] = {
    ENSURE_VERSION_OPTION(&given_version),
    ENSURE_MODE_OPTION(&given_mode),
};

static const struct configure_field fields[] = {SPEC_EXCHANGE_OPTIONS};
static const char *given_texts[OPTIONS_COUNT(fields)];
static uint64_t given_numbers[OPTIONS_COUNT(fields)]; /* UINT64_MAX: not given */

/* Unlike those of streams, the numbers are checked by the parser of options. */
static size_t field_options(struct option_spec *specs)
{
    for (size_t i = 0; i < OPTIONS_COUNT(fields); i++) {
        specs[i] = (struct option_spec){fields[i].option,     0,
                                        OPTION_TEXT,          &given_texts[i],
                                        fields[i].value_name, fields[i].help};
        given_numbers[i] = UINT64_MAX;
        if (strcmp(fields[i].value_name, "N") == 0) {
            specs[i].type = OPTION_NUMBER;
            specs[i].target = &given_numbers[i];
        }
    }
    return OPTIONS_COUNT(fields);
}

/* A number that is too large for its field becomes the largest one, which the server refuses. */
static int put_field(ProtobufCMessage *spec, size_t i, struct buf *problem)
{
    const char *value = given_texts[i];
    LOCAL_BUF(number);
    if (given_numbers[i] != UINT64_MAX) {
        bool is_small =
            field_named(spec->descriptor, span_of(fields[i].path))->type == PROTOBUF_C_TYPE_UINT32;
        buf_printf(&number, "%" PRIu64,
                   is_small ? min_u64(given_numbers[i], UINT32_MAX) : given_numbers[i]);
        value = buf_text(&number);
    }
    return value != NULL ? setting_put(spec, fields[i].path, value, problem) : 0;
}

static int exchange_ensure(struct ctl *ctl)
{
    LOCAL_BUF(problem);
    LOCAL_MESSAGE(ProtobufCMessage, spec);
    spec = setting_new(&railgun__exchange_spec__descriptor);
    for (size_t i = 0; i < OPTIONS_COUNT(fields); i++) {
        if (put_field(spec, i, &problem) != 0) {
            return ctl_usage("%s", buf_text(&problem));
        }
    }
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                               .name = borrowed(ctl->arguments[0]),
                               .has_version = given_version != UINT64_MAX,
                               .version = given_version,
                               WITH(mode, (Railgun__Ensure__Mode) given_mode),
                               .exchange = (Railgun__ExchangeSpec *) spec};
    const struct ensure_object object = {"exchange", NULL, ctl->arguments[0], 0};
    return ensure_ask(ctl, &object, &request);
}

static bool is_for_person;

static void put_exchange(struct output *out, const Railgun__ListItem *item)
{
    const char *name = is_for_person ? foreign_stream_name(item) : or_empty(item->name);
    const struct amqp_shown shown = amqp_shown_of(item->name, item->spec);
    const char *description = or_empty(item->description);
    output_text(out, "name", span_of(name));
    report_columns(out, &item->base, "version created=created_us:time_if_set");
    output_text_as(out, "description", span_of(description),
                   name[0] == 0 ? "(the default exchange, without a name)" : description);
    if (is_for_person) {
        output_text(out, "type", amqp_show_type(&shown));
    }
    amqp_show_item(out, item);
}

static const char *given_prefix;
static const struct option_spec exchange_ls_specs[] = {
    {"prefix", 0, OPTION_TEXT, &given_prefix, "TEXT", "only names that begin with TEXT"}};

static int exchange_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_EXCHANGE,
                             .prefix = borrowed(given_prefix), WITH(details, true)};
    is_for_person = ctl_is_for_person(ctl);
    listing_set_form(ctl, "name type:? version created description");
    return ask_list(ctl, &request, "list exchanges", put_exchange);
}

struct destinations {
    struct output *out;
    const Railgun__ExchangeInfo *source;
    bool are_exchanges;
};

static int put_destination(void *ud, const Railgun__ListItem *item)
{
    const struct destinations *self = ud;
    (void) exchange_show_destination(self->out, self->source, item, self->are_exchanges); /* all */
    return 0;
}

static int put_destinations(struct ctl *ctl, struct output *out, const Railgun__ExchangeInfo *info)
{
    LOCAL_BUF(source);
    struct destinations self = {out, info, false};
    const Railgun__List streams = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                   WITH(routes, true),
                                   .bound_to = borrowed(exchange_show_bound_to(info, &source))};
    const Railgun__List exchanges = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                                     WITH(details, true)};
    output_list(out, "destinations");
    int result = namespaces_walk(ctl, &streams, ctl->what, put_destination, &self);
    self.are_exchanges = true;
    if (result == 0) {
        result = namespaces_walk(ctl, &exchanges, ctl->what, put_destination, &self);
    }
    output_end(out);
    return result;
}

static int ask_about_exchange(struct ctl *ctl, Railgun__DescribeOk **ret_answer)
{
    const char *name = or_empty(ctl->arguments[0]);
    Railgun__Describe request = {MESSAGE(describe), .name = borrowed(name),
                                 WITH(kind, RAILGUN__KIND__KIND_EXCHANGE), WITH(implied, true)};
    int result = ASK(ctl, &request, ctl->what, ret_answer);
    if (result == 0 && (*ret_answer)->exchange == NULL) {
        return ctl_fail(ctl, RG_ERR_PROTOCOL, "the answer is incomplete", "cannot %s", ctl->what);
    }
    return result;
}

/* Add how fast the counters have risen. Sums over different frontds cannot be compared. */
static void put_rates(struct output *out, const Railgun__ExchangeInfo *before,
                      const Railgun__ExchangeInfo *after, uint64_t ms)
{
    static const char *const counters[] = {"published", "delivered",      "unmatched",
                                           "dropped",   "amqp_published", "amqp_unroutable"};
    output_object(out, "per_second");
    for (size_t i = 0; i < OPTIONS_COUNT(counters); i++) {
        uint64_t old = field_number(&before->base, span_of(counters[i]));
        uint64_t now = field_number(&after->base, span_of(counters[i]));
        if (before->frontds == after->frontds && now >= old) {
            output_real(out, counters[i], (double) (now - old) * 1000 / (double) ms, 1);
        } else {
            output_unknown(out, counters[i]);
        }
    }
    output_end(out);
}

/* The counters of topics do not include AMQP's messages, so their zeros would mislead. */
static const char AMQP_FORM[] =
    "name description:? type flags arguments:? policy:? amqp_published:n amqp_unroutable:n "
    "last_unroutable:t? last_unroutable_key:? subscriptions:n? live_topics:n? published:n? "
    "delivered:n? unmatched:n? dropped:n? refused:n? queued:n? requests:n? groups:? bindings "
    "destinations per_second";
static const char NATIVE_FORM[] =
    "name:? description:? subscriptions:n live_topics:n published:n delivered:n unmatched:n "
    "dropped:n refused:n? queued:n? requests:n? amqp_published:n? amqp_unroutable:n? "
    "last_unroutable:t? last_unroutable_key:? groups:? bindings per_second";

static bool given_rates;
static const struct option_spec exchange_info_specs[] = {
    {"rates", 0, OPTION_FLAG, &given_rates, NULL, "wait two seconds, and add messages per second"}};

static int exchange_info(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, before);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = given_rates ? ask_about_exchange(ctl, &before) : 0;
    uint64_t began_ms = ctl_now_ms();
    if (result == 0) {
        (void) poll(NULL, 0, given_rates ? RATES_MS : 0); /* the time is measured */
        result = ask_about_exchange(ctl, &answer);
    }
    if (result != 0) {
        return result;
    }
    uint64_t passed_ms = max_u64(ctl_now_ms() - began_ms, 1);
    struct output *out = report_object(ctl);
    bool is_of_amqp = exchange_show(out, answer->exchange, listing_is_short(ctl));
    if (is_of_amqp) {
        result = put_destinations(ctl, out, answer->exchange);
    }
    if (before != NULL) {
        put_rates(out, before->exchange, answer->exchange, passed_ms);
    }
    if (result != 0) {
        output_discard(&out);
        return result;
    }
    listing_set_form(ctl, is_of_amqp ? AMQP_FORM : NATIVE_FORM);
    result = report_end(&out);
    uint32_t silent = answer->exchange->silent_nodes;
    if (silent == 0) {
        return result;
    }
    return ctl_refuse(ERR_TIMEOUT,
                      "the counts of %" PRIu32 " %s are missing, so the sums may be too low: see "
                      "`adminctl cluster status`",
                      silent, silent == 1 ? "node" : "nodes");
}

static int exchange_delete(struct ctl *ctl)
{
    int result = ask_delete(ctl, ctl->arguments[0], NULL);
    return result != 0 ? result : report_result(ctl, "exchange", ctl->arguments[0], "deleted");
}

const struct command exchange_commands[] = {
    {.usage = "adminctl es ls [--prefix TEXT]",
     .summary = "list exchanges",
     .help =
         "List the exchanges of the namespace. The default exchange comes first, without a name.",
     OPTIONS(exchange_ls_specs),
     .more_options = listing_namespaces_option,
     .run = exchange_ls},
    {.usage = "adminctl es info [NAME] [--rates]",
     .summary = "show subscriptions and counters of an exchange",
     .help =
         "Show subscriptions, groups and counters of an exchange, summed over all frontds. "
         "Without a NAME: those of the default exchange.\nMessages of AMQP's clients count only "
         "in amqp_published and amqp_unroutable. A frontd loses its counts when it restarts.",
     OPTIONS(exchange_info_specs),
     .what = "describe exchange '$1'",
     .more_options = listing_all_option,
     .run = exchange_info},
    {.usage = "adminctl es ensure NAME [options]",
     .summary = "create an exchange, or check its configuration",
     .help = "Create an exchange, or check its configuration. Each exchange has its own topics and "
             "limits.",
     OPTIONS(exchange_ensure_specs),
     .more_options = field_options,
     .run = exchange_ensure},
    {.usage = "adminctl es delete NAME --yes NAME",
     .summary = "delete an exchange",
     .help = "Delete an exchange and end its subscriptions.",
     .confirm = "repeat the exchange's name to confirm",
     .run = exchange_delete},
    {0},
};
