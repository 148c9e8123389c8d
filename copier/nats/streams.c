/* streams: lists the source's streams, and asks where the wanted ones end. Idle streams are asked
 * less and less often. */
#include <unistd.h>

#include "copier/nats/private.h"

enum {
    NAMES_US_MIN = 5000000,
    NAMES_US_MAX = 60000000,
    NAMES_US_PER_BYTE = 1000,
    REST_US = 500000, /* for each wanted stream */
    REST_US_MIN = 2000000,
    REST_US_MAX = 20000000,
    REST_SHARE = 8, /* of the time since its last message */
    ASKED_MAX = 1024,
    ANSWER_MS = 1000,
};

struct listed {
    uint64_t end; /* from the last answer */
    uint64_t asked_us, answered_us, changed_us;
    char name[]; /* as here */
};

static void name_add(struct source *self, struct hash *before, struct span shown)
{
    LOCAL_BUF(name);
    jet_stream_name(&name, shown);
    if (name.size == 0 || hash_get(self->streams, buf_span(&name)) != NULL) {
        return;
    }
    struct listed *one = before != NULL ? hash_remove(before, buf_span(&name)) : NULL;
    if (one == NULL) {
        one = mem_new(sizeof(*one) + name.size + 1);
        memcpy(one->name, name.data, name.size);
    }
    (void) hash_put(self->streams, span_make(one->name, name.size), one); /* it was not there */
}

/* Get the items of STREAM.NAMES, or else those of the much longer STREAM.LIST. A request that the
 * login may not send only times out. So the names are given up after repeated failures. */
static int list_streams(struct source *self, struct buf *items, struct buf *missing,
                        struct buf *why)
{
    enum { NAMES_FAILURES_MAX = 2 };
    LOCAL_BUF(names_why);
    if (self->names_failures < NAMES_FAILURES_MAX &&
        api_list(self->connection, "STREAM.NAMES", "", items, missing, &names_why) == 0) {
        self->names_failures = 0;
        return 0;
    }
    int result = api_list(self->connection, "STREAM.LIST", "", items, missing, why);
    self->names_failures += result == 0 && self->names_failures < NAMES_FAILURES_MAX;
    return result;
}

static int names_ask(struct source *self, uint64_t now_us, struct buf *why)
{
    LOCAL_BUF(items);
    LOCAL_BUF(missing);
    int result = list_streams(self, &items, &missing, why);
    if (result != 0) {
        return result;
    }
    struct hash *before = self->streams;
    self->streams = hash_new();
    for (struct span rest = buf_span(&missing); rest.size != 0;) {
        name_add(self, before, str_take(&rest, '\0'));
    }
    for (struct span rest = buf_span(&items); rest.size != 0;) {
        LOCAL_OBJECT(info);
        LOCAL_OBJECT(config);
        LOCAL_BUF(json);
        struct span item = str_take(&rest, '\0');
        if (jet_answer_read(&info, item)) {
            buf_append(&json, jet_json(&info, "config"));
        } else {
            buf_printf(&json, "{\"name\":%.*s}", (int) item.size, item.data);
        }
        if (jet_answer_read(&config, buf_span(&json))) {
            name_add(self, before, jet_text(&config, "name"));
        }
    }
    hash_destroy_all(&before);
    self->names_us = now_us;
    self->names_due_us =
        now_us + min_u64(max_u64(items.size * NAMES_US_PER_BYTE, NAMES_US_MIN), NAMES_US_MAX);
    return 0;
}

/* Such a stream grows with each question about it. */
static bool stores_advisories(const struct jet_object *info)
{
    LOCAL_OBJECT(config);
    LOCAL_TEXTS(subjects);
    bool stores = false;
    if (jet_answer_read(&config, jet_json(info, "config")) &&
        jet_texts_read(&subjects, jet_json(&config, "subjects"), false)) {
        for (size_t i = 0; i < subjects.count; i++) {
            stores |= events_have_subject(subjects.items[i]);
        }
    }
    return stores;
}

