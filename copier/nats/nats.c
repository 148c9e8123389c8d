/* nats: the copier for JetStream: its connection, its lists, and the states of streams. */
#include <unistd.h>

#include "client/base/to_wire.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "copier/nats/private.h"

enum {
    THREADS = 16,
    HOSTS_MAX = 32,
    LISTED_MAX = 4000000, /* nats-server cuts off a client rather than send it 64 MiB */
    LISTED_PER_READ = 20, /* so many sequences in a list cost as much as reading a message */
    SEARCH_BYTES = 4 << 20,
    SEARCH_PAUSE = 10,          /* times as long as the search took */
    CLOCKS_DIFFER_US = 1000000, /* between the servers of a cluster */
};

static int source_connect(const char *from, const char *secret, struct source **ret_source,
                          struct buf *why)
{
    static struct source self;
    natsOptions *options = NULL;
    const char *hosts[HOSTS_MAX];
    int count = 0;
    char *list = mem_text(from, strlen(from));
    for (char *rest = list; rest != NULL && count < HOSTS_MAX;) {
        hosts[count++] = strsep(&rest, ",");
    }
    buf_erase(&self.secret);
    self = (struct source){0};
    (void) natsOptions_Create(&options); /* without them, each call fails */
    const char *problem = login_apply(&self, secret, options);
    if (problem != NULL) {
        buf_printf(why, "the secret file %s", problem);
    } else if (natsOptions_SetServers(options, hosts, count) == NATS_OK &&
               natsOptions_SetName(options, "railgun-copier") == NATS_OK &&
               natsOptions_SetMaxReconnect(options, -1) == NATS_OK &&
               natsOptions_SetPingInterval(options, 2L * SOURCE_TIMEOUT_MS) == NATS_OK &&
               natsOptions_SetWriteDeadline(options, SOURCE_TIMEOUT_MS) == NATS_OK &&
               natsConnection_Connect(&self.connection, options) == NATS_OK) {
        *ret_source = &self;
    } else {
        struct span text = span_of_text(nats_GetLastError(NULL));
        (void) str_take(&text, ' '); /* a line of libnats's source */
        buf_printf(why, "cannot connect to %s: ", from);
        buf_append(why, text);
        buf_append_text(why, "; check the address, the login and the certificates");
    }
    natsOptions_Destroy(options);
    mem_free(list);
    return self.connection != NULL ? 0 : ERR_CLOSED;
}

/* List the streams, or the consumers of one, as api_items does. `missing` gets the names of those
 * whose servers have not answered. */
static int list_all(natsConnection *connection, const char *stream, struct buf *items,
                    struct buf *missing, struct buf *why)
{
    int result = 0;
    for (uint64_t offset = 0, total = 1; result == 0 && offset < total;) {
        LOCAL_OBJECT(page);
        LOCAL_BUF(body);
        buf_printf(&body, "{\"offset\":%" PRIu64 "}", offset);
        result = api_ask(connection, *stream != '\0' ? "CONSUMER.LIST." : "STREAM.LIST", stream,
                         buf_text(&body), &page, why);
        size_t before = items->size;
        api_items(jet_json(&page, *stream != '\0' ? "consumers" : "streams"), items);
        api_items(jet_json(&page, "missing"), missing);
        uint64_t limit = max_u64(jet_number(&page, "limit"), 1);
        offset += limit;
        /* In a cluster, nats-server 2.9 counts only the page. */
        total = jet_number(&page, "total");
        total = total == limit && items->size != before ? offset + 1 : total;
    }
    return result;
}

static void list_add(struct source_list *list, struct span shown, uint64_t end)
{
    LOCAL_BUF(name);
    jet_stream_name(&name, shown);
    source_list_add(list, &(struct source_item){.name = buf_text(&name), .end = end});
}

static int source_list(struct source *self, struct source_list *list, struct buf *why)
{
    LOCAL_BUF(items);
    LOCAL_BUF(missing);
    if (natsConnection_IsClosed(self->connection)) {
        _exit(1); /* libnats gives up after a refused login; the next copier tells the reason */
    }
    int result = list_all(self->connection, "", &items, &missing, why);
    for (struct span rest = buf_span(&missing); (void) str_take(&rest, '"'), rest.size != 0;) {
        list_add(list, str_take(&rest, '"'), 0);
    }
    for (struct span rest = buf_span(&items); rest.size != 0;) {
        LOCAL_OBJECT(info);
        LOCAL_OBJECT(config);
        if (jet_answer_read(&info, str_take(&rest, '\0')) &&
            jet_answer_read(&config, jet_json(&info, "config"))) {
            list_add(list, jet_text(&config, "name"), api_number(&info, "state", "last_seq") + 1);
        }
    }
    return result;
}

static int reader_open(struct source *source, const char *name, struct reader **ret_reader,
                       struct buf *why)
{
    (void) why;
    *ret_reader = MEM_NEW(struct reader);
    (*ret_reader)->connection = source->connection;
    jet_show_name(&(*ret_reader)->name, span_of(name), false);
    return 0;
}

