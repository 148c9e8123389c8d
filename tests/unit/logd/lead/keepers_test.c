/* Streams with many filtered groups: a record is judged only by the groups that it concerns, and
 * still goes neither too early nor too late. */
#include <stdio.h>

#include "common/base/rand.h"
#include "logd/stream/group_index.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/jobs.h"

static struct keepers *keepers(void)
{
    struct keepers *self = &stream()->groups->finished.judging->keepers;
    keepers_update(self);
    return self;
}

static bool count_one(void *count, void *keeper)
{
    (void) keeper;
    ++*(unsigned *) count;
    return true;
}

static unsigned count_concerned(const char *key)
{
    unsigned count = 0;
    ck_assert(keepers_visit(keepers(), span_of(key), count_one, &count));
    return count;
}

static void join_many(void)
{
    for (unsigned id = 1; id <= 40; id++) {
        char filter[32];
        (void) snprintf(filter, sizeof filter, "*.%u,b.c.%u", id, id);
        JOIN(id, .filter = span_of(filter));
    }
}

TEST(a_record_concerns_only_the_groups_that_may_want_it)
{
    STREAM(QUEUE);
    join_many();
    put("a.1 a.2 a.3");
    ck_assert_uint_eq(count_concerned("a.4"), 1);
    ck_assert_uint_eq(count_concerned("a.41"), 0);
    elect(1); /* it does not know under which filters the three were delivered */
    rig_settle();
    ck_assert_uint_le(count_concerned("a.41"), 3);
    join_many();
    for (uint64_t id = 1; id <= 3; id++) {
        ack(id, id, id);
    }
    ck_assert_uint_eq(removal_kept(stream(), 1, UINT64_MAX), 0);
    ck_assert_uint_eq(count_concerned("a.41"), 0);
}

TEST(records_that_a_sleeping_group_has_passed_are_not_judged_again)
{
    STREAM(QUEUE);
    join_many();
    put("a.1 a.2 a.3");
    put("a.4");
    stream()->logd->mode.is_on_hold = true; /* nothing is judged */
    ack(4, 4, 4);
    ck_assert_uint_eq(stream()->groups->finished.judging->unjudged.total, 1);
}

/* Attach consumer 1 of group 1, as one that may return. */
static void attach_returning(const char *filter, const struct comeback_view *comeback)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(meta);
    VIEW_WRITE(&spec, group_spec, .filter = span_of(filter));
    VIEW_WRITE(&meta, log_attach, .consumer = 1, .group_id = 1, .group = span_of("g"),
               WITH(spec, buf_span(&spec)), .credit_messages = 100, .credit_bytes = 1 << 20,
               .takes_skips = true, .return_ms = 60000, .comeback_view = comeback);
    uint64_t ticket =
        rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL);
    rig_settle();
    talk_expect(ticket, 0);
}

TEST(a_job_stays_for_a_consumer_that_returns_with_it_after_a_change_of_leader_and_filter)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(comeback);
    STREAM(QUEUE);
    attach_returning("#", NULL);
    JOIN(2);
    (void) talk_publish(leader(), 1, 1, 0);
    rig_settle();
    uint64_t token =
        member_of(group_member_next(groups_find(stream()->groups, 1)->group, NULL))->token;
    (void) talk_publish(leader(), 2, 1, 0);
    rig_commit(RIG_STREAM, rig_open_count(RIG_STREAM));
    elect(1); /* the log has record 2, but not its delivery */
    VIEW_WRITE(&spec, group_spec, .filter = span_of("other"));
    (void) groups_configure(stream()->groups, 1, span_of("g"), buf_span(&spec), 9);
    rig_settle();
    JOIN(2);
    VIEW_WRITE(&comeback, comeback, .token = token,
               WITH_MESSAGE(held, offset_range, .first = 2, .last = 2),
               WITH_MESSAGE(done, offset_range, .first = 1, .last = 1));
    struct comeback_view said = comeback_view(buf_span(&comeback));
    attach_returning("other", &said);
    ack(2, 1, 2);
    ck_assert_uint_eq(removal_kept(stream(), 2, 3), 1);
    ack(1, 2, 2);
    ck_assert_uint_eq(removal_kept(stream(), 1, 3), 0);
}

static uint64_t cursor_of(uint64_t group_id)
{
    return group_cursor(groups_find(stream()->groups, group_id)->group);
}

/* Log the positions of the groups without the usual delay, and trim as far as they allow. */
static void trim_now(void)
{
    ck_assert_int_eq(groups_propose_changes(stream()->groups), 0);
    rig_settle();
    retention_look(stream());
    rig_settle();
}

