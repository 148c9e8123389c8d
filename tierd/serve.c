/* serve: see the header. */
#include "tierd/serve.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/daemon/envelope.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/tier.view.h"
#include "tierd/transfers.h"

enum {
    TRY_MS = 30000,
    TRY_SELDOM = 10, /* a store that works is tested only every tenth time */
};

static const char LOGD[] = "logd-"; /* the beginning of the names of all logds */
static const char RAFTD[] = "raftd-0";

/* The request for each kind of job. */
static const uint16_t types[] = {
    [JOB_PUT] = RAILGUN__BUS_TYPE__BUS_TIER_PUT,
    [JOB_GET] = RAILGUN__BUS_TYPE__BUS_TIER_GET,
    [JOB_LIST] = RAILGUN__BUS_TYPE__BUS_TIER_LIST,
    [JOB_DELETE] = RAILGUN__BUS_TYPE__BUS_TIER_DELETE,
    [JOB_CHECK] = RAILGUN__BUS_TYPE__BUS_TIER_CHECK,
    [JOB_UNCACHE] = RAILGUN__BUS_TYPE__BUS_TIER_UNCACHE,
};

struct serve {
    struct loop *loop;
    struct bus *bus;
    struct transfers *transfers;
    serve_state_fn *on_state;
    void *ud;
    bool is_set;
    bool awaits_settings;
    struct list deferred; /* raftd's jobs that wait for the settings */
    char problem[512];    /* "": the store works, or nothing is known yet */
    uint64_t failed_ms;   /* when the last request failed */
    /* the same for the cache: while it does not work, only tests use it */
    char cache_problem[256];
    struct wheel_timer try_timer;
    bool is_trying;
    unsigned tries;
    struct serve_counts counts;
    loop_call_fn *drained; /* NULL: not draining */
    void *drained_ud;
};

/* --- the state of the store --- */

static void tell(const struct serve *self, struct bus_link *link)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, tier_state, WITH(is_set, self->is_set),
               WITH(works, self->is_set && self->problem[0] == '\0'),
               WITH(problem, span_of(self->problem)),
               WITH(cache_problem, span_of(self->cache_problem)));
    bool is_wanted = strncmp(bus_link_name(link), LOGD, sizeof(LOGD) - 1) == 0 ||
                     strcmp(bus_link_name(link), RAFTD) == 0;
    if (is_wanted && bus_tell(link, RAILGUN__BUS_TYPE__BUS_TIER_STATE, buf_span(&meta)) != 0) {
        bus_link_close(link); /* the next session gets the state */
    }
}

static void tell_all(const struct serve *self)
{
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        tell(self, link);
    }
    self->on_state(self->ud, self->problem);
}

static void set_problem(struct serve *self, const char *problem)
{
    if (strcmp(self->problem, problem) == 0) {
        return;
    }
    bool is_news = self->problem[0] == '\0' || problem[0] == '\0';
    (void) snprintf(self->problem, sizeof(self->problem), "%s", problem);
    if (problem[0] == '\0') {
        log_info("the store works again", "%s", "action=\"going on\"");
    } else if (is_news) {
        log_warn("the store does not work", "reason=\"%s\" action=\"trying again every %d s\"",
                 STR_ESCAPE(sizeof(self->problem), span_of(problem)), TRY_MS / 1000);
    }
    tell_all(self);
}

/* After one failure, the cache counts as down until a test succeeds. */
static void set_cache_problem(struct serve *self, const struct job *job)
{
    bool failed = job->cache_problem[0] != '\0';
    if (job->is_outdated || failed == (self->cache_problem[0] != '\0') ||
        (!failed && job->cache_use != CACHE_TESTED)) {
        return;
    }
    (void) snprintf(self->cache_problem, sizeof(self->cache_problem), "%s", job->cache_problem);
    if (failed) {
        log_warn("the cache does not work",
                 "reason=\"%s\" action=\"using only the store, and trying again every %d s\"",
                 STR_ESCAPE(sizeof(self->cache_problem), span_of(job->cache_problem)),
                 TRY_MS / 1000);
    } else {
        log_info("the cache works again", "%s", "action=\"going on\"");
    }
    tell_all(self);
}

/* Ask for one name, to see whether the store works, and test the cache. */
static void try_store(struct serve *self)
{
    if (!self->is_set || self->is_trying || self->drained != NULL) {
        return;
    }
    struct job *job = job_new(JOB_LIST);
    job->limit = 1;
    job->tries_cache = true;
    self->is_trying = true;
    transfers_add(self->transfers, job);
}

static void on_try(struct wheel_timer *timer, void *ud)
{
    struct serve *self = ud;
    if (self->problem[0] != '\0' || self->cache_problem[0] != '\0' ||
        ++self->tries % TRY_SELDOM == 0) {
        try_store(self);
    }
    loop_timer_start(self->loop, timer, TRY_MS);
}

void serve_set_store(struct serve *self, const char *address, const struct credentials *credentials,
                     const struct cache_settings *cache)
{
    self->is_set = address[0] != '\0';
    self->problem[0] = '\0';
    self->cache_problem[0] = '\0';
    transfers_set_store(self->transfers, address, credentials, cache);
    tell_all(self);
    try_store(self);
}

