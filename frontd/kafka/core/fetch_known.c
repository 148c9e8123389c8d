/* fetch_known: what a connection remembers about a partition, so that it needs fewer Reads and
 * notices a restore. */
#include "frontd/kafka/core/fetch.h"

#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/core/rewinds.h"
#include "frontd/session/auth.h"

void kafka_fetched_free(struct kafka_client *client)
{
    HASH64_EACH (struct fetched, known, client->fetched) {
        fetch_ahead_drop(known);
    }
    hash64_destroy_all(&client->fetched);
}

/* --- restored streams --- */

/* Drop the deleted streams once they are most of the table. Not sooner: they may be restored. */
static void forget_deleted(struct hash64 **table, const struct catalog *catalog, bool is_by_name)
{
    enum { DELETED_MIN = 4096 };
    if (*table == NULL || hash64_count(*table) <= 2 * catalog_stream_count(catalog) + DELETED_MIN) {
        return;
    }
    struct hash64 *kept = hash64_new();
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, catalog) {
        uint64_t key = is_by_name ? hash_bytes(stream->name, 0) : stream->log_group;
        void *value = hash64_get(*table, key);
        if (value != NULL) {
            (void) hash64_put(kept, key, value); /* the values own nothing */
        }
    }
    hash64_destroy(table);
    *table = kept;
}

/* Is the consumer beyond the end of a restored stream? Then list_offsets.c has to know. */
static void note_beyond(struct kafka_call *call, struct kafka_partition *partition,
                        const struct gateway_answer *answer)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    if (stream != NULL && kafka_continued_at(stream) >= 0 && partition->offset >= 0 &&
        (uint64_t) partition->offset >= error_view(answer->body).next_offset) {
        (void) hash64_put(open_call_of(call)->client->beyond, stream->log_group, call->kafka);
    }
}

/* Is the offset one that this connection has seen before a restore, and that is now used again?
 * The client is told only once. Even one that sends epochs may never ask where its own has ended.
 * The connection has the last epoch and end of each stream, as the halves of one number. */
static bool is_reused(struct kafka_call *call, const struct kafka_partition *partition,
                      const struct catalog_stream *stream)
{
    struct kafka_client *client = open_call_of(call)->client;
    uint64_t seen = (uintptr_t) hash64_get(client->seen, partition->known->seen_key);
    if ((int32_t) (seen - (uint64_t) partition->offset) < 0 ||
        partition->offset <= kafka_epoch_end(stream, (int64_t) (seen >> 32)) ||
        kafka_continued_at(stream) < 0) {
        return false;
    }
    (void) hash64_remove(client->seen, partition->known->seen_key);
    (void) hash64_put(client->beyond, stream->log_group, call->kafka);
    return true;
}

/* --- waiting --- */

void fetch_wake(struct end_waiter *waiter, bool has_moved)
{
    struct kafka_call *call = waiter->ud;
    struct fetch *self = call->state;
    struct loop *loop = call->frontd->loop;
    uint64_t pause_ms = self->counted_bytes != 0 ? COUNT_MS : 0;
    list_push_back(&self->woken, &waiter->link);
    self->wake_ms = min_u64(self->wake_ms, loop_now_ms(loop) + (has_moved ? pause_ms : RETRY_MS));
    if (self->sm.state == FETCH_AWAITS_RECORDS) {
        wheel_add(loop_wheel(loop), &self->claim.timer, self->wake_ms);
    }
}

bool fetch_is_at_end(const struct kafka_partition *partition)
{
    const struct fetched *known = partition->known;
    int64_t offset = partition->removed_end != 0 ? partition->removed_end : partition->offset;
    return known->end_offset >= 0 && known->end_offset <= offset && offset <= known->true_end;
}

static struct end_offsets offsets_of(const struct fetched *known)
{
    return (struct end_offsets){(uint64_t) known->first_offset + 1,
                                (uint64_t) known->stable_offset + 1,
                                (uint64_t) known->true_end + 1};
}

bool fetch_waits_at_end(const struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetched *known = partition->known;
    return fetch_is_at_end(partition) &&
           ends_wait(call->frontd, known->log_group, offsets_of(known), &partition->waiter);
}

