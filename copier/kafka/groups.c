/* groups: asks Kafka for its groups, their positions and their members. Each group takes a request.
 * So those that use no wanted topic take turns, except in a full scan. Must never forget a position
 * because a list lacks its group: lists omit the groups whose coordinator is down. */
#include "copier/kafka/groups.h"

#include <stdlib.h>

#include "common/base/mem.h"

enum {
    GROUPS_AT_ONCE = 100,
    OFFSETS_PARTITIONS = 50, /* Kafka's default */
    WIDE_US = 60000000,
    TURN_BYTES = 20000, /* of traffic in a scan, for groups that are not relevant */
    GROUP_BYTES = 1000,
    POSITION_BYTES = 30,
    MEMBERS_SHOWN = 3,
};

static struct group *group_get(struct groups *self, const char *name)
{
    struct group *group = hash_get(self->all, span_of(name));
    if (group == NULL) {
        group = MEM_NEW(struct group);
        group->name = mem_strdup(name);
        group->positions = rd_kafka_topic_partition_list_new(0);
        group->assigned = rd_kafka_topic_partition_list_new(0);
        (void) hash_put(self->all, span_of(group->name), group);
    }
    return group;
}

static void group_forget(struct groups *self, struct group *group)
{
    (void) hash_remove(self->all, span_of(group->name));
    rd_kafka_topic_partition_list_destroy(group->positions);
    rd_kafka_topic_partition_list_destroy(group->assigned);
    buf_release(&group->members);
    buf_release(&group->protocol);
    buf_release(&group->settings);
    mem_free(group->name);
    mem_free(group);
}

struct group **groups_sorted(const struct groups *self, int (*order)(const void *, const void *))
{
    struct group **sorted = MEM_NEW_ARRAY(hash_count(self->all) + 1, struct group *);
    size_t count = 0;
    HASH_EACH (struct group, group, self->all) {
        sorted[count++] = group;
    }
    qsort((void *) sorted, count, sizeof(void *), order);
    return sorted;
}

