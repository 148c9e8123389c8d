/* timers: sets, cancels, gets and lists the timers of a stream. Each change has a message ID, so it
 * counts once, however often it is sent. */
#include "common/base/causes.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"

#include "client/admin/admin.h"
#include "client/base/headers.h"
#include "client/conn/call.h"
#include "client/publish/publish.h"

#define OP(name) RAILGUN__TIMERS__OP__##name
enum { ID_BYTES = 16, REQUEST_TIMERS = 1000, REQUEST_BYTES = 256 << 10 };

static char *text_of(struct span text)
{
    return text.size != 0 ? mem_text(text.data, text.size) : text_copy(NULL);
}

/* One block, as rg_record_free expects. */
static struct rg_record *run_of(struct span stored)
{
    struct rg_record *run = mem_new(sizeof(*run) + stored.size);
    struct span raw = span_make(memcpy(run + 1, stored.data, stored.size), stored.size);
    struct record_view record = record_view(raw);
    struct span key = timer_view(record.timer).key;
    *run = (struct rg_record){.payload = {record.payload.data, record.payload.size},
                              .key = {key.data, key.size},
                              .raw = {raw.data, raw.size}};
    return run;
}

static struct rg_timer timer_of(const struct timer_info_view *info)
{
    struct timer_view given = timer_view(info->timer);
    struct view_list runs = info->due_us;
    struct rg_timer timer = {
        .name = text_of(info->name),
        .cron = text_of(given.cron),
        .zone = text_of(given.zone),
        .every_ms = given.every_ms,
        /* both enums have the same numbers */
        .change = (enum rg_timer_change)(info->has_change ? info->change : 0),
        .record = info->record.size != 0 ? run_of(info->record) : NULL,
    };
    size_t count = 0;
    while (count < sizeof(timer.due_us) / sizeof(timer.due_us[0]) &&
           view_next_number(&runs, &timer.due_us[count])) {
        count++;
    }
    return timer;
}

int timers_decode(struct span answer, size_t count, struct rg_timers *ret_timers,
                  bool *ret_run_on_its_way)
{
    struct timers_ok_view ok = {0};
    if (timers_ok_view_check(answer, &ok) < 0 || (count != 0 && ok.timers.count != count)) {
        return error_note(ERR_PROTOCOL, "the answer cannot be read");
    }
    /* The bytes of `next` follow the items. */
    struct rg_timers list = {
        .items = mem_new(ok.timers.count * sizeof(struct rg_timer) + ok.next.size + 1)};
    VIEW_EACH (timer_info, info, ok.timers) {
        list.items[list.count++] = timer_of(&info);
        if (ret_run_on_its_way != NULL) {
            *ret_run_on_its_way = info.run_on_its_way;
        }
    }
    if (ok.next.size != 0) {
        list.next.data = memcpy(list.items + list.count, ok.next.data, ok.next.size);
        list.next.size = ok.next.size;
    }
    *ret_timers = list;
    return 0;
}

/* What becomes of the answer. With `later`, nobody waits for it. Otherwise it must have `count`
 * timers, unless that is 0. All pointers may be NULL. */
struct results {
    const struct on_answer *later;
    size_t count;
    struct rg_timer *timers; /* an array of `count` */
    struct rg_timers *list;
    bool *run_on_its_way;
};

static int ask(struct rg_client *client, const struct timers_view *request, struct results results)
{
    struct call call = {.field = RAILGUN__FRAME__BODY_TIMERS};
    struct rg_timers list = {0};
    timers_view_write(&call.body, request);
    int result = admin_ask_timers(client, &call, results.later);
    if (result == 0 && results.later == NULL) {
        result = timers_decode(call.ret_body.bytes, results.count,
                               results.list != NULL ? results.list : &list, results.run_on_its_way);
    }
    call_release(&call);
    while (results.timers != NULL && list.count != 0) {
        list.count--;
        results.timers[list.count] = list.items[list.count];
    }
    rg_timers_free(&list);
    return result;
}