bool fetch_needs_no_read(struct kafka_call *call, struct kafka_partition *partition)
{
    struct fetch *self = call->state;
    const struct fetched *known = partition->known;
    if (known == NULL || known->revision != catalog_revision(call->frontd->catalog) ||
        (partition->client_epoch > 0 && partition->client_epoch != known->epoch)) {
        return false;
    }
    bool is_behind =
        known->first_offset <= partition->offset && partition->offset < known->end_offset;
    uint64_t fresh_ms =
        max_u64(FRESH_MS, min_u64(FRESH_EACH_MS * self->partitions.count, FRESH_MS_MAX));
    bool is_fresh = loop_now_ms(call->frontd->loop) < known->read_ms + fresh_ms;
    if (is_behind ? !self->is_full || !is_fresh
                  : !self->skips_idle || fetch_has_jumped(partition) ||
                        !fetch_waits_at_end(call, partition)) {
        return false;
    }
    partition->first_offset = known->first_offset;
    partition->end_offset = known->end_offset;
    return true;
}

/* --- before and after a Read --- */

bool fetch_begin_read(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    if (stream == NULL || !kafka_check_epoch(partition)) {
        return false;
    }
    if (partition->known == NULL) {
        partition->known = MEM_NEW(struct fetched);
        (void) hash64_put(open_call_of(call)->client->fetched, kafka_partition_key(partition),
                          partition->known); /* no partition is named twice */
    }
    struct fetched *known = partition->known;
    if (known->log_group != stream->log_group || known->epoch != partition->epoch ||
        !auth_may(call->session,
                  &(struct rules_wish){ACCESS_SUB, RULES_STREAM, stream->name, {0}})) {
        forget_deleted(&open_call_of(call)->client->seen, call->frontd->catalog, true);
        forget_deleted(&open_call_of(call)->client->beyond, call->frontd->catalog, false);
        fetch_ahead_drop(known);
        /* by name, because a restore changes the topic's ID */
        *known = (struct fetched){
            stream->log_group, hash_bytes(stream->name, 0), .epoch = partition->epoch,
            .end_offset = -1,  .stable_offset = -1,         .true_end = -1,
            .read_end = -1};
    }
    known->revision = catalog_revision(call->frontd->catalog);
    known->is_queue = stream_spec_view(stream->spec).retention != 0;
    if (partition->offset == 0 && known->end_offset < 0 &&
        hash64_get(open_call_of(call)->client->seen, known->seen_key) != NULL) {
        kafka_note_rewind(call, stream);
    }
    if (partition->offset > kafka_epoch_end(stream, partition->client_epoch)) {
        partition->error = KAFKA_FENCED_LEADER_EPOCH;
    } else if (is_reused(call, partition, stream)) {
        partition->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    return partition->error == KAFKA_OK;
}

void fetch_note_offsets(struct kafka_call *call, struct kafka_partition *partition,
                        const struct gateway_answer *answer)
{
    struct read_ok_view page = read_ok_view(answer->body);
    struct fetch *self = call->state;
    struct fetched *known = partition->known;
    if (answer->error == ERR_OUT_OF_RANGE) {
        note_beyond(call, partition, answer);
    }
    known->read_ms = loop_now_ms(call->frontd->loop);
    partition->error = kafka_error_of(answer->error);
    partition->first_offset = known->first_offset = kafka_offset_in(answer, page.first_offset);
    partition->end_offset = known->end_offset = kafka_offset_in(answer, page.end_offset);
    known->stable_offset =
        kafka_offset_in(answer, page.has_stable_offset ? page.stable_offset : page.end_offset);
    known->true_end = kafka_offset_in(answer, max_u64(page.uncommitted_end, page.end_offset));
    if (answer->error != 0) {
        self->has_news = true;
        return;
    }
    uintptr_t seen = (uintptr_t) partition->epoch << 32 | (uint32_t) partition->end_offset;
    (void) hash64_put(open_call_of(call)->client->seen, known->seen_key, (void *) seen);
    const struct catalog_stream *stream =
        catalog_find_stream_id(call->frontd->catalog, page.stream_id);
    bool is_at_end = fetch_is_at_end(partition);
    if (stream != NULL && (page.count != 0 ? page.next_offset == page.end_offset : is_at_end)) {
        ends_watch(call->frontd, stream, offsets_of(known));
    }
    if (is_at_end && !fetch_waits_at_end(call, partition)) {
        fetch_wake(&partition->waiter, false);
    }
}
