/* lane: makes batches. A batch is sent at once while few are in flight. Otherwise it grows
 * until it is full or an earlier one of its stream is answered, so the batch size follows the load.
 */
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/publish/publish.h"
#include "common/base/minmax.h"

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
    uint64_t limit = pack->is_large ? client->limits.frame_bytes_max : publish_frame_limit(client);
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
    VIEW_WRITE(&pack->fields, publish, WITH(stream, stream), .whole_topic = true);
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

int pack_submit(struct rg_client *client, struct pack *pack, struct lane *lane,
                struct span head_extra)
{
    if (pack_is_too_large(client, pack, lane->name.size + head_extra.size)) {
        pack_give(client, pack);
        return error_note(ERR_TOO_LARGE, "the batch is larger than the server's frames or window");
    }
    if (pack->lane != NULL) {
        pack_enter_lane(client, pack);
    }
    pack_share(pack, lane);
    pack_queue(client, pack, lane->name, head_extra);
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
    next_us = min_u64(next_us, shares_next_us(client));
    struct list *fronts[] = {&self->queue, &self->sent, &client->conn.sending};
    for (size_t i = 0; i < sizeof(fronts) / sizeof(fronts[0]); i++) {
        if (!list_is_empty(fronts[i])) {
            next_us = min_u64(next_us, pack_of(fronts[i]->next)->deadline_us);
        }
    }
    if (!list_is_empty(&self->held)) {
        next_us = min_u64(next_us, lane_of(self->held.next)->open->deadline_us);
    }
    return next_us;
}
