/* kinds: see the header. This file does not compile if a frame is missing in the table. */
#include "frontd/rgp/kinds.h"

#include <assert.h>
#include <stddef.h>

#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/rgp/handle.h"

/* FROM_CLIENT(frame, handler, verb, about) and FROM_SERVER(frame). */
#define FRAME_KINDS(FROM_CLIENT, FROM_SERVER)                                                      \
    FROM_CLIENT(HELLO, handle_hello, ACCESS_FREE, ABOUT_NOTHING)                                   \
    FROM_CLIENT(AUTH, handle_auth, ACCESS_FREE, ABOUT_NOTHING)                                     \
    FROM_CLIENT(PING, handle_ping, ACCESS_FREE, ABOUT_NOTHING)                                     \
    FROM_CLIENT(PONG, handle_pong, ACCESS_FREE, ABOUT_NOTHING)                                     \
    FROM_CLIENT(PUBLISH, handle_publish, ACCESS_PUB, ABOUT_STREAM)                                 \
    FROM_CLIENT(ES_PUBLISH, handle_es_publish, ACCESS_PUB, ABOUT_TOPICS)                           \
    FROM_CLIENT(REQUEST, handle_request, ACCESS_PUB, ABOUT_TOPICS)                                 \
    FROM_CLIENT(READ, handle_read, ACCESS_SUB, ABOUT_STREAM)                                       \
    FROM_CLIENT(WATCH, handle_watch, ACCESS_SUB, ABOUT_STREAM_GROUP)                               \
    FROM_CLIENT(ES_SUBSCRIBE, handle_es_subscribe, ACCESS_SUB, ABOUT_TOPICS)                       \
    FROM_CLIENT(CONSUME, handle_consume, ACCESS_CONSUME, ABOUT_STREAM_GROUP)                       \
    FROM_CLIENT(SETTLE, handle_settle, ACCESS_CONSUME, ABOUT_STREAM_GROUP)                         \
    FROM_CLIENT(PENDING, handle_pending, ACCESS_CONSUME, ABOUT_STREAM_GROUP)                       \
    FROM_CLIENT(ENSURE, handle_ensure, ACCESS_ENSURE, ABOUT_KIND)                                  \
    FROM_CLIENT(DELETE, handle_delete, ACCESS_MANAGE, ABOUT_KIND)                                  \
    FROM_CLIENT(UNDELETE, handle_undelete, ACCESS_MANAGE, ABOUT_STREAM)                            \
    FROM_CLIENT(LOCK, handle_lock, ACCESS_MANAGE, ABOUT_KIND)                                      \
    FROM_CLIENT(GROUP_CONTROL, handle_group_control, ACCESS_MANAGE, ABOUT_STREAM_GROUP)            \
    FROM_CLIENT(DEAD_LETTERS, handle_dead_letters, ACCESS_MANAGE, ABOUT_STREAM_GROUP)              \
    FROM_CLIENT(PURGE, handle_purge, ACCESS_MANAGE, ABOUT_STREAM)                                  \
    FROM_CLIENT(RESTORE, handle_restore, ACCESS_MANAGE, ABOUT_STREAM)                              \
    FROM_CLIENT(DEDUP, handle_dedup, ACCESS_MANAGE, ABOUT_STREAM)                                  \
    FROM_CLIENT(VERIFY, handle_verify, ACCESS_OPERATE, ABOUT_NOTHING)                              \
    FROM_CLIENT(CLUSTER, handle_cluster, ACCESS_OPERATE, ABOUT_NOTHING)                            \
    /* no check: these are about channels and requests that the client was allowed to open */      \
    FROM_CLIENT(CREDIT, handle_credit, ACCESS_FREE, ABOUT_NOTHING)                                 \
    FROM_CLIENT(PULL, handle_pull, ACCESS_FREE, ABOUT_NOTHING)                                     \
    FROM_CLIENT(ACK, handle_ack, ACCESS_FREE, ABOUT_NOTHING)                                       \
    FROM_CLIENT(EXTEND, handle_extend, ACCESS_FREE, ABOUT_NOTHING)                                 \
    FROM_CLIENT(CANCEL, handle_cancel, ACCESS_FREE, ABOUT_NOTHING)                                 \
    FROM_CLIENT(ES_RETURN, handle_es_return, ACCESS_FREE, ABOUT_NOTHING)                           \
    FROM_CLIENT(REQUEST_CANCEL, handle_request_cancel, ACCESS_FREE, ABOUT_NOTHING)                 \
    /* the handler decides whether these need a verb */                                            \
    FROM_CLIENT(REPLY, handle_reply, ACCESS_FREE, ABOUT_NOTHING)                                   \
    FROM_CLIENT(TXN, handle_txn, ACCESS_FREE, ABOUT_NOTHING)                                       \
    FROM_CLIENT(DESCRIBE, handle_describe, ACCESS_FREE, ABOUT_NOTHING)                             \
    FROM_CLIENT(LIST, handle_list, ACCESS_FREE, ABOUT_NOTHING)                                     \
    FROM_CLIENT(ACCESS, handle_access, ACCESS_FREE, ABOUT_NOTHING)                                 \
    FROM_SERVER(HELLO_OK)                                                                          \
    FROM_SERVER(AUTH_OK)                                                                           \
    FROM_SERVER(GO_AWAY)                                                                           \
    FROM_SERVER(ERROR)                                                                             \
    FROM_SERVER(PUBLISH_OK)                                                                        \
    FROM_SERVER(DELIVER)                                                                           \
    FROM_SERVER(READ_OK)                                                                           \
    FROM_SERVER(ES_DELIVER)                                                                        \
    FROM_SERVER(RESULT)                                                                            \
    FROM_SERVER(CONSUME_OK)                                                                        \
    FROM_SERVER(ACK_OK)                                                                            \
    FROM_SERVER(EXTEND_OK)                                                                         \
    FROM_SERVER(GROUP_EVENT)                                                                       \
    FROM_SERVER(CANCEL_OK)                                                                         \
    FROM_SERVER(SETTLE_OK)                                                                         \
    FROM_SERVER(TXN_OK)                                                                            \
    FROM_SERVER(PULL_OK)                                                                           \
    FROM_SERVER(ENSURE_OK)                                                                         \
    FROM_SERVER(DESCRIBE_OK)                                                                       \
    FROM_SERVER(LIST_OK)                                                                           \
    FROM_SERVER(DELETE_OK)                                                                         \
    FROM_SERVER(PENDING_OK)                                                                        \
    FROM_SERVER(GROUP_CONTROL_OK)                                                                  \
    FROM_SERVER(PURGE_OK)                                                                          \
    FROM_SERVER(UNDELETE_OK)                                                                       \
    FROM_SERVER(ES_PUBLISH_OK)                                                                     \
    FROM_SERVER(ES_SUBSCRIBE_OK)                                                                   \
    FROM_SERVER(REPLY_OK)                                                                          \
    FROM_SERVER(WATCH_OK)                                                                          \
    FROM_SERVER(EVENTS)                                                                            \
    FROM_SERVER(DEDUP_OK)                                                                          \
    FROM_SERVER(DEAD_LETTERS_OK)                                                                   \
    FROM_SERVER(LOCK_OK)                                                                           \
    FROM_SERVER(CLUSTER_OK)                                                                        \
    FROM_SERVER(ACCESS_OK)                                                                         \
    FROM_SERVER(VERIFY_OK)                                                                         \
    FROM_SERVER(RESTORE_OK)                                                                        \
    FROM_SERVER(PEERS)

