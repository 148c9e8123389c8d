/* scanner: see the header. Owns the thread, the queue of orders, and the one job that runs. Must
 * never wait for the thread, except at logd's end. */
#include "logd/readers/scanner.h"

#include "common/run/threads.h"
#include "common/run/workers.h"
#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"

enum {
    SMALL_BYTES = 64 << 10, /* so little is not worth waking the thread */
    SMALL_EXTENTS = 8,
    JOB_BYTES = 32 << 20,
    JOB_HEADS = 16, /* of chunks, which the loop reads */
};

enum order_state {
    ORDER_NEW,
    ORDER_OPEN,     /* it is in the queue */
    ORDER_DONE,     /* it has a result, which is empty if the thread has not searched */
    ORDER_DECLINED, /* the reader knows that */
};

struct scan_order {
    struct list link;
    enum order_state state;
    struct stream *stream;
    struct buf sought;
    struct scan_ask ask; /* points into `sought` */
    uint64_t bytes_max;
    uint32_t repairs; /* of the stream; after a repair, offsets may have other records */
    struct scan_result result;
};

struct scanner {
    struct logd *logd;
    struct workers *workers; /* NULL: not needed so far */
    struct list queue;       /* the open orders, oldest first */
    struct scan_job *job;    /* NULL: none runs, and the queue is empty */
    /* The job's order, which is the first of the queue; NULL: nobody waits for the job. */
    struct scan_order *served;
    uint64_t matches_max; /* of the job */
    struct work work;
    struct wheel_timer timer; /* runs together with the job */
    uint64_t *scanned_bytes;
};

/* --- choosing the pieces of a job --- */

struct plan {
    const struct stream *stream;
    struct scan_job *job;
    uint64_t offset; /* of the next piece */
    uint64_t end;
    uint64_t bytes;
    uint64_t bytes_max;
    unsigned heads;
};

/* Move past removed records. Returns false if the job needs no more pieces. */
static bool plan_goes_on(struct plan *self)
{
    self->offset = min_u64(offset_set_skip(removal_hidden(self->stream), self->offset), self->end);
    return self->offset < self->end && self->bytes < self->bytes_max;
}

/* These two return false if the record at the offset cannot be added. */
static bool plan_extent(struct plan *self, const struct extent *extent)
{
    uint64_t end = min_u64(extent->base + extent->records, self->end);
    if (!scan_job_add_extent(self->job, extent, self->offset, end)) {
        return false;
    }
    self->offset = end;
    self->bytes += extent->bytes;
    return true;
}

static bool plan_chunk(struct plan *self)
{
    const struct chunks *chunks = self->stream->logd->chunks;
    const struct chunk_place *place = chunks_find(chunks, &self->stream->id, self->offset);
    struct chunk chunk __attribute__((cleanup(chunk_close))) = {0};
    if (place == NULL || place->first > self->offset || self->heads++ == JOB_HEADS ||
        stream_is_evicted(self->stream, self->offset) ||
        chunks_open_head(chunks, place, &chunk) != 0) {
        return false;
    }
    struct chunk_block block = {0};
    while (plan_goes_on(self) && self->offset <= place->last) {
        while (block.first + block.records <= self->offset) {
            if (!chunk_block_next(&chunk, &block)) {
                return false;
            }
        }
        uint64_t end = min_u64(min_u64(block.first + block.records, place->last + 1), self->end);
        if (!scan_job_add_block(self->job, place, &chunk, &block, self->offset, end)) {
            return false;
        }
        self->offset = end;
        self->bytes += block.raw_bytes;
    }
    return true;
}

