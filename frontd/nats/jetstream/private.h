/* private: what the files of JetStream share. Names of streams and groups are native unless they
 * are called "shown".
 *
 * A file calls only the files that come before it in this list:
 *
 *   state names index events announcer advisory audit changes call records   this header
 *   scan last dead retention rights wishes publish direct get remove         this header, scan.h
 *   subjects totals checks replicas account stream_info                      this header
 *   settings info reset copies pace samples deliver channel member acks      member.h
 *   consumers streams lists api jetstream                                    the requests */
#ifndef FRONTD_NATS_JETSTREAM_PRIVATE_H
#define FRONTD_NATS_JETSTREAM_PRIVATE_H

#include "common/gateways/jet_schedule.h"
#include "common/gateways/timer_table.h"
#include "common/wire/fields.h"

#include "frontd/gateway/consumer.h"
#include "frontd/gateway/walk.h"
#include "frontd/nats/jetstream/jetstream.h"
#include "frontd/nats/jetstream/publish.h"
#include "frontd/nats/jetstream/scan.h"
#include "frontd/topics/switch/screen.h"

#define JET_DELETED "409 Consumer Deleted"
#define JET_PUSHER  "nats push" /* begins the name of a member that serves a subscription */
#define JET_TOO_FEW "too many nodes are down or out of reach"
#define JET_CLOSING "the server closes this connection; the request may still take effect"

enum { JET_NS_PER_US = 1000 };

/* A subscription of this connection may want the messages of this push consumer. */
typedef void jet_attach_fn(struct jet *jet, struct span subject, struct span stream,
                           struct span group);

struct jetstream {
    jet_attach_fn *attach;
    struct frontd *frontd;
    struct list connections; /* struct jet */
    struct wheel_timer timer;
    struct jet_events *events;
    struct jet_announcer *announcer;
    struct hash *api_counts; /* by namespace: see audit.c */
    struct jet_totals *totals;
    struct jet_accounts *accounts;
    uint64_t linked_ms; /* at this time, no logd was away */
    /* The index. Its keys are a namespace, a space, and a subject. */
    uint64_t pushes_revision;
    uint64_t groups_sum; /* of the hashes of the groups that were looked at */
    uint64_t newest_group_id;
    struct hash *pushes; /* by deliver_subject */
    struct buf key;
};

struct jet {
    struct list link;
    struct jetstream *shared;
    struct frontd *frontd;
    struct session *session;
    const struct jet_host *host;
    struct gateway_client *client;
    uint64_t id;                 /* random */
    struct barrier_wait wait;    /* of the request that is first in the input */
    uint64_t unwatched_us;       /* in this turn of the loop, nobody watches requests */
    struct jet_traits traits;    /* of the stream that jet_index_stream has found */
    const char *subject_problem; /* why it has refused a subject with a stream's prefix; or NULL */
    bool refuses_ack;            /* the member that it waited for has ended */
    uint64_t hurry_until_ms; /* a wait for a channel was in vain: until then, others are short */
    uint64_t pull_count;     /* of all members */
    struct {
        struct uuid id;
        uint64_t version;
    } table; /* that of the last get, so that its settings need not be decoded again */
    struct jet_store store;
    /* When the client's changes of sizes were confirmed, so that account info shows them. */
    struct jet_writes {
        struct buf stream;  /* of the last publish */
        uint64_t stream_ms; /* 0: the kept count has that publish */
        uint64_t serial;    /* increases with each publish */
        uint64_t others_ms; /* a publish to another stream, or a removal */
    } writes;
    struct hash *members;               /* by "STREAM.CONSUMER", as shown */
    struct gateway_consumers consumers; /* the same by channel */
    struct list acking;                 /* members with acknowledgements that are not sent yet */
    struct buf lost;    /* the consumer that was just deleted, if it was gone already */
    struct buf copies;  /* an EsPublish that is not sent yet */
    struct buf text;    /* scratch */
    struct buf headers; /* scratch */
};

struct jet_member;

/* A request of the client, or some work of ours, as a chain of frames. It ends when a step returns
 * without jet_ask. What only one job needs is in that job's state. */
