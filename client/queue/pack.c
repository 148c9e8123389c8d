/* pack: see the header. Owns all packs and lanes. Never searches all streams: each state of a lane
 * has its own list. */
#include "client/queue/pack.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"

enum {
    LANES_MAX = 65536,         /* above this number, idle lanes are dropped */
    SPARE_PACKS_MAX = 128,     /* number of packs that are kept for reuse */
    SPARE_BYTES_MAX = 1 << 20, /* size of the largest pack that is kept for reuse */
};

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
    INVARIANT(list_is_empty(&self->live));
    LIST_POP_EACH (struct pack, pack, &self->spare, of_queue) {
        pack_free(pack);
    }
    while (!list_is_empty(&self->idle)) {
        lane_free(self, lane_of(self->idle.next));
    }
    hash_destroy(&self->lanes);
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
    if (kind != PACK_WAITED) {
        atomic_store(&self->open_below, self->next_serial);
    }
    pack->count = 0;
    pack->with_id = 0;
    pack->is_unsure = false;
    pack->is_numbered = false;
    pack->is_large = false;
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

uint64_t publish_oldest_open(const struct rg_client *client)
{
    LIST_EACH (const struct pack, pack, &client->pub.live, of_live) {
        if (pack->kind != PACK_WAITED && pack->state != PACK_DONE) {
            return pack->serial;
        }
    }
    return UINT64_MAX;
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
        LIST_EACH (struct lane, each, &self->idle, of_state) {
            if (each->users == 0) {
                lane_free(self, each);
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

/* --- in flight --- */

void share_count(struct rg_client *client, struct lane *lane, uint64_t frame_bytes)
{
    client->pub.unanswered_bytes += frame_bytes;
    client->pub.unanswered_count++;
    lane->unanswered_bytes += frame_bytes;
    lane->unanswered_count++;
}

void share_uncount(struct rg_client *client, struct lane *lane, uint64_t frame_bytes)
{
    client->pub.unanswered_bytes -= frame_bytes;
    client->pub.unanswered_count--;
    lane->unanswered_bytes -= frame_bytes;
    lane->unanswered_count--;
}

void publish_sent(struct rg_client *client, struct pack *pack)
{
    /* Sorted by age, and so by deadline: a pack that waited for its share is older than others. */
    struct list *sent = &client->pub.sent;
    struct list *at = sent;
    while (at->previous != sent && pack_of(at->previous)->serial > pack->serial) {
        at = at->previous;
    }
    list_move_back(at, &pack->of_queue);
    pack->state = PACK_SENT;
}

/* A Publish that was reported as unknown, but whose bytes the server still counts. */
struct ghost {
    struct pending pending;
    struct list of_lost;
    struct lane *share;
    uint64_t frame_bytes;
};

static void ghost_new(struct rg_client *client, const struct pack *pack)
{
    struct ghost *ghost = MEM_NEW(struct ghost);
    ghost->pending = (struct pending){PENDING_GHOST, pack->pending.corr};
    ghost->frame_bytes = pack->frame_bytes;
    ghost->share = pack->share;
    ghost->share->users++;
    list_push_back(&client->pub.lost, &ghost->of_lost);
    /* replaces the entry of the pack */
    (void) hash64_put(client->pending, ghost->pending.corr, &ghost->pending);
}

static void ghost_free(struct rg_client *client, struct ghost *ghost)
{
    share_uncount(client, ghost->share, ghost->frame_bytes);
    ghost->share->users--;
    list_remove(&ghost->of_lost);
    /* cannot fail: the ghost is in the table */
    (void) hash64_remove(client->pending, ghost->pending.corr);
    mem_free(ghost);
}

void publish_ghost_answered(struct rg_client *client, struct pending *pending)
{
    ghost_free(client, LIST_ENTRY(pending, struct ghost, pending));
}

void ghosts_lost(struct rg_client *client)
{
    LIST_EACH (struct ghost, ghost, &client->pub.lost, of_lost) {
        ghost_free(client, ghost);
    }
}

/* A batch is no longer in flight, so others may be sent. */
static void publish_release_held(struct rg_client *client, struct lane *lane)
{
    struct publishing *self = &client->pub;
    if (list_is_empty(&lane->flight)) {
        if (lane->state == LANE_HELD) {
            lane_move(self, lane, LANE_READY);
        } else if (lane->state == LANE_BUSY) {
            lane_move(self, lane, LANE_IDLE);
        }
    }
    while (!list_is_empty(&self->held) &&
           self->in_flight + self->ready_count < CLIENT_IN_FLIGHT_MIN) {
        lane_move(self, lane_of(self->held.next), LANE_READY);
    }
}

/* A condition that does not hold, or a known ID, is an answer that the program has asked for. */
static void note_failure(struct publishing *self, const struct pack *pack, int error)
{
    bool is_answer = error == 0 || error == ERR_WRONG_OFFSET || error == ERR_DUPLICATE ||
                     error == ERR_DUPLICATE_ID || error == ERR_DUPLICATE_MISMATCH;
    if (!is_answer && (self->failed_error == 0 || pack->serial < self->failed_serial)) {
        self->failed_serial = pack->serial;
        self->failed_error = error;
    }
}

void pack_finish(struct rg_client *client, struct pack *pack, int result)
{
    struct publishing *self = &client->pub;
    struct lane *lane = pack->lane;

    pack->result = result;
    pack->state = PACK_DONE;
    list_remove(&pack->of_queue);
    if (hash64_get(client->pending, pack->pending.corr) == &pack->pending) {
        /* cannot fail: the pack is in the table */
        (void) hash64_remove(client->pending, pack->pending.corr);
    }
    if (pack->kind == PACK_WAITED && pack->waiter == NULL) {
        list_push_back(&self->done, &pack->of_queue);
        return;
    }
    if (pack->kind == PACK_WAITED) {
        pack->waiter->is_done = true;
        (void) pthread_cond_signal(&pack->waiter->cond);
        return;
    }
    note_failure(self, pack, result);
    if (result == 0) {
        VIEW_EACH (record_result, record, publish_ok_view(pack->answer.bytes).exceptions) {
            note_failure(self, pack, error_of_wire(record.code));
        }
    }
    self->in_flight--;
    while (!list_is_empty(&lane->flight)) {
        struct pack *front = LIST_ENTRY(lane->flight.next, struct pack, of_flight);
        if (front->state != PACK_DONE) {
            break;
        }
        list_remove(&front->of_flight);
        front->lane = NULL;
        list_push_back(&self->done, &front->of_queue);
    }
    publish_release_held(client, lane);
}

bool pack_expire(struct rg_client *client, struct pack *pack, uint64_t now_us)
{
    if (now_us < pack->deadline_us || (pack->state != PACK_QUEUED && pack->state != PACK_SENT)) {
        return false;
    }
    if (pack->state == PACK_SENT) {
        ghost_new(client, pack);
        pack_finish(client, pack, ERR_TIMEOUT);
    } else {
        /* No byte was sent this time. So the pack is certainly not stored, unless it was sent
         * before. */
        int error = client->state == CLIENT_UP ? ERR_OVERLOADED : ERR_CLOSED;
        pack_finish(client, pack, pack->is_unsure ? ERR_TIMEOUT : error);
    }
    return true;
}
