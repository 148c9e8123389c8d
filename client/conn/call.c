/* call: requests other than Publish. Repeats them on the next connection if that is safe, and ends
 * each once. Calls are found by their correlation number; their memory belongs to the callers. */
#include <poll.h>
#include <stdio.h>

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/frame.h"
#include "common/wire/repeat.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/conn/conn.h"
#include "client/conn/deadlines.h"

enum { CALL_RETRY_US_MIN = 20 * 1000, CALL_RETRY_US_MAX = 500 * 1000, SCAN_RETRY_US = 50 * 1000 };
enum { ID_KNOWN_US = 60 * 1000 * 1000 }; /* a table of timers remembers IDs for longer */

static unsigned call_traits(const struct call *call)
{
    return call->channel == 0 ? repeat_of_frame(call->field, buf_span(&call->body)) : 0;
}

/* The server gets this much less time for a change than the call has, so that its answer arrives:
 * only the server knows whether anything was done. */
static uint64_t call_margin_us(const struct rg_client *client, const struct call *call)
{
    enum { MARGIN_MS_MAX = 1000 };
    uint64_t margin_us =
        min_u64(client->options.request_timeout_ms, 10 * (uint64_t) MARGIN_MS_MAX) * 100;
    return (call_traits(call) & REPEAT_STAMPED) != 0 ? margin_us : 0;
}

static void call_send(struct rg_client *client, struct call *call)
{
    uint64_t margin_us = call_margin_us(client, call);
    uint64_t timeout_ms = 0;
    if (margin_us != 0) {
        uint64_t left_us = call->deadline.at_us - min_u64(client_now_us(), call->deadline.at_us);
        timeout_ms = max_u64((left_us - min_u64(margin_us, left_us / 2)) / 1000, 1);
    }
    call->is_sent = true;
    frame_append_timed(&client->conn.control, call->channel, call->pending.corr,
                       (uint32_t) timeout_ms, call->field, buf_span(&call->body));
}

static void call_on_due(struct rg_client *client, struct deadline *due)
{
    struct call *call = LIST_ENTRY(due, struct call, deadline);
    call_finish(client, call, call->is_sent || call->may_be_done ? ERR_TIMEOUT : ERR_CLOSED, 0,
                (struct slice){0});
}

void call_await(struct rg_client *client, struct call *call, uint64_t corr, uint64_t deadline_us)
{
    INVARIANT(!call->is_open);

    call->pending = (struct pending){PENDING_CALL, corr};
    call->is_sent = true;
    call->is_open = true;
    call->result = 0;
    (void) hash64_put(client->pending, corr, &call->pending); /* the number is not in use */
    list_push_back(&client->calls, &call->of_calls);
    deadline_start(client, &call->deadline, deadline_us, call_on_due);
}

void call_start(struct rg_client *client, struct call *call, uint64_t deadline_us)
{
    call_await(client, call, client->next_corr++, deadline_us);
    call->is_sent = false;
    /* A server that ends still waits for the reports of consumers. */
    bool is_report =
        call->field == RAILGUN__FRAME__BODY_ACK || call->field == RAILGUN__FRAME__BODY_EXTEND;
    if (client->state == CLIENT_UP || (client->state == CLIENT_DRAINING && is_report)) {
        call_send(client, call);
        client_push_out(client);
    }
}

void call_pause(struct rg_client *client, struct call *call, uint64_t pause_us)
{
    call_await(client, call, client->next_corr++, client_now_us() + pause_us);
    call->is_sent = false;
    call->is_paused = true;
}

static void call_remove(struct rg_client *client, struct call *call)
{
    void *removed = hash64_remove(client->pending, call->pending.corr);
    INVARIANT(removed == &call->pending);
    list_remove(&call->of_calls);
    deadline_stop(client, &call->deadline);
    call->is_open = false;
}

void call_cancel(struct rg_client *client, struct call *call)
{
    if (call->is_open) {
        call_remove(client, call);
    }
}