void serve_await_settings(struct serve *self, bool awaits)
{
    self->awaits_settings = awaits;
    if (!awaits) {
        LIST_POP_EACH (struct job, job, &self->deferred, node) {
            transfers_add(self->transfers, job);
        }
    }
}

void serve_on_up(struct serve *self, struct bus_link *link)
{
    tell(self, link);
}

/* --- answers --- */

/* Move the bytes of the object into a slice, without copying them. */
static int take_body(struct job *job, struct slice *ret_body)
{
    size_t size;
    if (job->out.size == 0) {
        return 0;
    }
    uint8_t *bytes = buf_detach(&job->out, &size);
    struct payload *payload = payload_wrap(bytes, size, mem_free, bytes);
    if (payload == NULL) {
        mem_free(bytes);
        return ERR_TIER_UNAVAILABLE;
    }
    *ret_body = slice_make(payload, payload_span(payload));
    payload_unref(&payload);
    return 0;
}

static void answer(struct serve *self, struct job *job)
{
    LOCAL_BUF(meta);
    struct bus_outgoing out = {.type = types[job->kind]};
    int error = job->error;
    if (error == 0 && job->kind == JOB_GET) {
        pb_append_varint(&meta, TIER_GET_OK__OBJECT_SIZE, job->object_size);
        error = take_body(job, &out.body);
    } else if (error == 0) {
        buf_append(&meta, buf_span(&job->out));
    }
    out.meta = buf_span(&meta);
    bus_release(self->bus, job->ticket);
    /* the sender may be gone */
    if (error == 0) {
        (void) bus_reply(self->bus, job->ticket, &out);
    } else {
        (void) bus_reply_error(self->bus, job->ticket, error, job->problem);
    }
    slice_release(&out.body);
}

static void count(struct serve *self, const struct job *job)
{
    struct serve_counts *counts = &self->counts;
    counts->failed += job->error != 0;
    counts->cache_hits += job->cache_use == CACHE_HIT;
    counts->cache_misses += job->cache_use == CACHE_MISS;
    if (job->error == 0) {
        counts->puts += job->kind == JOB_PUT;
        counts->gets += job->kind == JOB_GET && job->cache_use != CACHE_HIT;
        counts->lists += job->kind == JOB_LIST;
        counts->deletes += job->kind == JOB_DELETE;
        counts->sent_bytes += job->content.bytes.size;
        counts->received_bytes +=
            job->kind == JOB_GET && job->cache_use != CACHE_HIT ? job->out.size : 0;
    }
}

/* May the store work, although this job has failed? A single object may be in an archive, or be
 * encrypted with a key that is disabled. */
static bool is_one_object(const struct job *job)
{
    return job->kind == JOB_GET && strcmp(job->name, "owner") != 0;
}

/* Does the outcome say whether the store in use works? */
static bool is_about_store(const struct job *job)
{
    bool is_other = job->is_outdated || job->address != NULL || job->cache.address[0] != '\0';
    bool is_cache = job->cache_use == CACHE_HIT || job->kind == JOB_UNCACHE ||
                    (job->kind == JOB_CHECK && job->cache_problem[0] != '\0');
    bool is_deleted = job->kind == JOB_DELETE && job->error == 0; /* a full store can delete, too */
    return !is_other && !is_cache && !is_deleted;
}

/* Call `drained` if nobody waits any more. */
static void look_for_end(const struct serve *self)
{
    bool is_wanted = false;
    WALK_EACH (const struct bus_link, link, bus_link_next, self->bus) {
        is_wanted = is_wanted || strncmp(bus_link_name(link), LOGD, sizeof(LOGD) - 1) == 0;
    }
    if (self->drained != NULL && (!is_wanted || transfers_count(self->transfers) == 0)) {
        self->drained(self->drained_ud);
    }
}

static void on_done(void *ud, struct job *job)
{
    struct serve *self = ud;
    count(self, job);
    if (!is_about_store(job)) {
        /* go on */
    } else if (job->error == 0 || job->error == ERR_NOT_FOUND) {
        if (job->added_ms >= self->failed_ms) { /* else it may have ended before the failure */
            set_problem(self, "");
        }
    } else if (job->error == ERR_TIER_UNAVAILABLE && is_one_object(job)) {
        try_store(self);
    } else if (job->error == ERR_TIER_UNAVAILABLE && self->is_set) {
        self->failed_ms = timesource_monotonic_ms(timesource_system());
        set_problem(self, job->problem);
    }
    set_cache_problem(self, job);
    if (job->ticket != 0) {
        answer(self, job);
    } else {
        self->is_trying = false;
        if (job->is_outdated) {
            try_store(self);
        }
    }
    look_for_end(self);
}

void serve_on_down(struct serve *self)
{
    look_for_end(self);
}

/* --- requests --- */

