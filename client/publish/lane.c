/* lane: makes batches. A batch is sent at once while few are in flight. Otherwise it grows
 * until it is full or an earlier one of its stream is answered, so the batch size follows the load.
 * Owns all packs and lanes. Never searches all streams: each state of a lane has its own list. */

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/publish/publish.h"

enum {
    LANES_MAX = 65536,         /* above this number, idle lanes are dropped */
    SPARE_PACKS_MAX = 128,     /* number of packs that are kept for reuse */
    SPARE_BYTES_MAX = 1 << 20, /* size of the largest pack that is kept for reuse */
};

static struct pack *pack_of(struct list *node)
{
    return LIST_ENTRY(node, struct pack, of_queue);
}

static struct lane *lane_of(struct list *node)
{
    return LIST_ENTRY(node, struct lane, of_state);
}

/* --- creating and freeing --- */

void publish_init(struct rg_client *client)
{
    struct publishing *self = &client->pub;
    self->lanes = hash_new();
    self->pins = hash_new();
    list_init(&self->idle);
    list_init(&self->ready);
    list_init(&self->held);
    list_init(&self->linger);
    list_init(&self->live);
    list_init(&self->queue);
    list_init(&self->limited);
    list_init(&self->sent);
    list_init(&self->done);
    list_init(&self->lost);
    list_init(&self->spare);
    cond_init(&self->room);
    cond_init(&self->flushed);
    self->producer = entropy_u64();
}

static void pack_free(struct pack *pack)
{
    buf_release(&pack->fields);
    buf_release(&pack->head);
    buf_release(&pack->records);
    slice_release(&pack->answer);
    mem_free(pack->completions);
    mem_free(pack);
}

static void lane_free(struct publishing *self, struct lane *lane)
{
    INVARIANT(lane->state == LANE_IDLE);
    if (self->recent == lane) {
        self->recent = NULL;
    }
    list_remove(&lane->of_state);
    list_remove(&lane->of_limited);
    (void) hash_remove(self->lanes, lane->name); /* cannot fail: the lane is in the table */
    mem_free(lane->name_text);
    mem_free(lane);
}

void publish_release(struct rg_client *client)
{
    struct publishing *self = &client->pub;
    struct list *node = NULL;
    INVARIANT(list_is_empty(&self->live));
    while ((node = list_pop_front(&self->spare)) != NULL) {
        pack_free(pack_of(node));
    }
    while (!list_is_empty(&self->idle)) {
        lane_free(self, lane_of(self->idle.next));
    }
    hash_destroy(&self->lanes);
    publish_pins_release(client);
    buf_release(&self->scratch);
    (void) pthread_cond_destroy(&self->room);    /* no thread waits for it any more */
    (void) pthread_cond_destroy(&self->flushed); /* no thread waits for it any more */
}

struct pack *pack_take(struct rg_client *client, enum pack_kind kind)
{
    struct publishing *self = &client->pub;
    struct list *node = list_pop_front(&self->spare);
    struct pack *pack = NULL;
    if (node != NULL) {
        self->spare_count--;
        pack = pack_of(node);
    } else {
        pack = MEM_NEW(struct pack);
        list_init(&pack->of_queue);
        list_init(&pack->of_live);
        list_init(&pack->of_flight);
    }
    pack->pending = (struct pending){.kind = PENDING_PACK};
    pack->state = PACK_OPEN;
    pack->kind = kind;
    pack->lane = NULL;
    pack->share = NULL;
    pack->serial = self->next_serial++;
    pack->count = 0;
    pack->with_id = 0;
    pack->is_unsure = false;
    pack->is_numbered = false;
    pack->pin = NULL;
    pack->stream = (struct stream_pin){0};
    pack->deadline_us = client_request_deadline(client, client_now_us());
    pack->batch_done = NULL;
    pack->waiter = NULL;
    pack->result = 0;
    pack->published = (struct rg_published){0};
    list_push_back(&self->live, &pack->of_live);
    return pack;
}

void pack_share(struct pack *pack, struct lane *lane)
{
    pack->share = lane;
    lane->users++;
    if (pack->kind != PACK_WAITED) {
        lane->window_bytes += pack->records.size;
        lane->window_records += pack->count;
    }
}

void pack_give(struct rg_client *client, struct pack *pack)
{
    struct publishing *self = &client->pub;
    if (pack->share != NULL) {
        pack->share->users--;
        if (pack->kind != PACK_WAITED) {
            pack->share->window_bytes -= pack->records.size;
            pack->share->window_records -= pack->count;
        }
    }
    list_remove(&pack->of_queue);
    list_remove(&pack->of_live);
    list_remove(&pack->of_flight);
    slice_release(&pack->answer);
    buf_reset(&pack->fields);
    buf_reset(&pack->head);
    buf_reset(&pack->records);
    bool is_large = pack->records.capacity > SPARE_BYTES_MAX;
    if (self->spare_count == SPARE_PACKS_MAX || is_large) {
        pack_free(pack);
    } else {
        list_push_front(&self->spare, &pack->of_queue);
        self->spare_count++;
    }
    if (self->flushers != 0) {
        (void) pthread_cond_broadcast(&self->flushed);
    }
}

