/* configs: see the header. Owns the long bindings of the queues that have a replica here. Must
 * never give a replica a part of its bindings: a repair would take that part for all. */
#include "logd/catalog/configs.h"

#include "common/base/line_set.h"
#include "common/wire/bindings.h"
#include "logd/cluster/replicas.h"
#include "logd/stream/body.h"

enum { PAUSE_MS = 1000, BYTES_PER_PAUSE = 32 << 10 };

struct long_bindings {
    uint64_t log_group;
    uint64_t version; /* of the stream */
    struct line_set *lines;
    struct list link; /* in `unwritten` */
};

struct configs {
    struct logd *logd;
    struct hash64 *by_log_group; /* struct long_bindings */
    struct list unwritten;
    struct wheel_timer timer;
};

static struct span current_config(const struct stream *stream)
{
    return buf_span(stream->wanted.size != 0 ? &stream->wanted : &stream->config);
}

/* --- long bindings --- */

static void long_bindings_free(struct long_bindings *self)
{
    if (self != NULL) {
        list_remove(&self->link);
        line_set_destroy(&self->lines);
        mem_free(self);
    }
}

/* Returns the size of the new configuration, or 0 if none is needed. */
static size_t write_bindings(struct stream *stream, struct long_bindings *bindings)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(packed);
    struct entry_config_view config = entry_config_view(current_config(stream));
    bool fits = line_set_size(bindings->lines) <= BINDINGS_REQUEST_MAX;
    struct span lines = fits ? line_set_text(bindings->lines) : span_of("");
    if (!config.has_spec || config.version != bindings->version ||
        stream_has_newer_config(stream, config.encoded) ||
        span_equal(stream_spec_view(config.spec).bindings, lines)) {
        return 0;
    }
    config.spec = bindings_put_spec(&spec, config.spec, lines);
    stream_want_config(stream, entry_config_view_write(&packed, &config));
    return packed.size;
}

/* A configuration may use the reserve of a full disk, which acknowledgements and deletions need. */
static bool may_write(const struct logd *logd)
{
    return !logd->failed && !logd->draining && !journal_is_full(logd->journal) &&
           !replica_set_knows_full_nodes(logd->replicas);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct configs *self = ud;
    size_t written = 0;
    while (may_write(self->logd) && !list_is_empty(&self->unwritten) && written < BYTES_PER_PAUSE) {
        struct long_bindings *bindings = LIST_POP(&self->unwritten, struct long_bindings, link);
        struct stream *stream = streams_find(self->logd, bindings->log_group);
        if (stream != NULL && !stream_is_ending(stream)) {
            written += write_bindings(stream, bindings);
        }
    }
    if (written != 0) {
        streams_propose_configs(self->logd);
    }
    if (written != 0 || !list_is_empty(&self->unwritten)) {
        loop_timer_start(self->logd->loop, timer, PAUSE_MS * (1 + written / BYTES_PER_PAUSE));
    }
}

static void write_later(struct configs *self, struct long_bindings *bindings)
{
    list_push_once(&self->unwritten, &bindings->link);
    loop_timer_ensure(self->logd->loop, &self->timer, PAUSE_MS);
}

void configs_forget(struct configs *self, uint64_t log_group)
{
    long_bindings_free(hash64_remove(self->by_log_group, log_group));
}

void configs_note_stream(struct configs *self, struct span stream, uint32_t node)
{
    struct catalog_stream_view told = catalog_stream_view(stream);
    struct span lines = stream_spec_view(told.spec).bindings;
    configs_forget(self, told.log_group);
    if (lines.size <= BINDINGS_SHORT_MAX || place_of(stream, node) == PLACE_ELSEWHERE) {
        return;
    }
    struct long_bindings *bindings = MEM_NEW(struct long_bindings);
    *bindings = (struct long_bindings){
        .log_group = told.log_group,
        .version = told.version,
        .lines = line_set_new(lines),
    };
    list_init(&bindings->link);
    (void) hash64_put(self->by_log_group, told.log_group, bindings); /* it was just removed */
}

void configs_note_bindings(struct configs *self, struct span bindings)
{
    struct catalog_bindings_view told = catalog_bindings_view(bindings);
    struct long_bindings *known = hash64_get(self->by_log_group, told.log_group);
    if (known == NULL) {
        return;
    }
    struct binding_change_view change = binding_change_view(told.change);
    line_set_change(known->lines, change.removed, change.added);
    write_later(self, known);
}

/* --- whole configurations --- */

static struct span pack(struct buf *out, const struct catalog_stream_view *stream, struct span path)
{
    LOCAL_BUF(room);
    bool fits = stream_spec_view(stream->spec).bindings.size <= BINDINGS_REQUEST_MAX;
    VIEW_WRITE(
        out, entry_config, WITH(stream_id, stream->stream_id), WITH(name, path),
        WITH(version, stream->version),
        WITH(spec, fits ? stream->spec : bindings_put_spec(&room, stream->spec, span_of(""))));
    if (stream->repair.size != 0) {
        VIEW_WRITE(out, entry_config,
                   WITH(sender_id, catalog_repair_view(stream->repair).sender_id),
                   WITH(repairs, catalog_repair_view(stream->repair).count));
    }
    return buf_span(out);
}

void configs_give(struct configs *self, struct stream *stream,
                  const struct catalog_stream_view *told, struct span path)
{
    LOCAL_BUF(room);
    struct span packed = pack(&room, told, path);
    if (stream_has_newer_config(stream, packed)) {
        log_error("the catalogue's configuration of a stream is older than the stream's own",
                  "log_group=%" PRIu64 " version=%" PRIu64 " own_version=%" PRIu64
                  " action=\"ignored: its limits might remove records\" remedy=\"ensure the stream "
                  "with a higher version\"",
                  told->log_group, told->version, stream->version);
        return;
    }
    if (!span_equal(current_config(stream), packed)) {
        stream_want_config(stream, packed);
    }
    struct long_bindings *bindings = hash64_get(self->by_log_group, told->log_group);
    if (bindings != NULL) { /* they may have changed while the replica waited to open */
        write_later(self, bindings);
    }
}

static void on_end(void *ud)
{
    struct configs *self = ud;
    HASH64_EACH (struct long_bindings, bindings, self->by_log_group) {
        long_bindings_free(bindings);
    }
    hash64_destroy(&self->by_log_group);
}

struct configs *configs_new(struct logd *logd)
{
    struct configs *self = OWNER_NEW(logd->owner, struct configs);
    self->logd = logd;
    self->by_log_group = hash64_new();
    list_init(&self->unwritten);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->workers, on_end, self);
    return self;
}
