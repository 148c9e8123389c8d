/* link: one session: its credit in both directions, our open requests, and the peer's open
 * messages. Each request gets exactly one outcome. Each byte of credit that was taken is given back
 * once, whatever the handlers do. */
#include "common/bus/private.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/run/turns.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

struct bus_link *bus_link_new(struct bus *bus, const struct bus_path *path, uint32_t number,
                              const struct bus_hello *hello, uint64_t session)
{
    struct bus_link *link = MEM_NEW(struct bus_link);
    link->bus = bus;
    link->handlers = &bus->handlers;
    link->path = *path;
    link->number = number;
    /* cannot fail: the texts have the same sizes */
    (void) str_copy(link->name, sizeof(link->name), span_of(hello->name));
    (void) str_copy(link->version, sizeof(link->version), span_of(hello->version));
    link->level = hello->level;
    link->cluster = hello->cluster;
    link->id = ++bus->last_link_id;
    link->epoch = hello->epoch;
    link->session = session;
    link->window_bytes = hello->window_bytes;
    link->window_messages = hello->window_messages < BUS_WINDOW_MESSAGES_MAX
                                ? hello->window_messages
                                : BUS_WINDOW_MESSAGES_MAX;
    link->message_bytes_max = hello->message_bytes_max < bus->message_bytes_max
                                  ? hello->message_bytes_max
                                  : bus->message_bytes_max;
    list_init(&link->ending);
    list_init(&link->bundling);
    list_init(&link->calls);
    list_init(&link->tickets);
    (void) hash64_put(bus->links, link->id, link);
    bus->stats.sessions++;
    return link;
}

void bus_link_report(struct bus_link *link)
{
    link->reported = true;
    link->handlers->on_up(link->handlers->ud, link);
}

void bus_link_close(struct bus_link *link)
{
    if (!link->dying) {
        link->dying = true;
        list_push_back(&link->bus->ending, &link->ending);
        bus_sweep_later(link->bus);
    }
}

static void ticket_free(struct bus_ticket *ticket)
{
    bus_slots_remove(&ticket->link->bus->tickets, ticket->id);
    list_remove(&ticket->node);
    mem_free(ticket);
}

/* Remove a request from the tables and free it. The caller has copied `done` and `ud` before. */
static void call_free(struct bus_call *call)
{
    struct bus *bus = call->link->bus;
    wheel_cancel(loop_wheel(bus->loop), &call->timer);
    bus_slots_remove(&bus->calls, call->id);
    list_remove(&call->node);
    mem_free(call);
}

static void call_finish(struct bus_call *call, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    struct bus *bus = call->link->bus;
    bus_done_fn *done = call->done;
    void *ud = call->ud;
    call_free(call);
    if (outcome == BUS_UNKNOWN) {
        bus->stats.unknown++;
    }
    done(ud, outcome, reply);
}

void bus_link_end(struct bus_link *link)
{
    struct bus *bus = link->bus;
    struct bus_head bye = {.kind = BUS_KIND_BYE, .session = link->session};

    (void) bus_bundle_send(link); /* the last answers; fails like the BYE */
    /* Ask the other side to close the connection, because a ROUTER cannot. Sending fails if the
     * peer has disconnected, which is usual. */
    (void) bus_send(bus, &link->path, &bye, span_make(NULL, 0), NULL);
    bus_relayed_end(bus, link->path.session);
    link->dying = true;
    list_remove(&link->ending);
    (void) hash64_remove(bus->links, link->id);
    if (link->path.listener != NULL) {
        (void) hash64_remove(link->path.listener->routes, link->path.route);
    }
    while (!list_is_empty(&link->tickets)) {
        ticket_free(LIST_ENTRY(link->tickets.next, struct bus_ticket, node));
    }
    /* Always take the first request, because `done` may cancel others. */
    while (!list_is_empty(&link->calls)) {
        call_finish(LIST_ENTRY(link->calls.next, struct bus_call, node), BUS_UNKNOWN, NULL);
    }
    if (link->reported) {
        link->handlers->on_down(link->handlers->ud, link);
    }
    if (link->peer != NULL) {
        link->peer->link = NULL;
        bus_peer_restart(link->peer, 0);
    }
    buf_release(&link->bundle);
    mem_free(link);
}

/* --- sending --- */

static int link_send_in_order(struct bus_link *link, struct bus_head *head, struct span meta,
                              const struct slice *body)
{
    struct span bytes = body != NULL ? body->bytes : (struct span){0};
    head->meta_size = (uint32_t) meta.size;
    head->body_size = bytes.size;
    if (bus_bundle_takes(link, head)) {
        return bus_bundle_add(link, head, meta, bytes);
    }
    int rc = bus_bundle_send(link);
    return rc < 0 ? rc : bus_send(link->bus, &link->path, head, meta, body);
}

