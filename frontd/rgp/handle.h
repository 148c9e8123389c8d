/* handle: the functions that the table of frames names (kinds.c), and what they share. */
#ifndef FRONTD_RGP_HANDLE_H
#define FRONTD_RGP_HANDLE_H

#include "common/wire/client.view.h"
#include "common/wire/es.h"

#include "frontd/rgp/pass.h"

/* Like a session_handler_fn, for a request that was decoded: frame->list is a Railgun__List, and so
 * on. The handler may change the request, which is freed when the handler returns. */
typedef int request_handler_fn(struct session *self, const struct frame_view *view,
                               const Railgun__Frame *frame);

enum { GATEWAY_OVERHEAD_MAX = 1 << 20 };

/* Return the limits for ephemeral messages of at most `bytes`. A message from NATS may be larger,
 * because NATS counts neither subjects nor our encoding, and it may have more headers. */
static inline struct es_limits message_limits(uint64_t bytes, bool is_from_nats)
{
    struct es_limits limits = is_from_nats ? es_limits_accepted() : es_limits_default();
    limits.message_bytes_max = bytes + (is_from_nats ? GATEWAY_OVERHEAD_MAX : 0);
    return limits;
}

request_handler_fn handle_auth;
request_handler_fn handle_watch;
request_handler_fn handle_consume;
request_handler_fn handle_ensure;
request_handler_fn handle_delete;
request_handler_fn handle_undelete;
request_handler_fn handle_erase;
request_handler_fn handle_erasures;
request_handler_fn handle_trace;
request_handler_fn handle_verify;
request_handler_fn handle_cancel;
request_handler_fn handle_describe;
request_handler_fn handle_list;
request_handler_fn handle_access;
request_handler_fn handle_cluster;
request_handler_fn handle_set_floor;
request_handler_fn handle_transact;
/* Check that the session may use Kafka's transactions. Returns 0 or FRAME_ANSWERED. */
MUST_USE int transact_admit(struct session *self, const struct frame_view *view);

/* Check that the stream may get the records of `batch`, by its settings for timers and by its
 * namespace's quota of bytes. `may_be_done` is as for stored_admit. Returns a frame result. */
MUST_USE int publish_admit_records(struct session *self, const struct frame_view *view,
                                   const struct catalog_stream *stream, struct span batch,
                                   bool may_be_done);

/* Refuse the frame unless `name` is valid. `what` begins the Error's detail, such as "stream".
 * Returns 0 or FRAME_ANSWERED. */
MUST_USE static inline int frame_check_name(struct session *self, const struct frame_view *view,
                                            const char *what, struct span name)
{
    char text[128];
    const char *problem = session_name_problem(what, name, text, sizeof(text));
    return problem != NULL ? frame_refuse(self, view, ERR_BAD_REQUEST, problem) : 0;
}

pass_wrap_fn wrap_pending;
pass_wrap_fn wrap_group_control;
pass_wrap_fn wrap_dead_letters;

session_handler_fn handle_hello;
session_handler_fn handle_ping;
session_handler_fn handle_pong;
session_handler_fn handle_publish;
session_handler_fn handle_read;
session_handler_fn handle_credit;
session_handler_fn handle_pull;
session_handler_fn handle_ack;
session_handler_fn handle_extend;
session_handler_fn handle_settle;
session_handler_fn handle_ensure_all;
session_handler_fn handle_restore;
session_handler_fn handle_copy;
session_handler_fn handle_es_publish;
session_handler_fn handle_es_return;
session_handler_fn handle_es_subscribe;
session_handler_fn handle_request;
session_handler_fn handle_request_cancel;
session_handler_fn handle_reply;
session_handler_fn handle_txn;
session_handler_fn handle_timers;

/* Count the members of the Kafka group of this name that read the stream's topic, or nothing at
 * all. Append them to the GroupInfo `out`, unless it is NULL. */
uint64_t describe_kafka_members(const struct frontd *frontd, struct span namespace_,
                                struct span stream, struct span group, struct buf *out);

/* An Ensure that the client may make. */
struct ensure_allowed {
    const struct catalog_stream *guarded; /* for effect_guard */
    /* The client has allowed the loss of data without the right to, and raftd is not told. If it
     * answers DIFFERS, the client gets DENIED with ENSURE_LOSS_DENIED. */
    bool hides_loss;
};
#define ENSURE_LOSS_DENIED "a change that may remove records needs manage, or the role admin"
/* Check what the settings of an Ensure need, and append it to `body` as raftd gets it. Returns 0
 * or FRAME_ANSWERED. */
MUST_USE int ensure_check(struct session *self, const struct frame_view *view,
                          Railgun__Ensure *ensure, struct buf *body,
                          struct ensure_allowed *ret_allowed);

/* Let raftd create a consumer's group with this GroupSpec, unless it exists. Takes the request,
 * whose `done` must call ensure_group_done. */
void ensure_group(struct session *self, struct request *request, struct span stream,
                  struct span group, struct span spec);
/* Note the outcome for the audit log. Returns 0 or the error. */
int ensure_group_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply);

/* Does this Cluster request go to the audit log? */
bool cluster_is_logged(const struct cluster_view *cluster);

/* Find the namespaces that this client may use: for an operator the default one, and all that have
 * a stream (deleted or not), an exchange, a user or a quota; for others only their own. They are
 * sorted by name, and count the streams that the client may see, and their groups. Free the array
 * before the catalogue changes. */
struct list_item_view *namespaces_find(const struct session *session, size_t *ret_count);

#endif
