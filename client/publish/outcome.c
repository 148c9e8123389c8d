/* outcome: ends each batch with its answer, at its deadline, or as unknown when the connection is
 * lost. Must report every record exactly once. */
#include <string.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"

#include "client/base/event_loop.h"
#include "client/base/place.h"
#include "client/conn/conn.h"
#include "client/publish/publish.h"
#include "common/wire/client.view.h"

enum {

    /* A cluster knows the number of a publish for an hour. Rely on it for half of that. */
    NUMBERS_US = 1800000000,
};

/* --- results --- */

static int publish_ok(struct rg_client *client, struct pack *pack, struct span body)
{
    struct publish_ok_view ok;
    int result = publish_ok_view_check(body, &ok);
    if (result < 0) {
        return result;
    }
    if ((uint64_t) ok.count + ok.exceptions.count != pack->count) {
        return ERR_PROTOCOL;
    }
    if (ok.has_publish_window) {
        client->limits.publish_window = ok.publish_window;
    }
    if (ok.offsets.count != ok.partitions.count ||
        (ok.offsets.count != 0 && ok.offsets.count != ok.count)) {
        return ERR_PROTOCOL;
    }
    bool is_of_topic = ok.partition != 0 || ok.offsets.count != 0;
    if (ok.exceptions.count != 0 || ok.offsets.count != 0) {
        pack->answer = session_keep(client, body);
        VIEW_EACH (record_result, one, ok.exceptions) {
            is_of_topic |= one.partition != 0;
        }
    }
    if (is_of_topic) {
        places_note_topic(client, pack->share->name);
    }
    pack->published =
        (struct rg_published){.base_offset = position_of(ok.partition, ok.base_offset),
                              .count = ok.count,
                              .ts_us = ok.ts_us};
    share_uncount(client, pack->share, pack->frame_bytes);
    pack_finish(client, pack, 0);
    return 0;
}

/* Is it safe to repeat the pack, without storing anything twice? */
static bool pack_may_repeat(const struct rg_client *client, const struct pack *pack)
{
    return (pack->stream.is_set || pack->is_numbered) && !client->is_closing;
}

/* The result is unknown: queue the pack again, before all later ones. */
static void pack_repeat(struct rg_client *client, struct pack *pack)
{
    struct list *queue = &client->pub.queue;
    struct list *at = queue->next;
    while (at != queue && pack_of(at)->serial < pack->serial) {
        at = at->next;
    }
    list_move_back(at, &pack->of_queue);
    pack->state = PACK_QUEUED;
    if (!pack->is_unsure) {
        pack_store_once(pack);
    }
    pack->is_unsure = true;
    if (!list_is_empty(&pack->share->waiting)) {
        share_put_waiting(client, pack);
    }
}

static void pack_take_error(struct pack *pack, const struct error_view *answer)
{
    struct rg_published *published = &pack->published;
    published->next_offset = answer->next_offset;
    published->original_offset = answer->has_key_offset ? answer->key_offset : answer->offset;
    published->original_ts_us = answer->ts_us;
    published->record = answer->record;
    published->retry_after_ms = answer->retry_after_ms;
    if (answer->last_id.size != 0 && answer->last_id.size <= sizeof(published->last_id)) {
        memcpy(published->last_id, answer->last_id.data, answer->last_id.size);
        published->last_id_size = answer->last_id.size;
    }
}

/* Does the server check the message IDs before it returns this error? Then the error also tells
 * whether an earlier copy of the batch was stored. Any other error leaves that unknown. */
static bool error_follows_ids(int code)
{
    return code == ERR_WRONG_OFFSET || code == ERR_DEDUP_FULL || code == ERR_DUPLICATE_ID ||
           code == ERR_DUPLICATE_MISMATCH;
}

/* A key can become absent again. So an earlier copy of the pack that is still on its way may be
 * stored although this copy was refused. */
static bool pack_may_win_later(const struct pack *pack)
{
    struct expect_view expect = expect_view(publish_view(buf_span(&pack->fields)).expect);
    return expect.has_key_offset && expect.key_offset == 0;
}