/* The stream's reader will tell of its problems. */
static void end_take(struct source *self, struct listed *one, const natsMsg *reply)
{
    LOCAL_OBJECT(info);
    LOCAL_BUF(ignored);
    int result = api_read(reply, &info, &ignored);
    if (result == ERR_NOT_FOUND) {
        self->names_due_us = 0;
    } else if (result == 0 && !api_lacks_leader(&info)) {
        uint64_t end = api_number(&info, "state", "last_seq") + 1;
        if (end != one->end && one->end != 0 && !stores_advisories(&info)) {
            one->changed_us = one->asked_us;
        }
        one->end = end;
        one->answered_us = one->asked_us;
    }
}

static void ends_ask(struct source *self, struct listed **due, size_t count)
{
    struct requests requests = {0};
    natsStatus status = count != 0 ? requests_open(&requests, self->connection) : NATS_OK;
    for (size_t i = 0; status == NATS_OK && i < count; i++) {
        LOCAL_BUF(shown);
        jet_show_name(&shown, span_of(due[i]->name), false);
        status = requests_send(&requests, "STREAM.INFO.", buf_text(&shown), i, "");
    }
    for (size_t i = 0; status == NATS_OK && i < count; i++) {
        natsMsg *reply = NULL;
        status = natsSubscription_NextMsg(&reply, requests.answers, ANSWER_MS);
        uint64_t at = status == NATS_OK ? requests_number(reply) : count;
        if (at < count) {
            end_take(self, due[at], reply);
        }
        natsMsg_Destroy(reply);
    }
    requests_close(&requests, status != NATS_OK);
}

static void ends_refresh(struct source *self, const struct source_list *list, uint64_t now_us)
{
    struct listed *due[ASKED_MAX];
    size_t count = 0;
    uint64_t rest_us = 0;
    HASH_EACH (const struct listed, one, self->streams) {
        rest_us += source_list_wants(list, one->name) ? REST_US : 0;
    }
    rest_us = min_u64(max_u64(rest_us, REST_US_MIN), REST_US_MAX);
    HASH_EACH (struct listed, one, self->streams) {
        uint64_t pause_us = one->answered_us != one->asked_us
                                ? max_u64(rest_us, NAMES_US_MIN)
                                : min_u64((now_us - one->changed_us) / REST_SHARE, rest_us);
        if ((now_us >= one->asked_us + pause_us || one->asked_us <= source_list_asked_us(list)) &&
            source_list_wants(list, one->name)) {
            one->asked_us = now_us;
            due[count++] = one;
        }
        if (count == ASKED_MAX) {
            ends_ask(self, due, count);
            count = 0;
        }
    }
    ends_ask(self, due, count);
}

int streams_list(struct source *self, struct source_list *list, struct buf *why)
{
    if (natsConnection_IsClosed(self->connection)) {
        _exit(1); /* libnats gives up after a refused login; the next copier tells the reason */
    }
    if (natsConnection_Status(self->connection) != NATS_CONN_STATUS_CONNECTED) {
        return api_fail(self->connection, NATS_CONNECTION_DISCONNECTED, why);
    }
    uint64_t now_us = client_now_us();
    uint64_t losses = connection_losses(self->connection);
    if (losses != self->losses || self->names_us < source_list_asked_us(list)) {
        self->losses = losses;
        self->names_due_us = 0;
    }
    int result = now_us >= self->names_due_us ? names_ask(self, now_us, why) : 0;
    if (result != 0) {
        return result;
    }
    ends_refresh(self, list, now_us);
    HASH_EACH (const struct listed, one, self->streams) {
        source_list_add(list,
                        &(struct source_item){.name = one->name,
                                              .end = one->answered_us == now_us ? one->end : 0});
    }
    return 0;
}
