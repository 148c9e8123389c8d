/* monitor: reads a socket's events (zmq_socket_monitor) from a PAIR socket in the loop. It asks
 * only for the events that the bus needs, because ZeroMQ's I/O thread blocks when nobody reads
 * them. */
#include "common/bus/monitor.h"

#include <zmq.h>

#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/rand.h"

/* That also limits a daemon whose loop hangs: its peers connect again and again, and ZeroMQ keeps
 * memory for each connection until the loop runs. ZeroMQ adds 1,000 events to the mark. */
enum { BUS_MONITOR_HWM = 1000, BUS_MONITOR_READ_MAX = 64 };

static const struct {
    unsigned number; /* the event's number in ZeroMQ */
    enum bus_monitor_event event;
} monitor_events[] = {
    {ZMQ_EVENT_HANDSHAKE_SUCCEEDED, BUS_MONITOR_CONNECTED},
    {ZMQ_EVENT_DISCONNECTED, BUS_MONITOR_DISCONNECTED},
    {ZMQ_EVENT_CONNECT_RETRIED, BUS_MONITOR_FAILED},
    {ZMQ_EVENT_HANDSHAKE_FAILED_AUTH, BUS_MONITOR_REFUSED},
};
enum { MONITOR_EVENTS = sizeof(monitor_events) / sizeof(monitor_events[0]) };

struct bus_monitor {
    void *socket; /* the watched socket */
    void *pair;
    struct loop_socket *watch;
    bus_monitor_fn *call;
    void *ud;
};

/* Read one event. Returns its number, or 0. An event is two frames: number and value, then the
 * address. */
static unsigned monitor_receive(void *handle, bool *ret_any)
{
    zmq_msg_t frame;
    uint16_t number = 0;
    bool more = true;

    *ret_any = false;
    for (unsigned i = 0; more; i++) {
        (void) zmq_msg_init(&frame); /* cannot fail */
        if (zmq_msg_recv(&frame, handle, ZMQ_DONTWAIT) < 0) {
            (void) zmq_msg_close(&frame);
            return number;
        }
        *ret_any = true;
        if (i == 0 && zmq_msg_size(&frame) >= sizeof(number)) {
            memcpy(&number, zmq_msg_data(&frame), sizeof(number)); /* in the machine's byte order */
        }
        more = zmq_msg_more(&frame) != 0;
        (void) zmq_msg_close(&frame);
    }
    return number;
}

static void monitor_on_readable(void *ud, void *pair)
{
    struct bus_monitor *self = ud;

    for (unsigned i = 0; i < BUS_MONITOR_READ_MAX; i++) {
        bool any = false;
        unsigned number = monitor_receive(pair, &any);
        if (!any) {
            loop_socket_is_empty(self->watch);
            return;
        }
        for (size_t k = 0; k < MONITOR_EVENTS; k++) {
            if (number == monitor_events[k].number) {
                self->call(self->ud, monitor_events[k].event);
            }
        }
    }
}

struct bus_monitor *bus_monitor_start(struct loop *loop, void *context, void *socket,
                                      unsigned events, bus_monitor_fn *call, void *ud)
{
    int numbers = 0;
    struct bus_monitor *self = MEM_NEW(struct bus_monitor);
    char address[64];
    int none = 0;
    int hwm = BUS_MONITOR_HWM;

    self->socket = socket;
    self->call = call;
    self->ud = ud;
    /* Use a new name each time, because the monitor of a closing socket keeps its name for a
     * while. */
    (void) snprintf(address, sizeof(address), "inproc://bus-monitor-%" PRIx64, entropy_u64());
    for (size_t i = 0; i < MONITOR_EVENTS; i++) {
        if ((events & monitor_events[i].event) != 0) {
            numbers |= (int) monitor_events[i].number;
        }
    }
    self->pair = zmq_socket(context, ZMQ_PAIR);
    if (self->pair == NULL) {
        mem_free(self);
        return NULL;
    }
    (void) zmq_setsockopt(self->pair, ZMQ_LINGER, &none, sizeof(none));
    (void) zmq_setsockopt(self->pair, ZMQ_RCVHWM, &hwm, sizeof(hwm));
    if (zmq_socket_monitor(socket, address, numbers) != 0 ||
        zmq_connect(self->pair, address) != 0 ||
        (self->watch = loop_socket_add(loop, self->pair, monitor_on_readable, self)) == NULL) {
        bus_monitor_stop(&self);
        return NULL;
    }
    return self;
}

void bus_monitor_await_lost(struct bus_monitor *self, unsigned count, uint64_t timeout_ms)
{
    uint64_t now_ms = timesource_monotonic_ms(timesource_system());
    uint64_t end_ms = now_ms + timeout_ms;

    while (count > 0 && now_ms < end_ms) {
        zmq_pollitem_t item = {.socket = self->pair, .events = ZMQ_POLLIN};
        bool any = true;
        if (zmq_poll(&item, 1, (long) (end_ms - now_ms)) == 0) {
            return; /* the time is over; after an error, the loop tries again */
        }
        while (any && count > 0) {
            count -= monitor_receive(self->pair, &any) == ZMQ_EVENT_DISCONNECTED ? 1 : 0;
        }
        now_ms = timesource_monotonic_ms(timesource_system());
    }
}

void bus_monitor_stop(struct bus_monitor **self)
{
    if (*self != NULL) {
        /* An I/O thread that is blocked holds a lock that the next call needs. */
        for (bool any = true; any;) {
            (void) monitor_receive((*self)->pair, &any);
        }
        (void) zmq_socket_monitor((*self)->socket, NULL, 0);
        loop_socket_remove(&(*self)->watch);
        (void) zmq_close((*self)->pair); /* fails only if this is not a socket */
        MEM_FREE(*self);
    }
}
