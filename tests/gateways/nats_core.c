/* libnats against the address in the first argument: a request, and one without responders. */
#include <nats/nats.h>
#include <stdio.h>
#include <string.h>

enum { PATIENCE_MS = 60000 };

static void echo(natsConnection *client, natsSubscription *from, natsMsg *message, void *ud)
{
    (void) from;
    (void) ud;
    (void) natsConnection_PublishString(client, natsMsg_GetReply(message), "ho");
    natsMsg_Destroy(message);
}

int main(int argc, char **argv)
{
    natsConnection *client = NULL;
    natsSubscription *subscription = NULL;
    natsMsg *reply = NULL;
    if (argc != 2 || natsConnection_ConnectTo(&client, argv[1]) != NATS_OK ||
        natsConnection_Subscribe(&subscription, client, "c.*", echo, NULL) != NATS_OK ||
        natsConnection_RequestString(&reply, client, "c.a", "hi", PATIENCE_MS) != NATS_OK ||
        strcmp(natsMsg_GetData(reply), "ho") != 0 ||
        natsConnection_RequestString(&reply, client, "nobody", "", PATIENCE_MS) !=
            NATS_NO_RESPONDERS) {
        nats_PrintLastErrorStack(stderr);
        return 1;
    }
    return 0;
}