int publish_answered(struct rg_client *client, struct pack *pack, uint32_t field, struct span body)
{
    struct error_view answer;
    if (pack->state != PACK_SENT) {
        return ERR_PROTOCOL; /* an answer to a request that was not sent yet */
    }
    if (field == RAILGUN__FRAME__BODY_PUBLISH_OK) {
        return publish_ok(client, pack, body);
    }
    int code = field == RAILGUN__FRAME__BODY_ERROR ? error_read(body, &answer) : 0;
    if (code == 0) {
        return ERR_PROTOCOL;
    }
    share_uncount(client, pack->share, pack->frame_bytes);
    if (code == ERR_TIMEOUT && pack->stream.is_set && !client->is_closing) {
        pack_repeat(client, pack);
        return 0;
    }
    pack->answer = session_keep(client, body);
    pack_take_error(pack, &answer);
    if (code == ERR_STREAM_CHANGED && pack->pin != NULL) {
        stream_pin_set(&pack->pin->stream, answer.stream_id);
    }
    bool is_unknown = pack->is_unsure && (!error_follows_ids(code) || pack_may_win_later(pack));
    pack_finish(client, pack, is_unknown ? ERR_TIMEOUT : code);
    return 0;
}

int publish_check(struct rg_client *client, uint64_t now_us)
{
    struct publishing *self = &client->pub;
    const struct list *sending = &client->conn.sending;
    if (!list_is_empty(sending) && now_us >= pack_of(sending->next)->deadline_us) {
        return ERR_TIMEOUT;
    }
    while (!list_is_empty(&self->sent) && pack_expire(client, pack_of(self->sent.next), now_us)) {
    }
    while (!list_is_empty(&self->held) && now_us >= lane_of(self->held.next)->open->deadline_us) {
        lane_seal(client, lane_of(self->held.next));
    }
    while (!list_is_empty(&self->queue) && pack_expire(client, pack_of(self->queue.next), now_us)) {
    }
    shares_expire(client, now_us);
    return 0;
}

void publish_up(struct rg_client *client)
{
    uint64_t newest_us = client_request_deadline(client, client_now_us());
    LIST_EACH (struct pack, pack, &client->pub.queue, of_queue) {
        bool is_known = client->limits.takes_numbers && pack->deadline_us + NUMBERS_US > newest_us;
        if (pack->is_unsure && !pack->stream.is_set && !is_known) {
            pack_finish(client, pack, ERR_TIMEOUT);
        }
    }
}

void publish_lost(struct rg_client *client)
{
    struct publishing *self = &client->pub;
    struct list *sending = &client->conn.sending;
    shares_requeue(client);
    /* These frames were not sent completely, and the server ignores incomplete frames. */
    while (!list_is_empty(sending)) {
        struct pack *pack = pack_of(sending->previous);
        share_uncount(client, pack->share, pack->frame_bytes);
        list_remove(&pack->of_queue);
        list_push_front(&self->queue, &pack->of_queue);
        pack->state = PACK_QUEUED;
    }
    while (!list_is_empty(&self->sent)) {
        struct pack *pack = pack_of(self->sent.next);
        share_uncount(client, pack->share, pack->frame_bytes);
        if (pack_may_repeat(client, pack)) {
            pack_repeat(client, pack);
        } else {
            pack_finish(client, pack, ERR_TIMEOUT);
        }
    }
    ghosts_lost(client);
}

void publish_stop(struct rg_client *client)
{
    struct publishing *self = &client->pub;
    publish_seal_all(client);
    publish_lost(client);
    publish_seal_all(client);
    while (!list_is_empty(&self->queue)) {
        struct pack *pack = pack_of(self->queue.next);
        pack_finish(client, pack, pack->is_unsure ? ERR_TIMEOUT : ERR_CLOSED);
    }
    (void) pthread_cond_broadcast(&self->room);
}

bool publish_is_idle(const struct rg_client *client)
{
    return list_is_empty(&client->pub.live) && list_is_empty(&client->committing.live);
}

/* --- completions --- */

