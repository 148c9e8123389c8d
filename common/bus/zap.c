/* zap: answers ZeroMQ's authentication requests (ZAP, RFC 27) in the loop. A connection is admitted
 * if its CURVE key is that of a known node. The key then comes with each message of the
 * connection. */
#include "common/bus/private.h"

#include "common/base/err.h"

enum {
    ZAP_VERSION,
    ZAP_REQUEST_ID,
    ZAP_DOMAIN,
    ZAP_ADDRESS,
    ZAP_ROUTING_ID,
    ZAP_MECHANISM,
    ZAP_KEY,
    ZAP_FRAMES,
    ZAP_KEY_TEXT_SIZE = 41, /* size of a key in Z85 */
};

/* Read one request. Returns the number of its frames; 0: there is no request. If it has more than
 * ZAP_FRAMES, the rest is read and dropped. */
static unsigned zap_receive(void *socket, zmq_msg_t frames[ZAP_FRAMES])
{
    unsigned count = 0;
    bool more = true;

    while (more) {
        zmq_msg_t frame;
        (void) zmq_msg_init(&frame); /* cannot fail */
        if (zmq_msg_recv(&frame, socket, ZMQ_DONTWAIT) < 0) {
            (void) zmq_msg_close(&frame);
            return 0;
        }
        more = zmq_msg_more(&frame) != 0;
        if (count < ZAP_FRAMES) {
            (void) zmq_msg_move(&frames[count], &frame);
        }
        (void) zmq_msg_close(&frame);
        count++;
    }
    return count;
}

static bool zap_is_known(const struct bus *self, zmq_msg_t frames[ZAP_FRAMES], unsigned count)
{
    return count == ZAP_FRAMES && zmq_msg_size(&frames[ZAP_KEY]) == BUS_KEY_SIZE &&
           bus_node_of_key(self, zmq_msg_data(&frames[ZAP_KEY])) != NULL;
}

static void zap_answer(void *socket, zmq_msg_t frames[ZAP_FRAMES], bool is_known)
{
    char key[ZAP_KEY_TEXT_SIZE] = "";
    const char *status = is_known ? "200" : "400";

    if (is_known) {
        /* cannot fail: `key` is large enough */
        (void) zmq_z85_encode(key, zmq_msg_data(&frames[ZAP_KEY]), BUS_KEY_SIZE);
    }
    /* A failed send means that the connection has gone. */
    (void) zmq_send(socket, "1.0", 3, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    (void) zmq_send(socket, zmq_msg_data(&frames[ZAP_REQUEST_ID]),
                    zmq_msg_size(&frames[ZAP_REQUEST_ID]), ZMQ_SNDMORE | ZMQ_DONTWAIT);
    (void) zmq_send(socket, status, 3, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    /* an empty status text */
    (void) zmq_send(socket, "", 0, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    (void) zmq_send(socket, key, strlen(key), ZMQ_SNDMORE | ZMQ_DONTWAIT); /* ZAP's "User-Id" */
    (void) zmq_send(socket, "", 0, ZMQ_DONTWAIT);
}

static void zap_on_readable(void *ud, void *socket)
{
    struct bus *self = ud;
    unsigned count = 1;

    for (unsigned i = 0; i < BUS_READ_MAX && count != 0; i++) {
        zmq_msg_t frames[ZAP_FRAMES];
        for (unsigned k = 0; k < ZAP_FRAMES; k++) {
            (void) zmq_msg_init(&frames[k]); /* cannot fail */
        }
        count = zap_receive(socket, frames);
        if (count != 0) {
            bool is_known = zap_is_known(self, frames, count);
            self->stats.refused += is_known ? 0 : 1;
            zap_answer(socket, frames, is_known);
        }
        for (unsigned k = 0; k < ZAP_FRAMES; k++) {
            (void) zmq_msg_close(&frames[k]);
        }
    }
}

int bus_zap_start(struct bus *self)
{
    self->zap = zmq_socket(self->context, ZMQ_REP);
    if (self->zap == NULL || zmq_bind(self->zap, "inproc://zeromq.zap.01") != 0 ||
        (self->zap_watch = loop_socket_add(self->loop, self->zap, zap_on_readable, self)) == NULL) {
        return ERR_IO;
    }
    return 0;
}

void bus_zap_stop(struct bus *self)
{
    loop_socket_remove(&self->zap_watch);
    if (self->zap != NULL) {
        (void) zmq_close(self->zap); /* fails only if this is not a socket */
        self->zap = NULL;
    }
}

struct bus_known *bus_zap_sender(const struct bus *self, zmq_msg_t *message)
{
    uint8_t key[BUS_KEY_SIZE];
    const char *text = zmq_msg_gets(message, "User-Id");
    if (text == NULL || strlen(text) != ZAP_KEY_TEXT_SIZE - 1 ||
        zmq_z85_decode(key, text) == NULL) {
        return NULL;
    }
    return bus_node_of_key(self, key);
}
