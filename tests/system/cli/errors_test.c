/* Mistakes and failures that all commands of adminctl report in the same way: with the cause, a
 * remedy and an exit code. They change nothing. */
#include "tests/system/lib/ctl.h"

#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/railgun.h"

static const char not_utf8[] = "\xff\xfe";

TEST_WITHIN(errors_name_the_code_the_cause_and_the_remedy, 60)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "nowhere"), NOT_FOUND);
    ck_assert(process_complained(&said, "NOT_FOUND (404)"));
    ck_assert(process_complained(&said, "'nowhere'"));
    ck_assert(process_complained(&said, "\"remedy\": "));
    ck_assert_int_eq(node_ctl(node, &said, "x\n", WORDS("pub", "nowhere")), NOT_FOUND);
    ck_assert(process_complained(&said, "ENSURE_FIRST (428)"));
    ck_assert(process_complained(&said, "adminctl stream ensure"));
    ck_assert_int_eq(NODE_CTL(node, &said, "read", "nowhere"), NOT_FOUND);
    ck_assert_int_eq(NODE_CTL(node, &said, "consume", "nowhere", "-g", "g"), NOT_FOUND);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "info", "nowhere", "g"), NOT_FOUND);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "no good name"), USAGE);
    ck_assert(process_complained(&said, "(400)") || process_complained(&said, "(422)"));
    process_release(&said);
    node_stop_all(node);
    ck_assert_int_eq(
        ctl_run(&said, NULL, WORDS("-s", node_plain_address(node), "status", "--timeout", "1s")),
        UNAVAILABLE);
    ck_assert(process_complained(&said, node_plain_address(node)));
}

TEST_WITHIN(wrong_arguments_are_explained_with_exit_code_two, 60)
{
    static const char *const wrong[][4] = {
        {NULL},
        {"fly", NULL},
        {"stream", NULL},
        {"stream", "ensure", NULL},
        {"stream", "ensure", "a", "b"},
        {"stream", "ensure", "a", "--colour"},
        {"read", "a", "--count", "many"},
        {"consume", "a", NULL},
        {"pub", NULL},
        {"--output", "xml", "status"},
        {"--timeout", "soon", "status"},
        {"bench", "swim", "a"},
    };
    struct process said CLOSED_BY(process_release) = {0};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        const char *words[7] = {"-s", "127.0.0.1:1"};
        size_t count = 2;
        for (size_t w = 0; w < 4 && wrong[i][w] != NULL; w++) {
            words[count++] = wrong[i][w];
        }
        words[count] = NULL;
        int code = ctl_run(&said, NULL, words);
        ck_assert_msg(code == USAGE, "%s %s: exit %d", wrong[i][0] != NULL ? wrong[i][0] : "",
                      wrong[i][0] != NULL && wrong[i][1] != NULL ? wrong[i][1] : "", code);
        ck_assert_uint_gt(said.err.size + said.out.size, 20);
    }
}

TEST_WITHIN(errors_are_json_for_programs_and_name_what_was_meant, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream info none -o json"), NOT_FOUND);
    ck_assert(json_has_text(buf_text(&said.err), "error", "NOT_FOUND"));
    ck_assert_uint_eq(json_number(buf_text(&said.err), NULL, "code"), 404);
    ck_assert_int_eq(SHELL("$A down -o json --dir $D/nowhere"), NOT_FOUND);
    ck_assert(json_has_text(buf_text(&said.err), "error", "NOT_FOUND"));
    ck_assert_int_eq(SHELL("$A read s --cuont 5 -ojson"), USAGE);
    ck_assert(json_has_text(buf_text(&said.err), "error", "USAGE"));
    ck_assert(process_complained(&said, "did you mean --count?"));
    ck_assert_int_eq(SHELL("$A strema ls"), USAGE);
    ck_assert(process_complained(&said, "did you mean 'stream'?"));
    ck_assert_int_eq(SHELL("$A stream lss"), USAGE);
    ck_assert(process_complained(&said, "did you mean 'stream ls'?"));
    ck_assert_int_eq(NODE_CTL(node, &said, "cluster", "join", "TOKEN"), USAGE);
    ck_assert(process_complained(&said, "adminctl up --join TOKEN"));
    ck_assert_int_eq(SHELL("$A stream ensure s --set dedup.windw=5m"), USAGE);
    ck_assert(process_complained(&said, "did you mean dedup.window?"));
    ck_assert_int_eq(SHELL("$A explain notfound"), NOT_FOUND);
    ck_assert(process_complained(&said, "did you mean NOT_FOUND?"));
}

