/* railgun-copier: the source for another Railgun cluster. An answer to a Read is small, and the
 * other site may be far away. So a reader asks for many ranges of offsets at once. */
#include "client/base/url.h"
#include "client/conn/call.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_vhost.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/mirror.h"
#include "copier/railgun/listing.h"

enum {
    FETCH_BYTES = 96 << 10,      /* what a range should have */
    FETCH_BYTES_MAX = 256 << 10, /* it ends early with so much */
    FETCH_OFFSETS_FIRST = 1024,
    FETCHES_FEW = 4,
    FETCHES_MAX = 192,         /* of a link, besides one for each reader */
    HELD_BYTES_MAX = 64 << 20, /* the same for their answers */
    FETCH_SLOW_US = 1000000,   /* a longer wait shows that the link is full */
    FILL_US = 200000,
    SLOW_LINK_MS = 180000, /* the server and the heartbeats end a request that hangs */
    HEARTBEAT_MS = 2000,
    RECONNECT_MS = 500,
};

/* A connection. The lock of `client` guards the numbers, and its fetches. */
struct link {
    struct rg_client *client;
    unsigned fetches;
    size_t held_bytes;
};

/* Many reads that are slow or hang delay all others on their connection. */
struct source {
    struct rg_client *lister;
    struct listing listing;
    struct link usual;
    struct link bulk; /* for the fetches of readers that are far behind */
};

/* A range of offsets that is being read. */
struct fetch {
    struct list node;
    struct reader *reader;
    struct call call;
    uint64_t next;
    uint64_t end;
    uint64_t asked_us;
    bool is_slow;
    struct buf answers; /* each ReadOk as a field */
};

struct reader {
    struct source *source;
    struct link *link; /* of its fetches */
    struct buf name;
    struct buf head;         /* of the last state */
    struct read_ok_view top; /* the highest first offset, end and version in the answers */
    struct list fetches;     /* they cover the offsets from `next` to before `ahead` */
    uint64_t next;
    uint64_t ahead;
    uint64_t offsets; /* of a new fetch */
    unsigned count;
    unsigned window; /* the limit for `count` */
    pthread_cond_t answered;
};

static int explain(int result, struct buf *why)
{
    return site_explain(result, "at the source", why);
}

static void url_append(struct buf *out, const char *before, struct span part, struct span fallback,
                       const char *after)
{
    part = part.size != 0 ? part : fallback;
    if (part.size != 0) {
        buf_printf(out, "%s%.*s%s", before, (int) part.size, (const char *) part.data, after);
    }
}

static bool has_host(struct span hosts, struct span host)
{
    while (hosts.size != 0) {
        if (span_equal(str_take(&hosts, ','), host)) {
            return true;
        }
    }
    return false;
}

/* The hosts of --from come first. If the secret has only one, --from is the way to that node. */
static void hosts_append(struct buf *out, struct span named, struct span of_secret)
{
    bool is_cluster = of_secret.size != 0 && memchr(of_secret.data, ',', of_secret.size) != NULL;
    size_t count = 0;
    for (struct span rest = named; rest.size != 0; count++) {
        (void) str_take(&rest, ',');
    }
    url_append(out, "", named, of_secret, "");
    while (is_cluster && named.size != 0 && of_secret.size != 0) {
        struct span host = str_take(&of_secret, ',');
        if (!has_host(named, host) && count++ < ADDRESSES_MAX) {
            url_append(out, ",", host, host, "");
        }
    }
    buf_append_text(out, "/?");
}

/* The secret is a token, or a connection string that has what `from` leaves out. */
static int railgun_connect(const char *from, const char *secret, struct source **ret_source,
                           struct buf *why)
{
    struct url url;
    struct url login = {.token = text_trim(span_of(secret))};
    const char *problem = NULL;
    if (url_parse(span_of(from), &url, &problem) != 0 ||
        (url_is(login.token) && url_parse(login.token, &login, &problem) != 0)) {
        buf_printf(why, "the connection string is not valid: %s", problem);
        return ERR_USAGE;
    }
    LOCAL_BUF(server);
    buf_append_text(&server, "railgun://");
    url_append(&server, "", login.token, url.token, "@");
    hosts_append(&server, url.hosts, login.hosts);
    url_append(&server, "ca=", url.ca, login.ca, "&");
    url_append(&server, "namespace=", url.namespace_, login.namespace_, "");
    struct source self = {0};
    struct rg_options options = {.name = "railgun-copier",
                                 .request_timeout_ms = SOURCE_TIMEOUT_MS,
                                 .reconnect_max_ms = RECONNECT_MS,
                                 .heartbeat_ms = HEARTBEAT_MS};
    int result = rg_connect(buf_text(&server), &options, &self.lister);
    options.request_timeout_ms = SLOW_LINK_MS;
    result = result == 0 ? rg_connect(buf_text(&server), &options, &self.usual.client) : result;
    result = result == 0 ? rg_connect(buf_text(&server), &options, &self.bulk.client) : result;
    if (explain(result, why) != 0) {
        rg_close(&self.lister);
        rg_close(&self.usual.client);
        return result;
    }
    *ret_source = mem_copy(&self, sizeof(self));
    return 0;
}

