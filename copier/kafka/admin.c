/* admin: asks Kafka for settings and rights. A broker that lacks these requests has neither.
 * Must never drop or change a setting without a remark. */
#include <dlfcn.h>

#include "common/base/label.h"
#include "common/base/text.h"
#include "common/gateways/kafka_definitions.h"
#include "common/gateways/kafka_topic.h"
#include "copier/kafka/private.h"

enum {
    VALUE_SIZE_MAX = 2048, /* a longer one lists replicas that the source is moving */
    BATCH_MIB_MAX = 30,    /* of the gateway, unless its limits were changed */
};

/* The gateway obeys these, and those that begin with "message.timestamp.". */
static const char EFFECTIVE[] =
    "cleanup.policy compression.type delete.retention.ms max.compaction.lag.ms "
    "max.decompressed.message.bytes max.message.bytes min.compaction.lag.ms min.insync.replicas "
    "retention.bytes retention.ms segment.bytes segment.ms";

rd_kafka_event_t *admin_answer(rd_kafka_queue_t *queue)
{
    rd_kafka_event_t *answer = NULL;
    while (answer == NULL) {
        answer = rd_kafka_queue_poll(queue, SOURCE_TIMEOUT_MS);
    }
    rd_kafka_queue_destroy(queue);
    return answer;
}

rd_kafka_AdminOptions_t *admin_options(rd_kafka_t *client, int32_t broker)
{
    rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(client, RD_KAFKA_ADMIN_OP_ANY);
    (void) rd_kafka_AdminOptions_set_broker(options, broker, NULL, 0); /* refuses -1 */
    return options;
}

bool admin_find(void *ret_call, const char *name)
{
    void *call = dlsym(RTLD_DEFAULT, name);
    memcpy(ret_call, (const void *) &call, sizeof(call));
    return call != NULL;
}

/* --- settings --- */

struct entries {
    rd_kafka_event_t *answer; /* owns them */
    const rd_kafka_ConfigEntry_t **items;
    size_t count;
    rd_kafka_resp_err_t error;
};

static rd_kafka_queue_t *entries_ask(rd_kafka_t *client, rd_kafka_ResourceType_t type,
                                     const char *name, int32_t broker)
{
    rd_kafka_ConfigResource_t *resource = rd_kafka_ConfigResource_new(type, name);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    rd_kafka_AdminOptions_t *options = admin_options(client, broker);
    rd_kafka_DescribeConfigs(client, &resource, 1, options, queue);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_ConfigResource_destroy(resource);
    return queue;
}

static struct entries entries_take(rd_kafka_queue_t *queue)
{
    struct entries self = {.answer = admin_answer(queue)};
    self.error = rd_kafka_event_error(self.answer);
    if (self.error == 0) {
        size_t count = 0;
        const rd_kafka_ConfigResource_t **found =
            rd_kafka_DescribeConfigs_result_resources(self.answer, &count);
        self.error =
            count == 1 ? rd_kafka_ConfigResource_error(*found) : RD_KAFKA_RESP_ERR__BAD_MSG;
        self.items = self.error == 0 ? rd_kafka_ConfigResource_configs(*found, &self.count) : NULL;
    }
    return self;
}

