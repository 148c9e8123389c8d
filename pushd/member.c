/* member: see the header. Decides nothing. */
#include "pushd/member.h"

#include <limits.h>

#include "client/consume/wakeup.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

enum { SCAN_LOOK_MS = 10, SCAN_IDLE_MAX = 1000 };

void member_init(struct member *self, const struct target *target, struct task *task)
{
    self->task = task;
    self->namespace_ = mem_strdup(target->entry->namespace_);
    self->stream = mem_strdup(target->entry->stream);
    self->group = mem_strdup(target->entry->name);
    self->group_id = target->entry->group_id;
}

void member_release(struct member *self)
{
    rg_consumer_close(&self->consumer);
    mem_free(self->namespace_);
    mem_free(self->stream);
    mem_free(self->group);
    mem_free(self->filter);
}

void member_set_filter(struct member *self, const struct target *target)
{
    const char *filter = or_empty(target->entry->spec->filter);
    if (strcmp(filter, or_empty(self->filter)) != 0) {
        mem_free(self->filter);
        self->filter = filter[0] != 0 ? mem_strdup(filter) : NULL;
    }
}

static int noted(struct member *self, int error)
{
    if (error != 0) {
        answer_put_text(self->problem, rg_last_error(NULL));
    }
    return error;
}

static void on_records(void *ud)
{
    task_wake(ud);
}

static void on_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    struct member *self = ud;
    enum rg_event_type type = event->type;
    (void) consumer;
    if (type == RG_EVENT_ACTIVE) {
        self->is_paused = false; /* it holds nothing yet, and a paused group delivers nothing */
        self->epoch = event->epoch;
    } else if (type == RG_EVENT_STANDBY || type == RG_EVENT_DOWN || type == RG_EVENT_CLOSED) {
        self->epoch = 0;
        self->is_closed = type == RG_EVENT_CLOSED;
    } else if (type == RG_EVENT_PAUSED || type == RG_EVENT_RESUMED) {
        self->is_paused = type == RG_EVENT_PAUSED;
    } else if (type == RG_EVENT_CORRUPT) {
        self->damaged_first = event->first;
        self->damaged_last = event->last;
    }
    task_wake(self->task);
}

int member_join(struct member *self, struct clients *clients)
{
    char host[HOST_NAME_MAX + 1] = "";
    char name[sizeof(host) + 40];
    (void) gethostname(host, sizeof(host) - 1); /* only for people */
    /* frontd checks the number: the group's name may belong to another one by now */
    (void) snprintf(name, sizeof(name), "pushd:group=%" PRIu64 "@%s", self->group_id, host);
    const struct rg_consume_options options = {
        .consumer = name,
        .prefetch_messages = 4 * MEMBER_BATCH_RECORDS_MAX,
        .prefetch_bytes = UINT64_C(2) * MEMBER_BATCH_BYTES,
        .on_event = on_event,
        .ud = self,
    };
    rg_consumer_close(&self->consumer);
    self->epoch = 0;
    self->is_closed = false;
    int error = self->client == NULL ? clients_take(clients, self->namespace_, &self->client) : 0;
    if (error == 0) {
        error = rg_consume(self->client, self->stream, self->group, &options, &self->consumer);
    }
    consumer_set_wakeup(self->consumer, on_records, self->task);
    return noted(self, error);
}

void member_leave(struct member *self, struct clients *clients)
{
    rg_consumer_close(&self->consumer);
    clients_return(clients, &self->client);
}

static int are_dead(struct member *self, uint64_t first, uint64_t next, bool *ret_are_dead)
{
    for (bool goes_on = first != 0; goes_on && first < next;) {
        struct rg_dead_letters letters = {0};
        int error =
            rg_dead_letters_list(self->client, self->stream, self->group, first - 1, 0, &letters);
        if (error != 0) {
            return noted(self, error);
        }
        size_t i = 0;
        for (; i < letters.count && letters.items[i].offset == first; i++) {
            first++;
        }
        goes_on = letters.more && i != 0 && i == letters.count;
        rg_dead_letters_free(&letters);
    }
    *ret_are_dead = first >= next;
    return 0;
}

int member_are_unwanted(struct member *self, uint64_t first, uint64_t next, bool *ret_are_unwanted)
{
    if (self->filter == NULL || first == 0) {
        int result = are_dead(self, first, next, ret_are_unwanted);
        if (result != 0 || *ret_are_unwanted || first == 0) {
            return result;
        }
    }
    /* A reader gets neither filtered nor removed records. */
    const struct rg_read_options options = {.filter = self->filter};
    struct rg_reader *reader = NULL;
    struct rg_record record;
    bool is_unwanted = true;
    int error = noted(self, rg_reader_open_with(self->client, self->stream,
                                                (struct rg_start){RG_START_OFFSET, first}, &options,
                                                &reader));
    for (unsigned idle = 0; error == 0 && is_unwanted && rg_reader_offset(reader) < next;) {
        uint64_t before = rg_reader_offset(reader);
        error = noted(self, rg_reader_next(reader, SCAN_LOOK_MS, &record));
        idle = rg_reader_offset(reader) == before ? idle + 1 : 0;
        if (error == 0 && record.offset < next) {
            error = are_dead(self, record.offset, record.offset + 1, &is_unwanted);
        } else if (error == RG_ERR_AGAIN && idle < SCAN_IDLE_MAX) {
            error = 0;
        }
    }
    rg_reader_close(&reader);
    *ret_are_unwanted = error == 0 && is_unwanted;
    return error == RG_ERR_OUT_OF_RANGE || error == RG_ERR_CORRUPT ? 0 : error;
}