TEST_WITHIN(an_error_names_its_own_cause_and_the_next_command, 60)
{
    /* each mistake, and a text that the answer must contain */
    static const char *const slips[][2] = {
        {"sub a.b", "did you mean 'es sub'?"},
        {"subscribe a.b", "did you mean 'es sub'?"},
        {"list", "did you mean 'stream ls'?"},
        {"purge s", "did you mean 'stream purge'?"},
        {"restart", "`adminctl down`, then `adminctl up`"},
        {"-V", "did you mean '--version'?"},
        {"--hlep", "unknown option --hlep: did you mean --help?"},
        {"pub s x --header a", "--header: 'a' is not NAME=VALUE"},
        {"pub s -f /", "cannot read '/': Is a directory"},
        {"-s http://localhost:7470 stream ls", "not of the form host:port"},
        {"-s 7470 stream ls", "not of the form host:port"},
        {"-s 127.0.0.1:7470:1 stream ls", "not of the form host:port"},
        /* 64 letters are too long for a host name, so no name server is asked: CAUSE_UNRESOLVED */
        {"-s $(printf '%064d' 0 | tr 0 a) stream ls", "the name cannot be resolved"},
        {"-d $D/none stream ls", "adminctl up --detach --dir '"},
    };
    struct node *node CLOSED_BY(node_destroy) = node_new();
    struct process said CLOSED_BY(process_release) = {0};
    char line[200];
    struct sockaddr_in nobody = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(nobody);
    for (size_t i = 0; i < sizeof(slips) / sizeof(slips[0]); i++) {
        (void) snprintf(line, sizeof(line), "${A%%%% *} %s", slips[i][0]);
        ck_assert_int_ne(SHELL(line), OK);
        ck_assert_msg(process_complained(&said, slips[i][1]), "%s: %s", slips[i][0],
                      buf_text(&said.err));
    }
    /* a port that is reserved, but nobody listens there: CAUSE_PORT_CLOSED */
    int held = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(held, (const struct sockaddr *) &nobody, size), 0);
    ck_assert_int_eq(getsockname(held, (struct sockaddr *) &nobody, &size), 0);
    (void) snprintf(line, sizeof(line), "RAILGUN_SERVER=127.0.0.1:%u ${A%%%% *} stream ls",
                    ntohs(nobody.sin_port));
    ck_assert_int_eq(SHELL(line), UNAVAILABLE);
    ck_assert(process_complained(&said, "nobody answers there"));
    (void) close(held);
    ck_assert_int_eq(SHELL("$A explain -404"), OK); /* the library returns negative codes */
    ck_assert(process_said(&said, "NOT_FOUND"));
    ck_assert_int_eq(SHELL("set -o pipefail; $(dirname ${A%% *})/logd --print-config | head -n 1"),
                     OK);
    ck_assert_uint_eq(said.err.size, 0);
    ck_assert_int_eq(SHELL("$A explain 404 --timeout 5"), USAGE);
    ck_assert(process_complained(&said, "--timeout: '5' is not a duration with a unit"));
}

TEST_WITHIN(output_that_cannot_be_written_is_a_failure_of_every_command, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && seq 5000 | $A pub s && $A group ensure s g"), OK);
    ck_assert_int_eq(SHELL("for c in 'read s' 'consume s -g g -n 5' 'stream ls' 'stream info s' "
                           "'group info s g' 'pub s x' status explain --help 'read --help' "
                           "'help --man' 'completion bash'; do "
                           "$A $c > /dev/full 2> /dev/null; echo $?; done | uniq"),
                     OK);
    ck_assert_str_eq(buf_text(&said.out), "1\n");
    ck_assert_int_eq(SHELL("$A read s > /dev/full"), FAILED);
    ck_assert(process_complained(&said, "No space left on device"));
    /* messages that were not printed are not acknowledged */
    ck_assert_int_eq(SHELL("$A group info s g -o json"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "floor"), 0);
    /* the reader of the pipe ends early: this is no failure, and adminctl reports nothing */
    ck_assert_int_eq(SHELL("set -o pipefail; $A read s | head -n 1 && $A explain | head -n 1 > "
                           "/dev/null && $A read s --follow | head -n 1"),
                     OK);
    ck_assert_str_eq(buf_text(&said.out), "1\n1\n");
    ck_assert_uint_eq(said.err.size, 0);
    ck_assert_int_eq(SHELL("$A read s >&-"), FAILED);
    /* a truncated configuration must not pass for a complete one */
    ck_assert_int_eq(SHELL("for d in frontd logd raftd routerd; do $(dirname ${A%% *})/$d "
                           "--print-config > /dev/full 2> /dev/null; echo $?; done | uniq"),
                     OK);
    ck_assert_str_eq(buf_text(&said.out), "1\n");
}

