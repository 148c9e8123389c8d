/* private: what the files of JetStream share. Names of streams and groups are native unless they
 * are called "shown".
 *
 * A file calls only the files that come before it in this list:
 *
 *   names index events announcer advisory audit changes call records dead   this header
 *   retention rights wishes publish direct get remove subjects totals       this header
 *   account checks replicas                                                 this header
 *   settings info reset copies pace samples deliver channel member acks     member.h
 *   consumers streams api jetstream                                         the requests */
#ifndef FRONTD_JETSTREAM_PRIVATE_H
#define FRONTD_JETSTREAM_PRIVATE_H

#include "common/gateways/jet_message.h"
#include "common/wire/fields.h"

#include "frontd/gateway/consumer.h"
#include "frontd/gateway/walk.h"
#include "frontd/jetstream/jetstream.h"
#include "frontd/jetstream/publish.h"
#include "frontd/switch/screen.h"

#define JET_DELETED   "409 Consumer Deleted"
#define JET_PUSHER    "nats push" /* begins the name of a member that serves a subscription */
#define JET_IN_USE    "consumer name already in use"
#define JET_IS_SEALED "invalid operation on sealed stream"
#define JET_TOO_FEW   "too many nodes are down or out of reach"
#define JET_CLOSING   "the server closes this connection; the request may still take effect"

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
    uint64_t id; /* random */
    uint64_t catalog_mark;
    uint64_t unwatched_us;       /* in this turn of the loop, nobody watches requests */
    struct jet_traits traits;    /* of the stream that jet_index_stream has found */
    const char *subject_problem; /* why it has refused a subject with a stream's prefix; or NULL */
    bool refuses_ack;            /* the member that it waited for has ended */
    uint64_t hurry_until_ms; /* a wait for a channel was in vain: until then, others are short */
    uint64_t pull_count;     /* of all members */
    struct jet_store store;
    struct hash *members;               /* by "STREAM.CONSUMER", as shown */
    struct gateway_consumers consumers; /* the same by channel */
    struct list acking;                 /* members with acknowledgements that are not sent yet */
    struct buf lost;    /* the consumer that was just deleted, if it was gone already */
    struct buf copies;  /* an EsPublish that is not sent yet */
    struct buf text;    /* scratch */
    struct buf headers; /* scratch */
};

struct jet_call;
struct jet_member;
typedef void jet_done_fn(struct jet_call *call, const struct gateway_answer *answer);

/* A request of the client, or some work of ours, as a chain of frames. It ends when a step returns
 * without jet_ask. */
struct jet_call {
    struct gateway_call inner;
    struct jet *jet;
    jet_done_fn *done; /* the next step */
    const char *type;  /* of the answer: "stream_info" */
    struct buf reply;  /* the subject for the answer; empty: none */
    struct buf stream;
    struct buf group;
    struct buf items; /* what is left of a list */
    struct buf data;  /* the part of the answer that is known */
    struct buf info;  /* a GroupInfo */
    struct buf spec;  /* the GroupSpec that the client wants */
    uint64_t offset;  /* of the wanted record, or of a page of subjects */
    uint32_t count;
    uint32_t channel; /* of the member that waits for the end of this call */
    void (*describe_item)(struct jet_call *call, struct span json); /* NULL: it is no list */
    bool lists_groups;
    bool is_reset;    /* of a consumer, to `offset` */
    bool is_repeated; /* the stream to be created existed already */
    bool is_direct;   /* the client takes any payload for a value, so errors are statuses */
    bool is_counted;  /* its answer counts as one of the API */
    struct buf audit; /* the advisory about it, up to the answer; empty: nobody wants it */
    struct jet_get *get;
    struct jet_usage *usage;
    bool has_dead; /* the stream's NAME-dead is to be purged or deleted, too */
    struct jet_scan {
        jet_done_fn *done;
        /* Not NULL: it gets each record, and returns false to end the scan. */
        bool (*take)(struct jet_call *call, const struct record_walk *walk);
        uint64_t before;       /* not 0: it ends with the page that reaches this offset, */
        uint64_t count_max;    /* or this count, */
        uint32_t pages_left;   /* or after so many pages */
        struct buf read;       /* Read without `start` */
        uint64_t end;          /* the stream's next offset when the scan began */
        uint64_t count;        /* of matching records */
        uint64_t first;        /* offset of the first one */
        uint64_t last;         /* offset of the last one, unless `only_counts` */
        struct hash *subjects; /* not NULL: it gets a struct jet_subject for each key */
        struct buf offsets;    /* uint64_t for each of them, if `keeps_offsets` */
        uint64_t from;         /* of the open Read */
        uint64_t bytes;        /* of the matching records, or of `subjects` */
        uint64_t bytes_max;    /* beyond it, the scan fails; 0: no limit */
        uint64_t until_ms;     /* then the scan fails; 0: never */
        uint64_t last_before;  /* as in Read */
        uint64_t gaps_left;    /* not 0: it only lists so many removed offsets in `data` */
        uint32_t retries;
        uint32_t laps;    /* how often `end` has moved */
        bool only_counts; /* level 4: logd sends no records */
        bool is_own;      /* it serves a consumer that the user may use: `sub` is not needed */
        bool is_subject;  /* the filter is one matcher, even if it has a comma */
        bool keeps_offsets;
        bool needs_one; /* it ends at the first match */
    } scan;
    struct jet_last {
        jet_done_fn *done;
        uint64_t end;       /* the stream's next offset at the first step */
        uint64_t found;     /* the highest match so far */
        uint64_t none_from; /* no record from here on has matched */
        uint64_t asked;     /* where the current step began */
    } last;
    struct jet_census { /* of scan.subjects */
        jet_done_fn *done;
        struct buf filter;
        struct jet_subject *current;
        size_t cursor;
        uint64_t total;    /* of all subjects; 0: not known */
        uint64_t until_ms; /* for all totals of a list */
    } census;
    bool wants_deleted; /* the request has deleted_details */
};

