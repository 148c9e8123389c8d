/* fetch_ahead: reads and converts the pages of a consumer's next Fetch while the consumer works on
 * the last reply. Owns fetched->ahead. Must never decide what a client gets: the next Fetch still
 * sends its Read, and takes the page only if logd answers that all its records are still there. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"

enum {
    KEEP_MS = 1000,
    PAUSE_MS = 2000, /* after a page was read in vain */
};

struct ahead {
    struct gateway_call inner; /* the first member; it has the Read until the page is there */
    struct kafka_client *client;
    struct fetched *known;
    struct fetch_claim claim;
    struct page_form form;
    int64_t offset;
    uint64_t waiter; /* see kafka_expect; 0: none */
    uint64_t held_end;
    struct fetch_page page;
};

static void ahead_free(struct ahead *self)
{
    struct kafka *kafka = self->client->kafka;
    INVARIANT(self->known->ahead == self);
    self->known->ahead = NULL;
    gateway_call_end(&self->inner);
    fetch_budget_set(kafka, &self->claim, 0);
    wheel_cancel(loop_wheel(kafka->frontd->loop), &self->claim.timer);
    buf_release(&self->page.bytes);
    kafka_signal(self->client, self->waiter);
    mem_free(self);
}

void fetch_ahead_drop(struct fetched *known)
{
    struct ahead *self = known->ahead;
    if (self != NULL) {
        self->client->ahead_from_ms = loop_now_ms(self->client->kafka->frontd->loop) + PAUSE_MS;
        ++*self->client->kafka->pages_in_vain;
        ahead_free(self);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    const struct ahead *self = ud;
    (void) timer;
    gateway_wake(&self->client->gateway); /* requests may wait behind its Read */
    fetch_ahead_drop(self->known);
}

static void on_answer(struct gateway_call *inner, void *note, const struct gateway_answer *answer)
{
    struct ahead *self = (struct ahead *) inner;
    (void) note;
    if (answer->batch.size == 0 || answer->batch.size > self->claim.bytes + self->claim.bytes / 2) {
        fetch_ahead_drop(self->known);
        return;
    }
    self->held_end = read_ok_view(answer->body).next_offset;
    self->page = fetch_page_measure(answer);
    fetch_page_write(&self->page, &self->form, answer);
    fetch_budget_set(self->client->kafka, &self->claim, self->page.bytes.size);
    kafka_signal(self->client, self->waiter);
}

static void ahead_begin(struct kafka_call *call, const struct kafka_partition *partition,
                        uint64_t most, uint64_t likely)
{
    struct ahead *self = partition->known->ahead = MEM_NEW(struct ahead);
    self->client = open_call_of(call)->client;
    self->known = partition->known;
    self->form = fetch_page_form(call, partition);
    self->offset = partition->offset;
    list_init(&self->claim.of_queue);
    wheel_timer_init(&self->claim.timer, on_timer, self);
    loop_timer_start(call->frontd->loop, &self->claim.timer, KEEP_MS);
    fetch_budget_set(call->kafka, &self->claim, max_u64(most, likely));
    gateway_call_begin(&self->inner, &self->client->gateway, on_answer);
    VIEW_WRITE(&call->kafka->scratch, read, .packed_codecs = self->form.codecs);
    struct span read =
        kafka_partition_read(call, partition, AT(OFFSET), (uint64_t) self->offset + 1, most);
    (void) gateway_ask(&self->inner, 0, 0, BODY(READ), read); /* it needs no note */
}

/* Leave only those partitions unread that the next Fetch will find to be behind. */
static void list_behind(struct kafka_call *call)
{
    struct fetch *self = call->state;
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *each = &self->partitions.all[i];
        list_remove(&each->waiter.link);
        each->offset = each->written.records != 0 ? each->page_end : each->offset;
        if (each->error == KAFKA_OK && each->known != NULL && each->offset < each->end_offset) {
            list_push_back(&self->unread, &each->waiter.link);
        }
    }
    self->bytes = self->unread_count = 0;
    fetch_budget_set(call->kafka, &self->claim, 0);
    fetch_sort_unread(self);
}

void fetch_ahead_begin(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    uint64_t now_ms = loop_now_ms(call->frontd->loop);
    uint64_t before_ms = client->large_reply_ms;
    uint64_t expected = 0;
    if (self->bytes < SMALL_BYTES) {
        return;
    }
    client->large_reply_ms = now_ms;
    /* Only with `takes_turns` is it known which partitions come next. */
    if (!self->takes_turns || now_ms > before_ms + SLOW_MS || now_ms < client->ahead_from_ms ||
        self->sm.state == FETCH_READS || client->is_leaving || call->in.version < 4) {
        return;
    }
    list_behind(call);
    LIST_POP_EACH (struct kafka_partition, each, &self->unread, waiter.link) {
        uint64_t most = 0;
        uint64_t likely = fetch_plan_page(call, each, &most);
        expected += likely;
        if (expected > self->bytes_max ||
            !fetch_budget_can_spare(call->kafka, max_u64(most, likely))) {
            break;
        }
        if (likely >= SMALL_BYTES && each->known->ahead == NULL &&
            each->known->revision == catalog_revision(call->frontd->catalog) &&
            kafka_partition_begin(&self->partitions, call, each) != NULL) {
            ahead_begin(call, each, most, likely);
        }
    }
}

static bool forms_are_equal(struct page_form a, struct page_form b)
{
    return a.version == b.version && a.codecs == b.codecs && a.epoch == b.epoch &&
           a.bytes_max == b.bytes_max && a.has_append_time == b.has_append_time &&
           a.reply_bytes_max == b.reply_bytes_max;
}

bool fetch_ahead_offer(struct kafka_call *call, struct kafka_partition *partition,
                       kafka_answer_fn *again)
{
    struct ahead *self = partition->known->ahead;
    if (self == NULL || self->offset != partition->offset ||
        !forms_are_equal(self->form, fetch_page_form(call, partition))) {
        fetch_ahead_drop(partition->known);
        return true;
    }
    if (self->held_end == 0) {
        self->waiter = kafka_expect(call, again, partition);
        return false;
    }
    VIEW_WRITE(&call->kafka->scratch, read, .held_end = self->held_end,
               .held_count = (uint32_t) self->page.written.records);
    return true;
}

struct fetch_page fetch_ahead_peek(const struct fetched *known)
{
    return known->ahead->page;
}

void fetch_ahead_take(struct fetched *known)
{
    ++*known->ahead->client->kafka->pages_ahead;
    known->ahead->page.bytes = (struct buf){0};
    ahead_free(known->ahead);
}
