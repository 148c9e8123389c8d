/* private: the parts of the management API. Each request logs in by itself, and waits until this
 * node's catalogue is current. Then its route does one of three things:
 *
 *   - It reads the catalogue and asks for counts. A *source* gives the items to listing.c.
 *   - It sends methods on an AMQP connection of the caller (inner.c). So the AMQP gateway decides,
 *     and checks the rights, as for any client.
 *   - It plans requests as `adminctl amqp import` does, and sends them on the caller's session
 *     (change.c).
 *
 * A route works in *steps*, between which other connections have their turn. */
#ifndef FRONTD_AMQP_MONITOR_PRIVATE_H
#define FRONTD_AMQP_MONITOR_PRIVATE_H

#include "common/gateways/amqp_declared.h"
#include "common/gateways/amqp_definitions.h"
#include "common/gateways/amqp_export.h"
#include "common/gateways/amqp_json.h"
#include "common/gateways/amqp_message.h"
#include "common/gateways/amqp_method.h"
#include "common/wire/client.view.h"

#include "frontd/http/web/web.h"

/* What all calls share. */
struct monitor {
    struct web_route *web_routes;
    struct shared_status *status;
    struct rates *rates;
    const struct manage_call *changer; /* see change.c; may be NULL */
};

struct manage_call;
typedef void manage_step_fn(struct manage_call *call);
/* Give some more items to the listing, or ask for them. Returns true when there are no more in the
 * session's vhost. */
typedef bool manage_source_fn(struct manage_call *call);

enum {
    MANAGE_PROBE = 1,      /* it needs no current catalogue, and local programs need no login */
    MANAGE_PUBLIC = 2,     /* nobody needs a login */
    MANAGE_ANY_VHOST = 4,  /* the vhost in its path need not exist */
    MANAGE_LARGE_BODY = 8, /* the body may be larger, and have more values */
    MANAGE_TAKES = 16,     /* it removes messages, so it must stop when the caller has gone */
    MANAGE_OPERATORS = 32, /* its policy is an operator policy */
};

/* The parameters in a path are in capitals, so that none in a query can stand for them. */
struct manage_route {
    const char *method;
    const char *path;
    manage_step_fn *run;
    manage_source_fn *source; /* for the steps of listing.c */
    enum access_verb needs;
    unsigned flags;
};

/* Where a source is. It is emptied for each vhost. */
struct manage_cursor {
    unsigned stage;
    struct buf after; /* the last native name */
    struct buf lines; /* what is still to be listed, from `at` on */
    size_t at;
    struct buf chosen; /* bindings.c: the destinations that are left, from `chosen_at` on */
    size_t chosen_at;
    json_t *item; /* one that is not complete; may be NULL */
};

/* For a publish or a get. */
struct manage_messages {
    bool is_returned;
    uint64_t count;    /* that the caller wants */
    uint64_t truncate; /* the most bytes of a payload */
    uint64_t last_tag;
    struct buf json;
};

struct manage_call {
    struct gateway_call frames; /* the first member */
    struct web_call *web;
    struct monitor *monitor;
    const struct manage_route *route;
    struct buf login; /* the name that the caller has sent */
    struct buf home;  /* the caller's own namespace */
    struct buf vhost; /* the caller's name for the session's namespace */
    json_t *body;     /* an object */
    /* Gets the answers to manage_ask. If it is NULL, or returns false, an Error fails the call. */
    bool (*on_answer)(struct manage_call *call, const struct gateway_answer *answer);
    uint64_t pause_ms; /* before the next step */
    bool is_export;    /* sources give only what belongs into definitions */
    struct manage_cursor cursor;
    struct manage_messages messages;
    bool has_asked_status; /* probes.c */
    uint64_t connections;
    bool lacks_connections; /* connections.c */
    /* These three may be NULL. */
    struct listing *listing;
    struct inner *inner;
    struct change *change;

    /* call.c */
    manage_step_fn *next;
    struct wheel_timer timer;
    bool needs_catalog; /* for the next step */
    struct barrier_wait wait;
    struct barrier_waiter waiter;
    bool is_over;
};

static inline struct session *manage_session(const struct manage_call *call)
{
    return call->web->session;
}

static inline struct catalog *manage_catalog(const struct manage_call *call)
{
    return call->web->frontd->catalog;
}