static int encode(struct rg_client *client, struct rg_message message, const struct rg_when *when,
                  struct buf *batch)
{
    struct rg_header headers[HEADERS_MAX + EXTRAS_MAX];
    uint8_t id[ID_BYTES];
    if (message.header_count >= HEADERS_MAX + EXTRAS_MAX) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    for (size_t i = 0; i < message.header_count; i++) {
        headers[i] = message.headers[i];
        if (headers[i].name.data == rg_with_null().name.data) {
            return error_note(ERR_USAGE, "rg_schedule: a timer cannot publish a null record");
        }
    }
    headers[message.header_count++] = rg_with_timer(when);
    message.headers = headers;
    if (message.id.size == 0) {
        entropy_fill(id, sizeof(id));
        message.id = (struct rg_bytes){id, sizeof(id)};
    }
    client_lock(client);
    int result = publish_encode(client, &message, batch);
    client_unlock(client);
    return result;
}

/* Set the first timers in one request, and tell their number. */
static int set_some(struct rg_client *client, const char *stream, const struct rg_message *messages,
                    const struct rg_when *whens, size_t *count, struct results results)
{
    LOCAL_BUF(batch);
    size_t taken = 0;
    for (; taken < *count && taken < REQUEST_TIMERS; taken++) {
        size_t size = batch.size;
        int result = encode(client, messages[taken], &whens[taken], &batch);
        if (result != 0) {
            return result;
        }
        if (taken != 0 && batch.size > REQUEST_BYTES) {
            batch.size = size;
            break;
        }
    }
    if (results.later != NULL && taken != *count) {
        return error_note(ERR_AGAIN, "the timers need several requests");
    }
    const struct timers_view request = {
        .stream = span_of(stream), WITH(op, OP(SET)), .batch = buf_span(&batch)};
    *count = results.count = taken;
    return ask(client, &request, results);
}

static int schedule_check(struct rg_client *client, const char *stream,
                          const struct rg_message *messages, const struct rg_when *whens,
                          size_t count)
{
    bool are_given = stream != NULL && (count == 0 || (messages != NULL && whens != NULL));
    for (size_t i = 0; are_given && i < count; i++) {
        are_given = !message_has_null(&messages[i]);
    }
    return admin_check(client, "rg_schedule", are_given);
}

int schedule_begin(struct rg_client *client, const char *stream, const struct rg_message *messages,
                   const struct rg_when *whens, size_t count, struct on_answer on_answer)
{
    int result = schedule_check(client, stream, messages, whens, count);
    return result != 0 ? result
                       : set_some(client, stream, messages, whens, &count,
                                  (struct results){.later = &on_answer});
}

int rg_schedule_all(struct rg_client *client, const char *stream, const struct rg_message *messages,
                    const struct rg_when *whens, size_t count, struct rg_timer *ret_timers)
{
    int result = schedule_check(client, stream, messages, whens, count);
    size_t done = 0;
    while (result == 0 && done < count) {
        size_t some = count - done;
        result =
            set_some(client, stream, messages + done, whens + done, &some,
                     (struct results){.timers = ret_timers != NULL ? ret_timers + done : NULL});
        done += result == 0 ? some : 0;
    }
    if (result != 0 && done != 0) {
        (void) error_note(result, "the first %zu timers are set; among the next ones: %s", done,
                          STR_FORMAT(512, "%s", rg_last_error(client)));
    }
    for (size_t i = 0; result != 0 && ret_timers != NULL && i < done; i++) {
        rg_timer_free(&ret_timers[i]);
    }
    return result;
}

int rg_schedule(struct rg_client *client, const char *stream, const struct rg_message *message,
                const struct rg_when *when, struct rg_timer *ret_timer)
{
    return rg_schedule_all(client, stream, message, when, 1, ret_timer);
}

static int cancel(struct rg_client *client, const char *stream, const char *name,
                  struct results results)
{
    uint8_t id[ID_BYTES];
    int result = admin_check(client, "rg_timer_cancel", stream != NULL && name != NULL);
    if (result != 0) {
        return result;
    }
    entropy_fill(id, sizeof(id));
    const struct timers_view request = {.stream = span_of(stream),
                                        WITH(op, OP(CANCEL)),
                                        .name = span_of(name),
                                        .id = span_make(id, sizeof(id))};
    return ask(client, &request, results);
}

