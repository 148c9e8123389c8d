/* stream restore: makes a new stream, or a whole Kafka topic, from a backup. It is closed to
 * everybody until it is complete, and an interrupted restore continues when it is repeated.
 * Partition 0 is created first, so that no producer creates the topic meanwhile. It is opened last,
 * so that it tells whether the restore is over. The same holds for a stream and its timers. */
#include <inttypes.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/label.h"
#include "common/base/mem.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/timer_table.h"

#include "adminctl/backup/awaits.h"
#include "adminctl/backup/moved.h"
#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/restoring.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/message.h"
#include "adminctl/spec/stored.h"

#define NOT_GIVEN UINT64_MAX

struct restore {
    struct restore_source from;
    struct restoring *parts; /* one stream, or all partitions */
    uint32_t count;
};

static const char *given_name;
static uint64_t given_max_age_ms = NOT_GIVEN;
static bool given_all;
static bool given_no_timers;
static uint64_t given_partition = NOT_GIVEN;
static const struct option_spec stream_restore_specs[] = {
    {"as", 0, OPTION_TEXT, &given_name, "NAME",
     "name of the new stream; default: as in the backup"},
    {"max-age", 0, OPTION_DURATION, &given_max_age_ms, "TIME",
     "max_age of the new stream, 0: none; default: as in the backup, but none if all records "
     "would expire at once"},
    {"all-partitions", 0, OPTION_FLAG, &given_all, NULL,
     "refuse a file that has only a part of a Kafka topic"},
    {"partition", 0, OPTION_NUMBER, &given_partition, "N",
     "take only this partition from the file; the first is 0"},
    {"no-timers", 0, OPTION_FLAG, &given_no_timers, NULL,
     "leave out the timers and schedules; otherwise overdue ones fire at once"},
};

/* --- the file --- */

static int read_timers(struct restoring *part, const char *prefix, struct buf *problem)
{
    part->timers = MEM_NEW(struct restoring);
    part->timers->from = part->from;
    int error = restoring_read(part->timers, STR_FORMAT(40, BACKUP_TIMERS "%s", prefix), problem);
    if (error == ERR_NOT_FOUND) {
        buf_append_text(problem, "it lacks the stream's timers. To go without them: --no-timers");
    }
    return error == ERR_NOT_FOUND ? ERR_BAD_FORMAT : error;
}

static int read_part(struct restore *self, const char *prefix, struct buf *problem)
{
    self->parts = mem_resize(self->parts, self->count + 1, sizeof(*self->parts));
    self->parts[self->count] = (struct restoring){.from = &self->from};
    struct restoring *part = &self->parts[self->count++];
    int error = restoring_read(part, prefix, problem);
    if (error == 0 && part->backup.spec->timers && !given_no_timers) {
        return read_timers(part, prefix, problem);
    }
    if (error == ERR_NOT_FOUND) {
        buf_printf(problem, "it has no %s" BACKUP_DESCRIPTION ": it %s", prefix,
                   prefix[0] != '\0' ? "lacks that partition" : "is no backup of a stream");
    }
    return error == ERR_NOT_FOUND && given_partition == NOT_GIVEN ? ERR_BAD_FORMAT : error;
}

static int read_topic(struct restore *self, struct buf *problem)
{
    if (given_partition != NOT_GIVEN) {
        return read_part(self, BACKUP_PREFIX(given_partition), problem);
    }
    int error = read_part(self, BACKUP_PREFIX(0), problem);
    uint32_t count = error == 0 ? stored_partitions(self->parts[0].backup.spec) : 0;
    while (error == 0 && self->count < count) {
        error = read_part(self, BACKUP_PREFIX(self->count), problem);
    }
    return error;
}

static int read_stream(struct restore *self, struct buf *problem)
{
    struct span topic;
    int error = read_part(self, "", problem);
    if (error != 0) {
        return error;
    }
    const struct backup *backup = &self->parts[0].backup;
    uint64_t partition = (uint64_t) kafka_partition_of(span_of(backup->name), &topic);
    if (given_all ? partition != 0 || stored_partitions(backup->spec) > 1
                  : given_partition != NOT_GIVEN && given_partition != partition) {
        buf_printf(problem, "it has only partition %" PRIu64, partition);
        return ERR_NOT_FOUND;
    }
    return 0;
}

