/* read: reads a page of a whole topic. Each page is of one partition, and the client keeps the
 * places in all partitions as a cursor.
 *
 * Reading goes in rounds. A survey asks all partitions where they end. Then they take turns with
 * their pages, until each has reached that end. For one key, each Read is a survey that fetches the
 * pages, too: only their times tell which partition has the oldest or the newest record. With
 * `last_per_key` for all keys, a page is then compared with the other partitions (newest.c). */
#include "frontd/stream/partitions/private.h"

#include "frontd/stream/ends.h"

enum {
    WAIT_MS_MAX = 60000,
    LOOK_MS = 1000, /* a waiting Read looks for new partitions so often */
    POLL_MS = 100,  /* and for records, if a logd does not tell of them */
    CURSOR_VERSION = 1,
    COMPARED_RECORDS_MAX = 2048, /* of a page whose keys all other partitions are asked for */
};

#define START(name) RAILGUN__START__AT__AT_##name

struct place {
    /* in the cursor: */
    uint64_t next;  /* 0: at the Read's start */
    uint64_t end;   /* of this round */
    uint64_t since; /* the end at the first survey: deletions below it do not concern a watcher */

    struct end_offsets seen;
    struct end_waiter waiter;
};

struct reading {
    struct job job;
    struct read_view read; /* points into job.frame */
    struct place *places;
    uint32_t count;
    uint32_t turn;
    bool is_survey;
    bool has_missed_deletion;
    uint64_t until_ms;
    struct wheel_timer timer;
    /* the page for the client, or else any answer of a partition: */
    uint32_t partition;
    struct buf page;
    struct slice batch;
    struct newest newest;
};

/* --- the cursor --- */

static struct span cursor_write(const struct reading *self, struct buf *out)
{
    append_number(out, CURSOR_VERSION);
    append_number(out, self->count);
    append_number(out, self->turn);
    for (const struct place *place = self->places; place < self->places + self->count; place++) {
        append_number(out, place->next);
        append_number(out, place->end - min_u64(place->end, place->next));
        append_number(out, self->read.last_per_key ? place->since : 0);
    }
    return buf_span(out);
}

void partitions_cursor_at(struct buf *out, uint64_t offset)
{
    const struct reading reading = {.places = &(struct place){.next = offset}, .count = 1};
    (void) cursor_write(&reading, out); /* returns `out` */
}

/* Partitions that the cursor does not know start at their first record. */
static bool cursor_read(struct reading *self, struct span cursor)
{
    uint64_t version = 0;
    uint64_t count = 0;
    uint64_t turn = 0;
    if (!pb_take_varint(&cursor, &version) || !pb_take_varint(&cursor, &count) ||
        !pb_take_varint(&cursor, &turn) || version != CURSOR_VERSION || count > self->count ||
        turn >= count) {
        return false;
    }
    for (struct place *place = self->places; place < self->places + count; place++) {
        if (!pb_take_varint(&cursor, &place->next) || !pb_take_varint(&cursor, &place->end) ||
            !pb_take_varint(&cursor, &place->since)) {
            return false;
        }
        place->end += place->next;
    }
    self->turn = (uint32_t) turn;
    self->read.start = (struct span){0};
    return cursor.size == 0;
}

/* --- asking --- */

static bool is_for_key(const struct reading *self)
{
    return self->read.has_key;
}

static bool compares_pages(const struct reading *self)
{
    return self->read.last_per_key && !is_for_key(self);
}

static void ask(struct reading *self, const struct topic *topic, uint32_t partition)
{
    char room[NAME_SIZE_MAX];
    const struct start_view start = {.at = START(OFFSET), .offset = self->places[partition].next};
    struct read_view read = self->read;
    LOCAL_BUF(body);
    if (self->is_survey && !is_for_key(self)) {
        read = (struct read_view){.start = read.start,
                                  .max_records = 1,
                                  .max_bytes = 1,
                                  .takes_skips = true,
                                  .uncommitted = read.uncommitted};
    } else if (compares_pages(self) &&
               (read.max_records == 0 || read.max_records > COMPARED_RECORDS_MAX)) {
        read.max_records = COMPARED_RECORDS_MAX;
    }
    read.stream = topic_stream_name(topic, partition, room);
    read.start_view = start.offset != 0 ? &start : NULL;
    read.has_start = read.has_stream_id = read.has_cursor = false;
    read.stream_id = read.cursor = (struct span){0};
    read.wait_ms = 0;
    job_ask(&self->job, partition, self->job.channel, BODY(READ), read_view_write(&body, &read), 0);
}

/* Returns `count` if the round is over. */
static uint32_t next_in_turn(const struct reading *self)
{
    for (uint32_t i = 1; i <= self->count; i++) {
        uint32_t partition = (self->turn + i) % self->count;
        if (self->places[partition].next < self->places[partition].end) {
            return partition;
        }
    }
    return self->count;
}

static void stop_waiting(struct reading *self)
{
    wheel_cancel(loop_wheel(self->job.fanout->session->frontd->loop), &self->timer);
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->places[i].waiter.wake != NULL) {
            list_remove(&self->places[i].waiter.link);
            self->places[i].waiter.wake = NULL;
        }
    }
}

