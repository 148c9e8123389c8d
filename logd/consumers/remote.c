/* remote: see the header. Owns the table and the requests under way. Must never repeat a
 * request whose outcome is unknown: that is up to its first sender. */
#include "logd/consumers/remote.h"

#include "common/base/rand.h"
#include "common/base/search.h"
#include "common/bus/nodes.h"
#include "common/chunk/relatives.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"
#include "common/wire/log.view.h"
#include "logd/base/core.h"

enum {
    TIMEOUT_MS = 10000,
    HOPS_MAX = 2, /* nodes that pass a request on, one after the other */
};

static const char PEER[] = "logd-0";

struct remote_streams {
    struct logd *logd;
    struct hash64 *streams; /* struct remote_stream by log group */
};

static void remote_streams_on_end(void *ud)
{
    struct remote_streams *self = ud;
    HASH64_EACH (const struct remote_stream, stream, self->streams) {
        remote_remove(self, stream->log_group);
    }
}

struct remote_streams *remote_streams_new(struct logd *logd)
{
    struct remote_streams *self = OWNER_NEW(logd->owner, struct remote_streams);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, NULL);
    owner_on_end(logd->owner, remote_streams_on_end, self);
    return self;
}

/* --- the table --- */

static void add_node(struct remote_stream *self, uint32_t node, uint32_t own)
{
    if (node != 0 && node != own && self->node_count < REMOTE_NODES_MAX &&
        !search_u32(self->nodes, self->node_count, node)) {
        self->nodes[self->node_count++] = node;
    }
}

void remote_put(struct remote_streams *table, uint64_t log_group, struct span path,
                struct span told, uint32_t own)
{
    struct catalog_stream_view stream = catalog_stream_view(told);
    struct view_list lists[] = {stream.founders, stream.placement, stream.members};
    bool is_placed = false;
    struct remote_stream *self = hash64_get(table->streams, log_group);
    if (self == NULL) {
        self = MEM_NEW(struct remote_stream);
        self->log_group = log_group;
        (void) hash64_put(table->streams, log_group, self); /* it was not in the table */
    }
    buf_set(&self->path, path);
    (void) uuid_from_bytes(stream.stream_id, &self->id); /* checked */
    self->is_deleted = stream.deleted_us != 0;
    self->deleted_us = stream.deleted_us;
    self->node_count = 0;
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        VIEW_EACH (catalog_replica, replica, lists[i]) {
            add_node(self, replica.node, own);
            is_placed = true;
        }
    }
    if (!is_placed) {
        add_node(self, CLUSTER_FOUNDER, own); /* its only replica is from before the cluster */
    }
}

void remote_remove(struct remote_streams *self, uint64_t log_group)
{
    struct remote_stream *stream = hash64_remove(self->streams, log_group);
    if (stream != NULL) {
        buf_release(&stream->path);
        mem_free(stream);
    }
}

void remote_keep(struct remote_streams *self, const struct hash64 *log_groups)
{
    HASH64_EACH (const struct remote_stream, stream, self->streams) {
        if (hash64_get(log_groups, stream->log_group) == NULL) {
            remote_remove(self, stream->log_group);
        }
    }
}

struct remote_stream *remote_find(const struct remote_streams *self, uint64_t log_group)
{
    struct remote_stream *stream = hash64_get(self->streams, log_group);
    return stream != NULL && !stream->is_deleted ? stream : NULL;
}

const struct remote_stream *remote_find_any(const struct remote_streams *self, uint64_t log_group)
{
    return hash64_get(self->streams, log_group);
}

struct remote_stream *remote_find_path(const struct remote_streams *self, struct span path)
{
    HASH64_EACH (struct remote_stream, stream, self->streams) {
        if (!stream->is_deleted && span_equal(buf_span(&stream->path), path)) {
            return stream;
        }
    }
    return NULL;
}

const struct remote_stream *remote_next(const struct remote_streams *self, struct span path,
                                        const struct uuid *id, uint64_t log_group)
{
    const struct remote_stream *found = NULL;
    HASH64_EACH (const struct remote_stream, stream, self->streams) {
        if (stream->log_group > log_group &&
            (span_equal(buf_span(&stream->path), path) || relatives_are(&stream->id, id)) &&
            (found == NULL || stream->log_group < found->log_group)) {
            found = stream;
        }
    }
    return found;
}

const struct remote_stream *remote_walk(const struct remote_streams *self, size_t *cursor)
{
    return hash64_next(self->streams, cursor);
}

bool remote_has_id(const struct remote_streams *self, const struct uuid *id)
{
    HASH64_EACH (const struct remote_stream, stream, self->streams) {
        if (uuid_equal(&stream->id, id)) {
            return true;
        }
    }
    return false;
}

/* --- requests --- */

struct question {
    struct remote_streams *table;
    uint64_t log_group;
    uint16_t type;
    struct buf meta;
    struct slice body;
    unsigned tries; /* how many replicas were asked */
    unsigned hops;  /* how many nodes may still pass it on */
    uint32_t via;   /* the node that was asked to do so; 0: none */
    uint32_t from;  /* the node that waits for the answer to `ticket`; 0: call `done` */
    uint64_t ticket;
    bus_done_fn *done;
    void *ud;
};

