/* import_times: see the header. Only a restore can set the times of records, and only in a stream
 * that was created for it (rebuild.h). The server does not check restored records against the
 * stream's settings, so this file does. Must never delete a stream that it has not created. */
#include "adminctl/backup/import_times.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/base/text.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/records/record_json.h"
#include "adminctl/spec/stored.h"

/* March 1973. A lower number is a time in seconds or milliseconds. */
#define TS_US_MIN UINT64_C(100000000000000)
/* How far the clock that has set the times may be ahead of this machine's. */
enum { CLOCK_SKEW_US = 60000000 };

struct import {
    struct ctl *ctl;
    const char *source;
    struct backup plan; /* the new stream's name, version and settings, all borrowed */
    struct refill refill;
    uint64_t line;
    uint64_t records;
    uint64_t first_us; /* the times of the first and the last record so far */
    uint64_t last_us;
    struct record_json_room room;
    struct buf encoded; /* the current record */
    char problem[RECORD_JSON_PROBLEM_SIZE];
};

/* --- the stream --- */

/* Copy the settings of a stream, except those that tie it to its subjects, gateway or mirror.
 * Returns 0, or an exit code after printing the error. */
static int copy_settings(const char *like, const Railgun__StreamSpec *from,
                         Railgun__StreamSpec *ret_spec)
{
    if (stored_partitions(from) > 1 || from->queue || from->mirror != NULL ||
        or_empty(from->timers_of)[0] != '\0') {
        return ctl_usage("stream import: --like needs a plain stream or a table, but '%s' has "
                         "partitions, or is a queue, a mirror or a table of timers",
                         like);
    }
    *ret_spec = *from;
    ret_spec->subjects = ret_spec->gateway = ret_spec->copy_of = NULL;
    ret_spec->awaits = ret_spec->moved_to = NULL;
    ret_spec->has_belongs_to_queue = false;
    return 0;
}

static int refuse_existing(struct ctl *ctl, const char *stream)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    found = stored_peek(ctl, stream, NULL);
    if (found != NULL && found->stream->spec->restoring) {
        return ctl_refuse(ERR_DIFFERS,
                          "another import or restore is filling stream '%s', or was interrupted. "
                          "To begin again: %s",
                          stream,
                          HINT("adminctl stream delete %s --now --yes %s %-s", stream, stream,
                               HINT_NAMESPACE(ctl->namespace_)));
    }
    return ctl_refuse(ERR_DIFFERS,
                      "stream '%s' exists, but only a new stream can take the times of a file. "
                      "Import under a new name, and add %s to copy the settings",
                      stream, HINT("--like %s", stream));
}

static void delete_unfinished(const struct import *self)
{
    const char *stream = self->plan.name;
    struct uuid id = self->plan.stream_id;
    Railgun__Delete request = {MESSAGE(delete),          WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = borrowed(stream), WITH(now, true),
                               .has_stream_id = true,    .stream_id = {sizeof(id.bytes), id.bytes}};
    if (ASK_QUIETLY(self->ctl, &request, NULL, NULL) == 0) {
        ctl_note("nothing is imported: the unfinished stream '%s' is deleted", stream);
        return;
    }
    ctl_note("the unfinished stream '%s' stays closed. Before you repeat the import: %s", stream,
             HINT("adminctl stream delete %s --now --yes %s %-s", stream, stream,
                  HINT_NAMESPACE(self->ctl->namespace_)));
}

static void warn_of_expiry(const struct import *self)
{
    uint64_t max_age_ms = rebuild_max_age_ms(&self->plan);
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    if (self->records != 0 && max_age_ms != 0 && self->first_us / 1000 + max_age_ms < now_ms) {
        ctl_note("warning: the records before %s are older than max_age (%s), and expire at once",
                 TIME_TEXT((now_ms - max_age_ms) * 1000), DURATION_TEXT(max_age_ms));
    }
}

/* --- its records --- */

/* Returns NULL, or why the next record cannot have this time. */
static const char *check_time(struct import *self, uint64_t ts_us)
{
    if (ts_us == 0) {
        return "--keep-times needs ts_us, as a whole number of microseconds since 1970, or the "
               "timestamp of a Kafka record";
    }
    if (ts_us < TS_US_MIN || ts_us > timesource_real_us(timesource_system()) + CLOCK_SKEW_US) {
        return str_format(self->problem, sizeof(self->problem),
                          "ts_us %" PRIu64 " is %s: it must be in microseconds since 1970", ts_us,
                          ts_us < TS_US_MIN ? "too early" : "in the future");
    }
    if (ts_us < self->last_us) {
        return str_format(self->problem, sizeof(self->problem),
                          "the times go backwards: ts_us %" PRIu64 " follows %" PRIu64
                          ". Sort the lines by their time and offset",
                          ts_us, self->last_us);
    }
    return NULL;
}

