/* bare_limits: measures what no server can beat on this machine: a sync, a round trip over TCP, a
 * round trip on which the first process asks a second one over ZeroMQ, as frontd asks logd, a
 * process that only passes bytes on, and large synced writes into new files. With many clients, all
 * waiting requests share one message and one sync.
 *
 *     bare_limits FOLDER SECONDS
 *
 * Prints a line for each: its name, the number a second, and p50 and p99 in microseconds. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <zmq.h>

enum {
    MESSAGE_BYTES = 100,
    FILE_BYTES = 8 << 20,
    CLIENTS_MAX = 256,
    SAMPLES_MAX = 1 << 20,
    PIECE_BYTES = 256 << 10,    /* what the relay and its clients read or write at once */
    BULK_ROUND_BYTES = 4 << 20, /* between two syncs; the journal has the same two sizes */
    BULK_FILE_BYTES = 64 << 20,
    BULK_BYTES = 1 << 30,
};

struct path {
    const char *name;
    int clients; /* over TCP, each with a thread; 0: the measuring thread itself syncs */
    bool has_zeromq;
    bool has_sync;
};

static const struct path paths[] = {
    {"write and `fdatasync`", 0, false, true},
    {"round trip over TCP", 1, false, false},
    {"… with the sync", 1, false, true},
    {"round trip over TCP, and on to a second process over ZeroMQ", 1, true, false},
    {"… with the sync in that process", 1, true, true},
    {"… and 16 clients", 16, true, true},
    {"… and 256 clients", CLIENTS_MAX, true, true},
};

/* A message over ZeroMQ. Each request has the number of its client's socket. */
struct request {
    int socket;
    char bytes[MESSAGE_BYTES];
};

static int file;
static char endpoint[64];
static char piece[PIECE_BYTES];
static const struct path *path;
static double until_us;
static double samples_us[SAMPLES_MAX];
static atomic_size_t sample_count;

static void must(bool is_ok, const char *what)
{
    if (!is_ok) {
        perror(what);
        _Exit(1);
    }
}

static double now_us(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    return (double) now.tv_sec * 1e6 + (double) now.tv_nsec / 1e3;
}

/* The file has its blocks already, like the files of the journal. */
static void store(size_t bytes)
{
    static size_t at;
    if (path->has_sync) {
        at = at + bytes <= FILE_BYTES ? at : 0;
        must(pwrite(file, piece, bytes, (off_t) at) == (ssize_t) bytes, "write");
        must(fdatasync(file) == 0, "fdatasync");
        at += bytes;
    }
}

/* --- servers --- */

/* Start a child process, which ends with this one. Returns 0 in the child. */
static pid_t start_child(void)
{
    pid_t child = fork();
    must(child > 0 || (child == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0), "fork");
    return child;
}

static void stop_child(pid_t child)
{
    must(child < 0 || (kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child), "kill");
}

static _Noreturn void serve_zeromq(void)
{
    void *bus = zmq_socket(zmq_ctx_new(), ZMQ_DEALER);
    must(zmq_bind(bus, endpoint) == 0, "zmq_bind");
    for (;;) {
        size_t size = 0;
        int got;
        while ((got = zmq_recv(bus, piece + size, PIECE_BYTES - size, size ? ZMQ_DONTWAIT : 0)) >
               0) {
            size += (size_t) got;
        }
        store(size);
        must(zmq_send(bus, piece, size, 0) == (int) size, "zmq_send");
    }
}

static void answer(const struct request *requests, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        must(send(requests[i].socket, requests[i].bytes, MESSAGE_BYTES, 0) == MESSAGE_BYTES,
             "send");
    }
}

static void watch(int poller, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    must(epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event) == 0, "epoll_ctl");
}