struct jet_subject {
    uint64_t count;
    char name[];
};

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
void jet_refuse_publish(struct jet *self, struct span to, struct span stream, enum jet_code code,
                        const char *text);
/* Translate a native error, and append its text. */
enum jet_code jet_code_of(int error, struct span detail, struct buf *text);
void jet_refuse(struct jet_call *call, enum jet_code code, const char *text);
/* If the answer is an Error, tell the client. */
bool jet_has_failed(struct jet_call *call, const struct gateway_answer *answer);
/* Refuses the request and returns true, if its stream is offline. */
bool jet_refuse_offline(struct jet_call *call);
/* Answer with call->data, or go on with the next item of a list. */
void jet_info_done(struct jet_call *call);
void jet_deleted(struct jet_call *call, const struct gateway_answer *answer);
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
bool jet_is_clustered(const struct jet *self);
/* Has the cluster this level, or no other node? */
bool jet_has_level(const struct jet *self, uint32_t level);
/* Does the level allow tables and removing single records, or will it be raised for them? */
bool jet_has_tables(const struct jet *self);

/* Append the member "domain" with a comma before it, if there is a domain. */
void jet_domain_append(struct buf *out, const struct frontd *frontd);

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
/* call->info is the filter in the request's subject. Returns false after a refusal. */
bool jet_consumer_agrees(struct jet_call *call, struct span json, bool is_durable);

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
/* Read the call's stream from an offset (0: the first) to its end, and fill call->scan. */
void jet_scan(struct jet_call *call, uint64_t from, struct span filter, bool is_last_per_key,
              jet_done_fn *done);
/* Begin the same scan again. */
void jet_scan_repeat(struct jet_call *call, uint64_t from);
/* Does the filter of the call's scan name only one subject? */
bool jet_scan_is_by_key(const struct jet_call *call, struct span filter);

/* --- last.c --- */
/* Like jet_scan, but only for scan.last. The answer has that record. */
void jet_last_find(struct jet_call *call, uint64_t from, struct span filter, jet_done_fn *done);

/* --- direct.c and get.c --- */
/* A request for messages. call->spec has its subjects, and call->items their matchers, both with
 * spaces between them. */
struct jet_get {
    enum { GET_AT, GET_NEXT, GET_LAST, GET_BATCH, GET_MULTI } kind;
    uint64_t from;
    uint64_t up_to; /* 0: no limit */
    uint64_t batch; /* 0: no limit */
    uint64_t bytes_left;
    bool omits_headers;
    uint64_t sent;
    uint64_t last; /* offset that was sent */
    uint64_t pending;
    bool has_comma;           /* in a subject, so logd's filter is too wide */
    bool reads_history;       /* for the keys in call->data, whose last records are too new */
    struct jet_newest **next; /* GET_MULTI: `pending` of them are left to send */
};
void jet_direct_send(struct jet_call *call, const struct record_walk *walk);
void jet_direct_batch(struct jet_call *call);
void jet_direct_multi(struct jet_call *call);
void jet_get(struct jet_call *call, struct span json, struct span subject);

/* --- remove.c --- */
void jet_stream_purge(struct jet_call *call, struct span json);
void jet_message_delete(struct jet_call *call, struct span json);

/* --- totals.c --- */
struct jet_totals *jet_totals_new(struct owner *owner);
/* Find census.total for the StreamInfo in call->info. May call `done` at once. */
void jet_total_find(struct jet_call *call, jet_done_fn *done);

/* --- subjects.c --- */
/* Count the records of each subject that matches the request's subjects_filter. */
void jet_subjects_count(struct jet_call *call, const struct jet_object *request, jet_done_fn *done);
/* Append the wanted page as the last member of a stream's `state`, and close that object. */
void jet_subjects_append(struct jet_call *call);

/* --- api.c, streams.c and consumers.c --- */
/* `subject` is what follows "$JS.". */
void jet_api(struct jet *self, struct span subject, const struct nats_message *message);
void jet_stream_create(struct jet_call *call, struct span json);
void jet_stream_update(struct jet_call *call, struct span json);
void jet_stream_info(struct jet_call *call, struct span json);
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
/* Append its configuration to call->data, with that number. */
void jet_consumer_config(struct jet_call *call, struct span name, struct span spec);
/* Append a comma and the member "cluster" to call->data. */
void jet_replicas_append(struct jet_call *call, const struct stream_info_view *info);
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
/* Look there for a record of the queue, and answer like a Read. Returns false if it cannot. */
bool jet_dead_find(struct jet_call *call, uint64_t offset, jet_done_fn *done);
/* Remove the record that jet_dead_find has found. */
void jet_dead_remove_found(struct jet_call *call, jet_done_fn *done);

/* --- account.c --- */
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
/* Begin the object of an advisory. */
void jet_advisory_begin(struct buf *out, const struct frontd *frontd, const char *type);
struct jet_about {
    struct span namespace_;
    struct span stream;
    struct span group; /* empty: it is about the stream */
    bool is_local;     /* no other gateway knows of it */
    uint32_t witness;  /* not 0: in a large cluster, perhaps only this node knows of it */
};
/* `word` is that of the subject. `type` lacks "stream_" or "consumer_". `more` are members. */
void jet_announce(struct jetstream *shared, struct jet_about about, const char *word,
                  const char *type, const char *more);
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
