/* JetStream with libnats against the address in the first argument: asynchronous publishes, and
 * pull, push and ordered subscriptions, and a key-value store. */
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

#define CHECK(condition) MUST((condition) ? NATS_OK : NATS_ERR)

static void use_bucket(jsCtx *js)
{
    kvStore *kv = NULL;
    kvEntry *entry = NULL;
    kvStatus *status = NULL;
    kvKeysList keys;
    kvEntryList history;
    uint64_t revision = 0;
    MUST(js_CreateKeyValue(&kv, js, &(kvConfig){.Bucket = "c", .History = 2}));
    MUST(kvStore_CreateString(&revision, kv, "a", "1"));
    CHECK(kvStore_CreateString(NULL, kv, "a", "2") != NATS_OK);
    MUST(kvStore_UpdateString(NULL, kv, "a", "2", revision));
    MUST(kvStore_PutString(NULL, kv, "b", "3"));
    MUST(kvStore_Get(&entry, kv, "a"));
    CHECK(kvEntry_Revision(entry) == 2 && kvEntry_Created(entry) > 0);
    MUST(kvStore_Delete(kv, "a"));
    CHECK(kvStore_Get(&entry, kv, "a") == NATS_NOT_FOUND);
    CHECK(kvStore_GetRevision(&entry, kv, "a", 1) == NATS_NOT_FOUND);
    MUST(kvStore_History(&history, kv, "a", NULL));
    MUST(kvStore_Keys(&keys, kv, NULL));
    MUST(kvStore_PurgeDeletes(kv, &(kvPurgeOptions){.DeleteMarkersOlderThan = -1}));
    MUST(kvStore_Status(&status, kv));
    CHECK(history.Count == 2 && keys.Count == 1 && kvStatus_Values(status) == 1);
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
    use_bucket(js);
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