/* --- lanes --- */

void lane_move(struct publishing *self, struct lane *lane, enum lane_state state)
{
    if (lane->state == LANE_READY) {
        self->ready_count--;
    }
    list_remove(&lane->of_state);
    switch (state) {
    case LANE_IDLE:
        list_push_back(&self->idle, &lane->of_state);
        break;
    case LANE_READY:
        self->ready_count++;
        list_push_back(&self->ready, &lane->of_state);
        break;
    case LANE_HELD:
        list_push_back(&self->held, &lane->of_state);
        break;
    case LANE_LINGERS:
        list_push_back(&self->linger, &lane->of_state);
        break;
    case LANE_BUSY:
        break;
    }
    lane->state = state;
}

static struct lane *lane_new(struct publishing *self, struct span name)
{
    if (hash_count(self->lanes) >= LANES_MAX) {
        LIST_FOREACH (&self->idle, node) {
            if (lane_of(node)->users == 0) {
                lane_free(self, lane_of(node));
                break;
            }
        }
    }
    struct lane *lane = MEM_NEW(struct lane);
    lane->name_text = mem_text(name.data, name.size);
    lane->name = span_make(lane->name_text, name.size);
    list_init(&lane->flight);
    list_init(&lane->waiting);
    list_init(&lane->of_limited);
    list_init(&lane->of_state);
    (void) hash_put(self->lanes, lane->name, lane); /* the name is new */
    list_push_back(&self->idle, &lane->of_state);
    return lane;
}

int lane_find(struct rg_client *client, struct span name, struct lane **ret_lane)
{
    struct publishing *self = &client->pub;
    if (self->recent != NULL && span_equal(self->recent->name, name)) {
        *ret_lane = self->recent;
        return 0;
    }
    struct lane *lane = hash_get(self->lanes, name);
    if (lane == NULL) {
        const char *problem = name_check(name);
        if (problem != NULL) {
            return error_note(ERR_BAD_REQUEST, "stream name: %s", problem);
        }
        lane = lane_new(self, name);
    }
    self->recent = lane;
    *ret_lane = lane;
    return 0;
}

/* Mark the lane's open batch as ready, unless enough batches are in flight. */
static void lane_ripen(struct rg_client *client, struct lane *lane)
{
    struct publishing *self = &client->pub;
    if (list_is_empty(&lane->flight) ||
        self->in_flight + self->ready_count < CLIENT_IN_FLIGHT_MIN) {
        lane_move(self, lane, LANE_READY);
        client_wake(client);
    } else {
        lane_move(self, lane, LANE_HELD);
    }
}

struct pack *lane_open(struct rg_client *client, struct lane *lane)
{
    if (lane->open != NULL) {
        return lane->open;
    }
    struct pack *pack = pack_take(client, PACK_RECORDS);
    pack->lane = lane;
    pack_share(pack, lane);
    lane->open = pack;
    if (client->options.linger_us != 0) {
        lane->due_us = client_now_us() + client->options.linger_us;
        lane_move(&client->pub, lane, LANE_LINGERS);
        client_wake_by(client, lane->due_us);
    } else {
        lane_ripen(client, lane);
    }
    return pack;
}

/* --- sealing --- */

uint64_t publish_frame_limit(const struct rg_client *client)
{
    uint64_t frame = client->limits.frame_bytes_max;
    uint64_t window = client->limits.publish_window_first;
    return window != 0 && window < frame ? window : frame;
}

/* Encode everything before the records: the frame's head, the fields of Publish, and the tag of the
 * batch. */
static void pack_build_head(struct pack *pack)
{
    uint8_t batch_tag[PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX];
    const uint8_t *end =
        pb_put_varint(pb_put_tag(batch_tag, PUBLISH__BATCH, PB_BYTES), pack->records.size);
    size_t batch_tag_size = (size_t) (end - batch_tag);
    size_t body = pack->fields.size + batch_tag_size + pack->records.size;

    buf_reset(&pack->head);
    uint8_t *head = buf_reserve(&pack->head, HEAD_BYTES_MAX + pack->fields.size);
    buf_advance(&pack->head,
                frame_put_head(head, 0, pack->pending.corr, RAILGUN__FRAME__BODY_PUBLISH, body));
    buf_append(&pack->head, buf_span(&pack->fields));
    buf_append(&pack->head, span_make(batch_tag, batch_tag_size));
    pack->frame_bytes = pack->head.size + pack->records.size;
}

void pack_store_once(struct pack *pack)
{
    if (pack->pin != NULL) {
        pb_append_bytes(&pack->fields, PUBLISH__STREAM_ID, uuid_span(&pack->stream.id));
    }
    VIEW_WRITE(&pack->fields, publish, .needs_dedup = pack->stream.is_set, .again = true);
    pack_build_head(pack);
}

/* Give the publish a number, by which the cluster recognises it if it is sent again. The numbers of
 * all streams come from one sequence. */