static void reader_close(struct reader *self)
{
    fetch_end(self);
    buf_release(&self->name);
    buf_release(&self->spec);
    offset_set_release(&self->removed);
    mem_free(self);
}

/* No page has messages of two consumers, so only the connection counts. */
static uint64_t reader_connection(struct reader *self)
{
    natsStatistics *counts = NULL;
    uint64_t reconnects = 0;
    if (natsStatistics_Create(&counts) == NATS_OK &&
        natsConnection_GetStats(self->connection, counts) == NATS_OK) {
        (void) natsStatistics_GetCounts(counts, NULL, NULL, NULL, NULL, &reconnects);
    }
    natsStatistics_Destroy(counts);
    return reconnects;
}

/* How many messages the stream would have if we knew of all removals. */
static uint64_t expected(const struct reader *self)
{
    return self->end - self->first - offset_set_count(&self->removed, self->first, self->end);
}

static int reader_describe(struct reader *self, struct source_info *ret_info, struct buf *why)
{
    int result = stream_ask(self, false, why);
    if (result == 0 && expected(self) < self->messages) {
        buf_append_text(why, "NATS counts messages that it does not send: they may be damaged");
        return ERR_CORRUPT;
    }
    buf_printf(&ret_info->id, "%" PRIx64, self->created_us);
    buf_append(&ret_info->spec, buf_span(&self->spec));
    ret_info->first = self->first;
    ret_info->end = self->end;
    return result;
}

/* A bucket with one old key has a list of all revisions since. Then reading it finds the gaps. */
static int search_removed(struct reader *self, struct buf *why)
{
    uint64_t began_us = client_now_us();
    uint64_t count = self->end - self->first - self->messages;
    bool is_short = count <= LISTED_MAX && count / LISTED_PER_READ <= self->messages;
    int result = is_short ? stream_ask(self, true, why) : 0;
    uint64_t end = expected(self) > self->messages ? self->end : 0;
    for (uint64_t at = self->first; result == 0 && at < min_u64(end, self->end);) {
        LOCAL_PAGE(page, at);
        result = fetch_page(self, SEARCH_BYTES, &page, why);
        at = page.next;
    }
    self->search_due_us = began_us + SEARCH_PAUSE * (client_now_us() - began_us);
    /* The end must include the messages that have displaced these. */
    return result == 0 ? stream_ask(self, false, why) : result;
}

/* Raise `low`, at most to `end`, past the messages from before the consumer's start. */
static int search_time(struct reader *self, const struct jet_object *info,
                       const struct jet_object *config, uint64_t *low, uint64_t end,
                       struct buf *why)
{
    uint64_t us = jet_time_read(jet_text(info, "created"));
    us -= min_u64(us, jet_json(info, "cluster").size != 0 ? CLOCKS_DIFFER_US : 0);
    if (span_is(jet_text(config, "deliver_policy"), "by_start_time")) {
        us = min_u64(us, jet_time_read(jet_text(config, "opt_start_time")));
    }
    LOCAL_BUF(filters);
    api_items(jet_json(config, "filter_subjects"), &filters);
    if (filters.size == 0) {
        struct span only = jet_text(config, "filter_subject");
        json_string(&filters, only.size != 0 ? only : span_of(">"));
    }
    int result = 0;
    for (struct span rest = buf_span(&filters); rest.size != 0;) {
        struct span filter = str_take(&rest, '\0');
        for (uint64_t high = end; result == 0 && *low < high;) {
            uint64_t at = high - 1 - min_u64(end - high, (high - *low) / 2);
            LOCAL_OBJECT(answer);
            LOCAL_OBJECT(message);
            LOCAL_BUF(body);
            buf_printf(&body, "{\"seq\":%" PRIu64 ",\"next_by_subj\":", at);
            buf_append(&body, filter);
            buf_append_byte(&body, '}');
            result = api_ask(self->connection, "STREAM.MSG.GET.", buf_text(&self->name),
                             buf_text(&body), &answer, why);
            bool is_older = jet_answer_read(&message, jet_json(&answer, "message")) &&
                            message.count != 0 && jet_time_read(jet_text(&message, "time")) < us;
            *low = is_older ? at + 1 : *low;
            high = is_older ? high : at;
        }
    }
    return result;
}

/* Until its first message is acknowledged, NATS does not tell where a consumer has begun. So search
 * back for the time of its start. If that time does not fit the deliveries, `next` stays. */
