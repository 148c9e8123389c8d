/* stored: see the header. Owns the last size of each stream whose namespace has a quota, and their
 * sums. Must never take a stream for empty because it has no leader, or its logd is away. */
#include "frontd/stream/stored.h"

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/timer_tables.h"
#include "frontd/stream/deletions.h"
#include "frontd/stream/moves.h"
#include "frontd/stream/to_logd.h"

enum {
    LOOK_MS = 10000,
    SOON_MS = 20, /* between looks while a publish waits, or quotas change */
    STREAMS_PER_MS = 50,
    UNKNOWN_MS = 1000, /* between looks while a namespace is not counted */
    WAIT_MS = 3000,    /* how long publishes wait for the size of a stream */
    TIMEOUT_MS = 5000,
    GIVE_WAY_MS = 5000, /* a deleted stream that has not ended by then counts like a living one */
    DELETION_BYTES_MIN = 64 << 10,
};

/* A namespace. */
struct total {
    char *namespace_;
    uint64_t streams;
    uint64_t groups;
    uint64_t bytes;
    uint64_t spare_bytes;    /* of these: in deleted streams that give way */
    bool needs_room;         /* a publish has found `bytes` at the quota since the last look */
    uint64_t unknown;        /* streams whose leader has never answered */
    bool is_counted;         /* `unknown` has been 0. Streams that came later began empty */
    uint64_t first_known_ms; /* when the first leader answered; 0: none has */
    struct moves_overdraft overdraft;
    bool has_timers;
    bool holds_schedules; /* as its tables of timers were told in the last look */
};

/* A stream. */
struct size {
    uint64_t log_group;
    struct total *total;
    uint64_t bytes;
    uint64_t told_ms;       /* when its leader last answered; 0: never */
    uint64_t wanted_ms;     /* when a publish first waited for this size; 0: never */
    uint64_t look;          /* the last look that found it in the catalogue */
    uint64_t deleting_from; /* `bytes` at the first deletion since the quota was reached; 0: none */
    uint64_t asked_ms;      /* since when the deleted stream is asked to end; 0: it is not */
    bool is_spare;          /* it is a part of spare_bytes */
};

struct stored {
    struct frontd *frontd;
    struct hash *totals;     /* by namespace */
    struct hash64 *sizes;    /* by log group */
    struct hash64 *asked;    /* the logds that have not answered yet, by node */
    uint64_t serial;         /* users_quota_serial at the last look */
    uint64_t streams_serial; /* catalog_streams_serial at the last look */
    uint64_t look;           /* the number of looks */
    uint64_t looked_ms;
    size_t walked;    /* streams in the last look */
    uint64_t due_ms;  /* of the timer, if it runs */
    bool has_waiting; /* a publish has waited since the last look */
    struct wheel_timer timer;
};

static uint64_t now_ms(const struct stored *self)
{
    return loop_now_ms(self->frontd->loop);
}

static const struct users *users_of(const struct stored *self)
{
    return catalog_users(self->frontd->catalog);
}

/* Look again this long after the last look, or earlier. */
static void look_within(struct stored *self, uint64_t pause_ms)
{
    uint64_t due_ms = self->looked_ms + pause_ms;
    if (!wheel_timer_is_running(&self->timer) || due_ms < self->due_ms) {
        self->due_ms = due_ms;
        loop_timer_start(self->frontd->loop, &self->timer,
                         due_ms > now_ms(self) ? due_ms - now_ms(self) : 0);
    }
}

/* A look takes longer with more streams, and so does the pause before it. */
static void look_soon(struct stored *self)
{
    look_within(self, SOON_MS + self->walked / STREAMS_PER_MS);
}

/* --- sizes and sums --- */