int rg_timer_cancel(struct rg_client *client, const char *stream, const char *name,
                    bool *ret_run_on_its_way)
{
    return cancel(client, stream, name,
                  (struct results){.count = 1, .run_on_its_way = ret_run_on_its_way});
}

int timer_cancel_begin(struct rg_client *client, const char *stream, const char *name,
                       struct on_answer on_answer)
{
    return cancel(client, stream, name, (struct results){.later = &on_answer});
}

struct revoked {
    bool has_timer;
    bool is_on_its_way;
    uint64_t records;
};

/* Revoke a name in one partition, and add the outcome to *sum. */
static int revoke_in(struct rg_client *client, const char *partition, const char *name,
                     struct revoked *sum)
{
    const struct rg_remove runs = {.key = {name, strlen(name)}};
    bool is_on_its_way = false;
    uint64_t removed = 0;
    int result = rg_timer_cancel(client, partition, name, &is_on_its_way);
    if (result != 0 && result != ERR_NOT_FOUND) {
        return result;
    }
    sum->has_timer |= result == 0;
    sum->is_on_its_way |=
        result == 0 ? is_on_its_way : cause_is(CAUSE_RUN_WAITS, span_of(rg_last_error(client)));
    result = rg_stream_remove(client, partition, &runs, &removed);
    sum->records += removed;
    return result;
}

int rg_timer_revoke(struct rg_client *client, const char *stream, const char *name,
                    uint64_t *ret_removed)
{
    struct rg_partitions partitions = {0};
    struct revoked sum = {0};
    int result = admin_check(client, "rg_timer_revoke", stream != NULL && name != NULL);
    if (result != 0) {
        return result;
    }
    result = rg_stream_partitions(client, stream, &partitions);
    for (size_t i = 0; result == 0 && i < partitions.count; i++) {
        result = revoke_in(client, partitions.streams[i], name, &sum);
    }
    rg_partitions_free(&partitions);
    if (result != 0) {
        return result;
    }
    if (sum.is_on_its_way) {
        return error_note(ERR_TIMEOUT, "the timer will not fire again, but " PHRASE_RUN_WAITS ": "
                                       "revoke it again when the stream has room");
    }
    if (!sum.has_timer && sum.records == 0) {
        return error_note(ERR_NOT_FOUND, "no timer has this name, and no record has it as its key");
    }
    if (ret_removed != NULL) {
        *ret_removed = sum.records;
    }
    return 0;
}

static int get(struct rg_client *client, const char *stream, const char *name,
               struct results results)
{
    int result = admin_check(client, "rg_timer_get", stream != NULL && name != NULL);
    if (result != 0) {
        return result;
    }
    const struct timers_view request = {
        .stream = span_of(stream), WITH(op, OP(GET)), .name = span_of(name)};
    return ask(client, &request, results);
}

int rg_timer_get(struct rg_client *client, const char *stream, const char *name,
                 struct rg_timer *ret_timer)
{
    return get(client, stream, name, (struct results){.count = 1, .timers = ret_timer});
}

int timer_get_begin(struct rg_client *client, const char *stream, const char *name,
                    struct on_answer on_answer)
{
    return get(client, stream, name, (struct results){.later = &on_answer});
}

void rg_timer_free(struct rg_timer *timer)
{
    if (timer != NULL) {
        MEM_FREE(timer->name);
        MEM_FREE(timer->cron);
        MEM_FREE(timer->zone);
        MEM_FREE(timer->record);
    }
}

int rg_timer_list(struct rg_client *client, const char *stream, struct rg_bytes after,
                  uint32_t limit, struct rg_timers *ret_timers)
{
    int result = admin_check(client, "rg_timer_list",
                             stream != NULL && ret_timers != NULL && !bytes_are_null(&after));
    if (result != 0) {
        return result;
    }
    const struct timers_view request = {.stream = span_of(stream),
                                        WITH(op, OP(LIST)),
                                        .after = span_make(after.data, after.size),
                                        .limit = limit};
    return ask(client, &request, (struct results){.list = ret_timers});
}

void rg_timers_free(struct rg_timers *timers)
{
    if (timers != NULL) {
        for (size_t i = 0; i < timers->count; i++) {
            rg_timer_free(&timers->items[i]);
        }
        mem_free(timers->items);
        *timers = (struct rg_timers){0};
    }
}