static _Thread_local bool was_duplicate;

bool publish_was_duplicate(void)
{
    return was_duplicate;
}

/* The records that the PublishOk reports one by one. */
static struct view_list exceptions_of(const struct pack *pack)
{
    return publish_ok_view(pack->answer.bytes).exceptions;
}

void pack_results(const struct pack *pack, struct rg_record_result *results)
{
    for (uint32_t i = 0; i < pack->count; i++) {
        results[i] = (struct rg_record_result){.code = 1};
    }
    struct publish_ok_view ok = publish_ok_view(pack->answer.bytes);
    VIEW_EACH (record_result, one, ok.exceptions) {
        if (one.record < pack->count) {
            int code = one.code != 0 ? error_of_wire(one.code) : ERR_INTERNAL;
            uint64_t partition = one.has_partition ? one.partition : ok.partition;
            results[one.record] = (struct rg_record_result){
                code, one.offset != 0 ? position_of(partition, one.offset) : 0, one.ts_us};
        }
    }
    uint64_t offset = pack->published.base_offset;
    for (uint32_t i = 0; i < pack->count; i++) {
        uint64_t partition = 0;
        if (results[i].code != 1) {
            continue;
        }
        if (view_next_number(&ok.partitions, &partition) &&
            view_next_number(&ok.offsets, &offset)) {
            offset = position_of(partition, offset);
        }
        results[i] = (struct rg_record_result){0, offset++, pack->published.ts_us};
    }
}

void pack_note_refusal(const struct pack *pack)
{
    VIEW_EACH (record_result, one, exceptions_of(pack)) {
        int code = error_of_wire(one.code);
        if (code == ERR_DUPLICATE) {
            continue;
        }
        struct span why = one.detail.size > 0 ? one.detail : span_of(rg_error_text(code));
        (void) error_note(code, "message %u" PHRASE_OF_RECORD "%.*s", one.record, (int) why.size,
                          (const char *) why.data);
        return;
    }
}

void pack_note_failure(const struct rg_client *client, const struct pack *pack)
{
    int code = pack->result;
    if (pack->answer.owner != NULL) {
        (void) error_note_body(code, pack->answer.bytes);
    } else if (code == ERR_TIMEOUT) {
        (void) error_note(code, "no answer came: it may be stored or not");
    } else if (code == ERR_CLOSED) {
        (void) error_note(code, "no server could be reached: %s", client->last_detail);
    } else {
        (void) error_note(code, "%s", rg_error_text(code));
    }
}

/* Note why this record was refused. `rest` is what earlier records have left of the answer. */
static void refusal_note(struct view_list *rest, uint32_t record, int code)
{
    struct span why = span_of(rg_error_text(code));
    for (struct span bytes; view_next_bytes(rest, &bytes);) {
        struct record_result_view one = record_result_view(bytes);
        if (one.record == record) {
            why = one.detail.size > 0 ? one.detail : why;
            break;
        }
    }
    (void) error_note(code, "%.*s", (int) why.size, (const char *) why.data);
}

/* Returns the code of a result. A duplicate counts as stored. */
static int result_code(const struct rg_record_result *result)
{
    return result->code == ERR_DUPLICATE ? 0 : result->code;
}

static void pack_complete_mixed(struct pack *pack, int *first_error)
{
    struct rg_record_result *results = mem_new_array(pack->count, sizeof(*results));
    struct view_list rest = exceptions_of(pack);
    pack_results(pack, results);
    for (uint32_t i = 0; i < pack->count; i++) {
        int code = result_code(&results[i]);
        if (code < 0) {
            refusal_note(&rest, i, code);
        }
        if (*first_error == 0) {
            *first_error = code;
        }
        if (pack->completions[i].done != NULL) {
            was_duplicate = results[i].code == ERR_DUPLICATE;
            pack->completions[i].done(pack->completions[i].ud, code, results[i].offset);
        }
    }
    mem_free(results);
}

