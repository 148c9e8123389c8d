/* owner: of a cluster and its copies, at most one may change the object store at any time, and a
 * cluster that runs is never displaced by a copy. */
#include "raftd/store/ownership.h"

#include <stdio.h>
#include <string.h>

#include "common/base/rand.h"
#include "tests/lib/test.h"

/* A cluster that looks at the object once in each round. */
struct site {
    struct ownership owner;
    struct ownership_marks marks;
    unsigned since; /* rounds since its last successful look */
    bool counts;    /* it is at level 7 */
    uint64_t saved; /* the count on its disk */
};

static uint64_t numbers;

static bool may_change(const struct site *site)
{
    return site->owner.state == OWNER_THIS && site->since < OWNER_TERM;
}

static void look(struct site *site, char object[OWNER_TEXT], bool write_fails)
{
    bool is_confirmed = ownership_is_confirmed(&site->owner, object);
    enum ownership_step step = ownership_look(&site->owner, &site->marks, object);
    site->since = is_confirmed ? 0 : site->since;
    if (step == OWNER_CONTINUE || step == OWNER_GIVE_UP) {
        site->marks.old =
            step == OWNER_CONTINUE ? ownership_mark_to_keep(&site->owner, &site->marks) : 0;
        site->marks.mark = ++numbers;
    }
    if (step == OWNER_WAIT || step == OWNER_GIVE_UP) {
        return;
    }
    if (step != OWNER_AGAIN) {
        site->owner.count += site->counts && site->saved == site->owner.count;
        (void) ownership_next(&site->owner, &site->marks, ++numbers);
    }
    if (!write_fails) {
        (void) snprintf(object, OWNER_TEXT, "%s", site->owner.written);
    }
}

static void start(struct site *site)
{
    site->owner = (struct ownership){.count = site->saved};
    site->since = OWNER_TERM;
}

static void set(struct site *site, char object[OWNER_TEXT])
{
    site->owner.takes = true;
    look(site, object, false);
    look(site, object, false);
    ck_assert(may_change(site));
}

static void run(struct site *site, char object[OWNER_TEXT], unsigned rounds)
{
    while (rounds-- > 0) {
        site->since++;
        look(site, object, false);
    }
}

static struct site new_site(char object[OWNER_TEXT])
{
    struct site site = {.marks = {.cluster = {{1}}, .mark = ++numbers}};
    start(&site);
    set(&site, object);
    return site;
}

TEST(a_cluster_continues_after_a_restart_and_after_failed_writes)
{
    char object[OWNER_TEXT] = "";
    struct site site = new_site(object);
    for (unsigned i = 0; i < 10; i++) {
        look(&site, object, true);
    }
    run(&site, object, 2);
    ck_assert(may_change(&site));
    start(&site);
    run(&site, object, OWNER_LOOKS);
    ck_assert(!may_change(&site));
    run(&site, object, 2);
    ck_assert(may_change(&site));
    object[0] = '\0'; /* the object was deleted */
    run(&site, object, 2);
    ck_assert(may_change(&site));
}

TEST(a_copy_gives_up_for_good)
{
    char object[OWNER_TEXT] = "";
    struct site site = new_site(object);
    struct site copy = site;
    start(&copy);
    for (unsigned i = 0; i < 4; i++) {
        look(&copy, object, false);
        ck_assert(!may_change(&copy));
        look(&site, object, false);
        ck_assert(may_change(&site));
    }
    ck_assert_int_eq(copy.owner.state, OWNER_OTHER);
    start(&copy); /* also after a restart, and when the cluster is away */
    run(&copy, object, 100);
    ck_assert_int_eq(copy.owner.state, OWNER_OTHER);
    run(&site, object, 1);
    ck_assert(may_change(&site));
    copy.marks.mark = ++numbers;
    set(&copy, object); /* an operator wants it */
    run(&site, object, 10);
    ck_assert_int_eq(site.owner.state, OWNER_OTHER);
}

/* The site looks, saves its count late or not at all, fails to write, and crashes. */
static void live(struct site *site, char object[OWNER_TEXT], struct prng *prng)
{
    for (uint64_t rounds = prng_below(prng, 20); rounds-- > 0;) {
        look(site, object, prng_below(prng, 5) == 0);
        site->saved = prng_below(prng, 3) != 0 ? site->owner.count : site->saved;
        if (prng_below(prng, 8) == 0) {
            start(site);
        }
        ck_assert_int_ne(site->owner.state, OWNER_OTHER);
    }
}

TEST(a_crash_goes_on_and_a_snapshot_of_a_running_node_does_not)
{
    struct prng prng;
    prng_init(&prng, 5);
    for (unsigned life = 0; life < 2000; life++) {
        char object[OWNER_TEXT] = "";
        struct site site = new_site(object);
        site.counts = true;
        run(&site, object, 1);
        site.saved = site.owner.count;
        live(&site, object, &prng);
        struct site snapshot = site;
        live(&site, object, &prng);
        run(&site, object, OWNER_LOOKS + 2);
        ck_assert(may_change(&site));
        for (unsigned i = 0; i < OWNER_COUNTS_AHEAD; i++) { /* as `store ship` does */
            site.saved = site.owner.count;
            run(&site, object, 1);
        }
        bool has_mark = ownership_has_mark(&snapshot.marks, object);
        start(&snapshot);
        run(&snapshot, object, 1);
        ck_assert_int_eq(snapshot.owner.state, OWNER_OTHER);
        ck_assert(snapshot.owner.is_behind == has_mark);
        start(&site);
        run(&site, object, OWNER_LOOKS + 2);
        ck_assert(may_change(&site));
    }
}