/* A client forgets neither a former coordinator nor a broker that has left. So it is replaced. */
static rd_kafka_resp_err_t client_renew(struct groups *self)
{
    const rd_kafka_metadata_t *known = NULL;
    LOCAL_BUF(brokers);
    LOCAL_BUF(ignored);
    lock_take(&self->source->lock);
    bool is_good = self->error == 0 && self->brokers_sum == self->source->brokers_sum;
    self->brokers_sum = self->source->brokers_sum;
    buf_append(&brokers, buf_span(&self->source->brokers));
    lock_give(&self->source->lock);
    if (self->client != NULL && is_good) {
        (void) rd_kafka_poll(self->client, 0); /* or its events would pile up */
        return RD_KAFKA_RESP_ERR_NO_ERROR;
    }
    if (self->client != NULL) {
        rd_kafka_destroy_flags(self->client, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
        self->client = NULL;
    }
    /* It never joins. Without a group, librdkafka 2.0 crashes when a coordinator has moved. */
    if (rd_kafka_conf_set(self->conf, "bootstrap.servers", buf_text(&brokers), NULL, 0) != 0 ||
        !login_client(self->conf, "group.id=railgun-copier", &self->client, &ignored) ||
        rd_kafka_metadata(self->client, false, NULL, &known, SOURCE_TIMEOUT_MS) != 0) {
        return RD_KAFKA_RESP_ERR__TRANSPORT;
    }
    rd_kafka_metadata_destroy(known); /* the client now knows whom to ask */
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* --- lists --- */

static rd_kafka_resp_err_t list_consumers(struct groups *self)
{
    size_t count = 0;
    rd_kafka_queue_t *queue = rd_kafka_queue_new(self->client);
    rd_kafka_ListConsumerGroups(self->client, NULL, queue);
    rd_kafka_event_t *answer = admin_answer(queue);
    rd_kafka_resp_err_t error = rd_kafka_event_error(answer);
    if (error == 0) {
        const rd_kafka_error_t **errors = rd_kafka_ListConsumerGroups_result_errors(answer, &count);
        error = count != 0 ? rd_kafka_error_code(*errors) : error;
    }
    const rd_kafka_ConsumerGroupListing_t **found =
        error == 0 ? rd_kafka_ListConsumerGroups_result_valid(answer, &count) : NULL;
    HASH_EACH (struct group, group, self->all) {
        group->is_listed &= !group->is_consumer;
        group->is_consumer = group->is_active = false;
    }
    for (size_t i = 0; found != NULL && i < count; i++) {
        rd_kafka_consumer_group_state_t state = rd_kafka_ConsumerGroupListing_state(found[i]);
        struct group *group = group_get(self, rd_kafka_ConsumerGroupListing_group_id(found[i]));
        group->is_consumer = true;
        group->is_empty = state == RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY ||
                          state == RD_KAFKA_CONSUMER_GROUP_STATE_DEAD;
        group->is_active = !group->is_empty && state != RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN;
    }
    rd_kafka_event_destroy(answer);
    return error;
}

/* Only this old call shows groups of all types. It also fetches all members, so it is costly. */
static rd_kafka_resp_err_t list_all(struct groups *self)
{
    const struct rd_kafka_group_list *list = NULL;
    rd_kafka_resp_err_t error =
        rd_kafka_list_groups(self->client, NULL, &list, 2 * SOURCE_TIMEOUT_MS);
    HASH_EACH (struct group, group, self->all) {
        group->is_listed &= error != 0;
    }
    for (int i = 0; list != NULL && i < list->group_cnt; i++) {
        const struct rd_kafka_group_info *found = &list->groups[i];
        struct group *group = group_get(self, found->group);
        group->is_listed = true;
        group->is_modern = strcmp(found->state, "Dead") == 0; /* to the old request */
        buf_set(&group->protocol, span_of(found->protocol_type));
    }
    if (list != NULL) {
        rd_kafka_group_list_destroy(list);
    }
    return error;
}

/* --- positions and members --- */

static rd_kafka_queue_t *positions_ask(const struct groups *self, const char *name)
{
    rd_kafka_queue_t *queue = rd_kafka_queue_new(self->client);
    rd_kafka_ListConsumerGroupOffsets_t *request =
        rd_kafka_ListConsumerGroupOffsets_new(name, NULL);
    rd_kafka_ListConsumerGroupOffsets(self->client, &request, 1, NULL, queue);
    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    return queue;
}

/* A group that is denied keeps the positions that it had. */
static rd_kafka_resp_err_t positions_take(struct group *group, rd_kafka_queue_t *queue)
{
    rd_kafka_event_t *answer = admin_answer(queue);
    rd_kafka_resp_err_t error = rd_kafka_event_error(answer);
    const rd_kafka_topic_partition_list_t *list = NULL;
    if (error == 0) {
        size_t count = 0;
        const rd_kafka_group_result_t *result =
            *rd_kafka_ListConsumerGroupOffsets_result_groups(answer, &count);
        list = rd_kafka_group_result_partitions(result);
        error = rd_kafka_error_code(rd_kafka_group_result_error(result));
    }
    for (int i = 0; error == 0 && list != NULL && i < list->cnt; i++) {
        error = list->elems[i].err;
    }
    error = error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
    if (error == 0) {
        rd_kafka_topic_partition_list_destroy(group->positions);
        group->positions = list != NULL ? rd_kafka_topic_partition_list_copy(list)
                                        : rd_kafka_topic_partition_list_new(0);
        group->is_share = false;
    }
    rd_kafka_event_destroy(answer);
    group->is_denied = error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED;
    return group->is_denied ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

/* Returns NULL if there is nothing to ask. */
static rd_kafka_queue_t *members_ask(const struct groups *self, const struct group *group)
{
    const char *name = group->name;
    if (!group->is_consumer || group->is_empty) {
        return NULL;
    }
    rd_kafka_queue_t *queue = rd_kafka_queue_new(self->client);
    rd_kafka_DescribeConsumerGroups(self->client, &name, 1, NULL, queue);
    return queue;
}

static void member_take(struct group *group, size_t index,
                        const rd_kafka_MemberDescription_t *member)
{
    const rd_kafka_topic_partition_list_t *list =
        rd_kafka_MemberAssignment_partitions(rd_kafka_MemberDescription_assignment(member));
    const char *host = rd_kafka_MemberDescription_host(member);
    for (int i = 0; list != NULL && i < list->cnt; i++) {
        (void) rd_kafka_topic_partition_list_add(group->assigned, list->elems[i].topic,
                                                 list->elems[i].partition);
    }
    if (index < MEMBERS_SHOWN) {
        buf_printf(&group->members, "%s '%s' at %s", index == 0 ? ":" : ",",
                   rd_kafka_MemberDescription_client_id(member), host + (*host == '/'));
    } else if (index == MEMBERS_SHOWN) {
        buf_append_text(&group->members, ", and more");
    }
}

/* If this fails, the list still says whether there are members. */
static void members_take(struct group *group, rd_kafka_queue_t *queue)
{
    size_t count = 0;
    partitions_reset(&group->assigned);
    buf_reset(&group->members);
    if (queue == NULL) {
        return;
    }
    rd_kafka_event_t *answer = admin_answer(queue);
    if (rd_kafka_event_error(answer) == 0) {
        const rd_kafka_ConsumerGroupDescription_t **found =
            rd_kafka_DescribeConsumerGroups_result_groups(answer, &count);
        count = count != 0 ? rd_kafka_ConsumerGroupDescription_member_count(*found) : 0;
        for (size_t i = 0; i < count; i++) {
            member_take(group, i, rd_kafka_ConsumerGroupDescription_member(*found, i));
        }
    }
    rd_kafka_event_destroy(answer);
}

static rd_kafka_resp_err_t ask_some(const struct groups *self, struct group **groups, size_t count)
{
    rd_kafka_queue_t *positions[GROUPS_AT_ONCE];
    rd_kafka_queue_t *members[GROUPS_AT_ONCE];
    rd_kafka_resp_err_t first_error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (size_t i = 0; i < count; i++) {
        positions[i] = positions_ask(self, groups[i]->name);
        members[i] = members_ask(self, groups[i]);
    }
    for (size_t i = 0; i < count; i++) {
        rd_kafka_resp_err_t error = positions_take(groups[i], positions[i]);
        members_take(groups[i], members[i]);
        groups[i]->asked_us = self->scan_us;
        first_error = first_error != 0 ? first_error : error;
    }
    groups_beat(self);
    return first_error;
}

static uint64_t turn_of(const void *item)
{
    const struct group *group = *(const struct group *const *) item;
    return group->is_relevant ? 0 : group->asked_us + 1;
}

static int by_turn(const void *a, const void *b)
{
    return (turn_of(a) > turn_of(b)) - (turn_of(a) < turn_of(b));
}

static rd_kafka_resp_err_t ask_due(const struct groups *self, bool is_full)
{
    enum { TURN_AT_ONCE = 4 };
    struct group **sorted = groups_sorted(self, by_turn);
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    size_t bytes = 0;
    for (struct group **next = sorted; error == 0 && *next != NULL && bytes < TURN_BYTES;) {
        size_t count = 0;
        while (count < GROUPS_AT_ONCE && next[count] != NULL &&
               (count < TURN_AT_ONCE || is_full || next[count]->is_relevant)) {
            count++;
        }
        error = ask_some(self, next, count);
        for (; count != 0; count--, next++) {
            if (!is_full && !(*next)->is_relevant) {
                bytes += GROUP_BYTES + (size_t) (*next)->positions->cnt * POSITION_BYTES;
            }
        }
    }
    mem_free((void *) sorted);
    return error;
}

/* Are the lists complete? Ask for a made-up group in each partition of __consumer_offsets: their
 * names have consecutive hashes. The login may lack the right to describe that topic. */
static rd_kafka_resp_err_t probe(struct groups *self)
{
    struct group *probes[OFFSETS_PARTITIONS];
    for (int i = 0; i < OFFSETS_PARTITIONS; i++) {
        LOCAL_BUF(name);
        buf_printf(&name, "railgun-copier-%c", 'A' + i);
        probes[i] = group_get(self, buf_text(&name));
    }
    rd_kafka_resp_err_t error = ask_some(self, probes, OFFSETS_PARTITIONS);
    if (error == 0) {
        buf_reset(&self->rights);
        admin_rights(self->client, !probes[0]->is_denied, &self->has_acls, &self->rights);
    }
    return error;
}

static void ask_settings(const struct groups *self)
{
    struct group *asked[GROUPS_AT_ONCE];
    rd_kafka_queue_t *queues[GROUPS_AT_ONCE];
    for (size_t cursor = 0, count = GROUPS_AT_ONCE; count == GROUPS_AT_ONCE;) {
        struct group *group = NULL;
        for (count = 0;
             count < GROUPS_AT_ONCE && (group = hash_next(self->all, &cursor)) != NULL;) {
            buf_reset(&group->settings);
            if (group->is_modern && group->is_relevant && group->is_listed &&
                *group->name != '\0') {
                asked[count] = group;
                queues[count++] = admin_ask_group(self->client, group->name);
            }
        }
        for (size_t i = 0; i < count; i++) {
            admin_group_settings(queues[i], asked[i]->name, &asked[i]->settings);
        }
        groups_beat(self);
    }
}

/* --- a scan --- */

static bool has_wanted(const struct groups *self, const rd_kafka_topic_partition_list_t *list)
{
    for (int i = 0; i < list->cnt; i++) {
        if (topics_find(self->source, list->elems[i].topic, 0).partitions != 0) {
            return true;
        }
    }
    return false;
}

/* List the consumer groups, and ask for the positions that are due. A wide scan also looks for the
 * groups that this list leaves out. */
static rd_kafka_resp_err_t ask_source(struct groups *self, bool is_wide, bool is_full)
{
    rd_kafka_resp_err_t error = client_renew(self);
    if (error != 0) {
        return error;
    }
    error = list_consumers(self);
    if (error != 0) {
        return error;
    }
    error = is_wide ? list_all(self) : RD_KAFKA_RESP_ERR_NO_ERROR;
    if (error != 0) {
        return error;
    }
    error = ask_due(self, is_full);
    return error != 0 || !is_wide ? error : probe(self);
}

rd_kafka_resp_err_t groups_scan(struct groups *self, bool is_full)
{
    bool is_wide = is_full || self->scan_us >= self->wide_us + WIDE_US;
    rd_kafka_resp_err_t error = ask_source(self, is_wide, is_full);
    if (error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE) {
        buf_reset(&self->rights);
        remarks_add(&self->rights, REMARK(LEFT_BEHIND), "the source does not show its groups");
        error = RD_KAFKA_RESP_ERR_NO_ERROR;
    }
    if (error != 0) {
        return error;
    }
    shares_read(self);
    HASH_EACH (struct group, group, self->all) {
        group->is_relevant =
            has_wanted(self, group->positions) || has_wanted(self, group->assigned);
        if (!group->is_consumer && !group->is_listed && group->positions->cnt == 0) {
            group_forget(self, group);
        }
    }
    if (is_full) {
        ask_settings(self);
    }
    self->wide_us = is_wide ? self->scan_us : self->wide_us;
    self->full_us = is_full ? self->scan_us : self->full_us;
    return error;
}
