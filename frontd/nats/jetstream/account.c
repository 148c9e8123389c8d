/* account: what a namespace uses and may use. It counts only the streams that the client sees.
 *
 * Some clients ask whenever they connect, and the sizes come from a question to logd about each
 * stream. So this file keeps the last count of a namespace with many streams for a second. Must
 * never hide a client's own changes, nor show it what was counted with other rights. */
#include "frontd/nats/jetstream/private.h"

#include "common/access/users.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/gateways/jet_version.h"

#include "frontd/catalog/sorted.h"
#include "frontd/rgp/list_usage.h"
#include "frontd/session/auth.h"

enum { FEW_STREAMS = 256, KEEP_MS = 1000, SLOTS = 16 };

struct jet_usage {
    uint64_t revision; /* of the catalogue that gave all numbers but `used` */
    struct jet_space { /* of all replicas */
        uint64_t used;
        uint64_t reserved;
    } memory, file;
    uint64_t streams;
    uint64_t consumers;
};

struct count {
    uint64_t viewer;         /* see viewer_of */
    uint64_t asked_ms;       /* when logd was asked for the sizes */
    uint64_t streams_serial; /* of the catalogue at that time */
    uint64_t corrected_ms;   /* when one of the sizes was last replaced; 0: never */
    struct jet_usage usage;
    struct buf sizes; /* uint64_t: what each stream adds to `used`, in the order of the names */
};

struct jet_accounts {
    uint64_t seed;
    struct count slots[SLOTS]; /* by viewer */
};

static void count_release(void *state)
{
    struct count *self = state;
    buf_release(&self->sizes);
}

static const struct jet_job job = {sizeof(struct count), count_release};

struct jet_accounts *jet_accounts_new(struct owner *owner)
{
    struct jet_accounts *self = OWNER_NEW(owner, struct jet_accounts);
    self->seed = entropy_u64();
    for (size_t i = 0; i < SLOTS; i++) {
        owner_buf(owner, &self->slots[i].sizes);
    }
    return self;
}

/* Returns a hash that two clients share only if they see the same streams. */
static uint64_t viewer_of(const struct jet *jet)
{
    const struct identity *who = &jet->session->who;
    uint64_t hash = hash_bytes(jet->session->namespace_, jet->shared->accounts->seed);
    if (who->rules == NULL) {
        return hash;
    }
    bool has_own_rules = who->narrowing != NULL || who->user == NULL;
    const uint64_t parts[] = {catalog_users_serial(jet->frontd->catalog), who->verbs,
                              has_own_rules ? jet->id : 0};
    return hash_bytes(span_or_empty(who->user), hash_bytes(span_make(parts, sizeof(parts)), hash));
}

static struct count *slot_of(const struct jet *jet, uint64_t viewer)
{
    return &jet->shared->accounts->slots[viewer % SLOTS];
}

bool jet_stream_is_shown(const struct jet *jet, const struct catalog_stream *stream)
{
    return !stream->is_mirror && !stream->is_timers && auth_sees(jet->session, stream->name) &&
           !jet_dead_is_hidden(jet, stream);
}

static struct jet_space *space_of(struct jet_usage *self, const struct catalog_stream *stream)
{
    return stream->claims_memory ? &self->memory : &self->file;
}

/* Set all that the catalogue knows. */
static void streams_count(const struct jet *jet, struct jet_usage *self)
{
    struct catalog *catalog = jet->frontd->catalog;
    struct catalog_places places = catalog_places(catalog, jet->session->namespace_, span_of(""));
    self->revision = catalog_revision(catalog);
    self->memory.reserved = self->file.reserved = self->streams = self->consumers = 0;
    for (size_t at = places.first; at < places.end; at++) {
        const struct catalog_stream *stream = catalog_stream_at(catalog, at);
        if (jet_stream_is_shown(jet, stream)) {
            space_of(self, stream)->reserved +=
                stream->max_bytes * list_usage_replicas(jet->frontd, stream);
            self->streams++;
            self->consumers += stream->group_count;
        }
    }
}

static int64_t limit_of(uint64_t quota)
{
    return quota != 0 && quota <= INT64_MAX ? (int64_t) quota : -1;
}

static void account_answer(struct jet_call *call, const struct jet_usage *usage)
{
    static const Railgun__Quota unlimited;
    const struct jet *jet = call->jet;
    struct jet_api_counts api = jetstream_api_counts(jet->shared, jet->session->namespace_);
    const Railgun__Quota *quota =
        users_quota(catalog_users(jet->frontd->catalog), jet->session->namespace_);
    quota = quota != NULL ? quota : &unlimited;
    LOCAL_JSON(out);
    json_put_number(&out, "memory", usage->memory.used);
    json_put_number(&out, "storage", usage->file.used);
    json_put_number(&out, "reserved_memory", usage->memory.reserved);
    json_put_number(&out, "reserved_storage", usage->file.reserved);
    json_put_number(&out, "streams", usage->streams);
    json_put_number(&out, "consumers", usage->consumers);
    jet_domain_put(&out, jet->frontd);
    JSON_OBJECT (&out, "api") {
        json_put_number(&out, "level", JET_API_LEVEL);
        json_put_number(&out, "total", api.total);
        json_put_number(&out, "errors", api.errors);
    }
    JSON_OBJECT (&out, "limits") {
        json_put_signed(&out, "max_memory", -1);
        json_put_signed(&out, "max_storage", limit_of(quota->bytes));
        json_put_signed(&out, "max_streams", limit_of(quota->streams));
        json_put_signed(&out, "max_consumers", limit_of(quota->groups));
        json_put_signed(&out, "max_ack_pending", -1);
        json_put_signed(&out, "memory_max_stream_bytes", -1);
        json_put_signed(&out, "storage_max_stream_bytes", -1);
        json_put_flag(&out, "max_bytes_required", false);
    }
    jet_answer(call, &out);
}