struct jet_call {
    struct gateway_call inner;
    struct jet *jet;
    jet_done_fn *done; /* the next step */
    const char *type;  /* of the answer: "stream_info" */
    struct buf reply;  /* the subject for the answer; empty: none */
    struct buf stream;
    struct buf group;
    uint32_t channel; /* of the member that waits for the end of this call */
    bool is_direct;   /* the client takes any payload for a value, so errors are statuses */
    bool is_counted;  /* its answer counts as one of the API */
    /* Not NULL: the names are those of an item of a list, which gets the answer; or NULL if the
     * item no longer exists. */
    void (*take_item)(struct jet_call *call, const struct json_writer *members);
    uint64_t counts_until_ms; /* then it waits for no more slow counts; 0: none has begun */
    uint64_t collected_bytes; /* memory for what its job has taken from scans */
    struct jet_scan scan;
    struct jet_state *states;
};

/* --- state.c --- */
/* A kind of work that takes several steps. Its file has one such constant. */
struct jet_job {
    size_t size;                  /* of its state */
    void (*release)(void *state); /* may be NULL */
};
/* The state of a job in this call. It begins zeroed, and ends with the call. */
void *jet_state(struct jet_call *call, const struct jet_job *job);
void jet_states_release(struct jet_call *call);
/* A copy that ends with the call. */
struct span jet_keep(struct jet_call *call, struct span bytes);

/* --- call.c --- */
struct jet_call *jet_call_new(struct jet *jet, struct span reply);
/* The call that waits for this frame. NULL if the frame stores messages. */
struct jet_call *jet_call_of(const struct gateway_frame *frame);
/* End the call, unless it has an open frame. */
void jet_call_leave(struct jet_call *call);
/* Send a frame. `done` is the next step. */
void jet_ask(struct jet_call *call, uint32_t channel, uint32_t type, struct span body,
             jet_done_fn *done);
/* The same as the server's own work, which needs none of the user's rights. */
void jet_ask_own(struct jet_call *call, uint32_t type, struct span body, jet_done_fn *done);
/* For a frame that the caller sends with call->inner. Returns false if it must not, because no
 * leader would get it. `done` then gets an error. */
bool jet_ask_begin(struct jet_call *call, uint32_t type, jet_done_fn *done);
/* Go on after a while, with an empty answer. */
void jet_pause(struct jet_call *call, uint64_t ms, jet_done_fn *done);
void jet_send(struct jet *self, struct span to, struct span payload);
/* `status` is the rest of the first line, and perhaps headers, without the last line end. */
void jet_send_status(struct jet *self, struct span to, const char *status);
void jet_refuse_publish(struct jet *self, struct span to, struct span stream,
                        enum jet_refusal refusal, const char *hint);
/* Translate a native error, and append the hint. */
enum jet_refusal jet_refusal_of(int error, struct span detail, struct buf *hint);
void jet_refuse(struct jet_call *call, enum jet_refusal refusal, const char *hint);
/* If the answer is an Error, tell the client. */
bool jet_has_failed(struct jet_call *call, const struct gateway_answer *answer);
/* Refuses the request and returns true, if its stream is offline. */
bool jet_refuse_offline(struct jet_call *call);
/* Send an object with these members, or add it to the list. */
void jet_answer(struct jet_call *call, const struct json_writer *members);
/* A last step: answer with "success", or with the error. */
void jet_confirm(struct jet_call *call, const struct gateway_answer *answer);
/* Read a request that may have these members. Returns false after a refusal. */
bool jet_request_read(struct jet_call *call, struct jet_object *request, struct span json,
                      const char *names);
void jet_consumer_describe(struct jet_call *call, jet_done_fn *done);

/* --- names.c --- */
/* Append "STREAM.CONSUMER", as shown. */
void jet_key_append(struct buf *out, struct span stream, struct span group);
struct jet_member *jet_member_find(struct jet *jet, struct span stream, struct span group);
const struct catalog_stream *jet_find_stream(const struct jet *self, struct span name);
const struct catalog_group *jet_find_group(const struct jet *self, struct span stream,
                                           struct span name);
