/* owner: what it ends, and in which order. The sanitizers find what it does not free. */
#include "common/run/owner.h"

#include "tests/lib/test.h"

struct part {
    struct owner *owner;
    struct loop *loop;
    struct buf *ended;
    struct buf name;
    struct wheel_timer timer;
    struct part *other;
};

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud;
    ck_abort_msg("the timer of an ended part has fired");
}

static void part_end(void *ud)
{
    struct part *self = ud;
    buf_append(self->ended, buf_span(&self->name));
    loop_timer_start(self->loop, &self->other->timer, 0);
}

static struct part *part_new(struct owner *owner, struct loop *loop, const char *name)
{
    struct part *self = OWNER_NEW(owner, struct part);
    self->owner = owner;
    self->loop = loop;
    owner_buf(owner, &self->name);
    owner_timer(owner, &self->timer, on_timer, self);
    owner_on_end(owner, part_end, self);
    buf_append_text(&self->name, name);
    return self;
}

TEST(parts_end_in_reverse_order_and_may_still_start_the_timers_of_each_other)
{
    struct loop *loop = loop_new();
    struct owner *owner = owner_new(loop);
    struct part *first = part_new(owner, loop, "1");
    struct part *second = part_new(owner, loop, "2");
    LOCAL_BUF(ended);
    first->ended = second->ended = &ended;
    first->other = second;
    second->other = first;
    owner_destroy(&first->owner);
    ck_assert_str_eq(buf_text(&ended), "21");
    ck_assert_uint_eq(wheel_run(loop_wheel(loop), loop_now_ms(loop) + 1000), 0);
    loop_destroy(&loop);
}

static void count_end(void *count)
{
    ++*(int *) count;
}

TEST(the_values_of_a_table_end_only_if_it_has_a_function_for_them)
{
    struct loop *loop = loop_new();
    struct owner *owner = owner_new(loop);
    int count = 0;
    (void) hash_put(owner_hash(owner, count_end), span_of("a"), &count);
    (void) hash_put(owner_hash(owner, NULL), span_of("a"), &count);
    (void) hash64_put(owner_hash64(owner, count_end), 1, &count);
    (void) hash64_put(owner_hash64(owner, NULL), 1, &count);
    owner_destroy(&owner);
    owner_destroy(&owner);
    ck_assert_int_eq(count, 2);
    loop_destroy(&loop);
}