/* --- counting all streams --- */

static jet_done_fn listed;

static void list_after(struct jet_call *call, struct span name)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_STREAM), .after = name, .counts = true,
               .sums = true);
    jet_ask_own(call, BODY(LIST), buf_span(&body), listed);
}

static void count_begin(struct jet_call *call)
{
    struct count *self = jet_state(call, &job);
    const struct frontd *frontd = call->jet->frontd;
    *self = (struct count){.viewer = viewer_of(call->jet),
                           .asked_ms = loop_now_ms(frontd->loop),
                           .streams_serial = catalog_streams_serial(frontd->catalog)};
    list_after(call, (struct span){0});
}

/* Has the count seen the streams that the client sees now? */
static bool count_fits(const struct count *self, const struct jet *jet)
{
    return self->viewer == viewer_of(jet) &&
           self->streams_serial == catalog_streams_serial(jet->frontd->catalog);
}

static void listed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct count *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct list_ok_view page = list_ok_view(answer->body);
    struct span file = {0};
    struct span memory = {0};
    (void) view_next_bytes(&page.items, &file); /* a page always has both */
    (void) view_next_bytes(&page.items, &memory);
    self->usage.file.used += list_item_view(file).bytes;
    self->usage.memory.used += list_item_view(memory).bytes;
    for (struct span item; view_next_bytes(&page.items, &item);) {
        struct pb_field bytes = {0};
        (void) pb_next(&item, &bytes); /* its only field; a view would cost much more */
        buf_append(&self->sizes, span_make(&bytes.value, sizeof(bytes.value)));
    }
    if (page.more) {
        list_after(call, list_item_view(file).name);
        return;
    }
    streams_count(call->jet, &self->usage);
    account_answer(call, &self->usage);
    struct count *slot = slot_of(call->jet, self->viewer);
    if (self->usage.streams > FEW_STREAMS && count_fits(self, call->jet) &&
        self->asked_ms >= slot->asked_ms && self->asked_ms >= slot->corrected_ms) {
        buf_release(&slot->sizes);
        *slot = *self;
        self->sizes = (struct buf){0};
    }
}

/* --- answering with the kept count --- */

struct correction {
    uint64_t writes_serial; /* when the stream was described */
};

static const struct jet_job correction_job = {sizeof(struct correction), NULL};

/* Returns the kept count, if it is recent and lacks at most the client's last publish; or NULL. */
static struct count *count_find(const struct jet *jet)
{
    struct count *self = slot_of(jet, viewer_of(jet));
    if (!count_fits(self, jet) || self->asked_ms + KEEP_MS <= loop_now_ms(jet->frontd->loop) ||
        self->asked_ms <= jet->writes.others_ms) {
        return NULL;
    }
    if (self->usage.revision != catalog_revision(jet->frontd->catalog)) {
        streams_count(jet, &self->usage);
    }
    return self;
}

/* Replace the size of one stream in a count that fits. */
static void count_correct(struct count *self, const struct frontd *frontd,
                          const struct catalog_stream *stream, uint64_t bytes)
{
    size_t first = catalog_places(frontd->catalog, stream->namespace_, span_of("")).first;
    size_t next = catalog_places(frontd->catalog, stream->namespace_, stream->name).first;
    uint64_t *sizes = (uint64_t *) (void *) self->sizes.data;
    size_t place = next - 1 - first;
    INVARIANT(place < self->sizes.size / sizeof(*sizes));
    uint64_t size = bytes * list_usage_replicas(frontd, stream);
    space_of(&self->usage, stream)->used += size - sizes[place];
    sizes[place] = size;
    self->corrected_ms = loop_now_ms(frontd->loop);
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct correction *self = jet_state(call, &correction_job);
    struct jet *jet = call->jet;
    const struct catalog_stream *stream = jet_find_stream(jet, buf_span(&call->stream));
    struct count *kept = count_find(jet);
    buf_reset(&call->stream);
    if (answer->error != 0 || kept == NULL || stream == NULL ||
        !list_usage_counts(jet->session, stream)) {
        count_begin(call);
        return;
    }
    count_correct(kept, jet->frontd, stream,
                  stream_info_view(describe_ok_view(answer->body).stream).bytes);
    if (jet->writes.serial == self->writes_serial) {
        jet->writes.stream_ms = 0;
    }
    account_answer(call, &kept->usage);
}

void jet_account_info(struct jet_call *call, struct span json)
{
    (void) json;
    const struct jet *jet = call->jet;
    const struct count *kept = count_find(jet);
    if (kept == NULL) {
        count_begin(call);
        return;
    }
    const struct catalog_stream *written = kept->asked_ms <= jet->writes.stream_ms
                                               ? jet_find_stream(jet, buf_span(&jet->writes.stream))
                                               : NULL;
    if (written == NULL || !list_usage_counts(jet->session, written)) {
        account_answer(call, &kept->usage);
        return;
    }
    struct correction *self = jet_state(call, &correction_job);
    self->writes_serial = jet->writes.serial;
    buf_set(&call->stream, written->name);
    jet_stream_describe(call, described);
}