int bus_link_send(struct bus_link *link, struct bus_head *head, struct span meta,
                  const struct slice *body)
{
    head->session = link->session;
    if (bus_link_returns_credit(link, head->kind)) {
        head->credit_bytes = link->released.bytes;
        head->credit_messages = link->released.messages;
        link->told = link->released;
    }
    int rc = link_send_in_order(link, head, meta, body);
    if (rc < 0) {
        bus_link_close(link);
        return rc;
    }
    link->sent_bytes += BUS_HEAD_SIZE + head->meta_size + head->body_size;
    return 0;
}

int bus_link_control(struct bus_link *link, enum bus_kind kind, uint64_t subject)
{
    struct bus_head head = {.kind = kind, .subject = subject};
    return bus_link_send(link, &head, span_make(NULL, 0), NULL);
}

bool bus_link_has_credit(const struct bus_link *link, uint64_t body_bytes)
{
    uint64_t bytes = link->sent.bytes - link->returned.bytes;
    uint64_t messages = link->sent.messages - link->returned.messages;
    if (messages >= link->window_messages ||
        (link->path.session != NULL && !mesh_session_has_room(link->path.session))) {
        return false;
    }
    return bytes == 0 || (bytes <= link->window_bytes && body_bytes <= link->window_bytes - bytes);
}

static int link_check_size(const struct bus_link *link, const struct bus_outgoing *out)
{
    uint64_t limit = link->message_bytes_max;
    if (limit <= BUS_HEAD_SIZE || out->meta.size > limit - BUS_HEAD_SIZE ||
        out->body.bytes.size > limit - BUS_HEAD_SIZE - out->meta.size ||
        out->meta.size > UINT32_MAX) {
        return ERR_TOO_LARGE;
    }
    return 0;
}

/* Returns 0 if a message can be sent now. If credit is missing, returns ERR_AGAIN and notes that
 * on_credit must be called later. */
static int link_admit(struct bus_link *link, const struct bus_outgoing *out)
{
    if (link == NULL || link->dying) {
        return ERR_CLOSED;
    }
    if (link_check_size(link, out) < 0) {
        return ERR_TOO_LARGE;
    }
    uint64_t bytes = out->meta.size + out->body.bytes.size;
    if (bus_link_has_credit(link, bytes)) {
        return 0;
    }
    link->bus->stats.again++;
    if (!link->starved || bytes < link->wanted_bytes) {
        link->starved = true;
        link->wanted_bytes = bytes;
        /* if this fails, the session ends */
        (void) bus_link_control(link, BUS_KIND_STARVED, bytes);
    }
    return ERR_AGAIN;
}

static int link_send_charged(struct bus_link *link, struct bus_head *head,
                             const struct bus_outgoing *out)
{
    head->type = out->type;
    head->subject = out->subject;
    if (bus_link_send(link, head, out->meta, &out->body) < 0) {
        return ERR_CLOSED;
    }
    link->sent.bytes += out->meta.size + out->body.bytes.size;
    link->sent.messages++;
    return 0;
}

static void call_on_deadline(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    call_finish(ud, BUS_UNKNOWN, NULL);
}

/* The mark of the moment at which a timer ends that starts in this turn. Timers count from the
 * start of the turn, and the process may have stood still since then. */
static uint32_t link_deadline(const struct bus_link *link, uint64_t timeout_ms)
{
    enum { TIMEOUT_MS_MAX = 1 << 30 }; /* marks wrap around */
    uint64_t deadline_ms = bus_clock_ms() + min_u64(timeout_ms, TIMEOUT_MS_MAX);
    uint64_t turn_ms = clock_now_us() / 1000 + 1 - loop_now_ms(link->bus->loop);
    return peer_clock_deadline(&link->clock, deadline_ms - min_u64(turn_ms, deadline_ms));
}

int bus_request(struct bus_link *link, const struct bus_outgoing *out, uint64_t timeout_ms,
                bus_done_fn *done, void *ud, uint64_t *ret_id)
{
    INVARIANT(timeout_ms > 0);
    int rc = link_admit(link, out);
    if (rc < 0) {
        return rc;
    }
    struct bus *bus = link->bus;
    struct bus_call *call = MEM_NEW(struct bus_call);
    call->link = link;
    call->done = done;
    call->ud = ud;
    call->id = bus_slots_put(&bus->calls, call);
    wheel_timer_init(&call->timer, call_on_deadline, call);
    list_push_back(&link->calls, &call->node);
    struct bus_head head = {.kind = BUS_KIND_REQUEST,
                            .time = out->expires ? link_deadline(link, timeout_ms) : 0,
                            .correlation = call->id};
    rc = link_send_charged(link, &head, out);
    if (rc < 0) {
        call_free(call);
        return rc;
    }
    loop_timer_start(bus->loop, &call->timer, timeout_ms);
    bus->stats.requests++;
    if (ret_id != NULL) {
        *ret_id = call->id;
    }
    return 0;
}