static int railgun_list(struct source *self, struct source_list *list, struct buf *why)
{
    LOCAL_BUF(counted);
    VIEW_WRITE(&counted, mirror_spec, .streams = span_of(source_list_matchers(list)),
               .exclude = span_of(source_list_excluded(list)));
    LOCAL_BUF(timers);
    source_list_put_timers(list, &timers);
    int result =
        listing_update(&self->listing, self->lister, buf_span(&counted), buf_span(&timers));
    if (result == 0) {
        source_list_preview(list, buf_span(&self->listing.items));
    }
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->listing.items)).items) {
        char *name = mem_text(item.name.data, item.name.size);
        if (item.copy_of.size != 0) {
            source_list_skip(list, name, "it is a copy itself");
        } else if (mirror_name(item.name).size == 0 && strcmp(name, KAFKA_TXN_TABLE) != 0 &&
                   strcmp(name, KAFKA_BROKER_STREAM) != 0) {
            uint64_t change = hash_bytes(item.stream_id, item.version) +
                              (item.waits_for.size == 0 ? item.frozen : 0);
            struct uuid id = {{0}};
            (void) uuid_from_bytes(item.stream_id, &id); /* or it stays nil */
            source_list_add(list,
                            &(struct source_item){.name = name,
                                                  .id = id,
                                                  .end = item.next_offset,
                                                  .change = change,
                                                  .activity = item.activity,
                                                  .timers_of = item.timers_of,
                                                  .bindings = stream_spec_view(item.spec).bindings,
                                                  .is_frozen = item.frozen != 0,
                                                  .is_routed = amqp_vhost_has(&item)});
        }
        mem_free(name);
    }
    return explain(result, why);
}

static struct rg_client *railgun_listed(struct source *self, struct span *ret_list)
{
    *ret_list = buf_span(&self->listing.items);
    return self->lister;
}

static int railgun_find_deleted(struct source *self, const char *name, struct span id,
                                bool *ret_is_found, struct buf *why)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, list, .kind = RAILGUN__KIND__KIND_STREAM, .prefix = span_of(name),
               .deleted = true, .limit = UINT32_MAX);
    int result = explain(SITE_ASK(self->usual.client, LIST, &body), why);
    VIEW_EACH (list_item, item, list_ok_view(result == 0 ? buf_span(&body) : span_of("")).items) {
        *ret_is_found |= span_equal(item.stream_id, id);
    }
    return result;
}

/* --- fetches; the lock is held --- */

/* A Read of the stream whose state the reader has seen. */
static struct read_view read_of(const struct reader *self, uint64_t records_max)
{
    return (struct read_view){.stream = buf_span(&self->name),
                              .stream_id = read_state_ok_view(buf_span(&self->head)).stream_id,
                              .max_records = (uint32_t) min_u64(records_max, UINT16_MAX),
                              .max_bytes = FETCH_BYTES_MAX,
                              .takes_skips = true};
}

static void fetch_ask(struct fetch *self, Railgun__Start__At at)
{
    struct rg_client *client = self->reader->link->client;
    struct read_view read = read_of(self->reader, self->end - self->next);
    read.start_view = &(struct start_view){.at = at, .offset = self->next};
    read.for_copy = true;
    buf_reset(&self->call.body);
    read_view_write(&self->call.body, &read);
    self->asked_us = client_now_us();
    call_start(client, &self->call, client_request_deadline(client, self->asked_us));
}

static void fetch_on_answer(struct call *call)
{
    struct fetch *self = call->ud;
    struct link *link = self->reader->link;
    bool has_room = link->held_bytes < HELD_BYTES_MAX || self->reader->fetches.next == &self->node;
    self->is_slow |= client_now_us() - self->asked_us > FETCH_SLOW_US;
    site_leave_outdated(link->client, call);
    if (call->result == ERR_OUT_OF_RANGE &&
        error_view(call->ret_body.bytes).first_offset > self->next) {
        fetch_ask(self, RAILGUN__START__AT__AT_FIRST);
    } else if (call->result == 0 && has_room) {
        struct read_ok_view page = read_ok_view(call->ret_body.bytes);
        link->held_bytes -= self->answers.size;
        pb_append_bytes(&self->answers, 1, page.encoded);
        link->held_bytes += self->answers.size;
        self->next = max_u64(self->next, page.next_offset);
        if (self->next < min_u64(self->end, page.end_offset) &&
            self->answers.size < FETCH_BYTES_MAX) {
            fetch_ask(self, RAILGUN__START__AT__AT_OFFSET);
        }
    }
    if (call->result == 0) {
        slice_release(&call->ret_body);
    }
    if (!call->is_open) {
        (void) pthread_cond_signal(&self->reader->answered);
    }
}