TEST(retention_lets_groups_sleep_while_finished_records_go_anyway)
{
    STREAM(INTEREST);
    join_many();
    put("a.1 a.2");
    ack(1, 1, 1);
    ck_assert_uint_eq(removal_kept(stream(), 1, UINT64_MAX), 1);
    uint64_t cursor = cursor_of(40);
    retention_look(stream());
    ck_assert_uint_eq(cursor_of(40), cursor);
    stream()->groups->agenda.all_at_ms = 0; /* the sleep ends */
    rig_settle();
    trim_now();
    ck_assert_uint_eq(stream()->first_offset, 2);
}

TEST(sleeping_groups_do_not_delay_a_trim_that_makes_room)
{
    STREAM(.retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED);
    join_many();
    put("a.1 a.2");
    ack(1, 1, 1);
    retention_look(stream()); /* moves the groups */
    trim_now();
    ck_assert_uint_eq(stream()->first_offset, 2);
}

TEST(a_trim_moves_only_the_sleeping_groups_that_it_reaches)
{
    STREAM(.max_records = 100);
    put("x x");
    join_many();
    put("x x");
    uint64_t cursor = cursor_of(40);
    (void) talk_purge(leader(), 3);
    ck_assert_uint_eq(cursor_of(40), cursor);
    rig_settle();
    (void) talk_purge(leader(), 4);
    ck_assert_uint_eq(cursor_of(40), 5);
    rig_settle();
    ck_assert_uint_eq(stream()->first_offset, 4);
    ck_assert_uint_eq(group_replicated(groups_find(stream()->groups, 40)->group)->gap_records, 0);
}

/* --- a model --- */

enum { GROUPS = 24, STEPS = 500, OFFSETS = STEPS + 2 };

static const char *const KEYS[] = {"a.1", "a.2", "a.3", "b.1", "b.2", "b.3", "c", "c.1.x", "d.4"};
static const char *const FILTERS[] = {"a.1", "a.*", "*.2",   "b.#",  "#.3",   "a.3, b.1",
                                      "c",   "c.#", "*.1.x", "none", "n.*.o", "n.o"};

struct model_group {
    uint64_t id; /* 0: the group does not exist */
    const char *filter;
    bool has_joined;
    uint64_t wants_from; /* it must get the matching records from this offset on */
    enum { UNSEEN, OWED, SETTLED } state[OFFSETS];
};

struct model {
    struct prng prng;
    struct model_group groups[GROUPS];
    uint64_t last_id;
    uint64_t revision;
    const char *keys[OFFSETS];
    bool is_gone[OFFSETS];
};

#define ANY(self, array) (array)[prng_below(&(self)->prng, sizeof(array) / sizeof((array)[0]))]

static struct group_spec_view spec_of(const struct model_group *group)
{
    static const struct dlq_spec_view dlq = {.stream = {(const uint8_t *) "dead", 4}};
    return (struct group_spec_view){.filter = span_of(group->filter), .dlq_view = &dlq};
}

/* Tell all nodes of the group as the catalogue does. Without a filter, the group is deleted. */
static void tell_nodes(struct model *self, const struct model_group *group)
{
    self->revision++;
    for (unsigned node = 0; node < RIG_NODES; node++) {
        struct stream *replica = rig_stream(node, RIG_STREAM);
        if (group->filter != NULL) {
            LOCAL_BUF(bytes);
            struct group_spec_view spec = spec_of(group);
            group_spec_view_write(&bytes, &spec);
            group_index_put(replica->logd->groups, group->id, replica, 0);
            replica->groups_version += groups_configure(replica->groups, group->id, span_of("g"),
                                                        buf_span(&bytes), self->revision);
        } else {
            group_index_remove(replica->logd->groups, group->id);
            groups_drop(replica->groups, group->id);
            replica->groups_version++;
        }
    }
    logd_mark_dirty(stream()->logd, stream());
}

static void settle_some(struct model *self, struct model_group *group, bool rejects)
{
    for (uint64_t at = 1; at < stream()->next_offset; at++) {
        if (group->state[at] == OWED && prng_below(&self->prng, 3) != 0) {
            group->state[at] = SETTLED;
            (void) (rejects ? talk_nack(leader(), group->id, at, at, 0, true)
                            : talk_ack(leader(), group->id, at, at));
        }
    }
}