/* The stream's group after `last`, or its first one if that is NULL. */
const struct catalog_group *jet_next_group(const struct jet *self, struct span stream,
                                           const struct catalog_group *last);
/* Empty if there is no such stream. */
struct span jet_spec_of(const struct jet *self, struct span stream);
bool jet_has_timers(const struct jet_call *call); /* its stream */
/* The name of that stream, or of its table of timers. */
struct span jet_place_of(const struct jet_call *call, bool in_timers, char room[NAME_SIZE_MAX]);
bool jet_is_clustered(const struct jet *self);

/* Write a name as it is shown. */
void jet_name_put(struct json_writer *out, const char *member, struct span name, bool is_group);
/* Write the member "domain", if there is a domain. */
void jet_domain_put(struct json_writer *out, const struct frontd *frontd);

/* --- index.c --- */
struct jetstream *jet_index_new(struct frontd *frontd, struct owner *owner, jet_attach_fn *attach);
/* The name of the stream that stores this subject, or all of a valid matcher; empty: none. */
struct span jet_index_stream(struct jet *jet, struct span subject, bool is_matcher);
/* The same for a subject that begins with `$`. */
struct span jet_index_event(struct jetstream *self, struct span namespace_, struct span subject);
/* Attach the push consumers that deliver to this subject. */
void jet_index_attach(struct jet *jet, struct span subject);

/* --- rights.c --- */
bool jet_may_consume(const struct jet *self, struct span stream, struct span group);
/* The others return true for a client without `subject:` rules. */
/* May it publish to $JS.API.WORDS.SHOWN? */
bool jet_may_request(const struct jet *self, const char *words, struct span shown);
/* `names` is a subject from a stream's name on. Is it the only way to write what it names? */
bool jet_names_are_exact(const struct jet *self, struct span names, size_t words_max);
/* May it replace all messages: may it purge the stream, or publish to all its subjects? */
bool jet_may_roll_up(const struct jet *self, struct span stream);
/* `filter` is that in the request's subject. Returns false after a refusal. */
bool jet_consumer_agrees(struct jet_call *call, struct span json, struct span filter,
                         bool is_durable);

/* --- wishes.c --- */
/* Also fills jet->headers, for batch_append. `self` is zeroed. */
void jet_wishes_read(struct jet_wishes *self, struct jet *jet, struct span stream,
                     const struct nats_message *message);

/* --- records.c --- */
struct span jet_subject_of(const struct batch_record *record, struct span shown_stream);
/* Returns the record's headers and the lines `more` as on the wire; nothing if there are none. The
 * result is in jet->headers. */
struct span jet_headers_of(struct jet *jet, struct span stream, const struct batch_record *record,
                           const char *more);

/* --- last.c --- */
/* Like jet_scan, but only for scan.last. The answer has that record. */
void jet_last_find(struct jet_call *call, jet_done_fn *done, struct jet_scan_options options);

/* --- direct.c and get.c --- */
/* A request for messages. */
struct jet_get {
    enum { GET_AT, GET_NEXT, GET_LAST, GET_BATCH, GET_MULTI } kind;
    uint64_t from;
    uint64_t up_to; /* 0: no limit */
    uint64_t batch; /* 0: no limit */
    uint64_t bytes_max;
    bool omits_headers;
    struct buf subjects; /* GET_MULTI: with a space after each */
    struct buf matchers; /* for all subjects, with spaces between them */
    bool has_comma;      /* in a subject, so logd's filter is too wide */
};
/* `get` lasts as long as the call. */
void jet_direct_send(struct jet_call *call, const struct jet_get *get,
                     const struct record_walk *walk);
void jet_direct_batch(struct jet_call *call, const struct jet_get *get);
void jet_direct_multi(struct jet_call *call, const struct jet_get *get);
void jet_get(struct jet_call *call, struct span json, struct span subject);

/* --- remove.c --- */
void jet_stream_purge(struct jet_call *call, struct span json);
void jet_message_delete(struct jet_call *call, struct span json);

/* --- totals.c --- */
struct jet_totals *jet_totals_new(struct owner *owner);
/* Find the number of subjects for a StreamInfo. May call `done` at once. */
void jet_total_find(struct jet_call *call, struct span stream_info, jet_done_fn *done);
uint64_t jet_total_found(struct jet_call *call); /* 0: it is not known */

