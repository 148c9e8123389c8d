/* subscription_credit: lets the server deliver more messages to a subscription that has a limit. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/conn/conn.h"
#include "client/topics/subscription.h"

int rg_subscription_grant(struct rg_subscription *subscription, uint64_t messages)
{
    if (subscription == NULL || messages == 0 || subscription->options.credit_messages == 0) {
        return error_note(ERR_USAGE, "rg_subscription_grant: for a subscription with "
                                     "credit_messages, and at least 1");
    }
    struct rg_client *client = subscription->client;
    int result = client_check(client, "rg_subscription_grant");
    if (result < 0) {
        return result;
    }
    client_lock(client);
    if (subscription->channel.state == CHANNEL_CLOSED) {
        result = error_note(ERR_CLOSED, "%s", rg_error_name(subscription->channel.code));
    } else {
        messages = min_u64(messages, UINT64_MAX - subscription->credit_left);
        subscription->credit_left += messages;
        if (subscription->channel.number != 0 && client->conn.fd != -1) {
            uint8_t bytes[1 + PB_VARINT_SIZE_MAX];
            uint8_t *at = pb_put_varint(pb_put_tag(bytes, CREDIT__MESSAGES, PB_VARINT), messages);
            channel_send(&subscription->channel, RAILGUN__FRAME__BODY_CREDIT,
                         span_make(bytes, (size_t) (at - bytes)));
            client_push_out(client);
        }
    }
    client_unlock(client);
    return result;
}