static struct size *size_of(struct stored *self, const struct catalog_stream *stream)
{
    struct size *size = hash64_get(self->sizes, stream->log_group);
    if (size != NULL) {
        return size;
    }
    struct total *total = hash_get(self->totals, stream->namespace_);
    if (total == NULL) {
        total = MEM_NEW(struct total);
        total->namespace_ = mem_text(stream->namespace_.data, stream->namespace_.size);
        (void) hash_put(self->totals, span_of(total->namespace_), total); /* the key is new */
    }
    size = MEM_NEW(struct size);
    size->log_group = stream->log_group;
    size->total = total;
    total->streams++;
    total->unknown++;
    (void) hash64_put(self->sizes, stream->log_group, size); /* the key is new */
    return size;
}

static void total_free(void *total)
{
    mem_free(((struct total *) total)->namespace_);
    mem_free(total);
}

static void size_set(struct size *size, uint64_t bytes, bool is_spare)
{
    size->total->bytes += bytes - size->bytes;
    size->total->spare_bytes += (is_spare ? bytes : 0) - (size->is_spare ? size->bytes : 0);
    size->bytes = bytes;
    size->is_spare = is_spare;
}

static void size_remove(struct stored *self, struct size *size)
{
    struct total *total = size->total;
    size_set(size, 0, false);
    total->unknown -= size->told_ms == 0;
    if (--total->streams == 0) {
        total_free(hash_remove(self->totals, span_of(total->namespace_)));
    }
    (void) hash64_remove(self->sizes, size->log_group); /* returns the size */
    mem_free(size);
}

/* Take a logd's ListItem. A follower may be behind: it counts only while the leader is silent, and
 * only if it has more. */
static void size_learn(const struct stored *self, struct size *size, struct span answer)
{
    struct list_item_view item = list_item_view(answer);
    struct total *total = size->total;
    uint64_t bytes = item.bytes;
    bool is_leader = item.next_offset != 0;
    bool is_silent = size->told_ms == 0 || now_ms(self) > size->told_ms + LOOK_MS + TIMEOUT_MS;
    if (is_leader || (is_silent && bytes > size->bytes)) {
        size_set(size, bytes, size->is_spare);
    }
    if (is_leader) {
        total->unknown -= size->told_ms == 0;
        total->is_counted = total->is_counted || total->unknown == 0;
        size->told_ms = now_ms(self);
        total->first_known_ms = total->first_known_ms != 0 ? total->first_known_ms : size->told_ms;
    }
}

/* --- asking --- */

/* The question is in `keep`. The answer has an item for each of its items. */
static void on_answer(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct stored *self = request->frontd->stored;
    struct span meta = outcome == BUS_OK && reply->status == 0 ? reply->meta : (struct span){0};
    struct view_list answers = list_ok_view(meta).items;
    struct span answer;
    (void) hash64_remove(self->asked, request->consumer); /* only the key matters */
    VIEW_EACH (log_count, question, log_counts_view(buf_span(&request->keep)).items) {
        struct size *size = hash64_get(self->sizes, question.log_group);
        if (view_next_bytes(&answers, &answer) && size != NULL) {
            size_learn(self, size, answer);
        }
    }
    HASH_EACH (const struct total, total, self->totals) {
        if (total->has_timers &&
            total->holds_schedules != stored_is_full(self, span_of(total->namespace_))) {
            look_soon(self);
        }
    }
    if (self->has_waiting) {
        frontd_retry(self->frontd);
    }
}

static void ask_all(struct stored *self, struct span question)
{
    struct frontd *frontd = self->frontd;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COUNTS, .meta = question};
    WALK_EACH (struct upstream, logd, to_logd_next, frontd->logd) {
        uint64_t key = (uint64_t) upstream_node(logd) + 1;
        if (upstream_link(logd) != NULL && hash64_put(self->asked, key, self) == NULL) {
            struct request *request = frontd_request_new(frontd, on_answer);
            request->consumer = key;
            buf_append(&request->keep, question);
            upstream_ask(logd, request, &out, TIMEOUT_MS);
        }
    }
}