void call_finish(struct rg_client *client, struct call *call, int result, uint32_t field,
                 struct slice body)
{
    call_remove(client, call);
    slice_release(&call->ret_body);
    call->result = result;
    call->ret_field = field;
    call->ret_body = body;
    if (call->waiter != NULL) {
        call->waiter->is_done = true;
        (void) pthread_cond_signal(&call->waiter->cond);
    }
    if (call->on_done != NULL) {
        call->on_done(call);
    }
}

static bool is_passing(int result)
{
    return error_is_for_now(result) && result != ERR_CORRUPT;
}

/* Wait before a request is sent again; the lock is released meanwhile. Returns false if the client
 * is closing. */
static bool call_sleep(struct rg_client *client, uint64_t pause_us)
{
    lock_give(&client->lock);
    (void) poll(NULL, 0, (int) (pause_us / 1000));
    lock_take(&client->lock);
    return !client->is_closing;
}

bool call_outwaits_scan(struct rg_client *client, int result, uint64_t began_us)
{
    if (result != ERR_OVERLOADED) {
        return false;
    }
    client_lock(client);
    bool has_time = !client->is_closing &&
                    client_now_us() + SCAN_RETRY_US < client_request_deadline(client, began_us) &&
                    call_sleep(client, SCAN_RETRY_US);
    client_unlock(client);
    return has_time;
}

int call_wait(struct rg_client *client, struct call *call, uint64_t deadline_us)
{
    struct waiter waiter;
    waiter_init(&waiter);
    call->waiter = &waiter;
    call_start(client, call, deadline_us);
    lead_wait(client, &waiter, call->pending.corr);
    waiter_release(&waiter);
    call->waiter = NULL;
    return call->result;
}

/* Is the call repeated after this refusal? The server has repeated it for up to timeouts.request,
 * but the call may have more time, or reach another node. An operator's questions about the cluster
 * are not repeated, because the refusal is what the operator wants to know. */
static bool call_outwaits(const struct call *call, int result)
{
    return call->may_repeat && is_passing(result) && call->field != RAILGUN__FRAME__BODY_CLUSTER &&
           call->field != RAILGUN__FRAME__BODY_ACCESS && call->field != RAILGUN__FRAME__BODY_VERIFY;
}

static bool is_unsure(int result)
{
    const struct err_info *info = err_find(result);
    return result < 0 && info != NULL && info->class_ == ERR_CLASS_UNSURE;
}

struct attempts attempts_begin(const struct rg_client *client, uint64_t from_us)
{
    return (struct attempts){.deadline_us = client_request_deadline(client, from_us),
                             .began_us = from_us,
                             .pause_us = CALL_RETRY_US_MIN};
}

uint64_t attempts_next(struct rg_client *client, struct attempts *self, const struct call *call)
{
    int result = call->result;
    if (result < 0 && call->ret_field == RAILGUN__FRAME__BODY_ERROR) {
        (void) error_note_body(result, call->ret_body.bytes);
        (void) snprintf(self->refusal, sizeof(self->refusal), "%s", rg_last_error(client));
    }
    if (call->has_id && is_unsure(result)) {
        self->is_unsure = true;
        self->deadline_us = min_u64(self->deadline_us, self->began_us + ID_KNOWN_US);
    }
    bool repeats =
        call->has_id ? is_unsure(result) || is_passing(result) : call_outwaits(call, result);
    if (!repeats || client->is_closing) {
        return 0;
    }
    uint64_t pause_us = self->pause_us;
    uint64_t margin_us = call->has_id ? 0 : 2 * call_margin_us(client, call);
    self->pause_us = backoff_next(pause_us, CALL_RETRY_US_MIN, CALL_RETRY_US_MAX);
    return client_now_us() + pause_us + margin_us < self->deadline_us ? pause_us : 0;
}