/* Make the job for the order. Returns false if it would have no piece. */
static bool plan_job(struct scanner *self, const struct scan_order *order)
{
    const struct stream *stream = order->stream;
    uint64_t first = max_u64(order->ask.first, stream->first_offset);
    struct plan plan = {
        .stream = stream,
        .job = scan_job_new(self->logd->journal, self->logd->chunks, order->ask.sought),
        .offset = first,
        .end = order->ask.end,
        .bytes_max = order->bytes_max};
    struct range damaged;
    if (stream->corrupt != NULL && ranges_find_from(stream->corrupt, first, &damaged)) {
        plan.end = min_u64(plan.end, damaged.first);
    }
    for (bool has_room = true; has_room && plan_goes_on(&plan);) {
        const struct extent *extent = cold_extent(&stream->extents, plan.offset);
        has_room = extent != NULL ? plan_extent(&plan, extent) : plan_chunk(&plan);
    }
    if (plan.bytes == 0) {
        scan_job_destroy(&plan.job);
        return false;
    }
    self->job = plan.job;
    /* Removed records may match, too. */
    self->matches_max =
        order->ask.matches_max + offset_set_count(removal_hidden(stream), first, plan.offset);
    return true;
}

/* --- the queue --- */

static void order_leave_queue(struct scan_order *self)
{
    struct scanner *scanner = self->stream->logd->scanner;
    list_remove(&self->link);
    scanner->served = scanner->served != self ? scanner->served : NULL;
}

/* End an open order, and wake its reader. */
static void order_end(struct scan_order *self)
{
    INVARIANT(self->state == ORDER_OPEN);
    order_leave_queue(self);
    self->state = ORDER_DONE;
    self->stream->has_fresh = true;
    logd_mark_dirty(self->stream->logd, self->stream);
}

/* Tests give the thread the usual priority, and then no job counts as late. */
static bool is_idle(const struct scanner *self)
{
    return self->logd->options.scan_late_ms != 0;
}

static void start_job(struct scanner *self)
{
    struct scan_order *order;
    while (self->job == NULL &&
           (order = LIST_PEEK(&self->queue, struct scan_order, link)) != NULL) {
        if (!plan_job(self, order)) {
            order_end(order);
            continue;
        }
        self->served = order;
        if (is_idle(self)) {
            loop_timer_start(self->logd->loop, &self->timer, self->logd->options.scan_late_ms);
        }
        workers_add(self->workers, &self->work);
    }
}

/* @thread any */
static void run_job(void *ud)
{
    const struct scanner *self = ud;
    scan_job_run(self->job, self->matches_max);
}

static void on_job_done(void *ud)
{
    struct scanner *self = ud;
    struct scan_order *order = self->served;
    struct scan_result result = scan_job_result(self->job);
    *self->scanned_bytes += result.bytes;
    if (order != NULL) {
        order->result = result;
        read_rate_note_scan(order->stream, result.bytes);
        order_end(order);
    } else {
        scan_result_release(&result);
    }
    wheel_cancel(loop_wheel(self->logd->loop), &self->timer);
    scan_job_destroy(&self->job);
    start_job(self);
}

/* While all cores are busy, the thread hardly runs. So as long as a job is late, the loop takes
 * over one order in each period, and traces still end. */
static void on_late(struct wheel_timer *timer, void *ud)
{
    struct scanner *self = ud;
    struct scan_order *order = LIST_PEEK(&self->queue, struct scan_order, link);
    if (order != NULL) {
        order_end(order);
    }
    loop_timer_start(self->logd->loop, timer, self->logd->options.scan_late_ms);
}

static void scanner_end(void *ud)
{
    struct scanner *self = ud;
    workers_destroy(&self->workers);
    scan_job_destroy(&self->job);
}

struct scanner *scanner_new(struct logd *logd)
{
    struct scanner *self = OWNER_NEW(logd->owner, struct scanner);
    self->logd = logd;
    self->work = (struct work){.run = run_job, .done = on_job_done, .ud = self};
    self->scanned_bytes =
        metrics_counter(logd->options.metrics, "railgun_trace_scanned_bytes_total",
                        "Bytes that traces have searched outside the event loop.");
    list_init(&self->queue);
    owner_timer(logd->owner, &self->timer, on_late, self);
    owner_on_end(logd->workers, scanner_end, self);
    return self;
}

/* --- orders --- */