/* --- subjects.c --- */
/* Count the records of each subject that matches the request's subjects_filter. */
void jet_subjects_count(struct jet_call *call, const struct jet_object *request, jet_done_fn *done);
/* Write the wanted page, unless it is empty; and the members that say which page it is. */
void jet_subjects_put(struct json_writer *out, struct jet_call *call);
void jet_subjects_put_range(struct json_writer *out, struct jet_call *call);

/* --- stream_info.c --- */
void jet_stream_info(struct jet_call *call, struct span json);
void jet_stream_info_of_change(struct jet_call *call, bool did_create);

/* --- lists.c: the consumers of the call's stream, or else the streams --- */
void jet_list_names(struct jet_call *call, struct span json);
void jet_list_infos(struct jet_call *call, struct span json);

/* --- api.c, streams.c and consumers.c --- */
/* `subject` is what follows "$JS.". */
void jet_api(struct jet *self, struct span subject, const struct nats_message *message);
/* Does the request list consumers, or name one that the catalogue here lacks? The subject of a pull
 * has only the names. */
bool jet_may_miss_group(struct jet *self, struct span subject, bool is_pull);
void jet_stream_create(struct jet_call *call, struct span json);
void jet_stream_update(struct jet_call *call, struct span json);
void jet_stream_delete(struct jet_call *call, struct span json);
void jet_consumer_create(struct jet_call *call, struct span json);
void jet_consumer_pause(struct jet_call *call, struct span json);
void jet_consumer_delete(struct jet_call *call, struct span json);

/* --- reset.c --- */
void jet_consumer_reset(struct jet_call *call, struct span json);

/* --- checks.c --- */
bool jet_may_manage(const struct jet_call *call); /* its stream */
/* These return false after a refusal. */
bool jet_stream_allows(struct jet_call *call, struct span json, bool is_update);
/* `config` gets the request's configuration, with the defaults that its stream gives. */
bool jet_consumer_allows(struct jet_call *call, const struct jet_object *request,
                         struct buf *config);

/* --- replicas.c --- */
struct jet_replicas {
    uint32_t count;  /* for the StreamSpec */
    bool is_lowered; /* to one */
};
/* Also sets the num_replicas that is to be stored. Returns false after a refusal. */
bool jet_replicas_choose(struct jet_call *call, struct buf *config, bool is_update,
                         struct jet_replicas *ret_replicas);
/* The num_replicas that a consumer of the call's stream shows for this stored one. */
uint64_t jet_consumer_replicas(const struct jet_call *call, uint64_t stored);
/* Write its member "config", with that number. */
void jet_consumer_config_put(struct json_writer *out, const struct jet_call *call, struct span name,
                             struct span spec);
/* Write the member "cluster". */
void jet_replicas_put(struct json_writer *out, const struct jet_call *call,
                      const struct stream_info_view *info);
void jet_stream_describe(struct jet_call *call, jet_done_fn *done);
/* For a stream or a consumer, which have the same leader. */
void jet_step_down(struct jet_call *call, struct span json);

/* --- retention.c --- */
/* Read the settings that are kept in the specification of the call's stream. */
void jet_stream_settings(const struct jet_call *call, struct jet_object *ret_config);
/* Does the call's stream remove what is acknowledged? */
bool jet_retention_is_acked(const struct jet_call *call);
/* May the call's stream have a consumer with this GroupSpec? `old` is its stored one, or empty.
 * May add dead letters to it. Returns false after a refusal. */
bool jet_retention_allows(struct jet_call *call, struct buf *spec, struct span old);

/* --- dead.c: NAME-dead, for the call's stream --- */
bool jet_dead_exists(const struct jet *jet, struct span queue);
bool jet_dead_is_hidden(const struct jet *jet, const struct catalog_stream *stream);
/* Create it with the queue's limits. With `updates`, an existing one gets these limits, too. That
 * may remove jobs, so the user must be allowed to change the queue. May call `done` at once. */