void bus_request_cancel(struct bus *self, uint64_t id)
{
    struct bus_call *call = bus_slots_get(&self->calls, id);
    if (call != NULL) {
        call_free(call);
    }
}

int bus_event(struct bus_link *link, const struct bus_outgoing *out)
{
    int rc = link_admit(link, out);
    if (rc < 0) {
        return rc;
    }
    struct bus_head head = {.kind = BUS_KIND_EVENT};
    return link_send_charged(link, &head, out);
}

/* --- credit --- */

bool bus_link_take_credit(struct bus_link *link, const struct bus_head *head)
{
    if (!bus_link_returns_credit(link, head->kind)) {
        return true;
    }
    if (head->credit_bytes < link->returned.bytes || head->credit_bytes > link->sent.bytes ||
        head->credit_messages < link->returned.messages ||
        head->credit_messages > link->sent.messages) {
        return false;
    }
    link->returned.bytes = head->credit_bytes;
    link->returned.messages = head->credit_messages;
    return true;
}

void bus_link_check_starved(struct bus_link *link, enum bus_kind kind)
{
    if (!link->starved || link->dying) {
        return;
    }
    if (bus_link_has_credit(link, link->wanted_bytes)) {
        link->starved = false;
        if (link->handlers->on_credit != NULL && link->reported) {
            link->handlers->on_credit(link->handlers->ud, link);
        }
    } else if (kind == BUS_KIND_CREDIT) {
        /* Smaller messages used the returned credit, so tell the peer again that the larger message
         * is still waiting. */
        (void) bus_link_control(link, BUS_KIND_STARVED, link->wanted_bytes);
    }
}

/* Is there enough free credit for the message that the peer wants to send? */
static bool link_can_feed(const struct bus_link *link)
{
    uint64_t bytes = link->received.bytes - link->released.bytes;
    uint64_t messages = link->received.messages - link->released.messages;
    uint64_t window = link->bus->window_bytes;
    if (messages >= link->bus->window_messages) {
        return false;
    }
    return bytes == 0 || (bytes <= window && link->peer_wanted_bytes <= window - bytes);
}

/* Credit is returned in the head of every message. An extra message is needed when a quarter of the
 * window has been released, or when the peer is waiting for credit and there is now enough. */
void bus_link_check_due(struct bus_link *link)
{
    const struct bus *bus = link->bus;
    bool is_quarter = link->released.bytes - link->told.bytes >= bus->window_bytes / 4 ||
                      link->released.messages - link->told.messages >= bus->window_messages / 4;
    bool is_wanted = link->peer_starved && link_can_feed(link);
    if ((is_quarter || is_wanted) && !link->credit_due && !link->dying) {
        link->credit_due = true;
        bus_sweep_later(link->bus);
    }
}

/* --- the peer's messages --- */

static void ticket_settle(struct bus_ticket *ticket)
{
    struct bus_link *link = ticket->link;
    if (!ticket->credit_open) {
        link->released.bytes += ticket->bytes;
        ticket->bytes = 0;
    }
    if (!ticket->credit_open && !ticket->answer_open) {
        link->released.messages++;
        ticket_free(ticket);
    }
    bus_link_check_due(link);
}

/* Is the message within the window that we granted? A single message may be larger than the
 * window. */
static bool link_accept(struct bus_link *link, uint64_t bytes)
{
    uint64_t open_bytes = link->received.bytes - link->released.bytes;
    uint64_t open_messages = link->received.messages - link->released.messages;
    if (open_messages >= link->bus->window_messages ||
        (open_bytes != 0 && open_bytes + bytes > link->bus->window_bytes)) {
        return false;
    }
    link->received.bytes += bytes;
    link->received.messages++;
    return true;
}

void bus_link_deliver(struct bus_link *link, const struct bus_head *head,
                      struct bus_message *message)
{
    struct bus *bus = link->bus;
    uint64_t bytes = head->meta_size + head->body_size;

