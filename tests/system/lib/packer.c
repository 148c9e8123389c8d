/* packer: one thread, which opens a connection for each batch. It never sends a batch twice. */
#include "tests/system/lib/packer.h"

#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>

#include "common/base/crc32c.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/store/fs.h"
#include "common/wire/packed_summary.h"
#include "tests/lib/test.h"
#include "tests/system/lib/links.h"
#include "tests/unit/common/packed/sample.h"

enum {
    PRODUCER = 2000, /* the load and the program have lower ones */
    CODECS = 4,
    RECORDS = 5,
    KEY_BYTES = 500, /* random, so that a batch stays large */
    PAYLOAD_BYTES = 600,
    PAUSE_MS = 50,
    ANSWER_S = 5,
    LONG = 60,
};

struct packer {
    const struct cluster *cluster;
    const char *stream;
    struct history *history;
    pthread_t thread;
    struct prng prng;
    uint64_t sent; /* batches */
    unsigned acknowledged;
    atomic_bool is_stopped;
};

static void put_number(struct buf *out, unsigned bytes, uint64_t value)
{
    while (bytes-- > 0) {
        buf_append_byte(out, (uint8_t) (value >> 8 * bytes));
    }
}

static void put_sized(struct buf *out, unsigned bytes, struct span content)
{
    put_number(out, bytes, content.size);
    buf_append(out, content);
}

static void put_records(struct packer *self, uint64_t value, struct buf *out)
{
    for (unsigned i = 0; i < RECORDS; i++) {
        LOCAL_BUF(record);
        put_number(&record, 2, 0); /* attributes, and the time within the batch */
        sample_number(&record, i);
        sample_number(&record, KEY_BYTES);
        for (unsigned at = 0; at < KEY_BYTES; at++) {
            put_number(&record, 1, prng_below(&self->prng, 256));
        }
        sample_number(&record, PAYLOAD_BYTES);
        history_payload_put(&record, value + i, PAYLOAD_BYTES);
        sample_number(&record, 0); /* headers */
        sample_bytes(out, buf_span(&record));
    }
}

static void put_batch(struct packer *self, uint64_t value, struct buf *out)
{
    unsigned codec = PACKED_GZIP + self->acknowledged % CODECS;
    LOCAL_BUF(records);
    LOCAL_BUF(checked);
    put_records(self, value, &records);
    put_number(&checked, 2, codec);
    put_number(&checked, 4, RECORDS - 1);
    put_number(&checked, 8, self->sent); /* the first time, */
    put_number(&checked, 8, self->sent); /* and the highest */
    put_number(&checked, 8, UINT64_MAX); /* no producer, */
    put_number(&checked, 6, UINT64_MAX); /* epoch or sequence */
    put_number(&checked, 4, RECORDS);
    sample_compress(codec, buf_span(&records), &checked);
    put_number(out, 8, 0);
    put_number(out, 4, checked.size + 9);
    put_number(out, 5, 2); /* the leader's epoch, and the format */
    put_number(out, 4, crc32c_extend(0, buf_span(&checked)));
    buf_append(out, buf_span(&checked));
}

static void put_request(struct packer *self, uint64_t value, struct buf *out)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(body);
    put_batch(self, value, &batch);
    put_number(&body, 4, 7); /* Produce, version 7 */
    put_number(&body, 4, self->sent);
    put_number(&body, 6, UINT64_MAX); /* no client ID, no transaction, acks=all */
    put_number(&body, 4, ANSWER_S * UINT64_C(1000));
    put_number(&body, 4, 1); /* topics */
    put_sized(&body, 2, span_of(self->stream));
    put_number(&body, 4, 1); /* partitions */
    put_number(&body, 4, 0);
    put_sized(&body, 4, buf_span(&batch));
    put_sized(out, 4, buf_span(&body));
}

static void produce(struct packer *self, int fd)
{
    LOCAL_BUF(request);
    uint8_t answer[256];
    size_t error_at = 22 + strlen(self->stream); /* the offset follows the error */
    size_t size = error_at + 10;
    uint64_t value = history_value(PRODUCER, 1 + self->sent++ * RECORDS);
    uint64_t offset = 0;
    put_request(self, value, &request);
    uint32_t batch = history_publish_begin(self->history, value, RECORDS);
    bool is_ok = send(fd, request.data, request.size, MSG_NOSIGNAL) == (ssize_t) request.size &&
                 recv(fd, answer, size, MSG_WAITALL) == (ssize_t) size && answer[error_at] == 0 &&
                 answer[error_at + 1] == 0;
    for (size_t at = error_at + 2; is_ok && at < size; at++) {
        offset = offset << 8 | answer[at];
    }
    history_publish_end(self->history, batch, is_ok ? OUTCOME_OK : OUTCOME_UNKNOWN,
                        is_ok ? offset + 1 : 0);
    self->acknowledged += is_ok;
}

static void produce_at(struct packer *self, int node)
{
    const struct timeval patience = {.tv_sec = ANSWER_S};
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(self->cluster->kafka_ports[node]),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int former = network_enter(self->cluster->networks[node]);
    LOCAL_FD(fd, socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    network_leave(former);
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)), 0);
    if (connect(fd, (const struct sockaddr *) &address, sizeof(address)) == 0) {
        produce(self, fd);
    }
}

static void *run(void *ud)
{
    struct packer *self = ud;
    for (int node = 0; !atomic_load(&self->is_stopped); node = (node + 1) % self->cluster->count) {
        produce_at(self, node);
        (void) poll(NULL, 0, PAUSE_MS);
    }
    return NULL;
}

static bool has_sent_all_codecs(struct packer *self)
{
    produce_at(self, 0);
    return self->acknowledged >= CODECS;
}

struct packer *packer_start(struct cluster *cluster, const char *stream, struct history *history)
{
    struct packer *self = MEM_NEW(struct packer);
    *self = (struct packer){.cluster = cluster, .stream = stream, .history = history};
    prng_init(&self->prng, test_seed());
    ck_assert_msg(WAIT_FOR(has_sent_all_codecs(self), LONG), "Kafka's batches are refused");
    ck_assert_msg(WAIT_FOR(cluster_count_packed(cluster, 0) >= CODECS, LONG),
                  "batches are not packed");
    ck_assert_int_eq(pthread_create(&self->thread, NULL, run, self), 0);
    return self;
}

static bool each_node_acknowledges(struct packer *self)
{
    unsigned wanted = self->acknowledged + (unsigned) self->cluster->count;
    for (int node = 0; node < self->cluster->count; node++) {
        produce_at(self, node);
    }
    return self->acknowledged == wanted;
}

void packer_stop(struct packer **self)
{
    atomic_store(&(*self)->is_stopped, true);
    ck_assert_int_eq(pthread_join((*self)->thread, NULL), 0);
    ck_assert_msg(WAIT_FOR(each_node_acknowledges(*self), LONG), "producing does not go on");
    MEM_FREE(*self);
}