TEST(a_marked_snapshot_adopts_the_count_of_the_store)
{
    char object[OWNER_TEXT] = "";
    struct site site = new_site(object);
    site.owner.look_ms = 60000;
    site.owner.count = 0xfffffff0;
    run(&site, object, 1);
    ck_assert_uint_eq(ownership_interval_ms(&site.owner, object), 60000); /* the text fits */
    site.saved = 1;
    start(&site);
    site.owner.look_ms = 60000;
    site.owner.adopts_count = true;
    run(&site, object, OWNER_LOOKS + 2);
    ck_assert(may_change(&site));
    ck_assert_uint_eq(site.owner.count, 0xfffffff0);
}

TEST(a_late_write_of_the_former_owner_does_not_undo_a_take_over)
{
    char object[OWNER_TEXT] = "";
    char late[OWNER_TEXT];
    struct site former = new_site(object);
    struct site next = {.marks = {.cluster = {{2}}, .mark = ++numbers}};
    memcpy(late, object, OWNER_TEXT);
    look(&former, late, false);
    set(&next, object);
    memcpy(object, late, OWNER_TEXT);
    run(&next, object, 2);
    run(&former, object, 1);
    ck_assert(may_change(&next) && !may_change(&former));
    former.marks.mark = ++numbers;
    set(&former, object); /* an operator takes it back */
    run(&next, object, 1);
    ck_assert(may_change(&former) && !may_change(&next));
}

TEST(another_cluster_is_told_apart)
{
    char object[OWNER_TEXT] = "";
    struct site site = new_site(object);
    struct site other = {.marks = {.cluster = {{2}}, .mark = site.marks.mark}};
    ck_assert(ownership_has_mark(&site.marks, object));
    ck_assert(!ownership_has_mark(&other.marks, object));
    start(&other);
    run(&other, object, 100);
    ck_assert_int_eq(other.owner.state, OWNER_OTHER);
}

/* Restarts, copies and failures in random order. Only the first one is copied. */
TEST(never_may_two_copies_change_the_store)
{
    enum { SITES = 3, LIVES = 2000, ROUNDS = 60 };
    struct prng prng;
    prng_init(&prng, 3);
    for (unsigned life = 0; life < LIVES; life++) {
        char object[OWNER_TEXT] = "";
        struct site sites[SITES] = {new_site(object)};
        for (unsigned round = 0; round < ROUNDS; round++) {
            struct site *copied = &sites[prng_below(&prng, SITES)];
            if (prng_below(&prng, 10) == 0) {
                copied->marks = sites[0].marks;
                start(copied);
            }
            unsigned owners = 0;
            unsigned away = (unsigned) prng_below(&prng, 2 * SITES); /* it has no connection */
            for (unsigned i = 0; i < SITES; i++) {
                sites[i].since++;
                if (sites[i].marks.mark != 0 && i != away) {
                    look(&sites[i], object, prng_below(&prng, 10) == 0);
                }
                owners += may_change(&sites[i]);
            }
            ck_assert_uint_le(owners, 1);
        }
    }
}

TEST(a_node_notices_that_its_folder_is_not_that_of_the_leader)
{
    const struct ownership_marks marks = {.cluster = {{1}}, .mark = 2};
    const struct ownership_marks renewed = {.cluster = {{1}}, .mark = 3};
    const struct ownership_marks other = {.cluster = {{4}}, .mark = 2};
    struct ownership leader = {0};
    struct ownership follower = {0};
    char object[OWNER_TEXT];
    ck_assert(!ownership_is_followed(&follower, "")); /* nothing is known yet */
    (void) snprintf(object, sizeof(object), "%s", ownership_next(&leader, &marks, 1));
    ownership_follow(&follower, ownership_next(&leader, &marks, 2));
    ck_assert(ownership_is_followed(&follower, object)); /* the next number is not written yet */
    ownership_follow(&follower, ownership_next(&leader, &renewed, 3));
    ck_assert(ownership_is_followed(&follower, object));
    ck_assert(ownership_is_followed(&follower, leader.written));
    ck_assert(!ownership_is_followed(&follower, "")); /* an empty folder */
    (void) ownership_next(&leader, &other, 2);
    ck_assert(!ownership_is_followed(&follower, leader.written));
}

/* Else a copy with a short `store.max_lag` would take the store between two writes. */
TEST(a_copy_that_looks_more_often_waits_for_the_intervals_of_the_cluster)
{
    enum { SLOW = 20 };
    for (unsigned says = 0; says < 2; says++) { /* an earlier release does not say its interval */
        char object[OWNER_TEXT] = "";
        struct site site = new_site(object);
        struct site copy = site;
        site.owner.look_ms = says ? SLOW * 1000 : 0;
        run(&site, object, 1);
        start(&copy);
        copy.owner.look_ms = 1000;
        copy.owner.usual_ms = says ? 1000 : SLOW * 1000;
        for (unsigned i = 0; i < 3; i++) {
            run(&copy, object, SLOW);
            ck_assert(!may_change(&copy));
            run(&site, object, 1);
            ck_assert(may_change(&site));
        }
        ck_assert_int_eq(copy.owner.state, OWNER_OTHER);
    }
}

TEST(the_wait_goes_on_after_a_restart_only_if_nobody_has_written)
{
    for (unsigned writes = 0; writes < 2; writes++) {
        char object[OWNER_TEXT] = "";
        struct site site = new_site(object);
        struct site next = site;
        start(&next);
        (void) snprintf(next.owner.resumed, OWNER_TEXT, "%s", object);
        next.owner.resumed_looks = OWNER_LOOKS - 1;
        run(&site, object, writes);
        run(&next, object, 3);
        ck_assert(may_change(&next) == (writes == 0));
    }
}