static void fetch_free(struct fetch *self)
{
    struct link *link = self->reader->link;
    self->reader->count--;
    link->fetches--;
    link->held_bytes -= self->answers.size;
    call_cancel(link->client, &self->call);
    call_release(&self->call);
    list_remove(&self->node);
    buf_release(&self->answers);
    mem_free(self);
}

static void fetches_drop(struct reader *self)
{
    LIST_FOREACH (&self->fetches, node) {
        fetch_free(LIST_ENTRY(node, struct fetch, node));
    }
}

/* Ask for as much as is allowed. Returns the fetch at `from`, when it has ended. Takes the lock. */
static struct fetch *fetches_await(struct reader *self, uint64_t from)
{
    bool is_far = self->top.end_offset > from + FETCHES_FEW * self->offsets;
    client_lock(self->link->client);
    if (from != self->next || (is_far && self->link == &self->source->usual)) {
        fetches_drop(self);
    }
    client_unlock(self->link->client);
    if (self->count == 0) {
        self->link = is_far ? &self->source->bulk : &self->source->usual;
    }
    client_lock(self->link->client);
    self->ahead = self->count != 0 ? max_u64(self->ahead, from) : from;
    while (self->count == 0 || (self->count < self->window && self->ahead < self->top.end_offset &&
                                self->link->fetches < FETCHES_MAX)) {
        struct fetch *fetch = MEM_NEW(struct fetch);
        *fetch = (struct fetch){
            .reader = self,
            .call = {.field = RAILGUN__FRAME__BODY_READ, .on_done = fetch_on_answer, .ud = fetch},
            .next = self->ahead,
            .end = self->ahead + self->offsets};
        list_push_back(&self->fetches, &fetch->node);
        self->ahead = fetch->end;
        self->count++;
        self->link->fetches++;
        fetch_ask(fetch, RAILGUN__START__AT__AT_OFFSET);
    }
    struct fetch *first = LIST_ENTRY(self->fetches.next, struct fetch, node);
    while (first->call.is_open) {
        (void) pthread_cond_wait(&self->answered, &self->link->client->lock);
    }
    client_unlock(self->link->client);
    return first;
}

/* --- readers --- */

static int railgun_open(struct source *source, const char *name, struct reader **ret_reader,
                        struct buf *why)
{
    (void) why;
    struct reader *self = MEM_NEW(struct reader);
    *self =
        (struct reader){.source = source, .link = &source->usual, .offsets = FETCH_OFFSETS_FIRST};
    buf_append_text(&self->name, name);
    list_init(&self->fetches);
    cond_init(&self->answered);
    *ret_reader = self;
    return 0;
}

static void railgun_close(struct reader *self)
{
    client_lock(self->link->client);
    fetches_drop(self);
    client_unlock(self->link->client);
    (void) pthread_cond_destroy(&self->answered);
    buf_release(&self->name);
    buf_release(&self->head);
    mem_free(self);
}

static uint64_t up_since_us(struct rg_client *client)
{
    client_lock(client);
    uint64_t since_us = client->up_since_us;
    client_unlock(client);
    return since_us;
}

static uint64_t railgun_connection(struct reader *self)
{
    return up_since_us(self->source->usual.client) + up_since_us(self->source->bulk.client);
}

static void note_top(struct reader *self, uint64_t first, uint64_t end, uint64_t version)
{
    self->top.first_offset = max_u64(self->top.first_offset, first);
    self->top.uncommitted_end = max_u64(self->top.uncommitted_end, end);
    self->top.version = max_u64(self->top.version, version);
}

static int railgun_state(struct reader *self, uint64_t since_us, struct source_state *ret_state,
                         struct buf *why)
{
    (void) since_us;
    LOCAL_BUF(head);
    struct read_view read = read_of(self, 0);
    int result =
        site_state(self->source->usual.client, read.stream, read.stream_id, ret_state, &head);
    if (result == 0) {
        note_top(self, ret_state->first, ret_state->end, 0);
        client_lock(self->link->client); /* fetches use the ID */
        buf_set(&self->head, buf_span(&head));
        client_unlock(self->link->client);
    }
    return explain(result, why);
}

static int railgun_ids(struct reader *self, struct span cursor, uint64_t below, struct buf *ret_ids,
                       struct buf *why)
{
    LOCAL_BUF(body);
    struct read_view read = read_of(self, 0);
    VIEW_WRITE(&body, read_state, .stream = read.stream, .stream_id = read.stream_id,
               WITH(ids, cursor), .ids_below = below);
    int result = SITE_ASK(self->source->usual.client, READ_STATE, &body);
    if (result == 0) {
        buf_append(ret_ids, read_state_ok_view(buf_span(&body)).ids);
    }
    return explain(result, why);
}

