/* leads: see the header. Owns the changes that were not sent yet. If a link cannot take a message
 * now, the whole list is sent there later. */
#include "logd/cluster/leads.h"

#include "common/replica/voters.h"
#include "common/run/loop_chores.h"
#include "logd/stream/body.h"

enum { LOOK_MS = 1000, LOOK_STEP_STREAMS = 256 };

struct leads {
    struct logd *logd;
    struct buf changes;  /* the changes of this turn, as an encoded LogLeads */
    struct hash64 *owed; /* a set of link ids: these links must get the whole list */
    struct hash64 *told; /* by log group: a hash of the last LogLead that had `in_sync` */
    uint64_t look_ms;    /* when to look at the replicas again */
    struct chore look;
    size_t look_cursor; /* 0: between looks */
};

static bool leads_look(void *ud);

static void leads_on_end(void *ud)
{
    struct leads *self = ud;
    chore_stop(&self->look);
}

struct leads *leads_new(struct logd *logd)
{
    struct leads *self = OWNER_NEW(logd->owner, struct leads);
    self->logd = logd;
    self->owed = owner_hash64(logd->owner, NULL);
    self->told = owner_hash64(logd->owner, NULL);
    owner_buf(logd->owner, &self->changes);
    chore_init(&self->look, leads_look, self);
    owner_on_end(logd->owner, leads_on_end, self);
    return self;
}

static void put_stream(struct buf *out, const struct stream *stream, bool leads, bool has_in_sync)
{
    struct replica_voters voters = {0};
    if (has_in_sync && stream->replica != NULL) {
        replica_voters_read(stream->replica, &voters);
    }
    size_t item = pb_begin(out, LOG_LEADS__STREAMS);
    VIEW_WRITE(out, log_lead, WITH(log_group, stream->log_group), WITH(term, stream->term),
               .ended = !leads);
    for (unsigned i = 0; i < voters.count; i++) {
        if ((voters.caught_up >> i & 1) != 0) {
            pb_append_varint(out, LOG_LEAD__IN_SYNC, voters.nodes[i]);
        }
    }
    pb_end(out, item);
}

void leads_put(struct leads *self, const struct stream *stream, bool leads)
{
    put_stream(&self->changes, stream, leads, false);    /* a new leader does not know them yet */
    (void) hash64_remove(self->told, stream->log_group); /* returns a number */
}

/* Note the stream if its replicas in sync have changed. */
static void note_in_sync(struct leads *self, const struct stream *stream, struct span item)
{
    void *hash = (void *) (uintptr_t) (hash_bytes(item, 0) | 1);
    if (hash64_put(self->told, stream->log_group, hash) != hash) {
        buf_append(&self->changes, item);
    }
}

/* This needs no timer: the heartbeats of a cluster cause turns. */
static bool leads_look(void *ud)
{
    struct leads *self = ud;
    LOCAL_BUF(item);
    for (unsigned i = 0; i < LOOK_STEP_STREAMS; i++) {
        const struct stream *stream = hash64_resume(self->logd->streams, &self->look_cursor);
        if (stream == NULL) {
            self->look_cursor = 0;
            return false;
        }
        if (stream->term != 0 && stream_leads(stream)) {
            buf_reset(&item);
            put_stream(&item, stream, true, true);
            note_in_sync(self, stream, buf_span(&item));
        }
    }
    return true;
}

static bool is_frontd(const struct bus_link *link)
{
    return strncmp(bus_link_name(link), "frontd-", 7) == 0;
}

static bool leads_send(struct bus_link *link, struct span leads)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_LEADS, .meta = leads};
    return leads.size == 0 || bus_event(link, &out) == 0;
}

static void leads_send_all(struct leads *self, struct bus_link *link)
{
    LOCAL_BUF(all);
    STREAM_EACH (self->logd, stream) {
        if (stream->term != 0 && stream_leads(stream)) {
            size_t begin = all.size;
            bool has_in_sync = hash64_get(self->told, stream->log_group) != NULL;
            put_stream(&all, stream, true, has_in_sync);
            if (has_in_sync) { /* or this link would miss a change back before the next look */
                note_in_sync(self, stream, span_after(buf_span(&all), begin));
            }
        }
    }
    if (leads_send(link, buf_span(&all))) {
        /* fails if the link is not in the table */
        (void) hash64_remove(self->owed, bus_link_id(link));
    }
}

void leads_turn(struct leads *self)
{
    if (loop_now_ms(self->logd->loop) >= self->look_ms && self->look_cursor == 0) {
        self->look_ms = loop_now_ms(self->logd->loop) + LOOK_MS;
        if (leads_look(self)) {
            chore_start(loop_chores(self->logd->loop), &self->look);
        }
    }
    if (self->changes.size == 0) {
        return;
    }
    WALK_EACH (struct bus_link, link, bus_link_next, self->logd->bus) {
        if (is_frontd(link) && !leads_send(link, buf_span(&self->changes))) {
            (void) hash64_put(self->owed, bus_link_id(link), self); /* only the key matters */
        }
    }
    buf_reset(&self->changes);
}

void leads_on_up(struct leads *self, struct bus_link *link)
{
    if (is_frontd(link)) {
        (void) hash64_put(self->owed, bus_link_id(link), self); /* only the key matters */
        leads_send_all(self, link);
    }
}

void leads_on_down(struct leads *self, const struct bus_link *link)
{
    (void) hash64_remove(self->owed, bus_link_id(link)); /* fails if the link is not in the table */
}

void leads_on_credit(struct leads *self, struct bus_link *link)
{
    if (hash64_get(self->owed, bus_link_id(link)) != NULL) {
        leads_send_all(self, link);
    }
}