int attempts_result(struct rg_client *client, const struct attempts *self, struct call *call,
                    uint32_t ok_field)
{
    int result = call->result;
    bool is_refused = result < 0 && call->ret_field == RAILGUN__FRAME__BODY_ERROR;
    /* These answers hold for the earlier copies, too. */
    bool is_final = result == 0 || result == ERR_NOT_FOUND || result == ERR_BAD_REQUEST;
    if ((call->may_be_done && is_passing(result)) ||
        (self->is_unsure && !is_final && result != ERR_TIMEOUT)) {
        call->ret_field = 0; /* the last answer is not the result */
        return error_note(ERR_TIMEOUT, "an answer was lost; then: %s",
                          is_refused ? self->refusal : rg_error_text(result));
    }
    if (is_refused) {
        return error_note_body(result, call->ret_body.bytes);
    }
    if (result == ERR_TIMEOUT) {
        return error_note(result, "%s%s%s",
                          client->state == CLIENT_UP ? "no answer in time"
                                                     : "the connection was lost",
                          self->refusal[0] != '\0' ? "; before that: " : "", self->refusal);
    }
    if (result < 0) {
        return error_note(result, "%s", rg_error_text(result));
    }
    if (ok_field != 0 && call->ret_field != ok_field) {
        return error_note(ERR_PROTOCOL, "the server gave an unexpected answer: %u",
                          call->ret_field);
    }
    return 0;
}

int call_check_size(const struct rg_client *client, const struct call *call)
{
    uint32_t max = client->limits.frame_bytes_max;
    if (call->body.size + FRAME_HEAD_SIZE_MAX > max) {
        return error_note(ERR_TOO_LARGE,
                          "the request has %zu bytes, and the server's frames at most %u",
                          call->body.size, max);
    }
    return 0;
}

int call_ask_locked(struct rg_client *client, struct call *call, uint32_t ok_field)
{
    int result = client->is_closing ? error_note(ERR_CLOSED, "%s", rg_error_text(ERR_CLOSED))
                                    : call_check_size(client, call);
    if (result != 0) {
        return result;
    }
    struct attempts attempts = attempts_begin(client, client_now_us());
    uint64_t pause_us = 0;
    do {
        attempts.began_us = client_now_us();
        (void) call_wait(client, call, attempts.deadline_us); /* the call has the result */
        pause_us = attempts_next(client, &attempts, call);
    } while (pause_us != 0 && call_sleep(client, pause_us));
    return attempts_result(client, &attempts, call, ok_field);
}

int call_prepare(struct call *call)
{
    /* After such a text the server would close the connection, with all its open requests. */
    const ProtobufCMessageDescriptor *type = body_type_of(call->field);
    if (type != NULL && scan_check(buf_span(&call->body), type, &scan_own) == ERR_PROTOCOL) {
        return error_note(ERR_BAD_REQUEST, "a text in it is not UTF-8");
    }
    call->may_repeat = repeat_is_harmless(call_traits(call));
    return 0;
}

int call_ask(struct rg_client *client, struct call *call, uint32_t ok_field)
{
    int result = call_prepare(call);
    if (result != 0) {
        return result;
    }
    client_lock(client);
    result = call_ask_locked(client, call, ok_field);
    client_unlock(client);
    return result;
}

void call_release(struct call *call)
{
    INVARIANT(!call->is_open);
    buf_release(&call->body);
    slice_release(&call->ret_body);
}

void calls_up(struct rg_client *client)
{
    LIST_EACH (struct call, call, &client->calls, of_calls) {
        if (!call->is_paused) {
            call_send(client, call);
        }
    }
}

/* Ending a call may start or remove others, so search from the beginning each time. */
static void calls_fail_all(struct rg_client *client, bool only_lost, int result)
{
    struct list rest;
    list_take_all(&rest, &client->calls);
    LIST_POP_EACH (struct call, call, &rest, of_calls) {
        list_push_back(&client->calls, &call->of_calls);
        if (!only_lost || (call->is_sent && !call->may_repeat)) {
            call_finish(client, call, result, 0, (struct slice){0});
        }
    }
}

void calls_lost(struct rg_client *client)
{
    calls_fail_all(client, true, ERR_TIMEOUT);
    LIST_EACH (struct call, call, &client->calls, of_calls) {
        call->may_be_done |= call->is_sent && (call_traits(call) & REPEAT_READS) == 0;
        call->is_sent = false;
    }
}

void calls_stop(struct rg_client *client)
{
    calls_fail_all(client, false, ERR_CLOSED);
}