static void go_on(struct reading *self)
{
    struct topic topic = job_topic(&self->job);
    stop_waiting(self);
    if (topic.count < self->count) {
        job_fail(&self->job, ERR_STREAM_DELETED, NULL);
        return;
    }
    if (topic.count > self->count) {
        struct place *places = MEM_NEW_ARRAY(topic.count, struct place);
        memcpy(places, self->places, self->count * sizeof(*places));
        mem_free(self->places);
        self->places = places;
        self->count = topic.count;
    }
    uint32_t partition = next_in_turn(self);
    self->is_survey = is_for_key(self) || partition == self->count;
    if (!self->is_survey) {
        self->turn = partition;
        ask(self, &topic, partition);
        return;
    }
    for (uint32_t i = 0; i < self->count; i++) {
        ask(self, &topic, i);
    }
}

/* --- waiting --- */

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    go_on(ud);
}

static void on_end_moved(struct end_waiter *waiter, bool has_moved)
{
    struct reading *self = waiter->ud;
    loop_timer_start(self->job.fanout->session->frontd->loop, &self->timer,
                     has_moved ? 0 : POLL_MS);
}

static void wait_for_records(struct reading *self, const struct topic *topic, uint64_t left_ms)
{
    struct frontd *frontd = self->job.fanout->session->frontd;
    uint64_t wait_ms = LOOK_MS;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct catalog_stream *stream = topic_partition(frontd->catalog, topic, i);
        struct place *place = &self->places[i];
        place->waiter = (struct end_waiter){.wake = on_end_moved, .ud = self};
        list_init(&place->waiter.link);
        if (stream != NULL) {
            ends_watch(frontd, stream, place->seen);
        }
        if (stream == NULL || !ends_wait(frontd, stream->log_group, place->seen, &place->waiter)) {
            wait_ms = POLL_MS;
        }
    }
    loop_timer_start(frontd->loop, &self->timer, min_u64(wait_ms, left_ms));
}

/* --- answers --- */

/* Does this page with records go to the client, rather than the one that is kept? */
static bool is_better(const struct reading *self, uint32_t partition,
                      const struct read_ok_view *page)
{
    struct read_ok_view kept = read_ok_view(buf_span(&self->page));
    return self->batch.bytes.size == 0 ||
           (self->read.last_per_key ? is_newer_record(page_first_time(page), partition,
                                                      page_first_time(&kept), self->partition)
                                    : page_first_time(page) < page_first_time(&kept));
}

static void take_comparison(struct reading *self, uint32_t tag, const struct frame_view *answer,
                            const struct slice *batch)
{
    struct topic topic = job_topic(&self->job);
    struct found found;
    if (elsewhere_take(&self->newest.elsewhere, &self->job, &topic, tag, answer, batch, &found) &&
        newest_outdates(&self->newest, &found)) {
        struct place *place = &self->places[found.partition];
        place->end = max_u64(place->end, found.offset + 1); /* or the key would be missing */
    }
}

static void on_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                      const struct slice *batch)
{
    struct reading *self = (struct reading *) job;
    if (answer->field != BODY(READ_OK)) {
        return;
    }
    if ((partition & (TAG_OF_KEYS | TAG_OF_KEY)) != 0) {
        take_comparison(self, partition, answer, batch);
        return;
    }
    struct place *place = &self->places[partition];
    struct read_ok_view page = read_ok_view(answer->body);
    bool is_probe = self->is_survey && !is_for_key(self);
    bool has_records = page.count != 0 && !is_probe;
    /* Else a key that has changed during the round would be missing. */
    place->end = self->is_survey || self->read.last_per_key ? page.end_offset : place->end;
    place->since = place->since != 0 ? place->since : page.end_offset;
    place->seen = (struct end_offsets){
        page.first_offset, page.has_stable_offset ? page.stable_offset : page.end_offset,
        page.has_uncommitted_end ? page.uncommitted_end : page.end_offset};
    self->has_missed_deletion |= self->read.last_per_key && page.forgotten_below > place->since;
    /* An older value of the key is passed. Other records stay until the client gets them. */
    place->next = page.count == 0 || (has_records && self->read.last_per_key) ? page.next_offset
                                                                              : page.base_offset;
    if (has_records ? is_better(self, partition, &page)
                    : self->batch.bytes.size == 0 && page.count == 0) {
        self->partition = partition;
        buf_set(&self->page, answer->body);
        slice_release(&self->batch);
        self->batch = has_records ? slice_ref(batch) : self->batch;
    }
    struct topic topic = job_topic(job);
    if (is_for_key(self) && page.count == 0 && place->next < place->end &&
        partition < topic.count) {
        ask(self, &topic, partition); /* logd searches a limited part at a time */
    }
}