static _Noreturn void serve_tcp(int listener)
{
    static struct request requests[CLIENTS_MAX];
    struct epoll_event events[CLIENTS_MAX + 1];
    int poller = epoll_create1(0);
    int bus_fd = -1;
    void *bus = path->has_zeromq ? zmq_socket(zmq_ctx_new(), ZMQ_DEALER) : NULL;
    if (bus != NULL) {
        must(zmq_connect(bus, endpoint) == 0, "zmq_connect");
        must(zmq_getsockopt(bus, ZMQ_FD, &bus_fd, &(size_t){sizeof(bus_fd)}) == 0, "ZMQ_FD");
        watch(poller, bus_fd);
    }
    for (int i = 0; i < path->clients; i++) {
        watch(poller, accept(listener, NULL, NULL));
    }
    for (;;) {
        size_t count = 0;
        int got = epoll_wait(poller, events, CLIENTS_MAX + 1, -1);
        for (int i = 0; i < got; i++) {
            int fd = events[i].data.fd;
            if (fd != bus_fd) {
                requests[count].socket = fd;
                must(recv(fd, requests[count++].bytes, MESSAGE_BYTES, 0) == MESSAGE_BYTES, "recv");
            }
        }
        if (bus == NULL) {
            store(count * sizeof(*requests));
            answer(requests, count);
            continue;
        }
        must(count == 0 || zmq_send(bus, requests, count * sizeof(*requests), 0) > 0, "zmq_send");
        while ((got = zmq_recv(bus, requests, sizeof(requests), ZMQ_DONTWAIT)) > 0) {
            answer(requests, (size_t) got / sizeof(*requests));
        }
    }
}

/* Pass the bytes of the first client on to the second one. */
static _Noreturn void relay(int listener)
{
    int from = accept(listener, NULL, NULL);
    int to = accept(listener, NULL, NULL);
    for (;;) {
        ssize_t size = recv(from, piece, PIECE_BYTES, 0);
        must(size > 0 && send(to, piece, (size_t) size, 0) == size, "relay");
    }
}

/* Start a process that serves TCP, and connect `count` sockets to it. */
static pid_t start_server(void (*serve)(int listener), int *ret_sockets, int count)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    must(bind(listener, (struct sockaddr *) &address, size) == 0 && listen(listener, count) == 0 &&
             getsockname(listener, (struct sockaddr *) &address, &size) == 0,
         "listen");
    pid_t server = start_child();
    if (server == 0) {
        serve(listener);
    }
    for (int i = 0; i < count; i++) {
        ret_sockets[i] = socket(AF_INET, SOCK_STREAM, 0);
        must(connect(ret_sockets[i], (struct sockaddr *) &address, size) == 0, "connect");
    }
    must(close(listener) == 0, "close");
    return server;
}

/* --- clients --- */

static void step(int server)
{
    char bytes[MESSAGE_BYTES] = {0};
    if (path->clients != 0) {
        must(send(server, bytes, MESSAGE_BYTES, 0) == MESSAGE_BYTES, "send");
        must(recv(server, bytes, MESSAGE_BYTES, MSG_WAITALL) == MESSAGE_BYTES, "recv");
    } else {
        store(MESSAGE_BYTES);
    }
}

static void *run_client(void *server)
{
    for (double last_us = now_us(); last_us < until_us;) {
        step(*(int *) server);
        double took_us = now_us() - last_us;
        samples_us[sample_count++ % SAMPLES_MAX] = took_us;
        last_us += took_us;
    }
    return NULL;
}

static int by_value(const void *a, const void *b)
{
    double x = *(const double *) a;
    double y = *(const double *) b;
    return (x > y) - (x < y);
}

