/* handle: one handler for each type of frame that clients send. */
#ifndef FRONTD_RGP_HANDLE_H
#define FRONTD_RGP_HANDLE_H

#include "frontd/session/session.h"

session_handler_fn handle_hello;
session_handler_fn handle_auth;
session_handler_fn handle_ping;
session_handler_fn handle_pong;
session_handler_fn handle_publish;
session_handler_fn handle_read;
session_handler_fn handle_consume;
session_handler_fn handle_credit;
session_handler_fn handle_pull;
session_handler_fn handle_ack;
session_handler_fn handle_extend;
session_handler_fn handle_cancel;
session_handler_fn handle_settle;
session_handler_fn handle_ensure;
session_handler_fn handle_describe;
session_handler_fn handle_list;
session_handler_fn handle_delete;
session_handler_fn handle_undelete;
session_handler_fn handle_lock;
session_handler_fn handle_cluster;
session_handler_fn handle_access;
session_handler_fn handle_pending;
session_handler_fn handle_group_control;
session_handler_fn handle_set_floor;
session_handler_fn handle_dead_letters;
session_handler_fn handle_watch;
session_handler_fn handle_purge;
session_handler_fn handle_restore;
session_handler_fn handle_verify;
session_handler_fn handle_dedup;
session_handler_fn handle_es_publish;
session_handler_fn handle_es_return;
session_handler_fn handle_es_subscribe;
session_handler_fn handle_request;
session_handler_fn handle_request_cancel;
session_handler_fn handle_reply;
session_handler_fn handle_txn;

#define TXN_NEEDS_LEVEL                                                                            \
    "transactions need level 3. When all nodes have this version, run `adminctl cluster upgrade`"

/* Count the members of the Kafka group of this name that read the stream's topic, or nothing at
 * all. Append them to the GroupInfo `out`, unless it is NULL. */
uint64_t describe_kafka_members(const struct frontd *frontd, struct span namespace_,
                                struct span stream, struct span group, struct buf *out);

/* Returns the logd of this node; NULL if there is no session with it. */
struct upstream *verify_find_logd(const struct frontd *frontd, uint64_t node);

/* About a Cluster request: is it a step of a repair that a logd answers? One that changes nothing
 * in the catalogue? */
bool repair_is_for_logd(struct span cluster);
bool repair_only_asks(struct span cluster);
/* Returns the same as a session_handler_fn. */
int repair_ask_logd(struct session *self, const struct frame_view *view);

#endif
