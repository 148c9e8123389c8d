/* transact: requests that open and end Kafka's transactions (stream/producer_txns.h). */
#ifndef LOGD_TXN_TRANSACT_H
#define LOGD_TXN_TRANSACT_H

#include "logd/base/request.h"

/* BUS_LOG_TRANSACT. */
void transact_handle(const struct request *request);
/* BUS_LOG_GROUP_CONTROL. One without a transaction is passed on to the groups. */
void transact_handle_control(const struct request *request);
/* Call it in the leader's turn. Proposes and answers the requests. */
void transact_turn(struct stream *stream);

#endif
