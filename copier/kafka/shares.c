/* shares: reads the positions of share groups. librdkafka has no call for them, so it follows the
 * topic in which Kafka keeps them. If that is impossible, it must say why. */
#include "common/wire/batch.h"
#include "copier/kafka/groups.h"
#include "copier/kafka/share_state.h"

enum { PAGE_BYTES = 1 << 20 };

static const char NEEDS_RIGHT[] = "the login needs Read on the topic " SHARE_STATE_TOPIC;

/* `next->offset` and `end` are Kafka's offsets. */
static rd_kafka_resp_err_t follow(struct groups *self, rd_kafka_topic_partition_t *next,
                                  int64_t end)
{
    struct reader reader = {
        .source = self->source, .topic = next->topic, .partition = next->partition};
    while (next->offset < end) {
        LOCAL_BUF(ignored);
        LOCAL_PAGE(page, (uint64_t) next->offset + 1);
        if (fetch_page(&reader, PAGE_BYTES, &page, &ignored) != 0 || page.next == page.from) {
            return reader.error != 0 ? reader.error : RD_KAFKA_RESP_ERR__OUTDATED;
        }
        struct span rest = buf_span(&page.batch);
        for (struct batch_record record; batch_next(&rest, &record) == 1;) {
            if (!share_states_apply(self->share_states, record.key, record.payload)) {
                return RD_KAFKA_RESP_ERR__VALUE_DESERIALIZATION;
            }
        }
        next->offset = (int64_t) page.next - 1;
        groups_beat(self);
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static rd_kafka_resp_err_t follow_all(struct groups *self, int count)
{
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_new(count);
    for (int i = 0; i < count; i++) {
        if (topics_find(self->source, SHARE_STATE_TOPIC, i).leader >= 0) {
            rd_kafka_topic_partition_list_add(ends, SHARE_STATE_TOPIC, i)->offset =
                RD_KAFKA_OFFSET_END;
        }
        if (i == self->share_next->cnt) {
            rd_kafka_topic_partition_list_add(self->share_next, SHARE_STATE_TOPIC, i)->offset = 0;
        }
    }
    rd_kafka_resp_err_t error =
        rd_kafka_offsets_for_times(self->source->admin, ends, SOURCE_TIMEOUT_MS);
    for (int i = 0; error == 0 && i < ends->cnt; i++) {
        const rd_kafka_topic_partition_t *end = &ends->elems[i];
        error = end->offset < 0
                    ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE
                    : follow(self, &self->share_next->elems[end->partition], end->offset);
    }
    error = error == 0 && ends->cnt < count ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE : error;
    rd_kafka_topic_partition_list_destroy(ends);
    return error;
}

/* Kafka does not tell us the type. A streams group has ordinary positions. */
static bool may_be_share(const struct group *group)
{
    return group != NULL && group->is_modern && !group->is_consumer && !group->is_denied &&
           (group->is_share || group->positions->cnt == 0);
}

static void take_positions(const struct groups *self)
{
    HASH_EACH (const struct share_state, state, self->share_states) {
        LOCAL_BUF(topic);
        struct group *group = hash_get(self->all, state->group);
        if (!may_be_share(group)) {
            continue;
        }
        group->is_share = true;
        if (topics_name_by_id(self->source, state->topic_id, &topic)) {
            rd_kafka_topic_partition_list_add(group->positions, buf_text(&topic), state->partition)
                ->offset = state->start;
            group->has_holes |= state->done.total != 0;
        }
    }
}

void shares_read(struct groups *self)
{
    bool has_any = false;
    self->awaits_shares = false;
    HASH_EACH (struct group, group, self->all) {
        if (may_be_share(group)) {
            partitions_reset(&group->positions);
            group->is_share = group->has_holes = false;
            has_any = true;
        }
    }
    int count = topics_find(self->source, SHARE_STATE_TOPIC, 0).partitions;
    self->share_problem = self->source->lacks_ids ? "that needs librdkafka 2.3 or later"
                          : count == 0            ? NEEDS_RIGHT
                                                  : NULL;
    if (!has_any || self->share_problem != NULL) {
        return;
    }
    rd_kafka_resp_err_t error = follow_all(self, count);
    if (error == RD_KAFKA_RESP_ERR__VALUE_DESERIALIZATION) {
        self->share_problem = "this Kafka stores them in an unknown format";
        return; /* each later call ends at the same record */
    }
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED) {
        self->share_problem = NEEDS_RIGHT;
    } else if (error != 0) {
        self->share_problem = "a partition of " SHARE_STATE_TOPIC " is not available";
        self->awaits_shares = true;
        self->source->has_failed = true;
    }
    take_positions(self);
}