/* Returns NULL, or why the stream would refuse to publish the record in self->encoded. */
static const char *check_settings(const struct import *self)
{
    const Railgun__StreamSpec *spec = self->plan.spec;
    struct span batch = buf_span(&self->encoded);
    struct batch_record record;
    if (batch_next(&batch, &record) != 1) {
        return "it is no valid record";
    }
    if (!spec->table && (record.has_ttl_ms || record.replaces)) {
        return "ttl_ms and replaces need a table: name one with --like";
    }
    if (record.id.size > batch_limits_default().id_bytes_max) {
        return "its id is too long";
    }
    if (record.id.size == 0 && spec->dedup != NULL &&
        spec->dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED) {
        return "it has no id, but the stream requires IDs";
    }
    if (spec->record_max_bytes != 0 && record.raw.size > spec->record_max_bytes) {
        return "it is larger than the stream's record_max_bytes";
    }
    return NULL;
}

/* Encode the line in self->encoded. Returns NULL, or what is wrong. The line is overwritten. */
static const char *read_record(struct import *self, uint8_t *line, size_t size, uint64_t *ret_ts_us)
{
    struct record_json record;
    const char *problem =
        record_json_read_strictly(line, size, &self->room, &record, self->problem);
    if (problem != NULL) {
        return problem;
    }
    problem = check_time(self, record.ts_us);
    if (problem != NULL) {
        return problem;
    }
    buf_reset(&self->encoded);
    record_json_encode(&record, &self->encoded);
    *ret_ts_us = record.ts_us;
    return check_settings(self);
}

/* Returns 0, or an exit code after printing the error. */
static int add_line(struct import *self, uint8_t *line, size_t size)
{
    uint64_t ts_us = 0;
    const char *problem = read_record(self, line, size, &ts_us);
    if (problem != NULL) {
        return ctl_refuse(ERR_BAD_REQUEST, "%s, line %" PRIu64 ": %s", self->source, self->line,
                          problem);
    }
    self->first_us = self->records == 0 ? ts_us : self->first_us;
    self->last_us = ts_us;
    self->records++;
    const struct chunk_batch batch = {self->records, 1, ts_us, buf_span(&self->encoded)};
    return refill_add(&self->refill, &batch) ? 0 : self->refill.result;
}

/* Returns 0, or an exit code after printing the error. */
static int add_lines(struct import *self, struct lines *lines, struct progress *progress)
{
    struct span line;
    int got = 0;
    while (!message_is_stopped() && (got = lines_next(lines, &line)) == 1) {
        self->line++;
        if (text_trim(line).size == 0) {
            continue;
        }
        int result = add_line(self, lines->text.data + (line.data - lines->text.data), line.size);
        if (result != 0) {
            return result;
        }
        progress_step(progress, 1);
    }
    if (got < 0) {
        return ctl_refuse(got, "cannot read %s, line %" PRIu64 ": %s", self->source, self->line + 1,
                          got == ERR_IO ? strerror(errno) : err_text(got));
    }
    return message_is_stopped() ? ctl_refuse(ERR_IO, "stopped before the end of the input") : 0;
}

static int fill(struct import *self, struct lines *lines)
{
    struct progress progress;
    self->refill = (struct refill){
        .ctl = self->ctl, .name = self->plan.name, .id = &self->plan.stream_id, .next = 1};
    lines->is_stopped = message_is_stopped;
    progress_start(&progress, "imported", 0, 0);
    self->refill.result = add_lines(self, lines, &progress);
    int result = refill_end(&self->refill);
    (void) progress_stop(&progress); /* the time is not shown */
    record_json_room_release(&self->room);
    buf_release(&self->encoded);
    return result;
}

/* --- the command --- */

static int build(struct import *self, struct lines *lines)
{
    const char *stream = self->plan.name;
    bool is_new = false;
    message_catch_stop();
    int result =
        rebuild_create(self->ctl, stream, &self->plan, NULL, &self->plan.stream_id, &is_new);
    if (result != 0) {
        return result;
    }
    if (!is_new) {
        return refuse_existing(self->ctl, stream);
    }
    result = fill(self, lines);
    if (result != 0) {
        delete_unfinished(self);
        return result;
    }
    warn_of_expiry(self);
    return rebuild_open(self->ctl, stream, &self->plan);
}

int import_times(struct ctl *ctl, const char *stream, const char *like, const char *path,
                 struct lines *lines)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, model);
    Railgun__StreamSpec spec = {MESSAGE(stream_spec)};
    struct import self = {.ctl = ctl,
                          .source = strcmp(path, "-") != 0 ? path : "standard input",
                          .plan = {.name = borrowed(stream), .version = 1, .spec = &spec}};
    if (like != NULL) {
        const char *what = STR_FORMAT(320, "copy the settings of stream '%.255s'", like);
        int result = ask_describe(ctl, like, NULL, what, &model);
        if (result != 0) {
            return result;
        }
        result = copy_settings(like, model->stream->spec, &spec);
        if (result != 0) {
            return result;
        }
        self.plan.version = model->stream->version;
    }
    int result = build(&self, lines);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(stream));
    output_number(out, "stored", self.records);
    return report_end(&out);
}