static void change_group(struct model *self, struct model_group *group)
{
    uint64_t choice = prng_below(&self->prng, 20);
    if (group->id == 0) {
        *group = (struct model_group){.id = ++self->last_id, .filter = ANY(self, FILTERS)};
        group->filter = choice == 0 ? "" : group->filter;
        tell_nodes(self, group);
    } else if (choice == 0) {
        group->filter = NULL;
        tell_nodes(self, group);
        group->id = 0;
    } else if (choice < 4) {
        group->filter = ANY(self, FILTERS);
        group->wants_from = group->has_joined ? stream()->next_offset : 0;
        tell_nodes(self, group);
    } else if (!group->has_joined) {
        group->has_joined = true;
        join(group->id, spec_of(group));
    } else if (choice == 4) {
        (void) talk_control(leader(), group->id, RAILGUN__GROUP_CONTROL__OP__SEEK,
                            stream()->first_offset);
        memset(group->state, 0, sizeof(group->state));
        group->wants_from = 0;
    } else if (choice == 5) {
        (void) talk_dead_letters(leader(), group->id, RAILGUN__DEAD_LETTERS__OP__REPLAY);
    } else {
        settle_some(self, group, choice == 6);
    }
}

static void model_step(struct model *self)
{
    uint64_t choice = prng_below(&self->prng, 100);
    if (choice < 20) {
        self->keys[stream()->next_offset] = ANY(self, KEYS);
        put(self->keys[stream()->next_offset]);
    } else if (choice < 22) {
        elect(leader() == 1 ? 2 : 1); /* node 0 leads the dead letters */
        rig_settle();
        for (struct model_group *group = self->groups; group < self->groups + GROUPS; group++) {
            if (group->id != 0 && group->has_joined) {
                join(group->id, spec_of(group));
            }
        }
    } else if (choice < 26) {
        retention_look(stream());
    } else {
        change_group(self, &ANY(self, self->groups));
    }
    rig_settle();
    rig_wait_ms(20); /* a new filter may have to wait */
    rig_settle();
}

static void take_deliveries(struct model *self)
{
    for (size_t i = 0; i < rig.delivery_count; i++) {
        const struct rig_delivery *got = &rig.deliveries[i];
        for (struct model_group *group = self->groups; group < self->groups + GROUPS; group++) {
            for (uint64_t at = got->first; group->id == got->consumer && at <= got->last; at++) {
                group->state[at] = OWED;
            }
        }
    }
    rig.delivery_count = 0;
}

static bool wants(const struct model *self, const struct model_group *group, uint64_t offset)
{
    struct key_filter *filter CLOSED_BY(key_filter_destroy) =
        key_filter_new(span_of(group->filter));
    return key_filter_matches(filter, span_of(self->keys[offset]));
}

/* A record that was kept before this step must be gone if it is finished, and only then. */
static void check_record(struct model *self, uint64_t offset, unsigned step)
{
    bool is_needed = false;
    bool is_unsure = false; /* an earlier filter may or may not have left it out */
    bool is_wanted = retention_is_interest(stream());
    for (const struct model_group *group = self->groups; group < self->groups + GROUPS; group++) {
        bool matches = group->id != 0 && wants(self, group, offset);
        bool is_unseen = matches && group->state[offset] == UNSEEN;
        is_needed |= (group->id != 0 && group->state[offset] == OWED) ||
                     (is_unseen && offset >= group->wants_from);
        is_unsure |= is_unseen;
        is_wanted |= matches;
    }
    bool is_gone = self->is_gone[offset] = removal_kept(stream(), offset, offset + 1) == 0;
    ck_assert_msg(!is_gone || !is_needed, "step %u has removed record %" PRIu64, step, offset);
    ck_assert_msg(is_gone || is_needed || is_unsure || !is_wanted,
                  "step %u has left record %" PRIu64, step, offset);
}

static void model_run(void)
{
    struct model *self = MEM_NEW(struct model);
    prng_init(&self->prng, test_seed());
    for (unsigned step = 0; step < STEPS; step++) {
        model_step(self);
        take_deliveries(self);
        ck_assert_msg(keepers_invariant(keepers()), "step %u", step);
        for (uint64_t offset = 1; offset < stream()->next_offset; offset++) {
            if (!self->is_gone[offset]) {
                check_record(self, offset, step);
            }
        }
    }
    ck_assert_uint_lt(removal_kept(stream(), 1, UINT64_MAX), stream()->next_offset - 1);
    mem_free(self);
}

TEST_WITHIN(a_queue_with_changing_groups_removes_exactly_the_finished_records, 60)
{
    STREAM(QUEUE);
    model_run();
}

TEST_WITHIN(an_interest_stream_with_changing_groups_removes_exactly_the_finished_records, 60)
{
    STREAM(INTEREST);
    model_run();
}