static void pack_number(struct rg_client *client, struct pack *pack)
{
    struct publishing *self = &client->pub;
    const struct pack *oldest = LIST_ENTRY(self->live.next, struct pack, of_live);
    pack->is_numbered = true;
    VIEW_WRITE(&pack->fields, publish, WITH(producer, self->producer),
               WITH(number, pack->serial + 1), WITH(oldest, oldest->serial + 1));
}

/* Would the frame be larger than the server allows now? */
static bool pack_is_too_large(const struct rg_client *client, const struct pack *pack, size_t more)
{
    uint64_t limit = publish_frame_limit(client);
    return pack->records.size + more + HEAD_BYTES_MAX > limit;
}

static void pack_enter_lane(struct rg_client *client, struct pack *pack)
{
    struct lane *lane = pack->lane;
    list_push_back(&lane->flight, &pack->of_flight);
    client->pub.in_flight++;
    if (lane->state == LANE_IDLE) {
        lane_move(&client->pub, lane, LANE_BUSY);
    }
}

static void pack_queue(struct rg_client *client, struct pack *pack, struct span stream,
                       struct span head_extra)
{
    pack->pending.corr = client->next_corr++;
    pb_append_bytes(&pack->fields, PUBLISH__STREAM, stream);
    buf_append(&pack->fields, head_extra);
    if (client->limits.takes_numbers) {
        pack_number(client, pack);
    }
    pack_build_head(pack);
    if (client->options.repeat_with_ids && pack->with_id == pack->count) {
        stream_pin_set(&pack->stream, publish_view(head_extra).stream_id);
        pack->pin = pack->stream.is_set ? NULL : publish_pin_of(client, stream);
    }
    (void) hash64_put(client->pending, pack->pending.corr, &pack->pending); /* the number is new */
    pack->state = PACK_QUEUED;
    list_push_back(&client->pub.queue, &pack->of_queue);
    client_wake_by(client, pack->deadline_us);
}

int pack_submit(struct rg_client *client, struct pack *pack, struct span stream,
                struct span head_extra)
{
    if (pack_is_too_large(client, pack, stream.size + head_extra.size)) {
        pack_give(client, pack);
        return error_note(ERR_TOO_LARGE, "the batch is larger than the server's frames or window");
    }
    struct lane *lane = pack->lane;
    if (lane != NULL) {
        pack_enter_lane(client, pack);
    } else if ((lane = hash_get(client->pub.lanes, stream)) == NULL) {
        lane = lane_new(&client->pub, stream);
    }
    pack_share(pack, lane);
    pack_queue(client, pack, stream, head_extra);
    return 0;
}

void lane_seal(struct rg_client *client, struct lane *lane)
{
    struct pack *pack = lane->open;
    if (pack == NULL) {
        return;
    }
    /* The server may refuse single records of this batch and store the others. */
    uint8_t extra[PB_TAG_SIZE_MAX + 1];
    uint8_t *end = pb_put_varint(pb_put_tag(extra, PUBLISH__ATOMIC, PB_VARINT), 0);
    lane->open = NULL;
    lane_move(&client->pub, lane, LANE_BUSY);
    pack_enter_lane(client, pack);
    if (pack_is_too_large(client, pack, lane->name.size)) {
        pack_finish(client, pack, ERR_TOO_LARGE); /* the limits are smaller since a reconnect */
    } else {
        pack_queue(client, pack, lane->name, span_make(extra, (size_t) (end - extra)));
    }
}

static void lanes_seal(struct rg_client *client, struct list *lanes)
{
    while (!list_is_empty(lanes)) {
        lane_seal(client, lane_of(lanes->next));
    }
}

void publish_seal_all(struct rg_client *client)
{
    lanes_seal(client, &client->pub.linger);
    lanes_seal(client, &client->pub.held);
    lanes_seal(client, &client->pub.ready);
}

uint64_t publish_turn(struct rg_client *client, uint64_t now_us)
{
    struct publishing *self = &client->pub;
    uint64_t next_us = UINT64_MAX;
    while (!list_is_empty(&self->linger)) {
        struct lane *lane = lane_of(self->linger.next);
        if (lane->due_us > now_us) {
            next_us = lane->due_us;
            break;
        }
        lane_ripen(client, lane);
    }
    lanes_seal(client, &self->ready);
    uint64_t waiting_us = shares_next_us(client);
    next_us = waiting_us < next_us ? waiting_us : next_us;
    struct list *fronts[] = {&self->queue, &self->sent, &client->conn.sending};
    for (size_t i = 0; i < sizeof(fronts) / sizeof(fronts[0]); i++) {
        if (!list_is_empty(fronts[i])) {
            uint64_t deadline_us = pack_of(fronts[i]->next)->deadline_us;
            next_us = deadline_us < next_us ? deadline_us : next_us;
        }
    }
    if (!list_is_empty(&self->held)) {
        uint64_t deadline_us = lane_of(self->held.next)->open->deadline_us;
        next_us = deadline_us < next_us ? deadline_us : next_us;
    }
    return next_us;
}
