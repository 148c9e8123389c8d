/* away: see the header. Must never name a message as held on which the program will not report: the
 * library would extend its deadline for ever. */
#include "client/consume/away.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"

#include "client/consume/consume.h"

enum { AWAY_US = 15 * 1000 * 1000, HELD_RANGES_MAX = 2048 };

void away_release(struct away *self)
{
    buf_release(&self->detail);
    buf_release(&self->held);
    buf_release(&self->done);
    ranges_destroy(&self->doubtful);
}

/* Book's lock held. If the program takes a record just now, that one comes again. */
static void drop_unshown(struct rg_consumer *self)
{
    struct hot_runs runs = hot_runs_of(&self->busy.current);
    uint64_t from = atomic_load(&self->busy.untaken);
    for (struct hot_range run; hot_runs_next(&runs, &run);) {
        if (run.last >= from) {
            consumer_doubt(self, max_u64(run.first, from), run.last);
        }
    }
    RANGE_EACH (run, self->away.doubtful) {
        ranges_clear_range(self->acks.delivered, run.first, run.last);
        consumer_note_stale(self, run.first, run.last);
    }
    ranges_destroy(&self->away.doubtful);
}

static void encode(struct buf *out, uint32_t number, const struct ranges *ranges)
{
    buf_reset(out);
    RANGE_EACH (run, ranges) {
        acks_append_range(out, number, run.first, run.last);
    }
}

/* After a planned stop, the next server decides, however late: a node may be down for long. But the
 * active member of an exclusive group must learn that another node may have replaced it. */
static uint64_t away_until_us(const struct rg_consumer *self)
{
    const struct rg_client *client = self->client;
    bool is_planned = client->drain_deadline_us != 0;
    bool may_be_replaced = self->is_active && client->addresses.count > 1;
    return is_planned && !may_be_replaced ? UINT64_MAX : client_now_us() + AWAY_US;
}

void away_begin(struct rg_consumer *self)
{
    struct away *away = &self->away;
    struct ack_book *book = &self->acks;
    if (away->token == 0 || self->channel.code == ERR_STALE_DELIVERY) {
        return;
    }
    lock_take(&book->lock);
    drop_unshown(self);
    /* In strict order, what was acknowledged after a nack must come again. */
    encode(&away->done, COMEBACK__DONE, atomic_load(&self->is_rewinding) ? NULL : book->done);
    size_t count = ranges_count(book->delivered);
    if (count != 0 && count <= HELD_RANGES_MAX && !atomic_load(&self->is_rewinding)) {
        encode(&away->held, COMEBACK__HELD, book->delivered);
        away->until_us = away_until_us(self);
        away->code = self->channel.code;
        buf_set(&away->detail, span_of(self->channel.detail));
        self->client->has_away = true;
    }
    lock_give(&book->lock);
}

void away_lose_all(struct rg_consumer *self)
{
    self->away.until_us = 0;
    buf_release(&self->away.held);
    ranges_destroy(&self->away.doubtful);
    atomic_fetch_add(&self->generation, 1);
    atomic_store(&self->is_rewinding, false);
    ranges_destroy(&self->rewinding);
    self->is_active = false;
    acks_reset(&self->acks);
    consumer_note_stale(self, 0, UINT64_MAX);
}

void away_give_up(struct rg_consumer *self)
{
    if (!consumer_is_away(self)) {
        return;
    }
    away_lose_all(self);
    consumer_tell(self, (struct rg_event){.type = RG_EVENT_DOWN, .code = self->away.code},
                  buf_span(&self->away.detail));
    if (self->leaves_by_us != 0 && self->channel.state != CHANNEL_UP) {
        channel_close(&self->channel, ERR_TIMEOUT, "the server was lost during the drain");
    } else if (self->channel.state == CHANNEL_ATTACHING) { /* it still names the messages */
        channel_cancel(&self->channel);
        channel_cancelled(self->client, self->channel.number, ERR_TIMEOUT, (struct span){0});
    }
    consumer_wake(self);
    client_wake(self->client);
}

void away_end(struct rg_consumer *self, bool is_kept)
{
    buf_release(&self->away.held);
    buf_release(&self->away.done);
    if (is_kept) {
        self->away.until_us = 0;
        acks_send(self);
        client_wake(self->client);
    } else {
        away_give_up(self);
    }
}

void consumers_check_away(struct rg_client *client, uint64_t now_us)
{
    if (!client->has_away) {
        return;
    }
    client->has_away = false;
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_consumer *self = consumer_of(channel);
        if (self != NULL && (now_us >= self->away.until_us ||
                             (self->leaves_by_us != 0 && now_us >= self->leaves_by_us))) {
            away_give_up(self);
        } else if (self != NULL) {
            client->has_away = true;
        }
    }
}
