/* The joining port: questions of machines that are in no cluster yet. */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "tests/lib/ports.h"
#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

enum { QUESTIONS = 48, ANSWER_MS = 2000 };

struct asked {
    struct loop *loop;
    struct join_port *port;
    uint16_t number;
    uint8_t public_key[KEYS_SIZE];
    unsigned answers;
    atomic_bool is_done;
};

static void echo(void *ud, uint64_t asker, struct span question)
{
    struct asked *self = ud;
    join_port_answer(self->port, asker, question);
}

static void *ask_often(void *ud)
{
    struct asked *self = ud;
    for (int i = 0; i < QUESTIONS; i++) {
        struct buf answer = {0};
        if (join_ask("127.0.0.1", self->number, self->public_key, span_of("who are you?"),
                     ANSWER_MS, &answer) == 0) {
            self->answers++;
        }
        buf_release(&answer);
    }
    atomic_store(&self->is_done, true);
    loop_wake(self->loop);
    return NULL;
}

static bool is_done(void *ud)
{
    return atomic_load(&((struct asked *) ud)->is_done);
}

/* Nodes that form a cluster ask each other all the time. One question may get no answer, because
 * the port closes all connections after 5 s. */
TEST(the_joining_port_answers_many_questions_in_a_row)
{
    struct asked self = {.loop = loop_new()};
    uint8_t secret[KEYS_SIZE];
    pthread_t thread;
    keys_make(self.public_key, secret);
    do {
        self.number = ports_take();
    } while (join_port_open(self.loop, self.number, false, secret, echo, &self, &self.port) != 0);
    ck_assert_int_eq(pthread_create(&thread, NULL, ask_often, &self), 0);
    run_until(self.loop, is_done, &self);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_ge(self.answers, QUESTIONS - 1);
    join_port_close(&self.port);
    loop_destroy(&self.loop);
}

/* The last token is revoked, and the next one is made at once. */
TEST(the_joining_port_opens_again_right_after_it_was_closed)
{
    struct asked self = {.loop = loop_new()};
    uint8_t secret[KEYS_SIZE];
    keys_make(self.public_key, secret);
    do {
        self.number = ports_take();
    } while (join_port_open(self.loop, self.number, true, secret, echo, &self, &self.port) != 0);
    for (int i = 0; i < 20; i++) {
        join_port_close(&self.port);
        ck_assert_int_eq(
            join_port_open(self.loop, self.number, true, secret, echo, &self, &self.port), 0);
    }
    join_port_close(&self.port);
    loop_destroy(&self.loop);
}
