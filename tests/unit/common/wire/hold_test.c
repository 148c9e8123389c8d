/* Models of the hold: all short histories of a cluster, and all restores of three queues. */
#include "tests/lib/test.h"

#include "common/wire/hold.h"

/* --- a cluster --- */

enum event {
    RECOVER = HOLD_RECOVERY,
    FIND_COPY = HOLD_OLD_COPY,
    RESTORE = HOLD_RESTORE,
    FIND_OTHER = HOLD_REPLACED,
    TAKE_OVER,
    RESUME,
    RESTART, /* or a new leader: it has only what was stored */
    EVENTS,
};
enum { HISTORY = 6, EARLY_USER_US = 1 };

/* What has happened, and was not dealt with yet. */
struct debts {
    bool is_open[HOLD_REPLACED + 1];
    uint64_t restored_user_us; /* of the oldest user that a restore has created */
};

static void restart(struct cluster_mode *mode)
{
    LOCAL_BUF(stored);
    cluster_mode_write(mode, &stored);
    *mode = (struct cluster_mode){0};
    ck_assert_int_eq(cluster_mode_read(buf_span(&stored), mode), 0);
}

static void happen(struct cluster_mode *mode, struct debts *debts, enum event event,
                   uint64_t now_us)
{
    if (event < TAKE_OVER) {
        cluster_hold_begin(mode, (enum hold_cause) event, now_us);
        if (event == RESTORE && !debts->is_open[RESTORE]) {
            debts->restored_user_us = now_us;
        }
        debts->is_open[event] = true;
    } else if (event == RESTART) {
        restart(mode);
    } else {
        cluster_hold_end(mode, event == RESUME ? HOLD_RECOVERY : HOLD_OLD_COPY);
        *debts = event == TAKE_OVER && debts->is_open[RECOVER] ? *debts : (struct debts){0};
    }
}

static bool is_right(const struct cluster_mode *mode, const struct debts *debts)
{
    bool is_old = debts->is_open[RECOVER] || debts->is_open[FIND_COPY];
    bool is_partial = is_old || debts->is_open[RESTORE];
    return mode->is_on_hold == (is_partial || debts->is_open[FIND_OTHER]) &&
           cluster_hold_stops_routing(mode) == is_partial &&
           cluster_hold_refuses(mode, EARLY_USER_US) == is_old &&
           cluster_hold_refuses(mode, debts->restored_user_us) == is_partial;
}

static unsigned count_wrong(struct cluster_mode mode, struct debts debts, unsigned done)
{
    unsigned wrong = !is_right(&mode, &debts);
    for (enum event event = 0; done < HISTORY && event < EVENTS; event++) {
        struct cluster_mode next = mode;
        struct debts after = debts;
        happen(&next, &after, event, 100 + done);
        wrong += count_wrong(next, after, done + 1);
    }
    return wrong;
}

TEST(a_hold_lasts_through_restarts_until_the_last_command_of_each_recovery)
{
    struct cluster_mode mode = {.level = CLUSTER_LEVEL_SEVEN};
    ck_assert_uint_eq(count_wrong(mode, (struct debts){0}, 0), 0);
}

/* --- files --- */

enum { QUEUES = 3, GRAPHS = 1 << (QUEUES * QUEUES), ORDERS = 6 };
static const unsigned orders[ORDERS][QUEUES] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2},
                                                {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};

/* The queues are called "a", "b" and "c". */
struct vhost {
    unsigned graph; /* a bit for each pair: the first queue's dead letters go to the second */
    bool exists[QUEUES];
    struct buf awaits[QUEUES];
    unsigned lost;
};

static bool feeds(const struct vhost *self, unsigned from, unsigned to)
{
    return from != to && (self->graph >> (from * QUEUES + to) & 1) != 0;
}

static bool is_back(void *ud, struct span name)
{
    return ((const struct vhost *) ud)->exists[name.data[0] - 'a'];
}

/* All messages are overdue, and leave each queue that is not on hold. */
static void let_time_pass(struct vhost *self)
{
    for (unsigned from = 0; from < QUEUES; from++) {
        for (unsigned to = 0; to < QUEUES; to++) {
            self->lost += self->exists[from] && self->awaits[from].size == 0 &&
                          feeds(self, from, to) && !self->exists[to];
        }
    }
}

static void restore_file(struct vhost *self, unsigned queue, bool has_hold, bool is_interrupted)
{
    LOCAL_BUF(names);
    for (unsigned to = 0; has_hold && to < QUEUES; to++) {
        if (feeds(self, queue, to)) {
            buf_printf(&names, "%c\n", 'a' + (int) to);
        }
    }
    awaits_put_open(&self->awaits[queue], buf_span(&names), is_back, self);
    self->exists[queue] = true;
    let_time_pass(self);
    for (unsigned each = 0; !is_interrupted && each < QUEUES; each++) {
        LOCAL_BUF(open);
        awaits_put_open(&open, buf_span(&self->awaits[each]), is_back, self);
        if (open.size == 0) {
            buf_reset(&self->awaits[each]);
        }
        let_time_pass(self);
    }
}

/* Returns the number of losses. The last restore is never interrupted, and must end all holds. */
static unsigned restore_in_all_ways(bool has_hold)
{
    unsigned lost = 0;
    for (unsigned way = 0; way < GRAPHS * ORDERS << (QUEUES - 1); way++) {
        struct vhost vhost = {.graph = way % GRAPHS};
        unsigned interrupted = way / GRAPHS / ORDERS;
        size_t held = 0;
        for (unsigned i = 0; i < QUEUES; i++) {
            restore_file(&vhost, orders[way / GRAPHS % ORDERS][i], has_hold, interrupted >> i & 1);
        }
        for (unsigned i = 0; i < QUEUES; i++) {
            held += vhost.awaits[i].size;
            buf_release(&vhost.awaits[i]);
        }
        ck_assert_uint_eq(held, 0);
        lost += vhost.lost;
    }
    return lost;
}

TEST(queues_that_feed_each_other_lose_nothing_in_any_order_of_their_files)
{
    ck_assert_uint_eq(restore_in_all_ways(true), 0);
    ck_assert_uint_gt(restore_in_all_ways(false), 0);
}

TEST(no_file_ends_a_hold_that_awaits_the_operator)
{
    struct vhost vhost = {.exists = {true, false, true}};
    LOCAL_BUF(open);
    awaits_put_open(&open, span_of("a\n" AWAITS_OPERATOR "\nb\nc"), is_back, &vhost);
    ck_assert_str_eq(buf_text(&open), AWAITS_OPERATOR "\nb");
}
