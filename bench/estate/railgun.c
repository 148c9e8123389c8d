/* The driver for Railgun: streams, and a durable group in each. See estate.h. */
#include <railgun.h>

#include <stdio.h>
#include <stdlib.h>

#include "bench/estate/estate.h"

struct link {
    struct rg_client *client;
    struct service *service;
};

static void must(int result)
{
    if (result != RG_OK) {
        estate_fail(rg_error_name(result));
    }
}

struct link *link_open(int port, struct service *service, bool is_urgent)
{
    char address[32];
    struct link *link = calloc(1, sizeof(*link));
    (void) is_urgent;
    (void) snprintf(address, sizeof(address), "127.0.0.1:%d", port);
    must(link != NULL ? rg_connect(address, NULL, &link->client) : RG_ERR_NO_MEMORY);
    link->service = service;
    return link;
}

void link_create(struct link *link, const char *stream)
{
    must(rg_stream_ensure(link->client, stream, NULL, NULL));
}

static void on_stored(void *service, int result, uint64_t offset)
{
    (void) offset;
    must(result);
    estate_stored(service, 1);
}

void link_publish(struct link *link, const char *stream, const void *payload, size_t size)
{
    struct rg_message message = {.payload = {payload, size}};
    must(rg_publish_async(link->client, stream, &message, on_stored, link->service));
}

static int on_record(void *service, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) consumer;
    estate_received(service, record->payload.data, record->payload.size);
    return 0;
}

void link_consume(struct link *link, const char *stream, unsigned ahead)
{
    struct rg_consumer *consumer = NULL;
    struct rg_consume_options options = {.start = {.at = RG_START_FIRST},
                                         .prefetch_messages = ahead,
                                         .auto_ack = true,
                                         .on_message = on_record,
                                         .ud = link->service};
    must(rg_consume(link->client, stream, "bench", &options, &consumer));
}

bool link_poll(struct link *link, int64_t us)
{
    (void) link;
    (void) us;
    return false;
}