static void look_at(struct stored *self, const struct catalog_stream *stream, struct buf *question)
{
    if (users_quota(users_of(self), stream->namespace_) == NULL) {
        return;
    }
    reach_stream(to_logd_reach(self->frontd->logd), stream);
    struct size *size = size_of(self, stream);
    size->look = self->look;
    size->asked_ms = stream->deleted_us != 0 ? size->asked_ms : 0;
    size_set(size, size->bytes,
             stream->deleted_us != 0 && !catalog_mode(self->frontd->catalog)->is_on_hold &&
                 (size->asked_ms == 0 || now_ms(self) < size->asked_ms + GIVE_WAY_MS));
    size->deleting_from = stored_is_full(self, stream->namespace_) ? size->deleting_from : 0;
    size->total->groups += stream->group_count;
    bool has_timers = timer_tables_target(stream).size != 0;
    if (has_timers) {
        size->total->holds_schedules = stored_is_full(self, stream->namespace_);
        size->total->has_timers = true;
    }
    /* Schedules then wait, and a work queue gives up what it keeps for its copies. */
    bool at_quota =
        stored_is_full(self, stream->namespace_) && (has_timers || moves_has_jobs(stream));
    VIEW_WRITE(question, log_counts,
               WITH_MESSAGE(items, log_count, WITH(log_group, stream->log_group),
                            .any_replica = true, .has_at_quota = has_timers || at_quota,
                            .at_quota = at_quota));
}

/* --- deleted streams give way --- */

/* A table of timers comes before its stream, which was deleted at the same time. */
static int by_deletion(const void *a, const void *b)
{
    const struct catalog_stream *one = *(const struct catalog_stream *const *) a;
    const struct catalog_stream *other = *(const struct catalog_stream *const *) b;
    int order = span_compare(one->namespace_, other->namespace_);
    order = order != 0
                ? order
                : (one->deleted_us > other->deleted_us) - (one->deleted_us < other->deleted_us);
    return order != 0
               ? order
               : (timer_tables_target(other).size != 0) - (timer_tables_target(one).size != 0);
}

/* Ask the oldest of a namespace's deleted streams to end, until the rest is below the quota. None
 * ends if that cannot be reached. Returns whether a stream was asked. */
static bool ask_to_end(struct stored *self, const struct catalog_stream *const *sorted,
                       size_t count, struct buf *question)
{
    struct span namespace_ = sorted[0]->namespace_;
    uint64_t limit = users_quota(users_of(self), namespace_)->bytes;
    uint64_t bytes = size_of(self, sorted[0])->total->bytes;
    bool helps = limit != 0 && !stored_is_full(self, namespace_);
    bool has_asked = false;
    struct size *table = NULL; /* the previous stream, if it is a table of timers */
    for (size_t i = 0; i < count; i++) {
        struct size *size = size_of(self, sorted[i]);
        if (timer_tables_target(sorted[i]).size != 0) {
            table = size;
            continue;
        }
        uint64_t gain = size->bytes + (table != NULL ? table->bytes : 0);
        bool is_overdue = size->asked_ms != 0 && !size->is_spare;
        if (gain != 0 && (is_overdue || (helps && bytes >= limit))) {
            bytes -= is_overdue ? 0 : gain;
            size->asked_ms = size->asked_ms != 0 ? size->asked_ms : now_ms(self);
            (table != NULL ? table : size)->asked_ms = size->asked_ms;
            VIEW_WRITE(question, log_counts,
                       WITH_MESSAGE(items, log_count, WITH(log_group, size->log_group),
                                    .any_replica = true, .gives_way = true));
            has_asked = true;
        }
        table = NULL;
    }
    return has_asked;
}

