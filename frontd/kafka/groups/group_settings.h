/* group_settings: the settings of Kafka's groups (common/gateways/kafka_share.h). `stored` are
 * lines as a GroupSpec has them, and `settings` are lines of the form name=value. */
#ifndef FRONTD_KAFKA_GROUPS_GROUP_SETTINGS_H
#define FRONTD_KAFKA_GROUPS_GROUP_SETTINGS_H

#include "common/gateways/kafka_share.h"

#include "frontd/kafka/core/call.h"
#include "common/gateways/kafka_definitions.h"

#define CONSUMER_HEARTBEAT_MS "consumer.heartbeat.interval.ms"
#define CONSUMER_SESSION_MS   "consumer.session.timeout.ms"
#define SHARE_HAD_DEAD        "had_dead_topic" /* no setting: a note that the next one was given */
#define SHARE_DEAD_TOPIC      "errors.deadletterqueue.topic.name"
#define SHARE_DELIVERIES      "share.delivery.count.limit"
#define SHARE_HEARTBEAT_MS    "share.heartbeat.interval.ms"
#define SHARE_LOCK_MS         "share.record.lock.duration.ms"
#define SHARE_LOCKS           "share.partition.max.record.locks"
#define SHARE_RENEWS          "share.renew.acknowledge.enable"
#define SHARE_RESET           "share.auto.offset.reset"
#define SHARE_SESSION_MS      "share.session.timeout.ms"

enum { RESOURCE_GROUP = 32 };

extern const struct definition GROUP_DEFINITIONS[];

/* --- using them --- */

/* The stored lines; valid in this turn. Empty only if the group never had settings. */
struct span group_settings_of(const struct kafka_call *call, struct span native);
/* Empty if it is not set. */
struct span group_setting_given(struct span stored, const char *name);
/* These two fall back on the default. */
struct span group_setting(struct span stored, const char *name);
uint64_t group_setting_number(struct span stored, const char *name);
/* For a setting whose default the node decides. */
int64_t group_setting_or(struct kafka_call *call, struct span group, const char *name,
                         int64_t fallback);
/* Read a value such as "by_duration:PT1H". */
bool group_setting_age(struct span text, uint64_t *ret_ms);
/* Append the fields of a GroupSpec that keep the group's name and these lines. */
void group_settings_put(struct span name, struct span stored, struct buf *spec);

/* --- requests about them --- */

bool group_settings_may_change(struct kafka_call *call, struct span native);
/* Returns an error unless the user may see, or change, the group's settings. */
int group_settings_check(struct kafka_call *call, struct span name, bool changes);
/* Append them to `settings`. Returns their version; 0: there are none. */
uint64_t group_settings_read(struct kafka_call *call, struct span name, struct buf *settings);
/* Returns NULL if this user may give them, else the reason. */
const char *group_settings_problem(struct kafka_call *call, struct span name, struct span settings);
/* Replace those of this version. `answer` gets the outcome of the Ensure. */
void group_settings_store(struct kafka_call *call, struct span name, struct span settings,
                          uint64_t version, kafka_answer_fn *answer, void *ud);
/* Let a share group exist without partitions, or end that. A failure sets *error later. */
void group_settings_mark_share(struct kafka_call *call, struct span name, bool is_share,
                               int *error);
/* Write the items of ListConfigResources, and return their number. */
size_t group_settings_list(struct kafka_call *call);

#endif