static int search_start(struct reader *self, const struct jet_object *info,
                        const struct jet_object *config, uint64_t *next, struct buf *why)
{
    struct span policy = jet_text(config, "deliver_policy");
    bool is_last = span_is(policy, "last");
    if (!is_last && !span_is(policy, "new") && !span_is(policy, "by_start_time")) {
        return 0;
    }
    uint64_t end = min_u64(api_number(info, "delivered", "stream_seq") + 1, self->end);
    uint64_t latest = end - min_u64(end, jet_number(info, "num_ack_pending")) + is_last;
    uint64_t low = self->first;
    int result = search_time(self, info, config, &low, latest + 1, why);
    *next = low <= latest ? max_u64(low - is_last, 1) : *next;
    return result;
}

/* With last_per_subject, tell the gateway where the list of last messages ends. A consumer that has
 * finished more messages than there are subjects is past it, whatever its time of creation: that
 * time can move when nats-server restarts. */
static int search_until(struct reader *self, const struct jet_object *info,
                        const struct jet_object *config, uint64_t next, struct buf *spec,
                        struct buf *why)
{
    if (!span_is(jet_text(config, "deliver_policy"), "last_per_subject") ||
        self->subjects == self->messages ||
        api_number(info, "ack_floor", "consumer_seq") > self->subjects) {
        return 0;
    }
    uint64_t until = next;
    int result = search_time(self, info, config, &until, self->end, why);
    if (until > next) {
        LOCAL_BUF(changed);
        jet_group_until(&changed, buf_span(spec), until);
        buf_set(spec, buf_span(&changed));
    }
    return result;
}

static int group_add(struct reader *self, struct span json, struct buf *groups, struct buf *why)
{
    LOCAL_OBJECT(info);
    LOCAL_OBJECT(config);
    LOCAL_BUF(text);
    LOCAL_BUF(spec);
    LOCAL_BUF(name);
    LOCAL_BUF(queue);
    (void) jet_answer_read(&info, json); /* it is a part of an answer that was read */
    api_config(&info, "config", &text);
    if (jet_object_read(&config, buf_span(&text)) && jet_text(&config, "durable_name").size == 0 &&
        span_is(jet_text(&config, "ack_policy"), "none")) {
        return 0; /* ours, or an ordered consumer, whose client knows its position */
    }
    if (!jet_group_spec(&spec, jet_text(&info, "name"), buf_span(&text), span_of(""), why)) {
        buf_append_text(why, ": change or delete the consumer ");
        buf_append(why, jet_text(&info, "name"));
        return ERR_BAD_CONFIG;
    }
    const char *part = jet_number(&info, "num_ack_pending") != 0 ? "ack_floor" : "delivered";
    uint64_t next =
        max_u64(api_number(&info, part, "stream_seq") + 1, jet_number(&config, "opt_start_seq"));
    int result = next == 1 ? search_start(self, &info, &config, &next, why) : 0;
    result = result == 0 ? search_until(self, &info, &config, next, &spec, why) : result;
    uint64_t retention = stream_spec_view(buf_span(&self->spec)).retention;
    if (retention != 0 && jet_may_give_up(&config)) {
        jet_stream_name(&queue, buf_span(&self->name));
        jet_dead_append(&spec, buf_span(&queue));
        /* A queue still has the jobs that were given up. Below the floor, they would be lost. */
        next = retention != RAILGUN__STREAM_SPEC__RETENTION__INTEREST ? self->first : next;
    }
    jet_group_name(&name, jet_text(&info, "name"));
    VIEW_WRITE(groups, source_state,
               WITH_MESSAGE(groups, source_group, .name = buf_span(&name), .spec = buf_span(&spec),
                            WITH(floor, min_u64(next, self->end) - 1)));
    return result;
}

static int reader_state(struct reader *self, uint64_t since_us, struct source_state *ret_state,
                        struct buf *why)
{
    LOCAL_BUF(items);
    LOCAL_BUF(missing);
    int result = list_all(self->connection, buf_text(&self->name), &items, &missing, why);
    if (result == 0 && missing.size != 0) {
        buf_printf(why, "NATS: the consumer %s does not answer", buf_text(&missing));
        return ERR_AGAIN;
    }
    result = result == 0 ? stream_ask(self, false, why) : result;
    if (result == 0 && expected(self) > self->messages &&
        (self->end == self->state_end || since_us >= self->search_due_us)) {
        result = search_removed(self, why);
    }
    for (struct span rest = buf_span(&items); result == 0 && rest.size != 0;) {
        result = group_add(self, str_take(&rest, '\0'), &ret_state->groups, why);
    }
    ret_state->first = self->first;
    ret_state->end = self->state_end = self->end;
    (void) offset_set_add_from(&ret_state->removed, &self->removed, self->first, self->end);
    return result;
}

int main(int argc, char **argv)
{
    static const struct source_type type = {.threads = THREADS,
                                            .connect = source_connect,
                                            .list = source_list,
                                            .open = reader_open,
                                            .close = reader_close,
                                            .connection = reader_connection,
                                            .describe = reader_describe,
                                            .state = reader_state,
                                            .read = fetch_page,
                                            .peek = fetch_one};
    return copier_main(argc, argv, &type);
}