static void answer_page(struct reading *self, const struct topic *topic)
{
    struct read_ok_view page = read_ok_view(buf_span(&self->page));
    LOCAL_BUF(cursor);
    LOCAL_BUF(body);
    if (page.count != 0) {
        self->places[self->partition].next = page.next_offset;
    }
    page.stream_id = uuid_span(&topic->first->id);
    page.filtered = self->read.has_key || self->read.has_filter || self->read.last_per_key;
    page.has_forgotten_below = false;
    page.forgotten_below = 0;
    page.has_partition = true;
    page.partition = self->partition;
    page.cursor = cursor_write(self, &cursor);
    page.at_end = next_in_turn(self) == self->count;
    const struct frame_view frame = {self->job.channel, self->job.corr, BODY(READ_OK),
                                     read_ok_view_write(&body, &page)};
    fanout_send(self->job.fanout, &frame, &self->batch);
    job_end(&self->job);
}

static void on_done(struct job *job)
{
    struct reading *self = (struct reading *) job;
    struct session *session = job->fanout->session;
    struct topic topic = job_topic(&self->job);
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    bool has_records = self->batch.bytes.size != 0;
    if (job_has_failed(job)) {
        return;
    }
    self->read.start = (struct span){0}; /* for partitions that come later */
    if (topic.count < self->count) {
        job_fail(job, ERR_STREAM_DELETED, NULL);
    } else if (self->has_missed_deletion) {
        job_fail(job, ERR_OUT_OF_RANGE,
                 "the reader may have missed a deletion, whose tombstone is gone: read all again");
    } else if (has_records && compares_pages(self) && self->newest.records == NULL) {
        topic.count = self->count; /* the cursor has no place in partitions that are just new */
        newest_begin(&self->newest, job, &topic, self->partition, buf_span(&self->page),
                     self->batch.bytes);
        job_start(job);
    } else if (self->newest.has_outdated &&
               !newest_rewrite(&self->newest, &self->page, &self->batch)) {
        job_fail(job, ERR_OVERLOADED, "out of memory");
    } else if (self->is_survey && !has_records && next_in_turn(self) != self->count) {
        go_on(self);
    } else if (self->is_survey && !has_records && now_ms < self->until_ms &&
               conn_state(session->conn) == CONN_READY) {
        wait_for_records(self, &topic, self->until_ms - now_ms);
    } else {
        answer_page(self, &topic);
    }
}

static void on_end(struct job *job)
{
    struct reading *self = (struct reading *) job;
    stop_waiting(self);
    newest_release(&self->newest);
    mem_free(self->places);
    buf_release(&self->page);
    slice_release(&self->batch);
}

/* --- the client's frame --- */

/* A follower of a plain stream sends an empty cursor with its next offset. If the stream has become
 * a topic meanwhile, that offset is the place in partition 0. Returns 0 for other Reads, and
 * for adminctl, which goes through the partitions itself. */
static uint64_t offset_before_growth(const struct session *session, const struct read_view *read)
{
    struct start_view start = start_view(read->start);
    bool continues = read->has_cursor && read->cursor.size == 0 && start.at == START(OFFSET);
    return continues && session_must_name_partition(session) ? start.offset : 0;
}

/* What it is about the Read that needs one partition, or NULL. */
static const char *read_problem(const struct read_view *read)
{
    uint32_t at = read->cursor.size != 0 ? START(DEFAULT) : start_view(read->start).at;
    if (at == START(OFFSET) || at == START(LAST_N)) {
        return at == START(OFFSET) ? "a read from an offset" : "a read of the last records";
    }
    if (read->count_matches || read->has_reaches_ms || read->highest || read->last_before != 0 ||
        read->held_count != 0 || read->sought_keys.count != 0) {
        return "such a search";
    }
    return read->whole_topic || (read->has_key && read->last_per_key) ? NULL : "this client";
}

int whole_read(const struct whole *whole)
{
    static const struct job_kind kind = {sizeof(struct reading), on_answer, on_done, on_end};
    struct read_view read;
    if (read_view_check(whole->view->body, &read) != 0 || whole->view->corr == 0 ||
        (!read.whole_topic && !session_must_name_partition(whole->session))) {
        return whole_pass(whole);
    }
    uint64_t next = offset_before_growth(whole->session, &read);
    if (next != 0) {
        read.start = (struct span){0}; /* the new partitions start at their first record */
    }
    const char *problem = read_problem(&read);
    if (problem != NULL) {
        return whole_refuse(whole, problem);
    }
    int result = whole_check_pin(whole, read.stream_id);
    if (result != 0) {
        return result;
    }
    struct reading *self = whole_job_new(whole, &kind);
    self->read = read_view(read_view_write(&self->job.frame, &read));
    self->count = whole->topic.count;
    self->places = MEM_NEW_ARRAY(self->count, struct place);
    self->places[0].next = self->places[0].since = next;
    self->turn = self->count - 1;
    self->until_ms = loop_now_ms(whole->session->frontd->loop) + min_u64(read.wait_ms, WAIT_MS_MAX);
    wheel_timer_init(&self->timer, on_timer, self);
    if (read.cursor.size != 0 && !cursor_read(self, read.cursor)) {
        job_fail(&self->job, ERR_BAD_REQUEST, "the cursor is not one of this topic");
    } else {
        go_on(self);
    }
    return 0;
}