/* Returns true if the setting is copied: it was set explicitly, or has another default here. */
static bool setting_judge(const rd_kafka_ConfigEntry_t *entry, struct buf *remarks)
{
    const char *name = rd_kafka_ConfigEntry_name(entry);
    const char *value = rd_kafka_ConfigEntry_value(entry);
    const struct definition *row = definition_find(TOPIC_DEFINITIONS, span_of(name));
    const char *ours = row != NULL ? row->fallback : NULL;
    bool is_default = rd_kafka_ConfigEntry_is_default(entry) == 1;
    uint64_t number = 0;
    LOCAL_BUF(why);
    if (value == NULL || (is_default && ours == NULL)) {
        return false;
    }
    if (ours != NULL && strcmp(value, ours) == 0) {
        return !is_default;
    }
    if (strlen(value) > VALUE_SIZE_MAX || strchr(value, '\n') != NULL) {
        remarks_add(remarks, REMARK(LEFT_BEHIND), "%s is not copied: its value is too long", name);
        return false;
    }
    if (row != NULL && !definition_apply(row, span_of(""), SETTING_SET, span_of(value), &why)) {
        remarks_add(remarks, REMARK(CHANGED), "%s=%s is not supported: %s", name, value,
                    buf_text(&why));
    } else if (strcmp(name, "max.message.bytes") == 0 && str_to_u64(span_of(value), &number) == 0 &&
               number > BATCH_MIB_MAX << 20) {
        remarks_add(remarks, REMARK(CHANGED),
                    "%s is %s, but Railgun's default limits refuse batches above %d MiB", name,
                    value, BATCH_MIB_MAX);
    } else if (!is_default && !text_is_among(span_of(name), EFFECTIVE) &&
               !span_begins_with(span_of(name), span_of("message.timestamp."))) {
        remarks_add(remarks, REMARK(CHANGED), "%s=%s has no effect here", name, value);
    }
    return true;
}

int admin_settings(const struct reader *reader, int32_t leader, struct buf *settings,
                   struct buf *remarks, struct buf *why)
{
    LOCAL_BUF(inherited);
    struct entries entries = entries_take(
        entries_ask(reader->source->admin, RD_KAFKA_RESOURCE_TOPIC, reader->topic, leader));
    for (size_t i = 0; i < entries.count; i++) {
        const rd_kafka_ConfigEntry_t *entry = entries.items[i];
        const char *name = rd_kafka_ConfigEntry_name(entry);
        if (!setting_judge(entry, remarks)) {
            continue;
        }
        label_append(settings, "", span_of(name), span_of(rd_kafka_ConfigEntry_value(entry)));
        if (rd_kafka_ConfigEntry_source(entry) > RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG) {
            buf_printf(&inherited, "%s,", name);
        }
    }
    /* Tools remove a topic's own settings if their files lack them. So note which are not. */
    if (inherited.size != 0) {
        label_append(settings, "", span_of(KAFKA_NOTE_INHERITED), buf_span(&inherited));
    }
    rd_kafka_event_destroy(entries.answer);
    if (entries.error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE) {
        remarks_add(remarks, REMARK(LEFT_BEHIND), "the source does not show the topic's settings");
        return 0;
    }
    return kafka_check(entries.error, "read the topic's settings", why);
}

rd_kafka_queue_t *admin_ask_group(rd_kafka_t *client, const char *group)
{
    return entries_ask(client, RD_KAFKA_RESOURCE_GROUP, group, -1);
}

void admin_group_settings(rd_kafka_queue_t *queue, const char *group, struct buf *remarks)
{
    LOCAL_BUF(given);
    struct entries entries = entries_take(queue);
    for (size_t i = 0; i < entries.count; i++) {
        const rd_kafka_ConfigEntry_t *entry = entries.items[i];
        const char *value = rd_kafka_ConfigEntry_value(entry);
        if (value != NULL && rd_kafka_ConfigEntry_is_default(entry) != 1) {
            buf_printf(&given, ",%s=%s", rd_kafka_ConfigEntry_name(entry), value);
        }
    }
    if (entries.error != 0) {
        remarks_add(remarks, REMARK(LEFT_BEHIND),
                    "group '%s' may have settings, which cannot be read and are not copied: %s",
                    group, rd_kafka_err2str(entries.error));
    } else if (given.size != 0) {
        remarks_add(remarks, REMARK(LEFT_BEHIND),
                    "the settings of group '%s' are not copied. Give them with kafka-configs: %s",
                    group, buf_text(&given) + 1);
    }
    rd_kafka_event_destroy(entries.answer);
}

/* --- rights --- */