/* Check the whole file, and read what it says about the streams. */
static int read_backup(struct restore *self)
{
    LOCAL_BUF(problem);
    size_t count = 0;
    int error = archive_open(self->from.path, &self->from.archive, &problem);
    if (error == 0) {
        (void) archive_find(&self->from.archive, BACKUP_PREFIX(0), &count); /* only how many */
        error = count != 0 ? read_topic(self, &problem) : read_stream(self, &problem);
    }
    return error == 0 ? 0
                      : ctl_refuse(error, "cannot restore from '%s': %s", self->from.path,
                                   problem.size > 0 ? buf_text(&problem) : err_text(error));
}

/* --- names --- */

/* Store the topic's name among the gateway's settings, because the stream's name differs. */
static void note_topic(Railgun__StreamSpec *spec, struct span topic)
{
    LOCAL_BUF(lines);
    buf_append_text(&lines, or_empty(spec->gateway));
    label_replace(&lines, span_of(KAFKA_SETTING_PREFIX KAFKA_NOTE_NAME), &topic);
    mem_free(spec->gateway);
    spec->gateway = mem_text(lines.data, lines.size - 1); /* no last newline */
}

static void choose_names(struct restore *self)
{
    const struct span topic = span_or_empty(given_name);
    for (uint32_t i = 0; i < self->count; i++) {
        struct restoring *part = &self->parts[i];
        part->stream = mem_strdup(given_name == NULL ? part->backup.name
                                  : self->count == 1 ? given_name
                                                     : PARTITION_NAME(given_name, i));
        Railgun__StreamSpec *spec = part->backup.spec;
        if (given_name != NULL && self->count > 1 && kafka_is_mapped(topic, i)) {
            note_topic(spec, topic);
        }
        if (given_name != NULL && given_partition == 0 &&
            strcmp(given_name, part->backup.name) != 0 &&
            spec->partitions > 1) { /* it becomes a plain stream */
            spec->has_partitions = false;
            spec->partitions = 0;
        }
    }
}

/* No partition may exist, unless an interrupted restore of this backup has made it. */
static int check_names(struct restore *self)
{
    const char *topic = self->parts[0].stream;
    bool is_begun = false;
    if (given_name != NULL && stored_topic_problem(given_name) != NULL) {
        return ctl_usage("--as: %s", stored_topic_problem(given_name));
    }
    for (uint32_t i = 0; i < self->count; i++) {
        struct restoring *part = &self->parts[i];
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        int result = stored_find(self->from.ctl, part->stream, NULL, &answer);
        if (result != 0) {
            return result;
        }
        if (answer == NULL) {
            continue;
        }
        const Railgun__StreamSpec *spec = answer->stream->spec;
        is_begun = is_begun || (i == 0 && spec->restoring);
        part->is_open = !spec->restoring;
        if (!is_begun) {
            return ctl_refuse(ERR_DIFFERS,
                              "stream '%s' exists. To restore under another name: --as NAME%s",
                              part->stream, i != 0 ? ". " PARTITIONS_LEFT_OVER : "");
        }
        if (((spec->restored_end != 0 || part->is_open) &&
             spec->restored_end != part->backup.next_offset) ||
            (i == 0 && stored_partitions(spec) != self->count)) {
            return ctl_refuse(
                ERR_DIFFERS, "stream '%s' is not from this backup. To begin again: %s",
                part->stream,
                HINT("adminctl stream delete %s --all-partitions --now --yes %s", topic, topic));
        }
    }
    return 0;
}

/* --- a stream with its timers --- */

static bool has_closed_timers(const struct restoring *part)
{
    return part->timers != NULL && !part->timers->is_open;
}

/* The catalogue refuses the stream if its table cannot have this name. */
static int create_part(struct restoring *part)
{
    struct restoring *table = part->timers;
    char room[NAME_SIZE_MAX];
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    int result = restoring_create(part);
    if (result != 0 || table == NULL) {
        return result;
    }
    struct span name = timer_table_name(span_of(part->stream), room);
    table->stream = mem_text(name.data, name.size);
    mem_free(table->backup.spec->timers_of);
    table->backup.spec->timers_of = mem_strdup(part->stream);
    result = stored_find(part->from->ctl, table->stream, NULL, &found);
    table->is_open = found != NULL && !found->stream->spec->restoring &&
                     strcmp(or_empty(found->stream->spec->timers_of), part->stream) == 0;
    return result == 0 && !table->is_open ? restoring_create(table) : result;
}

static int send_part(struct restoring *part)
{
    uint64_t records = part->from->progress.count;
    int result = has_closed_timers(part) ? restoring_send(part->timers) : 0;
    part->from->progress.count = records;
    return result == 0 ? restoring_send(part) : result;
}

