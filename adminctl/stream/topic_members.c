/* topic_members: see the header. Changes nothing. */
#include "adminctl/stream/topic_members.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"

static void on_stream(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    struct topic_stream stream = {
        .partition = partition,
        .count = (uint32_t) min_u64(item->partitions, KAFKA_PARTITIONS_MAX),
        .created_us = item->created_us,
        .deleted_us = item->deleted_us != 0 ? item->deleted_us : TOPIC_STREAM_LIVES,
    };
    if (uuid_from_bytes(bytes_of(item->stream_id), &stream.id) == 0) {
        topic_streams_add(ud, stream);
    }
}

/* Returns false if none or several fit. *ret_first is NULL if only other partitions are left. */
static bool find_first(const struct topic_streams *all, struct topic_wish wish,
                       const struct topic_stream **ret_first)
{
    size_t count = 0;
    for (size_t i = 0; i < all->first_count; i++) {
        const struct topic_stream *first = &all->items[i];
        bool lives = first->deleted_us == TOPIC_STREAM_LIVES;
        if (wish.id != NULL ? uuid_equal(wish.id, &first->id) : lives && !wish.prefers_deleted) {
            *ret_first = first;
            return true;
        }
        *ret_first = lives ? *ret_first : first;
        count += !lives;
    }
    return wish.id == NULL && count <= 1;
}

/* Returns the number of partitions. */
static uint32_t collect(struct topic_members *self, const struct topic_streams *all,
                        const struct topic_stream *first, bool is_for_good)
{
    uint32_t count = first != NULL ? first->count : 0;
    bool spares_living = is_for_good && count == 0; /* only their names say that they belong */
    for (size_t i = 0; i < all->count; i++) {
        const struct topic_stream *stream = &all->items[i];
        if (topic_streams_owner(all, stream) != first ||
            (spares_living && stream->deleted_us == TOPIC_STREAM_LIVES)) {
            self->strangers += stream->deleted_us == TOPIC_STREAM_LIVES;
        } else if (stream->deleted_us > self->of[stream->partition].deleted_us) {
            self->of[stream->partition] = *stream;
            count = (uint32_t) max_u64(count, stream->partition + 1);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        bool lives = self->of[i].deleted_us == TOPIC_STREAM_LIVES;
        self->living += lives;
        self->deleted += !lives && !uuid_is_nil(&self->of[i].id);
    }
    return count;
}

int topic_members_find(struct topic_members *self, struct ctl *ctl, struct topic_wish wish,
                       struct partitions *chosen)
{
    struct topic_streams all = {0};
    const struct topic_stream *first = NULL;
    int result = partitions_walk(ctl, chosen->topic, PARTITIONS_LIVING, on_stream, &all);
    if (all.first_count != 0) {
        all.items[0].count = (uint32_t) max_u64(chosen->count, 1);
    }
    if (result == 0 && wish.with_deleted) {
        result = partitions_walk(ctl, chosen->topic, PARTITIONS_DELETED, on_stream, &all);
    }
    chosen->count = result == 0 && find_first(&all, wish, &first)
                        ? collect(self, &all, first, wish.is_for_good)
                        : all.first_count != 0;
    mem_free(all.items);
    return result;
}