static uint64_t records(const struct node *node, struct process *said, const char *stream)
{
    ck_assert_int_eq(NODE_CTL(node, said, "stream", "info", stream), OK);
    return json_number(buf_text(&said->out), NULL, "records");
}

TEST_WITHIN(an_offset_of_zero_neither_purges_all_nor_publishes_anywhere, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders"), OK);
    ck_assert_int_eq(node_ctl(node, &said, "a\nb\n", (const char *const[]){"pub", "orders", NULL}),
                     OK);
    ck_assert_int_eq(
        NODE_CTL(node, &said, "stream", "purge", "orders", "--before", "0", "--yes", "orders"),
        USAGE);
    ck_assert_uint_eq(records(node, &said, "orders"), 2);
    ck_assert_int_eq(node_ctl(node, &said, "c\n",
                              (const char *const[]){"pub", "orders", "--expect-offset", "0", NULL}),
                     USAGE);
    ck_assert_uint_eq(records(node, &said, "orders"), 2);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "release", "orders", "g", "--member", "0"),
                     USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "release", "orders", "g", "--range", "-5"),
                     USAGE);
    static const char *const huge[] = {"18446744073709551615", "18446744073709551614"};
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "-V", huge[i]), USAGE);
        ck_assert_int_ne(NODE_CTL(node, &said, "stream", "purge", "orders", "--before", huge[i],
                                  "--yes", "orders"),
                         OK);
    }
    ck_assert_uint_eq(records(node, &said, "orders"), 2);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "set", "orders", "description=x"), OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "pending", "orders", "nobody"), NOT_FOUND);
    ck_assert_int_eq(NODE_CTL(node, &said, "events", "--event", "NO_SUCH", "--for", "1ms"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "read", "orders", "--from", "7"), FAILED);
    ck_assert(process_complained(&said, "offsets 1 to 2"));
}

TEST_WITHIN(a_text_that_is_not_utf8_is_refused_and_the_connection_stays, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    struct rg_client *client CLOSED_BY(rg_close) = NULL;
    struct rg_reader *reader = NULL;
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", not_utf8), USAGE);
    ck_assert(process_complained(&said, "UTF-8"));

    const struct rg_options options = {.request_timeout_ms = 20000};
    const struct rg_stream_spec spec = {.description = not_utf8};
    const struct rg_consume_options consume = {.consumer = not_utf8};
    const struct rg_nack nack = {.reason = not_utf8};
    struct rg_record record;
    ck_assert_int_eq(rg_connect(node_address(node), &options, &client), RG_OK);
    ck_assert_int_eq(rg_stream_ensure(client, "orders", &spec, NULL), RG_ERR_BAD_REQUEST);
    ck_assert_int_eq(rg_reader_open(client, not_utf8, (struct rg_start){0}, &reader),
                     RG_ERR_BAD_REQUEST);
    ck_assert_int_eq(rg_stream_ensure(client, "orders", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_publish(client, "orders", "a", 1, NULL), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", not_utf8, NULL, &consumer), RG_ERR_BAD_REQUEST);
    ck_assert_int_eq(rg_consume(client, "orders", "g", &consume, &consumer), RG_ERR_BAD_REQUEST);
    ck_assert_int_eq(rg_consume(client, "orders", "g", NULL, &consumer), RG_OK);
    ck_assert_int_eq(rg_consumer_next(consumer, 20000, &record), RG_OK);
    ck_assert_int_eq(rg_nack_with(consumer, 1, 1, &nack), RG_ERR_BAD_REQUEST);
    ck_assert_int_eq(rg_nack_sync(consumer, 1, 1, &nack), RG_ERR_BAD_REQUEST);
    /* the message was delivered on this connection */
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), RG_OK);
}