static void measure_round_trips(double seconds)
{
    int sockets[CLIENTS_MAX] = {0};
    pthread_t threads[CLIENTS_MAX];
    int thread_count = path->clients != 0 ? path->clients : 1;
    pid_t second = path->has_zeromq ? start_child() : -1;
    if (second == 0) {
        serve_zeromq();
    }
    pid_t first = path->clients != 0 ? start_server(serve_tcp, sockets, path->clients) : -1;
    step(sockets[0]); /* waits until all are connected */
    sample_count = 0;
    double began_us = now_us();
    until_us = began_us + seconds * 1e6;
    for (int i = 0; i < thread_count; i++) {
        must(pthread_create(&threads[i], NULL, run_client, &sockets[i]) == 0, "pthread_create");
    }
    for (int i = 0; i < thread_count; i++) {
        must(pthread_join(threads[i], NULL) == 0, "pthread_join");
    }
    double rate = (double) sample_count / (now_us() - began_us) * 1e6;
    stop_child(first);
    stop_child(second);
    for (int i = 0; i < path->clients; i++) {
        must(close(sockets[i]) == 0, "close");
    }
    size_t count = sample_count < SAMPLES_MAX ? sample_count : SAMPLES_MAX;
    qsort(samples_us, count, sizeof(*samples_us), by_value);
    printf("%s\t%.0f\t%.0f / %.0f\n", path->name, rate, samples_us[count / 2],
           samples_us[count * 99 / 100]);
}

static void *run_publisher(void *server)
{
    static const char zeros[PIECE_BYTES];
    while (send(*(int *) server, zeros, PIECE_BYTES, MSG_NOSIGNAL) > 0) {
    }
    return NULL;
}

static void measure_relay(double seconds)
{
    int sockets[2];
    pthread_t publisher;
    pid_t server = start_server(relay, sockets, 2);
    double began_us = now_us();
    double bytes = 0;
    must(pthread_create(&publisher, NULL, run_publisher, &sockets[0]) == 0, "pthread_create");
    while (now_us() - began_us < seconds * 1e6) {
        ssize_t size = recv(sockets[1], piece, PIECE_BYTES, 0);
        must(size > 0, "recv");
        bytes += (double) size;
    }
    printf("1 KiB through a process that passes the bytes on\t%.0f\t\n",
           bytes / 1024 / (now_us() - began_us) * 1e6);
    stop_child(server);
    must(shutdown(sockets[0], SHUT_WR) == 0 || errno == ENOTCONN, "shutdown");
    must(pthread_join(publisher, NULL) == 0, "pthread_join");
}

/* The files stay open until the program ends, because freeing them would keep the disk busy. */
static void measure_bulk(const char *folder)
{
    double began_us = now_us();
    for (int i = 0; i < BULK_BYTES / BULK_FILE_BYTES; i++) {
        int fd = open(folder, O_TMPFILE | O_WRONLY, 0600);
        must(fd >= 0 && posix_fallocate(fd, 0, BULK_FILE_BYTES) == 0, folder);
        for (int end = PIECE_BYTES; end <= BULK_FILE_BYTES; end += PIECE_BYTES) {
            must(write(fd, piece, PIECE_BYTES) == PIECE_BYTES, "write");
            must(sync_file_range(fd, end - PIECE_BYTES, PIECE_BYTES, SYNC_FILE_RANGE_WRITE) == 0,
                 "sync_file_range");
            must(end % BULK_ROUND_BYTES != 0 || fdatasync(fd) == 0, "fdatasync");
        }
    }
    printf("1,000 bytes into new files, with a sync for each 4 MiB\t%.0f\t\n",
           BULK_BYTES / 1000.0 / (now_us() - began_us) * 1e6);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        (void) fprintf(stderr, "usage: bare_limits FOLDER SECONDS\n"); /* see the exit code */
        return 2;
    }
    file = open(argv[1], O_TMPFILE | O_WRONLY, 0600);
    must(file >= 0, argv[1]);
    for (int i = 0; i < FILE_BYTES / PIECE_BYTES; i++) {
        must(write(file, piece, PIECE_BYTES) == PIECE_BYTES, "write");
    }
    must(fsync(file) == 0, "fsync");
    (void) snprintf(endpoint, sizeof(endpoint), "ipc://@bare-limits-%d", getpid()); /* fits */
    for (path = paths; path < paths + sizeof(paths) / sizeof(paths[0]); path++) {
        measure_round_trips(strtod(argv[2], NULL));
    }
    measure_relay(strtod(argv[2], NULL));
    memset(piece, 'x', PIECE_BYTES); /* a virtual disk may skip zeros */
    measure_bulk(argv[1]);
    return 0;
}
