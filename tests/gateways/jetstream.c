/* JetStream with libnats against the address in the first argument: asynchronous publishes, and
 * pull, push and ordered subscriptions. */
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>

enum { PATIENCE_MS = 60000, COUNT = 100 };

static void must(natsStatus status, int line)
{
    if (status != NATS_OK) {
        (void) fprintf(stderr, "line %d: %s\n", line, natsStatus_GetText(status));
        nats_PrintLastErrorStack(stderr);
        exit(1);
    }
}

#define MUST(call) must((call), __LINE__)

static void expect(natsMsg *message, uint64_t sequence)
{
    jsMsgMetaData *about = NULL;
    MUST(natsMsg_GetMetaData(&about, message));
    MUST(about->Sequence.Stream == sequence && about->NumPending == COUNT - sequence ? NATS_OK
                                                                                     : NATS_ERR);
    jsMsgMetaData_Destroy(about);
}

int main(int argc, char **argv)
{
    const char *subjects[] = {"libnats.>"};
    jsStreamConfig config = {.Name = "C", .Subjects = subjects, .SubjectsLen = 1};
    jsOptions options;
    natsConnection *client = NULL;
    natsSubscription *subscription = NULL;
    jsCtx *js = NULL;
    MUST(jsOptions_Init(&options));
    options.Wait = PATIENCE_MS;
    MUST(natsConnection_ConnectTo(&client, argv[argc - 1]));
    MUST(natsConnection_JetStream(&js, client, &options));
    MUST(js_AddStream(NULL, js, &config, NULL, NULL));
    for (int i = 0; i < COUNT; i++) {
        MUST(js_PublishAsync(js, "libnats.a", "x", 1, NULL));
    }
    MUST(js_PublishAsyncComplete(js, NULL));

    MUST(js_PullSubscribe(&subscription, js, "libnats.a", "pull", NULL, NULL, NULL));
    for (uint64_t next = 1; next <= COUNT;) {
        natsMsgList list;
        MUST(natsSubscription_Fetch(&list, subscription, 30, PATIENCE_MS, NULL));
        for (int i = 0; i < list.Count; i++) {
            expect(list.Msgs[i], next++);
            MUST(natsMsg_AckSync(list.Msgs[i], NULL, NULL));
        }
        natsMsgList_Destroy(&list);
    }
    for (int is_ordered = 0; is_ordered <= 1; is_ordered++) {
        jsSubOptions wanted;
        MUST(jsSubOptions_Init(&wanted));
        wanted.Ordered = is_ordered;
        wanted.Config.Durable = is_ordered ? NULL : "push";
        MUST(js_SubscribeSync(&subscription, js, "libnats.*", NULL, &wanted, NULL));
        for (uint64_t next = 1; next <= COUNT; next++) {
            natsMsg *message = NULL;
            MUST(natsSubscription_NextMsg(&message, subscription, PATIENCE_MS));
            expect(message, next);
            MUST(is_ordered ? NATS_OK : natsMsg_Ack(message, NULL));
            natsMsg_Destroy(message);
        }
        MUST(natsSubscription_Unsubscribe(subscription)); /* deletes the consumer */
    }
    return 0;
}