int serve_read_address(struct span message, struct store_address_view *ret_address,
                       struct credentials *ret_credentials, struct cache_settings *ret_cache)
{
    const struct store_address_view *given = ret_address;
    struct credentials *found = ret_credentials;
    *found = (struct credentials){0};
    *ret_cache = (struct cache_settings){0};
    if (store_address_view_read(message, ret_address) != 0 ||
        str_copy(found->access_key, sizeof(found->access_key), given->access_key) != 0 ||
        str_copy(found->secret_key, sizeof(found->secret_key), given->secret_key) != 0 ||
        str_copy(found->session_token, sizeof(found->session_token), given->session_token) != 0 ||
        str_copy(ret_cache->address, sizeof(ret_cache->address), given->cache) != 0 ||
        str_copy(ret_cache->password, sizeof(ret_cache->password), given->cache_password) != 0) {
        return ERR_BAD_REQUEST;
    }
    return 0;
}

/* Read the fields that the requests have in common. Returns 0 or ERR_BAD_REQUEST. */
static int read_request(const struct bus_message *message, struct job *job)
{
    struct span name = {0};
    struct tier_list_view list = {0};
    int error;
    if (job->kind == JOB_CHECK) {
        struct store_address_view store;
        LOCAL_SECRET(address);
        if (!envelope_take(message->meta, &address)) {
            return ERR_TIER_UNAVAILABLE;
        }
        error = serve_read_address(buf_span(&address), &store, &job->credentials, &job->cache);
        name = store.address;
        job->address = name.size != 0 ? mem_text(name.data, name.size) : NULL;
        job->only_reads = store.only_read;
        return error;
    }
    if (job->kind == JOB_LIST || job->kind == JOB_UNCACHE) {
        error = tier_list_view_read(message->meta, &list);
        name = list.prefix;
        job->cleans = !list.clean      ? STORE_CLEANS_NOTHING
                      : list.clean_all ? STORE_CLEANS_ALL
                                       : STORE_CLEANS_OLD;
    } else if (job->kind == JOB_GET) {
        struct tier_get_view get;
        error = tier_get_view_read(message->meta, &get);
        name = get.name;
        job->position = get.position;
        job->size = get.size;
    } else {
        struct tier_object_view object;
        error = tier_object_view_read(message->meta, &object);
        name = object.name;
    }
    job->limit = list.limit != 0 && list.limit < STORE_LIST_MAX ? list.limit : STORE_LIST_MAX;
    if (error != 0 || str_copy(job->name, sizeof(job->name), name) != 0 ||
        str_copy(job->after, sizeof(job->after), list.after) != 0) {
        return ERR_BAD_REQUEST;
    }
    return 0;
}

static int kind_of(uint16_t type, enum job_kind *ret_kind)
{
    for (size_t kind = 0; kind < sizeof(types) / sizeof(types[0]); kind++) {
        if (types[kind] == type) {
            *ret_kind = (enum job_kind) kind;
            return 0;
        }
    }
    return ERR_UNKNOWN_FRAME;
}

void serve_on_message(struct serve *self, const struct bus_link *link, struct bus_message *message)
{
    enum job_kind kind = JOB_PUT;
    if (!message->is_request) {
        return; /* newer daemons may send events */
    }
    int error = self->drained != NULL ? ERR_GOING_AWAY : kind_of(message->type, &kind);
    struct job *job = job_new(kind);
    error = error != 0 ? error : read_request(message, job);
    if (error != 0) {
        job_free(&job);
        (void) bus_reply_error(self->bus, message->ticket, error, NULL); /* it may be gone */
        return;
    }
    job->ticket = message->ticket;
    job->avoids_cache = self->cache_problem[0] != '\0';
    job->content = slice_ref(&message->body);
    bus_message_hold(message); /* so that a sender cannot fill the memory */
    if (self->awaits_settings && strcmp(bus_link_name(link), RAFTD) == 0) {
        list_push_back(&self->deferred, &job->node);
    } else {
        transfers_add(self->transfers, job);
    }
}

void serve_count(const struct serve *self, struct serve_counts *ret_counts)
{
    *ret_counts = self->counts;
    ret_counts->waiting = transfers_count(self->transfers);
    ret_counts->failing = self->problem[0] != '\0';
    ret_counts->cache_failing = self->cache_problem[0] != '\0';
}

/* --- life --- */

static void drop_deferred(void *ud)
{
    struct serve *self = ud;
    LIST_POP_EACH (struct job, job, &self->deferred, node) {
        job_free(&job);
    }
}

struct serve *serve_new(struct owner *owner, struct loop *loop, struct bus *bus,
                        serve_state_fn *on_state, void *ud)
{
    struct serve *self = OWNER_NEW(owner, struct serve);
    self->loop = loop;
    self->bus = bus;
    self->on_state = on_state;
    self->ud = ud;
    list_init(&self->deferred);
    owner_on_end(owner, drop_deferred, self);
    owner_timer(owner, &self->try_timer, on_try, self);
    self->transfers = transfers_new(owner, loop, on_done, self);
    if (self->transfers == NULL) {
        return NULL;
    }
    loop_timer_start(loop, &self->try_timer, TRY_MS);
    return self;
}

void serve_drain(struct serve *self, loop_call_fn *done, void *ud)
{
    self->drained = done;
    self->drained_ud = ud;
    look_for_end(self);
}
