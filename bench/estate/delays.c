/* delays: runs a command as if its programs had a network between them, and slower disks.
 * Usage: delays PACKET_US SYNC_US COMMAND... It makes a network namespace, in which each packet
 * waits for PACKET_US. Each fsync and fdatasync waits for SYNC_US, and is then really done.
 * The waiting is in the kernel (NFQUEUE, seccomp), so it is the same for programs in any language,
 * and no payload is copied. The command finds the process that ends the waits in DELAYS_PID. */
#include <netinet/in.h>

#include <errno.h>
#include <libnetfilter_queue/libnetfilter_queue.h>
#include <linux/filter.h>
#include <linux/netfilter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Packets may leave EARLY_US before their time, so that one wake-up serves several. */
enum { WAITING_MAX = 65536, EARLY_US = 100 };

static long packet_us, sync_us;
static uint32_t last_due, last_released; /* IDs of packets */

static void must(int holds, const char *what)
{
    if (!holds) {
        perror(what);
        exit(1);
    }
}

static int64_t now_us(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_REALTIME, &now); /* the clock of the packets' stamps */
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void release(struct nfq_q_handle *queue)
{
    if (last_released != last_due) {
        must(nfq_set_verdict_batch(queue, last_due, NF_ACCEPT) >= 0, "release packets");
        last_released = last_due;
    }
}

/* Later packets wait in the socket meanwhile, and wake nobody. */
static int on_packet(struct nfq_q_handle *queue, struct nfgenmsg *head, struct nfq_data *packet,
                     void *ud)
{
    struct timeval stamp;
    (void) head;
    (void) ud;
    int64_t sent_us =
        nfq_get_timestamp(packet, &stamp) == 0 ? stamp.tv_sec * 1000000 + stamp.tv_usec : now_us();
    int64_t due_us = sent_us + packet_us;
    if (due_us - now_us() > EARLY_US) {
        struct timespec due = {due_us / 1000000, due_us % 1000000 * 1000};
        release(queue);
        (void) clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &due, NULL); /* no signals come */
    }
    last_due = ntohl(nfq_get_msg_packet_hdr(packet)->packet_id);
    return 0;
}

static _Noreturn void delay_packets(struct nfq_handle *handle, struct nfq_q_handle *queue)
{
    for (;;) {
        _Alignas(8) char message[4096];
        ssize_t size = recv(nfq_fd(handle), message, sizeof(message),
                            last_released != last_due ? MSG_DONTWAIT : 0);
        if (size > 0) {
            (void) nfq_handle_packet(handle, message, (int) size); /* on_packet cannot fail */
        } else {
            must(errno == EAGAIN, "take packets");
            release(queue);
        }
    }
}

/* Syncs wait side by side, as on a disk with a deep queue. */
static void *delay_syncs(void *listener)
{
    static uint64_t ids[WAITING_MAX];
    static int64_t due_us[WAITING_MAX];
    struct pollfd calls = {.fd = *(int *) listener, .events = POLLIN};
    for (uint16_t first = 0, end = 0;;) {
        struct seccomp_notif call = {0};
        struct timespec left = {0, first == end ? 0 : (due_us[first] - now_us()) * 1000};
        if (first != end && left.tv_nsec <= 0) {
            struct seccomp_notif_resp go = {.id = ids[first++],
                                            .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
            (void) ioctl(calls.fd, SECCOMP_IOCTL_NOTIF_SEND, &go); /* the caller may be gone */
        } else if (ppoll(&calls, 1, first == end ? NULL : &left, NULL) > 0 &&
                   ioctl(calls.fd, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) {
            ids[end] = call.id;
            due_us[end++] = now_us() + sync_us;
        }
    }
    return NULL;
}

static int catch_syncs(void)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {sizeof(code) / sizeof(*code), code};
    return (int) syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                         SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
                         &program);
}

int main(int argc, char **argv)
{
    errno = EINVAL;
    must(argc > 3, "usage: delays PACKET_US SYNC_US COMMAND...");
    packet_us = strtol(argv[1], NULL, 10);
    sync_us = strtol(argv[2], NULL, 10);
    must(unshare(CLONE_NEWNET) == 0, "make a network namespace");
    /* On OUTPUT, the waiting packets would count against their socket, and throttle TCP. */
    must(system("ip link set lo up && iptables -A INPUT -j NFQUEUE") == 0, "iptables");
    struct nfq_handle *handle = nfq_open();
    struct nfq_q_handle *queue =
        handle != NULL ? nfq_create_queue(handle, 0, on_packet, NULL) : NULL;
    must(queue != NULL && nfq_set_mode(queue, NFQNL_COPY_META, 0) >= 0 &&
             nfq_set_queue_maxlen(queue, WAITING_MAX) >= 0 &&
             nfq_set_queue_flags(queue, NFQA_CFG_F_GSO, NFQA_CFG_F_GSO) >= 0,
         "NFQUEUE");
    (void) nfnl_rcvbufsiz(nfq_nfnlh(handle), WAITING_MAX * 1024); /* an overflow ends the run */
    /* While any socket asks for it, the kernel stamps all packets. */
    must(setsockopt(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), SOL_SOCKET, SO_TIMESTAMP,
                    &(int){1}, sizeof(int)) == 0,
         "stamp packets");
    int listener = catch_syncs();
    must(listener >= 0, "seccomp");
    pid_t parent = getpid();
    pid_t child = fork();
    must(child >= 0, "fork");
    if (child == 0) { /* it outlives Ctrl-C, because the servers need it to stop */
        pthread_t thread;
        must(setsid() > 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent,
             "detach");
        if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1}) != 0) {
            perror("the delays grow under load, for lack of real-time priority");
        }
        must(pthread_create(&thread, NULL, delay_syncs, &listener) == 0, "start a thread");
        delay_packets(handle, queue);
    }
    char pid[16];
    (void) snprintf(pid, sizeof(pid), "%d", child);
    must(setenv("DELAYS_PID", pid, 1) == 0 && execvp(argv[3], argv + 3) == 0, argv[3]);
}
