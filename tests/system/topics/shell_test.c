/* Ephemeral messages and requests from the shell: adminctl's es, req and reply with pipes, signals,
 * and commands that fail. */
/* @rooms adminctl/messages */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/mem.h"

enum { LONG = 30, OK = 0, USAGE = 2, NOT_FOUND = 3, CONFLICT = 4, UNAVAILABLE = 5 };

#define START(node, self, ...) start((node), (self), (const char *const[]){__VA_ARGS__, NULL})

/* Start a subscriber or responder, and wait until it has subscribed. */
static void start(const struct node *node, struct process *self, const char *const *words)
{
    node_ctl_start(node, self, NULL, words);
    ck_assert(WAIT_FOR((process_look(self), process_complained(self, "subscribed")), LONG));
}

static void stop(struct process *self, int signal_number)
{
    ck_assert_int_eq(kill(self->pid, signal_number), 0);
    ck_assert(process_wait(self, LONG));
    ck_assert_int_eq(self->exit, OK);
}

/* Each message comes from a new process that publishes to a new topic and exits. */
TEST_WITHIN(a_program_that_publishes_once_and_exits_is_heard, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process sub CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    START(node, &sub, "es", "sub", "news.#");
    for (int i = 0; i < 8; i++) {
        char topic[32];
        (void) snprintf(topic, sizeof(topic), "news.%d", i);
        ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", topic, "hello"), OK);
    }
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "news", "x", "--receipt"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "matched"), 1);
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "other", "x", "--receipt"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "unmatched"), 1);
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "a..b", "x"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "-x", "nowhere", "a", "x"), NOT_FOUND);
    ck_assert(WAIT_FOR((process_look(&sub), process_said(&sub, "\"news\"")), LONG));
    stop(&sub, SIGTERM);
    for (int i = 0; i < 8; i++) {
        char text[64];
        (void) snprintf(text, sizeof(text), "{\"topic\": \"news.%d\", \"payload\": \"hello\"}", i);
        ck_assert(process_said(&sub, text));
    }
    ck_assert(process_complained(&sub, "received 9"));
    /* an argument that begins with a dash goes after `--` */
    START(node, &sub, "es", "sub", "-n", "1", "--", "-cold");
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "-cold", "-5"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "es", "pub", "--receipt", "--", "-cold", "-5"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "matched"), 1);
    ck_assert(process_wait(&sub, LONG));
    ck_assert(process_said(&sub, "{\"topic\": \"-cold\", \"payload\": \"-5\"}"));
    START(node, &sub, "es", "sub", "none");
    stop(&sub, SIGINT);
}

TEST_WITHIN(pipes_and_signals_end_commands_that_read_and_write, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    /* when the reader of the pipe ends, the subscriber ends without waiting for another message */
    ck_assert_int_eq(
        node_shell(node, &said,
                   "{ $A es sub one 2>&1; echo ended >&2; } | "
                   "{ read first; $A es pub one 1 >/dev/null; read second; echo $second; }"),
        OK);
    ck_assert(process_said(&said, "one 1"));
    ck_assert(process_complained(&said, "ended"));
    /* a publisher that waits for input is stopped: complete lines are published, the incomplete one
     * is not */
    ck_assert_int_eq(node_shell(node, &said,
                                "F=$(mktemp -u); mkfifo $F; exec 3<>$F; "
                                "$A es sub one -n 2 2>&1 >/dev/null | { read subscribed; "
                                "$A es pub one <$F & P=$!; printf 'a\\nb\\nhalf' >&3; "
                                "cat >/dev/null; kill -INT $P; wait $P; }; R=$?; rm $F; exit $R"),
                     1);
    ck_assert(process_said(&said, "published  2"));
    /* publish many lines through a pipe */
    ck_assert_int_eq(
        node_shell(node, &said,
                   "{ $A es sub many -n 20000 -f '%p\\n' 2>&1 | { read subscribed; "
                   "seq 20000 | $A es pub many >/dev/null; cat; }; } | grep -v received | "
                   "sha256sum; seq 20000 | sha256sum"),
        OK);
    char first[65] = "";
    char second[65] = "";
    ck_assert_int_eq(sscanf(buf_text(&said.out), "%64s - %64s", first, second), 2);
    ck_assert_str_eq(first, second);
}

