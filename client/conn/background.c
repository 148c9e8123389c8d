/* background: see the header. Owns each call until its callback. During a pause the call stays
 * open, so that its deadline ends the pause, and closing the client ends the call. */
#include "client/conn/background.h"

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { PREPARE_PAUSE_US_MIN = 1000, PREPARE_PAUSE_US_MAX = 20 * 1000 };

static void background_free(struct background *self)
{
    call_release(&self->call);
    mem_free(self);
}

static void background_end(struct background *self, int result)
{
    if (self->finish != NULL) {
        result = self->finish(self, result);
    }
    self->on_answer.call(self->on_answer.ud, result, self->call.ret_body.bytes);
    background_free(self);
}

/* Send the first attempt if the call can be prepared, or else pause. */
static void background_prepare(struct background *self)
{
    struct rg_client *client = self->client;
    int result = self->prepare != NULL ? self->prepare(self) : 0;
    if (result == ERR_AGAIN) {
        self->attempts.pause_us =
            backoff_next(self->attempts.pause_us, PREPARE_PAUSE_US_MIN, PREPARE_PAUSE_US_MAX);
        call_pause(client, &self->call, self->attempts.pause_us);
        return;
    }
    result = result == 0 ? call_check_size(client, &self->call) : result;
    if (result != 0) {
        background_end(self, result);
        return;
    }
    self->is_prepared = true;
    self->attempts = attempts_begin(client, max_u64(client_now_us(), self->waits_until_us));
    call_start(client, &self->call, self->attempts.deadline_us);
}

static void on_call_done(struct call *call)
{
    struct background *self = LIST_ENTRY(call, struct background, call);
    struct rg_client *client = self->client;
    bool has_paused = call->is_paused;
    call->is_paused = false;
    if (has_paused && !client->is_closing && !self->is_prepared) {
        background_prepare(self);
    } else if (has_paused && !client->is_closing) {
        self->attempts.began_us = client_now_us();
        call_start(client, call, self->attempts.deadline_us);
    } else {
        uint64_t pause_us = attempts_next(client, &self->attempts, call);
        if (pause_us != 0) {
            call_pause(client, call, pause_us);
        } else {
            background_end(self, attempts_result(client, &self->attempts, call, self->ok_field));
        }
    }
}

int background_start(struct rg_client *client, struct background *self)
{
    self->client = client;
    self->call.on_done = on_call_done;
    client_lock(client);
    bool is_closing = client->is_closing;
    if (!is_closing) {
        background_prepare(self);
    }
    client_unlock(client);
    if (is_closing) {
        background_free(self);
        return error_note(ERR_CLOSED, "the client is closed");
    }
    return 0;
}

int background_ask(struct rg_client *client, struct call *call, uint32_t ok_field,
                   struct on_answer on_answer)
{
    int result = call_prepare(call);
    if (result != 0) {
        return result;
    }
    struct background *self = MEM_NEW(struct background);
    *self = (struct background){.call = *call, .ok_field = ok_field, .on_answer = on_answer};
    call->body = (struct buf){0};
    return background_start(client, self);
}
