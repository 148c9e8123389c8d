/* room_maker: see the header. Owns copies of the commands that wait, and knows which streams it has
 * chosen. Must never propose a command again unless a stream ends before it: else it might be
 * proposed for ever. */
#include "raftd/leader/room_maker.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/run/log.h"
#include "common/store/steady.h"
#include "common/wire/scan.h"
#include "raftd/base/changes.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/replies.h"
#include "raftd/health/survey.h"
#include "raftd/leader/reaper.h"

enum {
    QUEUES_MS = 1000,       /* a new queue that ends sooner displaces nothing */
    REPORTED_US = 60000000, /* the last round of reports has begun within this time */
};

struct room_maker {
    struct raftd *raftd;
    struct loop *loop;
    /* The streams that are chosen, but not removed yet: the subject of each, by log group. */
    struct hash64 *ending;
    struct list retries;
    struct wheel_timer retry_timer;
    struct buf new_queues;   /* an array of log groups */
    uint64_t next_log_group; /* streams from this number on are new */
    struct wheel_timer queue_timer;
};

struct retry {
    struct list link;
    struct room_maker *maker;
    uint64_t ticket;
    struct buf command;
    struct buf log_groups; /* an array: the streams that end before it */
};

struct choice {
    struct room_maker *maker;
    struct catalog_room room;
    bool is_repeated; /* streams are ending already, for a command with the same subject */
};

/* --- choosing --- */

static bool has_outputs(const struct reports *reports, uint64_t log_group)
{
    for (size_t i = 0; reports != NULL && i < reports->count; i++) {
        struct daemon_report_view logd;
        if (!report_find_daemon(&reports->nodes[i], span_of("logd-0"), &logd)) {
            continue;
        }
        VIEW_EACH (daemon_problem, problem, logd.problems) {
            if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__DELETED_HAS_OUTPUTS &&
                problem.log_group == log_group) {
                return true;
            }
        }
    }
    return false;
}

static bool may_end(void *ud, const struct catalog_stream *stream)
{
    struct choice *self = ud;
    const uint64_t *subject = hash64_get(self->maker->ending, stream->log_group);
    self->is_repeated |= subject != NULL && *subject == self->room.subject;
    return subject == NULL &&
           !has_outputs(survey_reports(raftd_survey(self->maker->raftd)), stream->log_group);
}

static void choice_init(struct choice *self, struct room_maker *maker)
{
    *self = (struct choice){maker, .room = {may_end, self, .chosen = hash64_new()}};
}

/* Could one of the streams hold outputs that no report has shown yet? They outlast their group.
 * logd ends a queue only when it has none. */
static bool needs_reports(struct room_maker *self, const struct hash64 *chosen)
{
    bool has_reports = survey_reports(raftd_survey(self->raftd)) != NULL;
    uint64_t now_us = steady_us(raftd_steady(self->raftd));
    HASH64_EACH (const struct catalog_stream, stream, chosen) {
        bool may_have = stream->spec.numbers[SPEC_STREAM_QUEUE] == 0 || stream->group_count > 1;
        if (may_have && (!has_reports || now_us < stream->deleted_steady_us + REPORTED_US)) {
            return true;
        }
    }
    return false;
}

/* Many workers may declare the same queue at once. They need its room only once. */
static void choose_for(struct room_maker *self, struct span command, struct choice *ret_choice)
{
    choice_init(ret_choice, self);
    if (reaper_may_end_streams(self->raftd)) {
        catalog_choose_for_command(raftd_catalog(self->raftd), command, &ret_choice->room);
    }
    if (ret_choice->is_repeated) {
        hash64_destroy(&ret_choice->room.chosen);
        ret_choice->room.chosen = hash64_new();
    }
}

/* Note the chosen streams, and append their log groups. */
static void reserve(const struct choice *choice, struct buf *log_groups, const char *why)
{
    const struct hash64 *chosen = choice->room.chosen;
    const struct catalog_stream *oldest = NULL;
    HASH64_EACH (const struct catalog_stream, stream, chosen) {
        mem_free(hash64_put(choice->maker->ending, stream->log_group,
                            mem_copy(&choice->room.subject, sizeof(uint64_t))));
        buf_append(log_groups, span_make(&stream->log_group, sizeof(uint64_t)));
        oldest = oldest == NULL || stream->deleted_us < oldest->deleted_us ? stream : oldest;
    }
    if (oldest != NULL) {
        log_info("deleted streams give up their grace period",
                 "count=%zu oldest=%s why=\"%s\" action=\"they are removed for good\"",
                 hash64_count(chosen), oldest->key, why);
    }
}

/* Returns false if the log has not taken all. */
static bool propose_ends(struct room_maker *self, const struct buf *log_groups)
{
    uint64_t *all = (uint64_t *) (void *) log_groups->data;
    size_t count = log_groups->size / sizeof(uint64_t);
    size_t proposed = reaper_end_now(self->raftd, all, count);
    for (size_t i = proposed; i < count; i++) {
        mem_free(hash64_remove(self->ending, all[i]));
    }
    return proposed == count;
}

/* --- commands that lacked room --- */

static void retry_free(struct retry *self)
{
    list_remove(&self->link);
    buf_release(&self->command);
    buf_release(&self->log_groups);
    mem_free(self);
}