static inline bool manage_has(const struct manage_call *call, enum access_verb verb)
{
    return (manage_session(call)->who.verbs & verb) == verb;
}

/* A parameter of the path or of the query; `data` is NULL if it is absent. */
static inline struct span manage_param(const struct manage_call *call, const char *name)
{
    const char *text = web_param(call->web, name);
    return text != NULL ? span_of(text) : (struct span){0};
}

/* --- call.c --- */

void manage_begin(struct web_call *web, const struct manage_route *route);
/* Do this step when all frames have their answers. */
void manage_then(struct manage_call *call, manage_step_fn *next);
/* The same, and the catalogue has all changes that were made until now. */
void manage_when_fresh(struct manage_call *call, manage_step_fn *next);
void manage_ask(struct manage_call *call, uint32_t type, struct span body);
/* If these return false, they have refused the call. For the fields, see item_check. */
bool manage_require(struct manage_call *call, enum access_verb verb);
bool manage_check_fields(struct manage_call *call, const json_t *item, const char *needed,
                         const char *optional);

/* Each of these ends the call. The first takes `value`; NULL: there is no body. */
void manage_respond(struct manage_call *call, unsigned status, json_t *value);
void manage_respond_text(struct manage_call *call, unsigned status, struct span json);
__attribute__((format(printf, 3, 4))) void manage_refuse(struct manage_call *call, unsigned status,
                                                         const char *format, ...);
void manage_refuse_missing(struct manage_call *call);
void manage_fail(struct manage_call *call, int error, struct span detail);

/* --- listing.c --- */

/* These steps answer with the items of the route's source. The first reads the source in the path's
 * vhost, or else in each of the caller's. */
manage_step_fn listing_of_vhosts;
manage_step_fn listing_of_cluster;
manage_step_fn listing_of_one; /* the item that the path's NAME names, or else the first item */
manage_step_fn listing_of_definitions;
/* A source calls this once for each item, and then listing_add if the result is true. */
bool listing_wants(struct manage_call *call, struct span name);
void listing_add(struct manage_call *call, json_t *item);
/* Is this text part of the name of any member that is shown or sorted by? */
bool listing_needs(const struct manage_call *call, const char *text);
void listing_destroy(struct manage_call *call);

/* --- vhosts.c --- */

/* Append the namespaces of the caller's vhosts, each with a newline. Its own comes first. */
void vhosts_put_all(struct manage_call *call, struct buf *namespaces);
/* Append the caller's name for a namespace. */
void vhosts_put_name(const struct manage_call *call, struct span namespace_, struct buf *out);
/* Move the session. Returns false if that has failed the call. */
bool vhosts_enter(struct manage_call *call, struct span namespace_);
/* These two are about the session's vhost. Its settings are the field `gateway` of its relay. */
bool vhost_exists(const struct manage_call *call);
struct span vhost_settings(const struct manage_call *call);
/* Add the name of the policy that applies, if there is one. Returns the policy's definition. */
json_t *vhost_put_policy(const struct manage_call *call, const struct amqp_declared *object,
                         json_t *item);
manage_source_fn vhosts_source;
manage_source_fn policies_source;
manage_source_fn operator_policies_source;

/* --- rates.c --- */

enum stat {
    STAT_READY,
    STAT_HELD,
    STAT_LETTERS, /* dead letters that wait for their target */
    STAT_CONSUMERS,
    STAT_PUBLISHED,
    STAT_DELIVERED,
    STAT_ACKED,
    STAT_REDELIVERED,
    STAT_COUNT,
};

/* The sum of some queues. It begins zeroed. */
struct stats {
    uint64_t queues;
    uint64_t values[STAT_COUNT];
    double rates[STAT_COUNT]; /* per second */
};

struct rates *rates_new(struct frontd *frontd);
/* Add a queue. `now` is its item in a list of groups with counts; NULL: take the last sample. */
void stats_add(struct stats *self, const struct rates *rates, const struct catalog_stream *stream,
               const struct list_item_view *now);
/* Add `messages` and its like to an object, or add `message_stats`. */
void stats_put_lengths(const struct stats *self, json_t *object);
void stats_put_traffic(const struct stats *self, json_t *object);

/* --- queues.c, exchanges.c and bindings.c. They find only what the caller may see. --- */