#define CLIENT_ROW(frame, handler, verb, about)                                                    \
    [RAILGUN__FRAME__BODY_##frame] = {handler, verb, about},
#define SERVER_ROW(frame) [RAILGUN__FRAME__BODY_##frame] = {NULL, ACCESS_FREE, ABOUT_NOTHING},
static const struct frame_kind kinds[] = {FRAME_KINDS(CLIENT_ROW, SERVER_ROW)};

#define CLIENT_COUNT(frame, handler, verb, about) +1
#define SERVER_COUNT(frame)                       +1
enum { NOT_IN_BODY = 2 }; /* number of fields of Frame outside `body`: channel and corr */
static_assert((0 FRAME_KINDS(CLIENT_COUNT, SERVER_COUNT)) == FRAME__FIELDS_TOTAL - NOT_IN_BODY,
              "a frame of client.proto has no row: say who may send it");

const struct frame_kind *frame_kind(uint32_t field)
{
    bool is_known = field < sizeof(kinds) / sizeof(kinds[0]) && kinds[field].handle != NULL;
    return is_known ? &kinds[field] : NULL;
}

const struct frame_kind *frame_kind_of(const struct frame_view *view)
{
    static const struct frame_kind set_floor = {handle_set_floor, ACCESS_CONSUME,
                                                ABOUT_STREAM_GROUP};
    bool sets_floor = view->field == RAILGUN__FRAME__BODY_GROUP_CONTROL &&
                      group_control_view(view->body).op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR;
    return sets_floor ? &set_floor : frame_kind(view->field);
}