/* Each answer proves the ID, and has the version. So usually nothing must be asked. */
static int railgun_describe(struct reader *self, struct source_info *ret_info, struct buf *why)
{
    int result = 0;
    if (read_state_ok_view(buf_span(&self->head)).version < max_u64(self->top.version, 1)) {
        struct source_state state = {.head_only = true};
        result = railgun_state(self, 0, &state, why);
        source_state_release(&state);
    }
    struct read_state_ok_view head = read_state_ok_view(buf_span(&self->head));
    if (result == 0 && stream_spec_view(head.spec).transient) { /* it has just taken the name */
        return explain(error_note(ERR_NOT_FOUND, "the queue is transient"), why);
    }
    buf_append(&ret_info->id, head.stream_id);
    buf_append(&ret_info->spec, head.spec);
    buf_append(&ret_info->copy, head.copy);
    buf_append(&ret_info->origins, head.origins);
    ret_info->version = head.version;
    ret_info->first = self->top.first_offset;
    ret_info->end = self->top.uncommitted_end;
    return result;
}

/* Move the records of a fetch to the page, and learn how much to ask for. */
static int take_fetch(struct reader *self, const struct fetch *fetch, struct page *page)
{
    uint64_t from = page->next;
    struct pb_field field;
    for (struct span rest = buf_span(&fetch->answers); pb_next(&rest, &field) == 1;) {
        struct read_ok_view answer = read_ok_view(field.bytes);
        if (page_take(page, field.bytes, INT64_MAX) != 0) {
            return error_note(ERR_PROTOCOL, "a page is malformed");
        }
        note_top(self, answer.first_offset, max_u64(answer.end_offset, answer.uncommitted_end),
                 answer.version);
        self->top.end_offset = max_u64(self->top.end_offset, answer.end_offset);
        page->unkept_end = max_u64(page->unkept_end, answer.unkept_end);
        page->is_at_end = page->next >= self->top.end_offset;
    }
    if (page->next > from && !page->is_at_end) {
        uint64_t fitting =
            min_u64(page->next - from, UINT32_MAX) * FETCH_BYTES / fetch->answers.size;
        self->offsets = min_u64(fitting + 1, 2 * self->offsets);
        self->window = fetch->is_slow
                           ? self->window / 2
                           : (unsigned) min_u64(self->window + 3,
                                                HELD_BYTES_MAX / 2 /
                                                    max_u64(fetch->answers.size, FETCH_BYTES));
    }
    /* The records before damage are copied. The next call then fails. */
    return fetch->call.result != 0 && page->next == page->from
               ? error_note_body(fetch->call.result, fetch->call.ret_body.bytes)
               : 0;
}

static int railgun_read(struct reader *self, size_t bytes_max, struct page *page, struct buf *why)
{
    uint64_t until_us = client_now_us() + FILL_US;
    int result = 0;
    for (bool goes_on = true; goes_on;) {
        struct fetch *fetch = fetches_await(self, page->next);
        result = take_fetch(self, fetch, page);
        client_lock(self->link->client);
        bool has_hole = page->next < fetch->end;
        goes_on = result == 0 && fetch->call.result == 0 && !page->is_at_end &&
                  page->batch.size + page->records.size < bytes_max && client_now_us() < until_us;
        fetch_free(fetch);
        if (has_hole || page->is_at_end) {
            self->window /= self->count != 0 ? 2 : 1;
            fetches_drop(self);
        }
        client_unlock(self->link->client);
        self->next = page->next;
    }
    return explain(result, why);
}

static int railgun_peek(struct reader *self, uint64_t below, struct page *page, struct buf *why)
{
    return explain(site_read(self->source->usual.client, read_of(self, 1), below, page), why);
}

int main(int argc, char **argv)
{
    static const struct source_type type = {.can_freeze = true,
                                            .can_take_over = true,
                                            .has_pipelines = true,
                                            .shows_activity = true,
                                            .id_is_stable = true,
                                            .id_proves_history = true,
                                            .compacts_out_of_order = true,
                                            .threads = 192,
                                            .connect = railgun_connect,
                                            .list = railgun_list,
                                            .listed = railgun_listed,
                                            .find_deleted = railgun_find_deleted,
                                            .open = railgun_open,
                                            .close = railgun_close,
                                            .connection = railgun_connection,
                                            .describe = railgun_describe,
                                            .state = railgun_state,
                                            .ids = railgun_ids,
                                            .read = railgun_read,
                                            .peek = railgun_peek};
    return copier_main(argc, argv, &type);
}