TEST_WITHIN(requests_are_answered_by_commands_or_get_the_reason_why_not, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process reply CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "calc.x", "1"), UNAVAILABLE);
    ck_assert(process_complained(&said, "NO_RESPONDERS"));
    START(node, &reply, "reply", "calc.*", "--exec",
          "case $RAILGUN_TOPIC in calc.fail) echo no; exit 3;; "
          "calc.large) head -c 1048576 /dev/zero;; calc.huge) head -c 3000000 /dev/zero;; "
          "calc.slow) sleep 1;; calc.deaf) echo here;; *) cat; cat;; esac");
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "calc.x", "41"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "payload", "41"));
    static const char *const failing[] = {"calc.fail", "calc.large", "calc.huge"};
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(NODE_CTL(node, &said, "req", failing[i], "x"), 1);
        ck_assert(process_complained(&said, "RESPONDER_FAILED"));
    }
    ck_assert_int_eq(node_shell(node, &said, "head -c 900000 /dev/zero | $A req calc.deaf"), OK);
    ck_assert(process_said(&said, "here"));
    ck_assert_int_eq(node_shell(node, &said,
                                "head -c 1048000 /dev/urandom > $$; $A req calc.x -f %p < $$"
                                " | cmp - $$; R=$?; rm $$; exit $R"),
                     OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "calc.x", "y", "-n", "2", "-w", "4s"),
                     UNAVAILABLE);
    ck_assert(process_said(&said, "\"y\""));
    /* the command is still running when the request's time is over */
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "calc.slow", "x", "--wait", "200ms"),
                     UNAVAILABLE);
    ck_assert(process_complained(&said, "RS_TIMEOUT"));
    stop(&reply, SIGINT);
    /* reply by the name of the response stream */
    struct process req CLOSED_BY(process_release) = {0};
    struct process sub CLOSED_BY(process_release) = {0};
    START(node, &sub, "es", "sub", "job");
    node_ctl_start(node, &req, NULL,
                   (const char *const[]){"req", "job", "do", "--name", "job-1", NULL});
    ck_assert(WAIT_FOR((process_look(&sub), process_said(&sub, "\"do\"")), LONG));
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "job", "do", "--name", "job-1"), CONFLICT);
    ck_assert_int_eq(NODE_CTL(node, &said, "reply", "--to", "job-1", "--text", "done"), OK);
    ck_assert(process_wait(&req, LONG));
    ck_assert_int_eq(req.exit, OK);
    ck_assert(json_has_text(buf_text(&req.out), "payload", "done"));
    ck_assert_int_ne(NODE_CTL(node, &said, "reply", "--to", "job-1", "--text", "done"), OK);
    ck_assert(process_complained(&said, "RS_CLOSED"));
    stop(&sub, SIGINT);
}

TEST_WITHIN(a_responder_runs_commands_side_by_side_and_says_why_one_has_failed, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process reply CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    char fifo[4096];
    ck_assert_int_eq(setenv("FIFO", node_path(node, "fifo", fifo), 1), 0);
    ck_assert_int_eq(mkfifo(fifo, 0600), 0);
    START(node, &reply, "reply", "a.*", "--concurrency", "2", "--exec",
          "case $RAILGUN_TOPIC in a.read) cat $FIFO;; a.write) cat > $FIFO;; "
          "a.left) echo $RAILGUN_TIME_LEFT_MS;; *) printf 'first\\nno figs\\n' >&2; exit 3;; esac");
    /* neither command can end unless the other runs */
    ck_assert_int_eq(
        node_shell(node, &said, "$A req a.write hello -w 30s & $A req a.read x -w 30s && wait $!"),
        OK);
    ck_assert(process_said(&said, "hello"));
    ck_assert_int_eq(
        node_shell(node, &said,
                   "L=$($A req a.left x -w 10m -f %p); [ $L -gt 5000 -a $L -le 600000 ]"),
        OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "a.fig", "x", "-w", "30s"), 1);
    ck_assert(process_complained(&said, "the command failed with exit code 3: no figs"));
    stop(&reply, SIGTERM);

    START(node, &reply, "reply", "slow", "--max-work", "50ms", "--exec", "sleep 1000");
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "slow", "x", "-w", "30s"), 1);
    ck_assert(process_complained(&said, "the handler took too long"));
    stop(&reply, SIGTERM);
    ck_assert_int_eq(NODE_CTL(node, &said, "reply", "a", "--echo", "--concurrency", "2"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "reply", "a", "-e", "cat", "--concurrency", "0"), USAGE);
}

TEST_WITHIN(a_responder_starts_no_command_for_an_expired_request, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process reply CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    START(node, &reply, "reply", "a", "--exec", "cat >&2");
    ck_assert_int_eq(kill(reply.pid, SIGSTOP), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "a", "expired", "-w", "500ms"), UNAVAILABLE);
    /* The responder's view of the server's clock lags by the delay of one answer. */
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "a", "later", "-w", "1s"), UNAVAILABLE);
    ck_assert_int_eq(kill(reply.pid, SIGCONT), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "req", "a", "fresh", "-w", "30s"), OK);
    stop(&reply, SIGTERM);
    ck_assert(process_complained(&reply, "fresh") && !process_complained(&reply, "expired"));
}
