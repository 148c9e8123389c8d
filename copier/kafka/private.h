/* private: what the files of the copier for Kafka share. copier/source.h describes the calls. */
#ifndef COPIER_KAFKA_PRIVATE_H
#define COPIER_KAFKA_PRIVATE_H

#include <librdkafka/rdkafka.h>

#include "client/base/client.h"
#include "common/base/err.h"
#include "copier/page.h"

enum { TEXT_SIZE = 400 };

struct source {
    rd_kafka_t *admin;       /* its ends include open transactions */
    rd_kafka_t *pages;       /* fetches much at once */
    rd_kafka_t *singles;     /* fetches little */
    _Atomic uint64_t closed; /* how many sockets `pages` has closed */

    pthread_mutex_t topics_lock;
    const rd_kafka_metadata_t *topics;
    uint64_t topics_us;

    pthread_mutex_t positions_lock;
    rd_kafka_conf_t *groups_conf;
    rd_kafka_t *groups;     /* asks for the positions; NULL after a failure */
    struct hash *positions; /* by stream */
    rd_kafka_resp_err_t positions_error;
    uint64_t positions_us;
};

struct reader {
    struct source *source;
    char *stream;
    char *topic;
    int32_t partition;
    uint64_t gap_from; /* the last pages had no record from here to before `gap_end` */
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
/* Write an error of librdkafka, or its true cause. */
void login_explain(const char *error, char cause[TEXT_SIZE]);
/* Make the client, unless it exists. `settings` has NAME=VALUE, separated by spaces. They stay in
 * `conf` for the next client. */
bool login_client(rd_kafka_conf_t *conf, const char *settings, rd_kafka_t **client,
                  struct buf *why);

/* admin.c: append a topic's settings as lines, or a partition's groups as a SourceState. */
int admin_settings(const struct reader *reader, int32_t leader, struct buf *settings,
                   struct buf *why);
int admin_groups(const struct reader *reader, uint64_t since_us, struct buf *groups,
                 struct buf *why);

/* fetch.c */
int fetch_page(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why);
int fetch_one(struct reader *reader, uint64_t below, struct page *page, struct buf *why);
/* Translate RD_KAFKA_OFFSET_BEGINNING or RD_KAFKA_OFFSET_END to one of our offsets. */
int fetch_offset(const struct reader *reader, int64_t which, uint64_t *ret_offset, struct buf *why);

#endif
