/* pacer: see the header. Owns the paths and the clients' lines. Must never let a publish overtake
 * one of the same client and stream. So all waiting publishes of a stream are on one path. */
#include "frontd/stream/pacer.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "frontd/stream/allowance.h"

enum {
    PATIENCE_MS = 50,
    PATIENCE_BYTES_PER_MS = 5000, /* a busy machine needs longer for a large batch */
    PATIENCE_MS_MAX = 500,
    USUAL_TIMES = 4,
    USUAL_US_MAX = 500000,
    TURN_BYTES = 128 << 10,
};

enum probe { PROBE_NONE, PROBE_DUE, PROBE_SENT };

struct line { /* the waiting publishes of one client on one path; never empty */
    uint64_t client;
    struct list publishes;
    struct list of_turns;
    uint64_t used_bytes; /* of this turn, and of later ones after a large publish */
};

struct pacer_path {
    struct allowance allowance;
    bool is_local;
    struct hash64 *lines;  /* by client */
    struct list turns;     /* the same lines; it is the first one's turn */
    uint64_t stream_count; /* for which publishes wait in them */
    struct list flight;    /* sent publishes that count, the oldest first */
    uint64_t flight_count;
    uint64_t flight_bytes;
    uint64_t oldest_since_us; /* since when the first of `flight` is the first */
    uint64_t usual_us;        /* of the last answers to publishes that count */
    enum probe probe;
};

struct waiting_stream {
    struct pacer_path *path;
    uint64_t count;
};

struct pacer {
    pacer_send_fn *send;
    struct allowances allowances;
    struct hash64 *paths;
    struct hash64 *streams; /* struct waiting_stream */
    uint64_t waiting_bytes;
};

struct pacer *pacer_new(pacer_send_fn *send)
{
    struct pacer *self = MEM_NEW(struct pacer);
    *self = (struct pacer){.send = send, .paths = hash64_new(), .streams = hash64_new()};
    return self;
}

void pacer_destroy(struct pacer **self)
{
    INVARIANT((*self)->waiting_bytes == 0);
    HASH64_EACH (struct pacer_path, path, (*self)->paths) {
        INVARIANT(path->flight_count == 0);
        hash64_destroy(&path->lines);
        mem_free(path);
    }
    hash64_destroy(&(*self)->paths);
    hash64_destroy(&(*self)->streams);
    MEM_FREE(*self);
}

uint64_t pacer_waiting_bytes(const struct pacer *self)
{
    return self->waiting_bytes;
}

/* --- what is under way --- */

static struct pacer_path *path_of(struct pacer *self, uint64_t key)
{
    struct pacer_path *path = hash64_get(self->paths, key);
    if (path == NULL) {
        path = MEM_NEW(struct pacer_path);
        allowance_init(&path->allowance, &self->allowances);
        path->is_local = key == PACER_LOCAL_PATH;
        path->lines = hash64_new();
        list_init(&path->turns);
        list_init(&path->flight);
        (void) hash64_put(self->paths, key, path); /* the key is new */
    }
    return path;
}

/* The path on which publishes to the stream wait; NULL: none waits. */
static struct pacer_path *path_of_stream(const struct pacer *self, uint64_t stream)
{
    const struct waiting_stream *found = hash64_get(self->streams, stream);
    return found != NULL ? found->path : NULL;
}

/* Has the oldest publish been without an answer for too long? The cause may be in its stream alone,
 * so other streams wait only briefly. A long queue is no stall: sending more would keep it long. */
static bool path_is_stalled(const struct pacer *self, const struct pacer_path *path,
                            uint64_t now_us)
{
    uint64_t due_us = path->oldest_since_us + USUAL_TIMES * path->usual_us;
    uint64_t waited_ms = now_us > due_us ? (now_us - due_us) / 1000 : 0;
    const struct paced *oldest = LIST_ENTRY(path->flight.next, struct paced, link);
    uint64_t own_count = path_of_stream(self, oldest->stream) == path ? 1 : 0;
    return waited_ms >= PATIENCE_MS_MAX ||
           (path->stream_count > own_count &&
            waited_ms >= PATIENCE_MS + oldest->bytes / PATIENCE_BYTES_PER_MS);
}

static bool path_is_open(const struct pacer *self, const struct pacer_path *path, uint64_t now_us)
{
    if (path->flight_count == 0 || path_is_stalled(self, path, now_us)) {
        return true;
    }
    /* Over a network, the last publish need not fit: it may only travel, and then answers show that
     * there is room for more. Within a node, it would just wait in front of others. */
    uint64_t next_bytes = path->is_local ? path->flight_bytes / path->flight_count : 0;
    return path->probe == PROBE_NONE && path->flight_bytes + next_bytes <= path->allowance.bytes;
}

static void flight_add(struct paced *publish, uint64_t now_us)
{
    struct pacer_path *path = publish->path;
    bool is_alone = path->flight_count == 0;
    if (!is_alone && path->probe != PROBE_NONE) { /* it is given up, and not repeated soon */
        allowance_note_probe(&path->allowance, PATIENCE_MS * UINT64_C(1000));
    }
    path->probe = is_alone && path->probe == PROBE_DUE ? PROBE_SENT : PROBE_NONE;
    if (is_alone) {
        path->oldest_since_us = now_us;
    }
    list_push_back(&path->flight, &publish->link);
    path->flight_count++;
    path->flight_bytes += publish->bytes;
    publish->flight_bytes = path->flight_bytes;
    publish->sent_us = now_us;
}