static void end(struct question *question, enum bus_outcome outcome,
                const struct bus_message *reply)
{
    struct bus *bus = question->table->logd->bus;
    if (question->from == 0) {
        question->done(question->ud, outcome, reply);
    } else if (bus != NULL && outcome == BUS_OK) {
        struct bus_outgoing out = {
            .type = reply->type, .status = reply->status, .meta = reply->meta, .body = reply->body};
        (void) bus_reply(bus, question->ticket, &out); /* the sender may be gone */
    } else if (bus != NULL) {
        int error = outcome == BUS_FAILED ? ERR_NOT_LEADER : ERR_TIMEOUT;
        (void) bus_reply_error(bus, question->ticket, error, NULL); /* the same */
    }
    buf_release(&question->meta);
    slice_release(&question->body);
    mem_free(question);
}

static void ask_next(struct question *question);

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct question *question = ud;
    struct remote_stream *stream = remote_find(question->table, question->log_group);
    if (stream != NULL && question->via != 0) {
        stream->via = outcome == BUS_OK && reply->status == 0 ? question->via : 0;
    }
    if (outcome == BUS_OK && (reply->status == ERR_NOT_LEADER || reply->status == ERR_NOT_FOUND)) {
        ask_next(question);
    } else {
        end(question, outcome, reply);
    }
}

/* The session with the node that was of use last time, or else with a random one. Nobody knows
 * which links between logds work, so each failure leads to another try. NULL: there is none. */
static struct bus_link *choose_via(const struct question *question,
                                   const struct remote_stream *stream)
{
    struct bus_link *chosen = NULL;
    uint64_t count = 0;
    WALK_EACH (struct bus_link, link, bus_link_next, question->table->logd->bus) {
        uint32_t node = bus_link_node(link);
        if (node == 0 || node == question->from || strcmp(bus_link_name(link), PEER) != 0) {
            continue;
        }
        if (node == stream->via) {
            return link;
        }
        chosen = entropy_u64() % ++count == 0 ? link : chosen;
    }
    return chosen;
}

/* No replica that this node reaches leads. If it does not reach all of them, let another node try,
 * once. Returns false if nothing was sent. */
static bool ask_around(struct question *question, const struct remote_stream *stream,
                       struct bus_outgoing out)
{
    struct bus *bus = question->table->logd->bus;
    LOCAL_BUF(meta);
    bool is_cut = false;
    for (unsigned i = 0; i < stream->node_count; i++) {
        is_cut = is_cut || bus_peer_link(bus_connect_node(bus, stream->nodes[i], PEER)) == NULL;
    }
    struct bus_link *link =
        is_cut && question->hops != 0 && question->via == 0 ? choose_via(question, stream) : NULL;
    if (link == NULL) {
        return false;
    }
    question->via = bus_link_node(link);
    VIEW_WRITE(&meta, log_pass, WITH(type, out.type), WITH(meta, out.meta),
               WITH(hops, question->hops - 1));
    out.type = RAILGUN__BUS_TYPE__BUS_LOG_PASS;
    out.meta = buf_span(&meta);
    return bus_request(link, &out, TIMEOUT_MS, on_answer, question, NULL) == 0;
}

/* Ask the first node of the list. Nodes that cannot answer go to its end. */
static void ask_next(struct question *question)
{
    struct bus *bus = question->table->logd->bus;
    struct remote_stream *stream = remote_find(question->table, question->log_group);
    struct bus_outgoing out = {.type = question->type,
                               .subject = question->log_group,
                               .meta = buf_span(&question->meta),
                               .body = question->body};
    while (bus != NULL && stream != NULL && question->tries < stream->node_count) {
        uint32_t first = stream->nodes[0];
        if (question->tries++ != 0) {
            for (unsigned i = 1; i < stream->node_count; i++) {
                stream->nodes[i - 1] = stream->nodes[i];
            }
            stream->nodes[stream->node_count - 1] = first;
        }
        struct bus_link *link = bus_peer_link(bus_connect_node(bus, stream->nodes[0], PEER));
        if (bus_request(link, &out, TIMEOUT_MS, on_answer, question, NULL) == 0) {
            return;
        }
    }
    if (bus == NULL || stream == NULL || !ask_around(question, stream, out)) {
        end(question, BUS_FAILED, NULL);
    }
}

void remote_ask(struct remote_streams *self, const struct remote_stream *stream,
                const struct bus_outgoing *request, bus_done_fn *done, void *ud)
{
    struct question *question = MEM_NEW(struct question);
    *question = (struct question){.table = self,
                                  .log_group = stream->log_group,
                                  .type = request->type,
                                  .body = slice_ref(&request->body),
                                  .hops = HOPS_MAX,
                                  .done = done,
                                  .ud = ud};
    buf_append(&question->meta, request->meta);
    ask_next(question);
}

void remote_pass(const struct request *request)
{
    const struct log_pass_view *pass = request->fields;
    struct question *question = MEM_NEW(struct question);
    *question = (struct question){.table = request->logd->remote_streams,
                                  .log_group = request->message->subject,
                                  .type = (uint16_t) pass->type,
                                  .body = slice_ref(&request->message->body),
                                  .hops = (unsigned) min_u64(pass->hops, HOPS_MAX),
                                  .from = bus_link_node(request->link),
                                  .ticket = request->message->ticket};
    buf_append(&question->meta, pass->meta);
    ask_next(question);
}
