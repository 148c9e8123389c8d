/* The driver for JetStream: streams in files, and a durable push consumer of each. One
 * acknowledgement covers all records that have come together. See estate.h. */
#include <nats/nats.h>
#include <stdlib.h>

#include "bench/estate/estate.h"

struct link {
    jsCtx *js;
    struct service *service;
};

static void must(natsStatus status)
{
    if (status != NATS_OK) {
        nats_PrintLastErrorStack(stderr);
        estate_fail(natsStatus_GetText(status));
    }
}

static void on_stored(jsCtx *js, natsMsg *message, jsPubAck *ack, jsPubAckErr *error, void *service)
{
    (void) js;
    (void) ack;
    if (error != NULL) {
        estate_fail(error->ErrText);
    }
    natsMsg_Destroy(message);
    estate_stored(service, 1);
}

struct link *link_open(int port, struct service *service, bool is_urgent)
{
    char url[32];
    natsOptions *options = NULL;
    natsConnection *connection = NULL;
    jsOptions js = {.Wait = PATIENCE_S * 1000,
                    .PublishAsync = {.AckHandler = on_stored, .AckHandlerClosure = service}};
    struct link *link = calloc(1, sizeof(*link));
    (void) snprintf(url, sizeof(url), "127.0.0.1:%d", port);
    must(link != NULL ? natsOptions_Create(&options) : NATS_NO_MEMORY);
    must(natsOptions_SetURL(options, url));
    must(natsOptions_SetSendAsap(options, is_urgent));         /* otherwise it collects for 1 ms */
    must(natsOptions_UseGlobalMessageDelivery(options, true)); /* not a thread for each stream */
    must(nats_SetMessageDeliveryPoolSize(4));
    must(natsConnection_Connect(&connection, options));
    must(natsConnection_JetStream(&link->js, connection, &js));
    link->service = service;
    return link;
}

void link_create(struct link *link, const char *stream)
{
    jsStreamConfig config;
    must(jsStreamConfig_Init(&config));
    config.Name = stream;
    config.Replicas = 3;
    must(js_AddStream(NULL, link->js, &config, NULL, NULL));
}

void link_publish(struct link *link, const char *stream, const void *payload, size_t size)
{
    must(js_PublishAsync(link->js, stream, payload, (int) size, NULL));
}

static void on_record(natsConnection *connection, natsSubscription *from, natsMsg *message,
                      void *service)
{
    int waiting = 0;
    (void) connection;
    estate_received(service, natsMsg_GetData(message), natsMsg_GetDataLength(message));
    must(natsSubscription_GetPending(from, &waiting, NULL));
    if (waiting == 0) {
        must(natsMsg_Ack(message, NULL));
    }
    natsMsg_Destroy(message);
}

void link_consume(struct link *link, const char *stream, unsigned ahead)
{
    natsSubscription *subscription = NULL;
    jsSubOptions options;
    must(jsSubOptions_Init(&options));
    options.ManualAck = true;
    options.Config.Durable = "bench";
    options.Config.AckPolicy = js_AckAll;
    options.Config.AckWait = PATIENCE_S * 2000000000LL; /* a slow server must not repeat records */
    options.Config.MaxAckPending = ahead;
    must(js_Subscribe(&subscription, link->js, stream, on_record, link->service, NULL, &options,
                      NULL));
}

bool link_poll(struct link *link, int64_t us)
{
    (void) link;
    (void) us;
    return false;
}
