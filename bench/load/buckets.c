/* A key-value bucket with AMOUNT keys, through libnats, for one client. See load.h.
 *
 *   put      puts AHEAD keys, and waits for all answers
 *   update   the same, each on the condition that the key has not changed
 *   get      gets AHEAD keys at a time
 *   list     lists all keys, again and again. It counts lists
 *
 * libnats has only blocking calls for buckets. So the first three send its requests by hand. */
#include <inttypes.h>
#include <nats/nats.h>
#include <stdlib.h>
#include <string.h>

#include "bench/load/load.h"

#define INBOX "_INBOX.0123456789abcdefghijkl."

enum { WAIT_MS = 60000, FILL_AHEAD = 1000, STRIDE = 7919 /* a prime: all keys come, scattered */ };
enum request { PUT, UPDATE, GET };

static natsConnection *connection;
static natsSubscription *answers;
static kvStore *bucket;
static uint64_t *revisions;
static uint64_t turn;

static void must(natsStatus status)
{
    if (status != NATS_OK) {
        load_fail("libnats", natsStatus_GetText(status));
    }
}

static void ask(const struct load_options *options, enum request request)
{
    static const char value[LOAD_PAYLOAD_BYTES];
    char subject[200];
    char reply[64];
    natsMsg *message = NULL;
    uint64_t key = (turn += STRIDE) % options->amount;
    int size = request == GET ? snprintf(subject, sizeof(subject), "$JS.API.DIRECT.GET.KV_%.50s.",
                                         options->stream)
                              : 0;
    (void) snprintf(subject + size, sizeof(subject) - (size_t) size, "$KV.%.50s.key-%" PRIu64,
                    options->stream, key);
    (void) snprintf(reply, sizeof(reply), INBOX "%" PRIu64, key);
    must(natsMsg_Create(&message, subject, reply, value, request == GET ? 0 : sizeof(value)));
    if (request == UPDATE) {
        (void) snprintf(reply, sizeof(reply), "%" PRIu64, revisions[key]);
        must(natsMsgHeader_Set(message, "Nats-Expected-Last-Subject-Sequence", reply));
    }
    must(natsConnection_PublishMsg(connection, message));
    natsMsg_Destroy(message);
}

static void ask_many(struct load_client *self, enum request request, unsigned count)
{
    uint64_t began_ns = load_now_ns();
    for (unsigned i = 0; i < count; i++) {
        ask(self->options, request);
    }
    if (count > 1) { /* otherwise the library collects for 1 ms */
        must(natsConnection_FlushTimeout(connection, WAIT_MS));
    }
    for (unsigned i = 0; i < count; i++) {
        natsMsg *answer = NULL;
        must(natsSubscription_NextMsg(&answer, answers, WAIT_MS));
        if (request == GET) {
            self->lost += natsMsg_GetDataLength(answer) != LOAD_PAYLOAD_BYTES;
        } else {
            uint64_t key = strtoull(natsMsg_GetSubject(answer) + strlen(INBOX), NULL, 10);
            const char *sequence = strstr(natsMsg_GetData(answer), "\"seq\":");
            revisions[key] = sequence != NULL ? strtoull(strchr(sequence, ':') + 1, NULL, 10) : 0;
            self->lost += revisions[key] == 0;
        }
        natsMsg_Destroy(answer);
        load_count(self, began_ns);
    }
}

static void open_client(struct load_client *self)
{
    natsOptions *options = NULL;
    jsCtx *js = NULL;
    must(natsOptions_Create(&options));
    must(natsOptions_SetURL(options, self->options->address));
    must(natsOptions_SetSendAsap(options, self->options->ahead == 1));
    must(natsConnection_Connect(&connection, options));
    must(natsConnection_JetStream(&js, connection, &(jsOptions){.Wait = WAIT_MS}));
    must(js_CreateKeyValue(&bucket, js, &(kvConfig){.Bucket = self->options->stream}));
    must(natsConnection_SubscribeSync(&answers, connection, INBOX "*"));
}

static void open_and_fill(struct load_client *self)
{
    open_client(self);
    revisions = calloc(self->options->amount, sizeof(*revisions));
    must(revisions != NULL ? NATS_OK : NATS_NO_MEMORY);
    for (uint64_t done = 0; done < self->options->amount; done += FILL_AHEAD) {
        ask_many(self, PUT, FILL_AHEAD);
    }
}

static void close_client(struct load_client *self)
{
    (void) self;
    natsConnection_Destroy(connection);
}

static void run_put(struct load_client *self)
{
    while (load_is_running()) {
        ask_many(self, PUT, self->options->ahead);
    }
}

static void run_update(struct load_client *self)
{
    while (load_is_running()) {
        ask_many(self, UPDATE, self->options->ahead);
    }
}

static void run_get(struct load_client *self)
{
    while (load_is_running()) {
        ask_many(self, GET, self->options->ahead);
    }
}

static void run_list(struct load_client *self)
{
    while (load_is_running()) {
        kvKeysList keys;
        uint64_t began_ns = load_now_ns();
        must(kvStore_Keys(&keys, bucket, NULL));
        load_count_due(self, began_ns);
        self->lost += (uint64_t) keys.Count != self->options->amount;
        kvKeysList_Destroy(&keys);
    }
}

const struct load_work load_works[] = {
    {"put", open_and_fill, run_put, close_client},
    {"update", open_and_fill, run_update, close_client},
    {"get", open_client, run_get, close_client},
    {"list", open_client, run_list, close_client},
    {0},
};