/* Returns whether a stream was asked to end. */
static bool make_room(struct stored *self, struct buf *question)
{
    const struct catalog_stream **found = NULL;
    size_t count = 0;
    size_t capacity = 0;
    bool has_asked = false;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_deleted, self->frontd->catalog) {
        const struct size *size = hash64_get(self->sizes, stream->log_group);
        if (size != NULL && size->total->needs_room) {
            MEM_GROW(found, count, capacity, 16);
            found[count++] = stream;
        }
    }
    sort_items(found, count, sizeof(*found), by_deletion);
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && span_equal(found[end]->namespace_, found[first]->namespace_)) {
            end++;
        }
        bool asks = ask_to_end(self, found + first, end - first, question);
        size_of(self, found[first])->total->needs_room = asks;
        has_asked |= asks;
    }
    mem_free(found);
    return has_asked;
}

/* --- looking --- */

static void look(struct stored *self)
{
    const struct catalog *catalog = self->frontd->catalog;
    LOCAL_BUF(question);
    bool is_counted = true;
    self->serial = users_quota_serial(users_of(self));
    self->streams_serial = catalog_streams_serial(catalog);
    self->looked_ms = now_ms(self);
    self->look++;
    self->walked = catalog_stream_count(catalog);
    HASH_EACH (struct total, total, self->totals) {
        total->groups = 0;
        if (!stored_is_full(self, span_of(total->namespace_))) {
            total->overdraft = (struct moves_overdraft){0};
        }
        total->has_timers = false;
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, catalog) {
        look_at(self, stream, &question);
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_deleted, catalog) {
        look_at(self, stream, &question);
    }
    HASH64_EACH (struct size, size, self->sizes) {
        if (size->look != self->look) {
            size_remove(self, size);
        } else {
            is_counted = is_counted && size->total->is_counted;
        }
    }
    bool is_ending = make_room(self, &question);
    if (question.size != 0) {
        ask_all(self, buf_span(&question));
    }
    if (users_quota_count(users_of(self)) != 0) {
        look_within(self, is_counted && !is_ending ? LOOK_MS : UNKNOWN_MS);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct stored *self = ud;
    (void) timer;
    look(self);
    if (self->has_waiting) {
        self->has_waiting = false;
        frontd_retry(self->frontd);
    }
}

void stored_catalog_changed(struct stored *self)
{
    if (self->serial != users_quota_serial(users_of(self))) {
        look_soon(self);
    }
}

/* --- use --- */

static int wait_for_look(struct stored *self)
{
    self->has_waiting = true;
    look_soon(self);
    return ERR_AGAIN;
}

/* The namespace is not counted yet. Streams that stay unavailable must not stop the others for
 * long. Returns 0, ERR_AGAIN, or ERR_NO_QUORUM if this stream itself is unavailable. */
static int wait_for_count(struct stored *self, const struct catalog_stream *stream)
{
    if (hash_get(self->totals, stream->namespace_) == NULL) {
        return wait_for_look(self); /* it enters all streams of the namespace */
    }
    struct size *size = size_of(self, stream);
    size->wanted_ms = size->wanted_ms != 0 ? size->wanted_ms : now_ms(self);
    bool is_known = size->told_ms != 0;
    if (now_ms(self) >= (is_known ? size->total->first_known_ms : size->wanted_ms) + WAIT_MS) {
        return is_known ? 0 : ERR_NO_QUORUM;
    }
    return wait_for_look(self);
}

bool stored_is_full(const struct stored *self, struct span namespace_)
{
    const Railgun__Quota *quota = users_quota(users_of(self), namespace_);
    const struct total *total = hash_get(self->totals, namespace_);
    return quota != NULL && quota->bytes != 0 && total != NULL &&
           total->bytes - total->spare_bytes >= quota->bytes;
}

/* Deletions may take space until their values are gone. If they triple the stream, they are for
 * keys that do not exist. */
static int admit_deletion(struct stored *self, const struct catalog_stream *stream)
{
    struct size *size = size_of(self, stream);
    if (size->deleting_from == 0 && size->told_ms != 0) {
        size->deleting_from = max_u64(size->bytes, DELETION_BYTES_MIN);
    }
    return size->deleting_from == 0 || size->bytes / 3 < size->deleting_from ? 0 : ERR_QUOTA;
}

/* The namespace is full. May a move add to it? */
static bool may_overdraw(struct stored *self, struct span namespace_)
{
    struct total *total = hash_get(self->totals, namespace_);
    return moves_fit_quota(&total->overdraft, total->bytes - total->spare_bytes,
                           users_quota(users_of(self), namespace_)->bytes, now_ms(self));
}

static bool has_only_ids(struct span batch)
{
    struct batch_record record = {0};
    while (batch_next(&batch, &record) == 1 && record.id.size != 0) {
    }
    return batch.size == 0 && record.id.size != 0;
}

bool stored_lets_logd_decide(const struct session *session, uint64_t corr,
                             const struct catalog_stream *stream, struct span batch)
{
    const struct frontd *frontd = session->frontd;
    return stored_is_full(frontd->stored, stream->namespace_) &&
           (timer_tables_target(stream).size != 0 || has_only_ids(batch)) &&
           catalog_has_level(frontd->catalog, CLUSTER_LEVEL_SEVEN) &&
           !(moves_allow(session, corr) && may_overdraw(frontd->stored, stream->namespace_));
}

int stored_admit(struct session *session, const struct frame_view *view,
                 const struct catalog_stream *stream, struct span batch, bool may_be_done)
{
    struct stored *self = session->frontd->stored;
    const Railgun__Quota *quota = users_quota(users_of(self), stream->namespace_);
    if (quota == NULL || quota->bytes == 0) {
        /* the quotas are in the last part of the first catalogue */
        return !self->frontd->is_ready && frontd_is_starting(self->frontd) ? ERR_AGAIN : 0;
    }
    struct total *total = hash_get(self->totals, stream->namespace_);
    int result = 0;
    if (total != NULL && total->bytes >= quota->bytes) {
        total->needs_room = true;
        if (stored_is_full(self, stream->namespace_) &&
            !(moves_allow_frame(session, view) && may_overdraw(self, stream->namespace_))) {
            bool is_checked_by_logd =
                (view->field == FRAME__TIMERS || view->field == FRAME__PUBLISH) &&
                stored_lets_logd_decide(session, view->corr, stream, batch);
            result = deletions_only(batch, stream->spec) ? admit_deletion(self, stream)
                     : is_checked_by_logd                ? 0
                                                         : ERR_QUOTA;
        }
        if (result != 0 && self->streams_serial != catalog_streams_serial(self->frontd->catalog)) {
            return wait_for_look(self); /* a stream may have been deleted */
        }
        look_within(self, UNKNOWN_MS + self->walked / STREAMS_PER_MS); /* space may be free soon */
    } else if (total == NULL || !total->is_counted) {
        result = wait_for_count(self, stream);
    }
    if (result == 0 || result == ERR_AGAIN) {
        return result;
    }
    return frame_refuse(session, view, may_be_done ? ERR_TIMEOUT : result,
                        result == ERR_QUOTA
                            ? "the namespace stores as many bytes as its quota allows"
                            : "no node leads the stream, so its size is not known for the quota");
}

struct quota_view stored_used(const struct stored *self, struct span namespace_)
{
    const struct total none = {0};
    const struct total *total = hash_get(self->totals, namespace_);
    total = total != NULL ? total : &none;
    return (struct quota_view){WITH(streams, total->streams), WITH(groups, total->groups),
                               WITH(bytes, total->bytes)};
}

struct stored *stored_new(struct frontd *frontd)
{
    struct stored *self = OWNER_NEW(frontd->owner, struct stored);
    self->frontd = frontd;
    self->totals = owner_hash(frontd->owner, total_free);
    self->sizes = owner_hash64(frontd->owner, mem_free);
    self->asked = owner_hash64(frontd->owner, NULL);
    owner_timer(frontd->owner, &self->timer, on_timer, self);
    return self;
}