int pack_mixed_result(const struct pack *pack, uint64_t *ret_offset)
{
    struct rg_record_result *results = mem_new_array(pack->count, sizeof(*results));
    int code = 0;
    pack_results(pack, results);
    for (uint32_t i = 0; i < pack->count && code == 0; i++) {
        code = result_code(&results[i]);
    }
    *ret_offset = results[0].offset;
    mem_free(results);
    return code;
}

int pack_result(const struct rg_client *client, struct pack *pack,
                struct rg_published *ret_published)
{
    int result = pack->result;
    struct rg_published published = pack->published;
    if (result == 0 && pack->answer.owner != NULL) {
        result = pack_mixed_result(pack, &published.base_offset);
        if (result < 0) {
            pack_note_refusal(pack);
        }
    } else if (result < 0) {
        pack_note_failure(client, pack);
    }
    bool has_more = result == ERR_WRONG_OFFSET || result == ERR_DUPLICATE_ID ||
                    result == ERR_DUPLICATE_MISMATCH || result == ERR_DEDUP_FULL;
    if (ret_published != NULL && (result == 0 || has_more)) {
        *ret_published = published;
    }
    return result;
}

uint64_t pack_last_offset(const struct pack *pack)
{
    struct rg_record_result *results = mem_new_array(pack->count, sizeof(*results));
    uint64_t last = 0;
    pack_results(pack, results);
    for (uint32_t i = 0; i < pack->count; i++) {
        last = max_u64(last, results[i].offset);
    }
    mem_free(results);
    return last;
}

/* Call the pack's on_written, without the lock, and free the pack. */
static void pack_call_written(struct rg_client *client, struct pack *pack)
{
    struct rg_published published = {0};
    int result = pack_result(client, pack, &published);
    client_unlock(client);
    pack->on_written.call(pack->on_written.ud, result, &published,
                          result == 0 ? pack_last_offset(pack) : 0);
    client_lock(client);
    pack_give(client, pack);
}

/* Call the completions of one pack, without the lock. Returns its first error. */
static int pack_complete(struct pack *pack)
{
    int first_error = pack->result;
    bool is_mixed = pack->result == 0 && pack->answer.owner != NULL;
    if (pack->kind == PACK_BATCH) {
        if (is_mixed) {
            first_error = pack_mixed_result(pack, &pack->published.base_offset);
            pack_note_refusal(pack);
        }
        if (pack->batch_done != NULL) {
            pack->batch_done(pack->ud, first_error, &pack->published);
        }
    } else if (is_mixed) {
        pack_complete_mixed(pack, &first_error);
    } else {
        was_duplicate = false;
        for (uint32_t i = 0; i < pack->count; i++) {
            const struct completion *completion = &pack->completions[i];
            if (completion->done != NULL) {
                completion->done(completion->ud, pack->result,
                                 pack->result == 0 ? pack->published.base_offset + i : 0);
            }
        }
    }
    return first_error;
}

/* Wake waiting publishers only when a quarter of the window is free, to avoid frequent thread
 * switches. */
static bool publish_has_much_room(const struct rg_client *client)
{
    return client->pub.window_bytes <= publish_window_bytes(client) / 4 * 3 &&
           client->pub.window_records <= (uint64_t) client->options.window_records / 4 * 3;
}

void publish_call_back(struct rg_client *client)
{
    struct publishing *self = &client->pub;
    struct list done;
    list_take_all(&done, &self->done);
    LIST_POP_EACH (struct pack, pack, &done, of_queue) {
        if (pack->kind == PACK_WAITED) {
            pack_call_written(client, pack);
            continue;
        }
        if (pack->result < 0) {
            pack_note_failure(client, pack); /* for the completions */
        }
        client_unlock(client);
        int error = pack_complete(pack);
        client_lock(client);
        if (self->first_error == 0) {
            self->first_error = error;
        }
        self->window_bytes -= pack->records.size;
        self->window_records -= pack->count;
        bool is_lane_empty = pack->share->users == 1; /* it may use the reserve again */
        pack_give(client, pack);
        if (self->blocked != 0 && (is_lane_empty || publish_has_much_room(client))) {
            (void) pthread_cond_broadcast(&self->room);
        }
    }
}
