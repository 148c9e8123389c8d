/* private: what the files of the copier for Kafka share. copier/source.h describes the calls. */
#ifndef COPIER_KAFKA_PRIVATE_H
#define COPIER_KAFKA_PRIVATE_H

#include <librdkafka/rdkafka.h>

#include "client/base/client.h"
#include "common/base/err.h"
#include "copier/page.h"

enum { TEXT_SIZE = 400 };
#define SHARE_STATE_TOPIC "__share_group_state"

struct source {
    rd_kafka_t *admin;       /* its ends include open transactions */
    rd_kafka_t *pages;       /* fetches much at once */
    rd_kafka_t *singles;     /* fetches little */
    _Atomic uint64_t closed; /* how many sockets `pages` has closed */

    struct groups *groups;
    _Atomic uint64_t asked_us; /* as source_list_asked_us */
    atomic_bool has_failed;    /* so `topics` may be out of date */
    atomic_bool lacks_ids;     /* librdkafka is too old */

    pthread_mutex_t lock; /* for these four */
    struct topics *topics;
    struct buf brokers;
    uint64_t brokers_sum; /* a hash of them */
    struct buf remarks;   /* on groups that belong to no stream */

    /* only for the thread that lists */
    uint64_t topics_us;
    uint64_t ends_sum;
    bool is_idle;
};

struct reader {
    struct source *source;
    char *stream;
    char *topic;
    int32_t partition;
    rd_kafka_resp_err_t error; /* of the last fetch */
    int64_t sender;            /* the broker of the last record, plus 1 */
    uint64_t moves;            /* how often that has changed */
    uint64_t gap_from;         /* the last pages had no record from here to before `gap_end` */
    uint64_t gap_end;
    struct sample { /* the last records whose size in Kafka was estimated */
        uint64_t from;
        uint64_t end;
        uint64_t bytes;
        uint64_t size;
    } sample;
};

/* Returns 0 if there is no error. Otherwise append what has failed to `why`. */
static inline int kafka_check(rd_kafka_resp_err_t error, const char *what, struct buf *why)
{
    if (error != 0) {
        buf_printf(why, "cannot %s at the source: %s", what, rd_kafka_err2str(error));
    }
    return error != 0 ? ERR_AGAIN : 0;
}

/* login.c: returns NULL if the properties in `secret` are wrong. */
rd_kafka_conf_t *login_conf(const char *secret, struct buf *why);
/* Make the client, unless it exists. `settings` has NAME=VALUE, separated by spaces. They stay in
 * `conf` for the next client. */
bool login_client(rd_kafka_conf_t *conf, const char *settings, rd_kafka_t **client,
                  struct buf *why);

/* admin.c: wait for the answer to a request, which has a deadline. Destroys the queue. */
rd_kafka_event_t *admin_answer(rd_kafka_queue_t *queue);
/* The options of a request to this broker; -1: librdkafka chooses one. */
rd_kafka_AdminOptions_t *admin_options(rd_kafka_t *client, int32_t broker);
/* Set a pointer to a function that an older librdkafka lacks. Returns false then. */
bool admin_find(void *ret_call, const char *name);
/* Append a topic's settings as lines. */
int admin_settings(const struct reader *reader, int32_t leader, struct buf *settings,
                   struct buf *remarks, struct buf *why);
/* Ask for the settings of a group, whose name is not empty. Then make remarks of the answer. */
rd_kafka_queue_t *admin_ask_group(rd_kafka_t *client, const char *group);
void admin_group_settings(rd_kafka_queue_t *queue, const char *group, struct buf *remarks);
/* Say what may be hidden from the login. `sees_any_group`: it may describe a made-up one.
 * *has_acls remembers what earlier calls have found. */
void admin_rights(rd_kafka_t *client, bool sees_any_group, bool *has_acls, struct buf *remarks);

/* topics.c: ask for all topics, if that is due. The other calls need one success. */
rd_kafka_resp_err_t topics_refresh(struct source *self, const struct source_list *list);
void topics_list(struct source *self, struct source_list *list);
/* The topic of a stream. Free it with mem_free. */
char *topics_name_of(struct source *self, const char *stream, int32_t *ret_partition);
/* Set the empty buffer `name`. Returns false if no wanted topic has this ID. */
bool topics_name_by_id(struct source *self, struct span id, struct buf *name);
struct listed {
    int partitions; /* of the topic; 0: the partition is not listed, or not wanted */
    int32_t leader;
    int factor;
    struct uuid id; /* nil: unknown */
};
struct listed topics_find(struct source *self, const char *name, int32_t partition);
/* Returns the error for a partition that is not listed. */
int topics_explain_missing(const struct reader *reader, struct buf *why);

/* positions.c: the result owns `conf`, from which it makes its clients. */
struct groups *positions_new(struct source *source, rd_kafka_conf_t *conf);
/* Scan all groups if the operator has asked for news since the last such scan. That renews
 * source.remarks. If the scan fails, positions_of returns the error. */
void positions_refresh(struct groups *self, const struct source_list *list);
/* Append a partition's groups as a SourceState. `state` gets what else is known of them. */
int positions_of(const struct reader *reader, uint64_t since_us, struct buf *groups,
                 struct source_state *state, struct buf *why);

/* fetch.c */
int fetch_page(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why);
int fetch_one(struct reader *reader, uint64_t below, struct page *page, struct buf *why);
/* Translate RD_KAFKA_OFFSET_BEGINNING or RD_KAFKA_OFFSET_END to one of our offsets. */
int fetch_offset(const struct reader *reader, int64_t which, uint64_t *ret_offset, struct buf *why);

#endif