/* Does the stream have only a few bytes from this offset on? */
static bool is_small(const struct stream *stream, uint64_t offset)
{
    const struct extents *extents = &stream->extents;
    const struct extent *extent = extents_find_offset(extents, offset);
    size_t from = extent != NULL ? (size_t) (extent - extents->items) : extents->count;
    if (extents->count - from > SMALL_EXTENTS) {
        return false;
    }
    bool is_sealed = cold_extent(extents, offset) == NULL;
    uint64_t bytes = is_sealed ? chunks_bytes(stream->logd->chunks, &stream->id) : 0;
    for (size_t i = from; i < extents->count; i++) {
        bytes += extents->items[i].bytes;
    }
    return bytes <= SMALL_BYTES;
}

/* A pool that gets no thread would run whole jobs in the loop. The pool leaves one thread spare. */
static bool has_workers(struct scanner *self)
{
    LOCAL_BUF(problem);
    if (self->workers == NULL && threads_are_allowed(2, &problem)) {
        self->workers = workers_new(&(struct workers_options){
            .name = "trace", .count = 1, .is_idle = is_idle(self), .loop = self->logd->loop});
    }
    return self->workers != NULL;
}

/* Put a new order into the queue, or decline it. It stays new while reads of older records must
 * wait. */
static void order_open(struct scan_order *self, struct scan_ask ask)
{
    struct scanner *scanner = self->stream->logd->scanner;
    if (is_small(self->stream, ask.first) || stream_is_evicted(self->stream, ask.first) ||
        !has_workers(scanner)) {
        self->state = ORDER_DECLINED;
        return;
    }
    self->bytes_max = min_u64(read_rate_allow_scan(self->stream), JOB_BYTES);
    if (self->bytes_max == 0) {
        return;
    }
    buf_set(&self->sought, ask.sought);
    self->ask = ask;
    self->ask.sought = buf_span(&self->sought);
    self->repairs = self->stream->repairs;
    self->state = ORDER_OPEN;
    list_push_back(&scanner->queue, &self->link);
    start_job(scanner);
}

/* A blank in the place of a kept record is damage. Let the result end before such a blank. */
static void order_check_blanks(struct scan_order *self)
{
    struct scan_result *result = &self->result;
    const struct scan_find *finds = (const void *) result->finds.data;
    for (size_t i = 0; i < result->finds.size / sizeof(*finds); i++) {
        uint64_t first = finds[i].offset;
        if (finds[i].blanks != 0 &&
            !stream_has_removed(self->stream, first, first + finds[i].blanks)) {
            result->next = first;
            result->is_too_new = false;
            result->finds.size = i * sizeof(*finds);
        }
    }
}

int scanner_search(struct stream *stream, struct scan_ask ask, struct scan_order **order,
                   const struct scan_result **ret_result)
{
    if (*order == NULL) {
        *order = MEM_NEW(struct scan_order);
        (*order)->stream = stream;
        list_init(&(*order)->link);
    }
    struct scan_order *self = *order;
    if (self->state == ORDER_NEW) {
        order_open(self, ask);
    }
    if (self->state == ORDER_NEW || self->state == ORDER_OPEN) {
        return ERR_AGAIN;
    }
    if (self->state == ORDER_DONE) {
        INVARIANT(ask.first >= self->ask.first);
        order_check_blanks(self);
        if (self->repairs == stream->repairs &&
            (self->result.next > ask.first || self->result.is_too_new)) {
            *ret_result = &self->result;
            return 0;
        }
    }
    self->state = ORDER_DECLINED;
    return ERR_UNSUPPORTED;
}

bool scan_order_is_pending(const struct scan_order *self)
{
    return self != NULL && self->state != ORDER_DECLINED;
}

void scan_order_destroy(struct scan_order **self)
{
    struct scan_order *order = *self;
    if (order == NULL) {
        return;
    }
    order_leave_queue(order);
    buf_release(&order->sought);
    scan_result_release(&order->result);
    MEM_FREE(*self);
}