void jet_dead_ensure(struct jet_call *call, bool updates, jet_done_fn *done);
/* Create it again if it was deleted: the group would wait for it. */
void jet_dead_check(struct jet_member *member);
/* Send a Delete or a Purge. */
void jet_dead_remove(struct jet_call *call, uint32_t type, jet_done_fn *done);
/* Look there for a record of the queue, and answer like a Read. Returns false if it cannot.
 * A call does that at most once. */
bool jet_dead_find(struct jet_call *call, uint64_t offset, jet_done_fn *done);
/* Remove the record that jet_dead_find has found. */
void jet_dead_remove_found(struct jet_call *call, jet_done_fn *done);

/* --- account.c --- */
struct jet_accounts *jet_accounts_new(struct owner *owner);
/* May the client see this stream in lists? */
bool jet_stream_is_shown(const struct jet *jet, const struct catalog_stream *stream);
void jet_account_info(struct jet_call *call, struct span json);

/* --- events.c: the server's own messages. `mark` is a topic of switch/screen.h. --- */
struct jet_events *jet_events_new(struct jetstream *shared, struct owner *owner);
/* May a subscription have this mark? */
bool jet_is_watched(struct jetstream *shared, struct span namespace_, const char *mark);
/* May a subscriber or a stream want the advisory with this subject? */
bool jet_event_is_wanted(struct jetstream *shared, struct span namespace_, struct span subject);
/* The stream that stores it. Empty if there is none, or if one of its readers must not see it. */
struct span jet_event_stream(struct jetstream *shared, struct span namespace_, struct span subject);
/* Do too many wait? Then so many more count as dropped. */
bool jet_events_overflow(struct jetstream *shared, uint64_t count);
/* Publish it soon. With SCREEN_ADVISORIES, a stream may also store it. Allowed everywhere. */
void jet_event_send(struct jetstream *shared, struct span namespace_, const char *mark,
                    const struct nats_message *message);

/* --- announcer.c --- */
struct jet_announcer *jet_announcer_new(struct jetstream *shared, struct owner *owner);
/* All gateways call it, and one publishes the advisory. `witness`: see struct jet_about. */
void jet_announcer_send(struct jet_announcer *self, struct span namespace_, uint32_t witness,
                        const struct nats_message *message);

/* --- audit.c --- */
/* Show a request or an acknowledgement to those who watch them. */
void jet_trace(struct jet *self, const struct nats_message *message);
void jet_audit_begin(struct jet_call *call, const struct nats_message *request);
void jet_audit_end(struct jet_call *call, struct span answer, bool is_error);

/* --- changes.c --- */
void jet_changes_follow(struct jetstream *shared, struct owner *owner);

/* --- advisory.c --- */
/* Write the members that all advisories have. */
void jet_advisory_put(struct json_writer *out, const struct frontd *frontd, const char *type);
struct jet_about {
    struct span namespace_;
    struct span stream;
    struct span group; /* empty: it is about the stream */
    bool is_local;     /* no other gateway knows of it */
    uint32_t witness;  /* not 0: in a large cluster, perhaps only this node knows of it */
};
/* `word` is that of the subject. `type` lacks "stream_" or "consumer_". `more` are members. */
void jet_announce(struct jetstream *shared, struct jet_about about, const char *word,
                  const char *type, const struct json_writer *more);
void jet_announce_action(struct jetstream *shared, struct jet_about about,
                         enum catalog_action action);
/* The same, if the member is a consumer that the catalogue does not have. */
void jet_advise_member(const struct jet_member *member, enum catalog_action action);
struct jet_advisory {
    enum { JET_SPENT /* by max_deliver */, JET_TERMINATED, JET_NAKED, JET_SAMPLED } kind;
    uint64_t offset;
    uint64_t deliveries;
    uint64_t sequence;
    struct span reason;
    uint64_t ack_us; /* JET_SAMPLED: from the delivery to the acknowledgement */
};
void jet_advise(struct jet_member *member, const struct jet_advisory *advisory);
/* The same for the messages in a BUS_LOG_GIVEN_UP. `ud` is the struct jetstream. */
void jet_advise_given_up(void *ud, const struct bus_message *message);

#endif