int member_find_end(struct member *self, uint64_t *ret_next)
{
    struct rg_group_info info = {0};
    int error = rg_group_info(self->client, self->stream, self->group, &info);
    if (error == 0) {
        /* With a filter, the lag also counts records that are not scanned yet. */
        uint64_t open = info.in_flight + info.redelivery + info.delayed;
        *ret_next =
            (self->filter != NULL ? open : info.lag) == 0 && !info.paused ? info.floor + 1 : 0;
        if (info.gap_records + info.skipped != self->lost_seen) { /* the event may be on its way */
            self->lost_seen = info.gap_records + info.skipped;
            self->lost_last = info.floor;
        }
        rg_group_info_free(&info);
    }
    return noted(self, error);
}

int member_read_ahead(struct member *self, uint64_t offset, struct batch *batch)
{
    const struct rg_read_options options = {.filter = self->filter};
    struct rg_group_info info = {0};
    struct rg_reader *reader = NULL;
    struct rg_record record;
    int error = rg_group_info(self->client, self->stream, self->group, &info);
    if (error == 0) { /* a replayed dead letter lies below the floor */
        const struct rg_start start = {RG_START_OFFSET, max_u64(offset, info.floor) + 1};
        rg_group_info_free(&info);
        error = rg_reader_open_with(self->client, self->stream, start, &options, &reader);
    }
    for (unsigned looks = 0; error == 0 && batch_count(batch) == 0; looks++) {
        error = rg_reader_next(reader, SCAN_LOOK_MS, &record);
        if (error == 0) {
            batch_add(batch, true, &record);
        } else if (error == RG_ERR_AGAIN && rg_reader_caught_up(reader)) {
            error = 0;
            break;
        } else if (error == RG_ERR_CORRUPT || (error == RG_ERR_AGAIN && looks < SCAN_IDLE_MAX)) {
            error = 0;
        }
    }
    error = noted(self, error);
    rg_reader_close(&reader);
    return error;
}

int member_seek(struct member *self, uint64_t offset)
{
    struct rg_stream_info info;
    struct rg_start start = {RG_START_OFFSET, offset};
    int error = noted(self, rg_stream_describe(self->client, self->stream, &info));
    if (error != 0) {
        return error;
    }
    bool is_damaged = offset >= self->damaged_first && offset <= self->damaged_last;
    if (offset >= info.first_offset && offset <= info.next_offset && !is_damaged) {
        error = rg_group_seek(self->client, self->stream, self->group, start, RG_GAP_ERROR, NULL);
        return noted(self, error);
    }
    self->damaged_last = 0; /* it may be repaired before the next try */
    if (offset < info.first_offset) {
        (void) snprintf(self->problem, sizeof(self->problem),
                        "the receiver expects offset %" PRIu64 ", which is gone%s. To go on without"
                        " the removed records, set the receiver's position to %" PRIu64
                        ", where the stream begins, then run `adminctl push resume`",
                        offset, self->filter != NULL ? ", so the filter cannot check it" : "",
                        info.first_offset);
        return RG_ERR_OUT_OF_RANGE;
    }
    (void) snprintf(self->problem, sizeof(self->problem),
                    "the receiver expects offset %" PRIu64
                    ", which %s: the stream begins at %" PRIu64 ", and its next offset is %" PRIu64
                    ". Set the receiver's position, then resume the push",
                    offset, offset > info.next_offset ? "does not exist yet" : "is damaged",
                    info.first_offset, info.next_offset);
    return RG_ERR_OUT_OF_RANGE;
}

int member_end_delay(struct member *self)
{
    return noted(self, rg_group_release(self->client, self->stream, self->group, 0, 0, 0, NULL));
}

static int ask_report(struct member *self, Railgun__PushReport *report, Railgun__PushReport *stored)
{
    Railgun__GroupControl control = RAILGUN__GROUP_CONTROL__INIT;
    LOCAL_BUF(request);
    void *answer = NULL;
    size_t size = 0;
    control.stream = self->stream;
    control.group = self->group;
    control.has_op = true;
    control.op = RAILGUN__GROUP_CONTROL__OP__REPORT;
    control.report = report;
    scan_pack(&request, &control.base);
    int error = rg_raw_request(self->client, FRAME__GROUP_CONTROL, request.data, request.size, NULL,
                               &answer, &size);
    struct push_report_view fields =
        push_report_view(group_control_ok_view(span_make(answer, size)).report);
    stored->failing = fields.failing;
    stored->agreed = fields.agreed;
    stored->foreign = fields.foreign;
    rg_free(answer);
    return noted(self, error);
}

int member_report(struct member *self, Railgun__PushReport *report)
{
    return ask_report(self, report, report);
}

int member_recall(struct member *self, const struct uuid *stream_id, Railgun__PushReport *report)
{
    struct rg_stream_info info;
    int error = noted(self, rg_stream_describe(self->client, self->stream, &info));
    if (error == 0 && memcmp(info.stream_id, stream_id->bytes, sizeof(stream_id->bytes)) != 0) {
        return RG_ERR_STREAM_CHANGED;
    }
    return error != 0 ? error : ask_report(self, NULL, report);
}