enum right { RIGHT_UNKNOWN, RIGHT_DENIED, RIGHT_GIVEN };

/* May the login describe the cluster? Then Kafka lists all groups, also those that it denies. */
static enum right cluster_right(rd_kafka_t *client)
{
    rd_kafka_error_t *(*want_rights)(rd_kafka_AdminOptions_t *, int) = NULL;
    void (*describe)(rd_kafka_t *, const rd_kafka_AdminOptions_t *, rd_kafka_queue_t *) = NULL;
    const rd_kafka_AclOperation_t *(*rights_of)(const rd_kafka_event_t *, size_t *) = NULL;
    if (!admin_find((void *) &want_rights,
                    "rd_kafka_AdminOptions_set_include_authorized_operations") ||
        !admin_find((void *) &describe, "rd_kafka_DescribeCluster") ||
        !admin_find((void *) &rights_of, "rd_kafka_DescribeCluster_result_authorized_operations")) {
        return RIGHT_UNKNOWN;
    }
    char *cluster = rd_kafka_clusterid(client, 0);
    if (cluster == NULL) { /* librdkafka would crash */
        return RIGHT_UNKNOWN;
    }
    rd_kafka_mem_free(client, cluster);
    size_t count = 0;
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    rd_kafka_AdminOptions_t *options = admin_options(client, -1);
    rd_kafka_error_destroy(want_rights(options, true));
    describe(client, options, queue);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_event_t *answer = admin_answer(queue);
    const rd_kafka_AclOperation_t *rights =
        rd_kafka_event_error(answer) == 0 ? rights_of(answer, &count) : NULL;
    enum right right = rights != NULL ? RIGHT_DENIED : RIGHT_UNKNOWN;
    for (size_t i = 0; rights != NULL && i < count; i++) {
        right = rights[i] == RD_KAFKA_ACL_OPERATION_DESCRIBE ? RIGHT_GIVEN : right;
    }
    rd_kafka_event_destroy(answer);
    return right;
}

/* librdkafka shows a refusal as an empty list. */
static bool shows_acls(rd_kafka_t *client)
{
    size_t count = 0;
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    rd_kafka_AclBindingFilter_t *filter = rd_kafka_AclBindingFilter_new(
        RD_KAFKA_RESOURCE_ANY, NULL, RD_KAFKA_RESOURCE_PATTERN_ANY, NULL, NULL,
        RD_KAFKA_ACL_OPERATION_ANY, RD_KAFKA_ACL_PERMISSION_TYPE_ANY, NULL, 0);
    rd_kafka_DescribeAcls(client, filter, NULL, queue);
    rd_kafka_AclBinding_destroy(filter);
    rd_kafka_event_t *answer = admin_answer(queue);
    if (rd_kafka_event_error(answer) == 0) {
        (void) rd_kafka_DescribeAcls_result_acls(answer, &count); /* only their number matters */
    }
    rd_kafka_event_destroy(answer);
    return count != 0;
}

void admin_rights(rd_kafka_t *client, bool sees_any_group, bool *has_acls, struct buf *remarks)
{
    enum right right = cluster_right(client);
    *has_acls = *has_acls || !sees_any_group || right == RIGHT_DENIED || shows_acls(client);
    if (*has_acls) {
        remarks_add(remarks, REMARK(LEFT_BEHIND),
                    "Kafka's users, ACLs and quotas are not copied, nor are topics that it hides "
                    "from the mirror's login");
    }
    if (right != RIGHT_GIVEN && !sees_any_group) {
        remarks_add(remarks, REMARK(LEFT_BEHIND),
                    "groups may be missing: the login lacks the right to see all of them. In "
                    "Kafka, allow it Describe on the group '*' and on the cluster");
    } else if (right != RIGHT_GIVEN) {
        remarks_add(remarks, REMARK(LEFT_BEHIND),
                    "if an ACL denies a group to the login, that group is missing. It is named "
                    "only if the login has Describe on the cluster");
    }
}