const struct catalog_stream *queues_find(const struct manage_call *call, struct span name);
/* Add the last samples of all queues in the session's vhost. */
void queues_add_stats(const struct manage_call *call, struct stats *stats);
manage_source_fn queues_source;
manage_source_fn consumers_source;

/* The exchange in a parameter, where amq.default stands for the empty name. */
struct span exchanges_param(const struct manage_call *call, const char *name);
bool exchanges_have(const struct manage_call *call, struct span name);
size_t exchanges_count(const struct manage_call *call);
manage_source_fn exchanges_source;

/* Append the whole spec, with its `bindings`. */
void bindings_put_stream(struct buf *spec, const struct catalog_stream *stream);
void bindings_put_exchange(struct buf *spec, const struct catalog_exchange *exchange);
manage_source_fn bindings_source;
manage_step_fn binding_post;
manage_step_fn binding_delete;

/* --- connections.c and probes.c --- */

manage_source_fn connections_source;
manage_step_fn connection_delete;
manage_step_fn connections_of_user_delete;
/* Ask for the connections that the caller may see. The second function reads the answer. */
void connections_ask(struct manage_call *call);
uint64_t connections_count(const struct manage_call *call, struct span answer);

json_t *probes_node_name(uint64_t node);
manage_step_fn probe_ready;
manage_step_fn probe_alarms;
manage_step_fn probe_local_alarms;
manage_step_fn probe_listener;
manage_step_fn overview_get;
manage_step_fn cluster_name_get;
manage_source_fn nodes_source;
manage_source_fn feature_flags_source;
manage_source_fn empty_source;

/* --- inner.c --- */

/* Gets each method of the channel. `content` is NULL unless the method has a message. */
typedef void inner_reply_fn(struct manage_call *call, const struct amqp_method *method,
                            const struct amqp_message *content);
/* Open a connection and a channel. An exception fails the call. Returns false if it has failed. */
bool inner_open(struct manage_call *call, inner_reply_fn *on_reply);
void inner_send(struct manage_call *call, const struct amqp_method *method,
                const struct amqp_message *content);
/* Close the connection, and then respond with this JSON, which may be empty. */
void inner_finish(struct manage_call *call, unsigned status, struct span json);
/* All in one: send a method, and respond with this status if the method succeeds. */
void inner_run(struct manage_call *call, const struct amqp_method *method, unsigned status);
void inner_destroy(struct manage_call *call);

/* --- methods.c --- */

manage_step_fn queue_put;
manage_step_fn queue_delete;
manage_step_fn queue_purge;
manage_step_fn queue_get_messages;
manage_step_fn exchange_put;
manage_step_fn exchange_delete;
manage_step_fn exchange_publish;

/* --- change.c --- */

/* Add requests with change_add or through `file`, or refuse the call. Returns the status of
 * success, or 0 to be called again in the next step. After a conflict, the plan starts again. */
typedef unsigned change_plan_fn(struct manage_call *call, struct definitions *file);
void change_begin(struct manage_call *call, change_plan_fn *plan);
/* The request is for the session's namespace. */
void change_add(struct manage_call *call, uint32_t type, struct span body);
void change_destroy(struct manage_call *call);

manage_step_fn vhost_put;
manage_step_fn vhost_delete;
manage_step_fn policy_put;
manage_step_fn policy_delete;
manage_step_fn definitions_post;

/* --- users.c --- */

/* The name with which a user logs in. It is valid until the catalogue changes. */
struct span users_login_of(const struct manage_call *call, struct span user);
/* The name of the user whose login is in the path, or "". It borrows from the catalogue. */
const char *users_name_in_path(const struct manage_call *call);
manage_step_fn whoami_get;
manage_source_fn users_source;
manage_source_fn users_without_rights_source;
manage_source_fn permissions_source;
manage_step_fn user_put;
manage_step_fn user_delete;
manage_step_fn permission_put;
manage_step_fn permission_delete;
/* Plan to take all rights in the session's vhost from the users of RabbitMQ's tools. Others may
 * need them for the namespace's other streams. */
void permissions_plan_removal(struct manage_call *call, struct definitions *file);
/* The event `other_user` of definitions. It changes a password and permissions, but no role. */
void users_plan_imported(struct manage_call *call, struct definitions *file, const json_t *item,
                         json_t *permissions);
/* Reorder the definitions in the call's body, because a new password ends the caller's session. */
void users_put_caller_last(struct manage_call *call);

#endif