/* Runs wait until the stream is open. */
static int open_part(struct restoring *part)
{
    struct ctl *ctl = part->from->ctl;
    int result = has_closed_timers(part)
                     ? rebuild_open(ctl, part->timers->stream, &part->timers->backup)
                     : 0;
    return result == 0 ? rebuild_open(ctl, part->stream, &part->backup) : result;
}

/* --- the command --- */

/* Records keep their times, so max_age may remove them as soon as the stream is opened. If that
 * would leave none, drop the limit. Otherwise warn. */
static int choose_max_age(struct restore *self)
{
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    uint64_t limit_ms = 0; /* of the first partition that would lose records */
    bool keeps_some = given_max_age_ms != NOT_GIVEN;
    for (uint32_t i = 0; i < self->count; i++) {
        Railgun__StreamSpec *spec = self->parts[i].backup.spec;
        uint64_t oldest_us = UINT64_MAX;
        uint64_t newest_us = 0;
        if (given_max_age_ms != NOT_GIVEN) {
            spec->has_max_age_ms = true;
            spec->max_age_ms = given_max_age_ms;
        }
        if (rebuild_max_age_ms(&self->parts[i].backup) == 0 || spec->max_age_ms >= now_ms) {
            continue;
        }
        int result = restoring_find_times(&self->parts[i], &oldest_us, &newest_us);
        if (result != 0) {
            return result;
        }
        uint64_t kept_ms = now_ms - spec->max_age_ms;
        keeps_some = keeps_some || newest_us / 1000 > kept_ms;
        limit_ms = limit_ms == 0 && oldest_us / 1000 <= kept_ms ? spec->max_age_ms : limit_ms;
    }
    if (limit_ms != 0 && keeps_some) {
        ctl_note("warning: the records before %s are older than max_age (%s), and expire at once. "
                 "To keep them, restore with --max-age 0",
                 TIME_TEXT((now_ms - limit_ms) * 1000), DURATION_TEXT(limit_ms));
    } else if (limit_ms != 0) {
        ctl_note("warning: all records of the backup are older than its max_age (%s). So that they "
                 "do not expire at once, the stream gets no max_age. To set it again: %s",
                 DURATION_TEXT(limit_ms),
                 HINT("adminctl stream set %s max_age_ms=%" PRIu64 " --allow-data-loss %-s",
                      self->parts[0].stream, limit_ms, self->count > 1 ? "--all-partitions" : ""));
        for (uint32_t i = 0; i < self->count; i++) {
            if (rebuild_max_age_ms(&self->parts[i].backup) != 0) {
                self->parts[i].backup.spec->max_age_ms = 0;
            }
        }
    }
    return 0;
}

/* `what` is for the progress. */
static int each_closed(struct restore *self, const char *what, bool goes_back,
                       int (*step)(struct restoring *part))
{
    struct progress progress;
    int result = 0;
    progress_start(&progress, what, self->count, 0);
    for (uint32_t i = 0; result == 0 && i < self->count; i++) {
        struct restoring *part = &self->parts[goes_back ? self->count - 1 - i : i];
        if (message_is_stopped()) {
            result = ctl_refuse(ERR_IO, "stopped. To continue, repeat the command");
        } else if (!part->is_open && (result = step(part)) == 0) {
            progress_step(&progress, 1);
        }
    }
    (void) progress_stop(&progress); /* the time is not shown */
    return result;
}

static int fill(struct restore *self)
{
    uint64_t left = 0;
    int result = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        left += self->parts[i].is_open ? 0 : restoring_left(&self->parts[i]);
    }
    message_catch_stop();
    progress_start(&self->from.progress, "restored", left, 0);
    for (uint32_t i = 0; result == 0 && i < self->count; i++) {
        result = self->parts[i].is_open ? 0 : send_part(&self->parts[i]);
    }
    (void) progress_stop(&self->from.progress); /* the time is not shown */
    return result;
}

static int build_parts(struct restore *self)
{
    int result = each_closed(self, "created stream", false, create_part);
    result = result == 0 ? fill(self) : result;
    if (result != 0) {
        return result;
    }
    result = each_closed(self, "groups of stream", false, restoring_add_groups);
    return result == 0 ? each_closed(self, "opened stream", true, open_part) : result;
}

static int build(struct restore *self)
{
    const char *topic = self->parts[0].stream;
    int result = build_parts(self);
    if (result != 0 && self->count > 1 && !uuid_is_nil(&self->parts[0].stream_id)) {
        ctl_note("'%s' is not complete, and stays closed until you repeat the command. To give up: "
                 "%s",
                 topic,
                 HINT("adminctl stream delete %s --all-partitions --yes %s %-s", topic, topic,
                      HINT_NAMESPACE(self->from.ctl->namespace_)));
    }
    return result;
}