    if (!link_accept(link, bytes)) {
        bus->stats.malformed++;
        bus_link_close(link);
        return;
    }
    struct bus_ticket *ticket = MEM_NEW(struct bus_ticket);
    ticket->link = link;
    ticket->id = bus_slots_put(&bus->tickets, ticket);
    ticket->correlation = head->correlation;
    ticket->bytes = bytes;
    ticket->answer_open = head->kind == BUS_KIND_REQUEST;
    ticket->credit_open = true;
    ticket->message = message;
    list_push_back(&link->tickets, &ticket->node);
    message->ticket = ticket->id;
    message->is_request = ticket->answer_open;
    ticket->expires = message->is_request && head->time != 0;
    message->deadline_ms = ticket->expires ? peer_clock_time(head->time, bus_clock_ms()) : 0;
    if (ticket->expires && bus_deadline_has_passed(message->deadline_ms)) {
        bus->stats.expired++;
        (void) bus_reply_error(bus, ticket->id, ERR_EXPIRED, NULL); /* or the session ends */
    } else {
        link->handlers->on_message(link->handlers->ud, link, message);
    }
    ticket->message = NULL; /* the ticket still exists: its credit was not returned yet */
    ticket->credit_open = message->held;
    ticket_settle(ticket);
}

uint64_t bus_clock_ms(void)
{
    return timesource_boot_us(timesource_system()) / 1000;
}

bool bus_deadline_has_passed(uint64_t deadline_ms)
{
    return bus_deadline_left_ms(deadline_ms, 1) == 0;
}

uint64_t bus_deadline_left_ms(uint64_t deadline_ms, uint64_t max_ms)
{
    if (deadline_ms == 0) {
        return max_ms;
    }
    uint64_t now_ms = bus_clock_ms();
    return now_ms < deadline_ms ? min_u64(deadline_ms - now_ms, max_ms) : 0;
}

void bus_message_hold(struct bus_message *message)
{
    message->held = true;
}

void bus_release(struct bus *self, uint64_t id)
{
    struct bus_ticket *ticket = bus_slots_get(&self->tickets, id);
    if (ticket == NULL) {
        return; /* the session has ended */
    }
    if (ticket->message != NULL) {
        ticket->message->held = false; /* its handler still runs: the credit returns afterwards */
    } else if (ticket->credit_open) {
        ticket->credit_open = false;
        ticket_settle(ticket);
    }
}

int bus_reply(struct bus *self, uint64_t id, const struct bus_outgoing *out)
{
    struct bus_ticket *ticket = bus_slots_get(&self->tickets, id);
    if (ticket == NULL || !ticket->answer_open || ticket->link->dying) {
        return ERR_CLOSED;
    }
    struct bus_link *link = ticket->link;
    if (link_check_size(link, out) < 0) {
        return ERR_TOO_LARGE;
    }
    struct bus_head head = {.kind = BUS_KIND_REPLY,
                            .type = out->type,
                            .status = out->status,
                            .time = ticket->expires ? bus_clock_sample() : 0,
                            .correlation = ticket->correlation,
                            .subject = out->subject};
    ticket->answer_open = false;
    ticket_settle(ticket); /* before sending, so that the reply returns the credit */
    return bus_link_send(link, &head, out->meta, &out->body) < 0 ? ERR_CLOSED : 0;
}

void bus_answer(struct bus *self, uint64_t ticket, uint16_t type, struct span meta)
{
    (void) bus_reply(self, ticket, &(struct bus_outgoing){.type = type, .meta = meta});
}

int bus_reply_error(struct bus *self, uint64_t ticket, int error, const char *detail)
{
    LOCAL_BUF(meta);

    INVARIANT(error < 0);
    VIEW_WRITE(&meta, error, WITH(code, (uint32_t) -error), WITH(text, span_of(err_text(error))));
    if (detail != NULL) {
        pb_append_bytes(&meta, ERROR__DETAIL, span_of(detail));
    }
    struct bus_outgoing out = {.status = error, .meta = buf_span(&meta)};
    return bus_reply(self, ticket, &out);
}

void bus_link_deliver_reply(struct bus_link *link, const struct bus_head *head,
                            const struct bus_message *message)
{
    TURN_JOB("handling an answer", .bus_type = message->type);
    struct bus_call *call = bus_slots_get(&link->bus->calls, head->correlation);
    if (call == NULL || call->link != link) {
        link->bus->stats.late++;
        return;
    }
    if (message->status == ERR_EXPIRED) {
        call_finish(call, BUS_FAILED, NULL);
    } else {
        call_finish(call, BUS_OK, message);
    }
}

/* --- for other modules --- */

const char *bus_link_name(const struct bus_link *link)
{
    return link->name;
}

uint32_t bus_link_level(const struct bus_link *link)
{
    return link->level;
}

const char *bus_link_version(const struct bus_link *link)
{
    return link->version;
}

uint64_t bus_link_epoch(const struct bus_link *link)
{
    return link->epoch;
}

uint64_t bus_link_id(const struct bus_link *link)
{
    return link->id;
}

struct bus_link *bus_link_next(const struct bus *self, size_t *cursor)
{
    struct bus_link *link = NULL;
    do {
        link = hash64_next(self->links, cursor);
    } while (link != NULL && (link->dying || link->handlers != &self->handlers));
    return link;
}