/* Answers the request if the log does not take a command. */
static void retry_propose(struct retry *self)
{
    struct raftd *raftd = self->maker->raftd;
    LOCAL_MESSAGE(Railgun__CatalogCommand, command);
    int error = SCAN_UNPACK(buf_span(&self->command), railgun__catalog_command, &command);
    INVARIANT(error == 0); /* it was applied */
    if (propose_ends(self->maker, &self->log_groups)) {
        command->has_steady_us = false;
        raftd_propose(raftd, command, self->ticket, span_of("/again"));
    } else {
        struct result result = {.status = raftd_leads(raftd) ? ERR_OVERLOADED : ERR_NO_QUORUM};
        (void) changes_answer(raftd_changes(raftd), self->ticket, &result); /* it may be gone */
    }
    retry_free(self);
}

/* Not within the replica's handler, because entries are proposed. */
static void on_retry_timer(struct wheel_timer *timer, void *ud)
{
    struct room_maker *self = ud;
    (void) timer;
    LIST_POP_EACH (struct retry, retry, &self->retries, link) {
        retry_propose(retry);
    }
}

/* No stream ends for a request that has expired or is superseded; retry_propose refuses it. */
static void retry_reserve(struct retry *self, const struct choice *choice)
{
    if (changes_check(raftd_changes(self->maker->raftd), self->ticket) == 0) {
        reserve(choice, &self->log_groups, "a limit or a quota is reached");
    }
}

/* If no stream may end after all, the command is refused again, and then answered. */
static void on_reports(void *ud, const struct reports *reports)
{
    struct retry *retry = ud;
    if (reports == NULL) {
        retry_free(retry);
        return;
    }
    struct choice choice;
    choose_for(retry->maker, buf_span(&retry->command), &choice);
    retry_reserve(retry, &choice);
    hash64_destroy(&choice.room.chosen);
    retry_propose(retry);
}

bool room_maker_take(struct room_maker *self, uint64_t ticket, struct span command,
                     const struct catalog_outcome *outcome)
{
    if (!catalog_lacks_room(outcome) || catalog_deleted_count(raftd_catalog(self->raftd)) == 0) {
        return false;
    }
    struct choice choice;
    choose_for(self, command, &choice);
    bool has_room = hash64_count(choice.room.chosen) != 0 || choice.is_repeated;
    if (has_room) {
        struct retry *retry = MEM_NEW(struct retry);
        *retry = (struct retry){.maker = self, .ticket = ticket};
        list_init(&retry->link);
        buf_append(&retry->command, command);
        if (needs_reports(self, choice.room.chosen)) {
            survey_ask(raftd_survey(self->raftd), on_reports, retry);
        } else {
            retry_reserve(retry, &choice);
            list_push_back(&self->retries, &retry->link);
            loop_timer_start(self->loop, &self->retry_timer, 0);
        }
    }
    hash64_destroy(&choice.room.chosen);
    return has_room;
}

/* --- new queues --- */

static void on_queue_timer(struct wheel_timer *timer, void *ud)
{
    struct room_maker *self = ud;
    const struct catalog *catalog = raftd_catalog(self->raftd);
    struct choice choice;
    LOCAL_BUF(log_groups);
    (void) timer;
    choice_init(&choice, self);
    if (reaper_may_end_streams(self->raftd)) {
        catalog_choose_for_queues(catalog, (const uint64_t *) (void *) self->new_queues.data,
                                  self->new_queues.size / sizeof(uint64_t), &choice.room);
    }
    reserve(&choice, &log_groups, "new queues take their place");
    (void) propose_ends(self, &log_groups); /* or the next queues take their place */
    hash64_destroy(&choice.room.chosen);
    buf_release(&self->new_queues);
}

void room_maker_on_change(struct room_maker *self, const struct catalog_change *change)
{
    const struct catalog_stream *stream = change->stream;
    if (self == NULL || stream == NULL) {
        return;
    }
    if (change->kind == CATALOG_STREAM_GONE || change->kind == CATALOG_STREAM_UNDELETED) {
        mem_free(hash64_remove(self->ending, stream->log_group));
    } else if (stream->log_group >= self->next_log_group) {
        self->next_log_group = stream->log_group + 1;
        if (stream->spec.numbers[SPEC_STREAM_QUEUE] != 0 &&
            stream->spec.numbers[SPEC_STREAM_DELETE_GRACE] != 0 && raftd_leads(self->raftd)) {
            buf_append(&self->new_queues, span_make(&stream->log_group, sizeof(uint64_t)));
            loop_timer_ensure(self->loop, &self->queue_timer, QUEUES_MS);
        }
    }
}

void room_maker_lead(struct room_maker *self)
{
    hash64_destroy_all(&self->ending);
    self->ending = hash64_new();
}

static void on_end(void *ud)
{
    struct room_maker *self = ud;
    LIST_EACH (struct retry, retry, &self->retries, link) {
        retry_free(retry);
    }
    hash64_destroy_all(&self->ending);
    buf_release(&self->new_queues);
}

struct room_maker *room_maker_new(struct owner *owner, struct raftd *raftd, struct loop *loop)
{
    struct room_maker *self = OWNER_NEW(owner, struct room_maker);
    *self = (struct room_maker){.raftd = raftd,
                                .loop = loop,
                                .ending = hash64_new(),
                                .next_log_group = catalog_next_log_group(raftd_catalog(raftd))};
    list_init(&self->retries);
    owner_timer(owner, &self->retry_timer, on_retry_timer, self);
    owner_timer(owner, &self->queue_timer, on_queue_timer, self);
    owner_on_end(owner, on_end, self);
    return self;
}