static int show(const struct restore *self)
{
    struct output *out = report_object(self->from.ctl);
    struct hash *groups = hash_new();
    bool takes_timers = false;
    uint64_t timers = 0;
    for (const struct restoring *part = self->parts; part < self->parts + self->count; part++) {
        backup_name_groups(&part->backup, groups);
        takes_timers = takes_timers || part->backup.spec->timers;
        timers += part->timers != NULL ? part->timers->backup.timers : 0;
    }
    output_text(out, "stream", span_of(given_name != NULL ? given_name : self->parts[0].stream));
    output_number(out, "records", self->from.progress.count);
    if (self->count == 1) {
        output_number(out, "next_offset", self->parts[0].next);
    } else {
        output_number(out, "partitions", self->count);
    }
    output_number(out, "groups", hash_count(groups));
    if (takes_timers) {
        output_number(out, "timers", timers);
    }
    hash_destroy_all(&groups);
    return report_end(&out);
}

/* Compare the file with the restored streams that exchange moved messages with it. */
static int check_moves(struct restore *self, bool *lacks_moves)
{
    struct ctl *ctl = self->from.ctl;
    LOCAL_BUF(of_others);
    LOCAL_BUF(own);
    int result = moved_list_demands(ctl, &of_others);
    for (uint32_t i = 0; result == 0 && i < self->count; i++) {
        *lacks_moves |= moved_are_missing(&self->parts[i].backup, buf_span(&of_others));
        result = moved_choose_repeats(ctl, &self->parts[i].backup, &own, lacks_moves);
    }
    moved_leave_demands(ctl, &self->parts[0].backup, buf_span(&own)); /* lists show partition 0 */
    return result;
}

static int prepare(struct restore *self, bool *lacks_moves)
{
    choose_names(self);
    int result = rebuild_check(self->from.ctl, self->parts[0].stream);
    result = result == 0 ? check_moves(self, lacks_moves) : result;
    if (result != 0) {
        return result;
    }
    result = self->count > 1 ? check_names(self) : 0;
    result = result == 0 ? choose_max_age(self) : result;
    return result == 0 ? awaits_prepare(&self->parts[0]) : result;
}

static int restore_run(struct restore *self)
{
    const struct restoring *first = &self->parts[0];
    bool is_whole = true;
    bool lacks_moves = false;
    int result = prepare(self, &lacks_moves);
    result = result == 0 ? build(self) : result;
    if (result != 0) {
        return result;
    }
    result = awaits_finish(first);
    result = result == 0 ? show(self) : result;
    if (result != 0) {
        return result;
    }
    result = rebuild_check_topic(self->from.ctl, first->stream, &first->backup, &is_whole);
    bool is_partial = (!is_whole && given_partition == NOT_GIVEN) || rebuild_has_omitted();
    return result == 0 && (is_partial || lacks_moves) ? CTL_FAILED : result;
}

static int stream_restore(struct ctl *ctl)
{
    struct restore self = {.from = {.ctl = ctl, .path = ctl->arguments[0]}};
    if (given_all && given_partition != NOT_GIVEN) {
        return ctl_usage("use --all-partitions or --partition, not both");
    }
    int result = read_backup(&self);
    result = result == 0 ? ctl_connect(ctl) : result;
    result = result == 0 ? restore_run(&self) : result;
    for (uint32_t i = 0; i < self.count; i++) {
        if (self.parts[i].timers != NULL) {
            restoring_release(self.parts[i].timers);
            mem_free(self.parts[i].timers);
        }
        restoring_release(&self.parts[i]);
    }
    mem_free(self.parts);
    archive_close(&self.from.archive);
    buf_release(&self.from.file);
    buf_release(&self.from.content);
    return result;
}

const struct command backup_restore_commands[] = {
    {.usage = "adminctl stream restore FILE.tar [--as NAME] [--max-age TIME]",
     .summary = "make a stream from such a file",
     .help = "Make a new stream from a file of `stream backup`, or with - from standard input. It "
             "has the same offsets, times, IDs, configuration, timers, groups and positions. The "
             "file is checked first. A Kafka topic gets all partitions that the file has.\n"
             "Nobody else can use the stream until it is complete. If the command "
             "is interrupted, repeat it: it continues.\nA queue stays on hold until the queues "
             "that get its dead letters are restored, too.",
     OPTIONS(stream_restore_specs),
     .run = stream_restore},
    {0},
};
