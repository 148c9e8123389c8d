/* quota: shows and sets the limits of namespaces. */

#include "common/base/name.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/request.h"

/* Connect, and get the quota of a namespace, or with NULL all. Returns 0 with *ret_answer, or an
 * exit code. */
static int quota_fetch(struct ctl *ctl, const char *namespace_, Railgun__AccessOk **ret_answer)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__QUOTAS),
                               .namespace_ = borrowed(namespace_)};
    int result = access_connect_root(ctl, NULL);
    return result != 0 ? result : access_fetch(ctl, &request, "list the quotas", ret_answer);
}

static int quota_ls(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    int result = quota_fetch(ctl, NULL, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < answer->n_quotas; i++) {
        const Railgun__Quota *quota = answer->quotas[i];
        const Railgun__Quota none = RAILGUN__QUOTA__INIT;
        const Railgun__Quota *used = i < answer->n_used ? answer->used[i] : &none;
        output_object(out, NULL);
        output_text(out, "namespace", span_of(quota->namespace_));
        report_number_if(out, "streams_used", used->has_streams, used->streams);
        report_number_if(out, "streams", quota->streams != 0, quota->streams);
        report_number_if(out, "groups_used", used->has_groups, used->groups);
        report_number_if(out, "groups", quota->groups != 0, quota->groups);
        report_bytes_if(out, "bytes_used", used->has_bytes, used->bytes);
        report_bytes_if(out, "bytes", quota->bytes != 0, quota->bytes);
        report_number_if(out, "connections_used", used->has_connections, used->connections);
        report_number_if(out, "connections", quota->connections != 0, quota->connections);
        report_bytes_if(out, "publish_rate", quota->publish_rate != 0, quota->publish_rate);
        output_end(out);
    }
    return report_end(&out);
}

/* Start with the limits that the namespace has. */
static int quota_read(struct ctl *ctl, const char *namespace_, Railgun__Quota *quota)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    int result = quota_fetch(ctl, namespace_, &answer);
    for (size_t i = 0; result == 0 && i < answer->n_quotas; i++) {
        if (strcmp(answer->quotas[i]->namespace_, namespace_) == 0) {
            quota->streams = answer->quotas[i]->streams;
            quota->groups = answer->quotas[i]->groups;
            quota->connections = answer->quotas[i]->connections;
            quota->publish_rate = answer->quotas[i]->publish_rate;
            quota->bytes = answer->quotas[i]->bytes;
        }
    }
    return result;
}

/* Has the namespace neither streams nor users? False if that cannot be found out. */
static bool is_unused(struct ctl *ctl, const char *namespace_)
{
    Railgun__List streams = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM), WITH(limit, 1)};
    LOCAL_MESSAGE(Railgun__AccessOk, known);
    LOCAL_MESSAGE(Railgun__ListOk, found);
    struct ctl other = *ctl; /* to list streams, a client must belong to their namespace */
    other.client = NULL;
    other.namespace_ = namespace_;
    other.is_quiet = true;
    Railgun__Access users = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS),
                             .namespace_ = borrowed(namespace_),
                             .after = borrowed("")}; /* one page is enough */
    bool is_empty = ASK(&other, &streams, NULL, &found) == 0 && found->n_items == 0 &&
                    ASK(ctl, &users, NULL, &known) == 0;
    for (size_t i = 0; is_empty && i < known->n_users; i++) {
        is_empty = strcmp(known->users[i]->namespace_, namespace_) != 0;
    }
    rg_close(&other.client);
    return is_empty;
}

static void take_limit(uint64_t given, protobuf_c_boolean *has, uint64_t *limit)
{
    *limit = given != UINT64_MAX ? given : *limit;
    *has = *limit != 0;
}

static uint64_t given_streams = UINT64_MAX;
static uint64_t given_groups = UINT64_MAX;
static uint64_t given_bytes = UINT64_MAX;
static uint64_t given_connections = UINT64_MAX;
static uint64_t given_publish_rate = UINT64_MAX;
static const struct option_spec quota_set_specs[] = {
    {"streams", 0, OPTION_NUMBER, &given_streams, "N", "streams; deleted ones give way"},
    {"groups", 0, OPTION_NUMBER, &given_groups, "N",
     "consumer groups; those of deleted streams give way"},
    {"bytes", 0, OPTION_SIZE, &given_bytes, "SIZE", "bytes that its streams store"},
    {"connections", 0, OPTION_NUMBER, &given_connections, "N", "connections of its users"},
    {"publish-rate", 0, OPTION_SIZE, &given_publish_rate, "SIZE",
     "bytes a second that its users publish; faster ones are slowed down"},
};

static int quota_set(struct ctl *ctl)
{
    Railgun__Quota quota = RAILGUN__QUOTA__INIT;
    const char *name = ctl->arguments[0];
    const char *problem = name_check(span_of(name));
    if (problem != NULL) {
        return ctl_usage("quota set: '%s': %s", name, problem);
    }
    if ((given_streams & given_groups & given_bytes & given_connections & given_publish_rate) ==
        UINT64_MAX) {
        return ctl_usage("quota set: give --streams, --groups, --bytes, --connections or "
                         "--publish-rate");
    }
    int result = quota_read(ctl, name, &quota);
    if (result != 0) {
        return result;
    }
    take_limit(given_streams, &quota.has_streams, &quota.streams);
    take_limit(given_groups, &quota.has_groups, &quota.groups);
    take_limit(given_connections, &quota.has_connections, &quota.connections);
    take_limit(given_publish_rate, &quota.has_publish_rate, &quota.publish_rate);
    take_limit(given_bytes, &quota.has_bytes, &quota.bytes);
    quota.namespace_ = borrowed(name);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__SET_QUOTA),
                               .quota = &quota};
    result = access_change(ctl, &request, STR_FORMAT(320, "set the quota of namespace '%s'", name));
    if (result != 0) {
        return result;
    }
    if (is_unused(ctl, name)) {
        ctl_note("the namespace '%s' has no streams and no users yet: is its name right?", name);
    }
    return report_result(ctl, "namespace", name, "changed");
}

const struct command quota_commands[] = {
    {.usage = "adminctl quota VERB ...", .summary = "limit what may be used in a namespace"},
    {.usage = "adminctl quota ls",
     .summary = "list the limits of namespaces",
     .help = "List the namespaces that have limits, and how much of them is used. Streams, groups "
             "and bytes are counted every 10 s; connections are those of the frontd that answers.",
     .run = quota_ls},
    {.usage = "adminctl quota set NAMESPACE [--streams N] [--groups N] [--bytes SIZE] "
              "[--connections N] [--publish-rate SIZE]",
     .summary = "limit what may be used in a namespace",
     .help = "Limit what may be used in a namespace. 0 removes a limit; the others stay as they "
             "are. What exists already stays, even if it is more.",
     OPTIONS(quota_set_specs),
     .run = quota_set},
    {0},
};
