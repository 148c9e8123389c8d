/* A JetStream consumer that uses only libnats: prints COUNT records, and acknowledges them.
 *
 *     cc jetstream.c -lnats -o jetstream
 *     ./jetstream 127.0.0.1:4222 STREAM CONSUMER COUNT
 *
 * From another machine, set NATS_TOKEN, and NATS_CA to the file from `adminctl cert ca`. */
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>

enum { BATCH = 500, WAIT_MS = 30000 };

static void check(natsStatus status)
{
    if (status != NATS_OK) {
        nats_PrintLastErrorStack(stderr);
        exit(1);
    }
}

static natsConnection *connect_to(const char *address)
{
    natsOptions *options = NULL;
    natsConnection *client = NULL;
    check(natsOptions_Create(&options));
    check(natsOptions_SetURL(options, address));
    check(natsOptions_SetTimeout(options, WAIT_MS));
    check(natsOptions_SetToken(options, getenv("NATS_TOKEN")));
    if (getenv("NATS_CA") != NULL) {
        check(natsOptions_SetSecure(options, true));
        check(natsOptions_LoadCATrustedCertificates(options, getenv("NATS_CA")));
    }
    check(natsConnection_Connect(&client, options));
    natsOptions_Destroy(options);
    return client;
}

int main(int argc, char **argv)
{
    jsCtx *jetstream = NULL;
    natsSubscription *consumer = NULL;
    jsConsumerConfig config;
    jsSubOptions options;
    if (argc != 5) {
        (void) fputs("usage: jetstream ADDRESS STREAM CONSUMER COUNT\n", stderr);
        return 2;
    }
    natsConnection *client = connect_to(argv[1]);
    check(natsConnection_JetStream(&jetstream, client, NULL));
    check(jsConsumerConfig_Init(&config));
    config.Durable = argv[3];
    config.AckPolicy = js_AckExplicit;
    check(js_AddConsumer(NULL, jetstream, argv[2], &config, NULL, NULL));
    check(jsSubOptions_Init(&options));
    options.Stream = argv[2];
    options.Consumer = argv[3];
    check(js_PullSubscribe(&consumer, jetstream, NULL, argv[3], NULL, &options, NULL));
    for (long left = strtol(argv[4], NULL, 10); left > 0;) {
        natsMsgList list = {0};
        check(natsSubscription_Fetch(&list, consumer, left < BATCH ? (int) left : BATCH, WAIT_MS,
                                     NULL));
        for (int i = 0; i < list.Count; i++, left--) {
            natsMsg *message = list.Msgs[i];
            printf("%.*s\n", natsMsg_GetDataLength(message), natsMsg_GetData(message));
            /* wait until the last acknowledgement is durable */
            check(left > 1 ? natsMsg_Ack(message, NULL) : natsMsg_AckSync(message, NULL, NULL));
        }
        natsMsgList_Destroy(&list);
    }
    natsConnection_Close(client); /* the consumer stays, with its position */
    return 0;
}