void pacer_end(struct paced *publish, bool is_stored, uint64_t now_us)
{
    struct pacer_path *path = publish->path;
    uint64_t took_us = now_us - publish->sent_us;
    if (path != NULL && is_stored) {
        allowance_note_answer(&path->allowance, publish->bytes, took_us, now_us);
    }
    if (path == NULL || publish->flight_bytes == 0) {
        return;
    }
    if (is_stored) {
        path->usual_us = (3 * path->usual_us + min_u64(took_us, USUAL_US_MAX)) / 4;
    }
    if (is_stored && path->probe == PROBE_SENT) {
        allowance_note_probe(&path->allowance, took_us);
    } else if (is_stored) {
        allowance_adjust(&path->allowance, publish->bytes, publish->flight_bytes, took_us, now_us);
    }
    if (path->probe == PROBE_SENT) {
        path->probe = PROBE_NONE;
    }
    if (path->flight.next == &publish->link) {
        path->oldest_since_us = now_us;
    }
    list_remove(&publish->link);
    path->flight_count--;
    path->flight_bytes -= publish->bytes;
}

void pacer_note_shared(struct pacer *self, uint64_t now_us)
{
    allowances_note_client(&self->allowances, UINT64_MAX, true, now_us);
}

/* --- what waits --- */

static void line_add(struct pacer *self, struct paced *publish)
{
    struct pacer_path *path = publish->path;
    struct line *line = hash64_get(path->lines, publish->client);
    if (line == NULL) {
        line = MEM_NEW(struct line);
        line->client = publish->client;
        list_init(&line->publishes);
        list_push_back(&path->turns, &line->of_turns);
        (void) hash64_put(path->lines, line->client, line); /* the key is new */
    }
    struct waiting_stream *stream = hash64_get(self->streams, publish->stream);
    if (stream == NULL) {
        stream = MEM_NEW(struct waiting_stream);
        stream->path = path;
        path->stream_count++;
        (void) hash64_put(self->streams, publish->stream, stream); /* the key is new */
    }
    INVARIANT(stream->path == path);
    stream->count++;
    self->waiting_bytes += publish->memory_bytes;
    list_push_back(&line->publishes, &publish->link);
}

/* Frees the line with its last publish. */
static void line_send_first(struct pacer *self, struct line *line, uint64_t now_us)
{
    struct paced *publish = LIST_POP(&line->publishes, struct paced, link);
    INVARIANT(publish != NULL);
    struct waiting_stream *stream = hash64_get(self->streams, publish->stream);
    if (--stream->count == 0) {
        publish->path->stream_count--;
        mem_free(hash64_remove(self->streams, publish->stream));
    }
    self->waiting_bytes -= publish->memory_bytes;
    line->used_bytes += publish->bytes;
    if (list_is_empty(&line->publishes)) {
        list_remove(&line->of_turns);
        mem_free(hash64_remove(publish->path->lines, line->client));
    }
    flight_add(publish, now_us);
    self->send(publish);
}

static void path_send_next(struct pacer *self, struct pacer_path *path, uint64_t now_us)
{
    struct line *line = LIST_ENTRY(path->turns.next, struct line, of_turns);
    while (line->used_bytes >= TURN_BYTES) {
        line->used_bytes -= TURN_BYTES;
        list_move_back(&path->turns, &line->of_turns);
        line = LIST_ENTRY(path->turns.next, struct line, of_turns);
    }
    line_send_first(self, line, now_us);
}

bool pacer_add(struct pacer *self, struct paced *publish, uint64_t path_key, uint64_t now_us,
               uint64_t wall_us)
{
    struct pacer_path *path = path_key != PACER_NO_PATH ? path_of(self, path_key) : NULL;
    struct pacer_path *former = path_of_stream(self, publish->stream);
    while (former != NULL && former != path) {
        path_send_next(self, former, now_us);
        former = path_of_stream(self, publish->stream);
    }
    publish->path = path;
    publish->sent_us = now_us;
    publish->flight_bytes = 0;
    if (path == NULL) {
        return true;
    }
    allowances_note_client(&self->allowances, publish->client, publish->is_light, now_us);
    if (publish->is_light && hash64_get(path->lines, publish->client) == NULL) {
        return true;
    }
    if (allowance_wants_probe(&path->allowance, wall_us) && path->probe == PROBE_NONE) {
        path->probe = PROBE_DUE;
    }
    if (list_is_empty(&path->turns) && path_is_open(self, path, now_us)) {
        flight_add(publish, now_us);
        return true;
    }
    line_add(self, publish);
    return false;
}

void pacer_run(struct pacer *self, uint64_t now_us)
{
    HASH64_EACH (struct pacer_path, path, self->paths) {
        while (!list_is_empty(&path->turns) && path_is_open(self, path, now_us)) {
            path_send_next(self, path, now_us);
        }
    }
}

static void path_flush(struct pacer *self, const struct pacer_path *path, uint64_t client,
                       uint64_t now_us)
{
    for (struct line *line; path != NULL && (line = hash64_get(path->lines, client)) != NULL;) {
        line_send_first(self, line, now_us);
    }
}

void pacer_flush(struct pacer *self, uint64_t client, uint64_t stream, uint64_t now_us)
{
    if (stream != 0) {
        path_flush(self, path_of_stream(self, stream), client, now_us);
    } else if (self->waiting_bytes != 0) {
        HASH64_EACH (struct pacer_path, path, self->paths) {
            path_flush(self, path, client, now_us);
        }
    }
}
