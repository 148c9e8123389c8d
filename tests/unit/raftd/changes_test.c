/* A model of the rule that gives each change of the catalogue one outcome. Two frontds send changes
 * of two objects, and repeat them at will. Attempts and answers are lost, late and reordered;
 * leaders change and cut entries; nodes restart from a database or take a copy. A client may give
 * up at any time, so each later change of an object counts as undoing the earlier ones. The
 * leader's rule, the fence and the table of results are the product's own. */
/* @rooms raftd/base common/replica */
#include "raftd/base/changes.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "common/wire/stamp.view.h"
#include "raftd/base/fence.h"
#include "tests/lib/test.h"

enum { NODES = 3, FRONTDS = 2, OBJECTS = 2, STEPS = 200, RUNS = 3000, LIFE_MS = 9000 };
enum { REQUESTS_MAX = 16, ATTEMPTS_MAX = 4 * STEPS, ENTRIES_MAX = 4 * STEPS };

/* Each of these takes away something that the rule relies on. */
enum flaw {
    NO_FLAW,
    NO_DEADLINES,
    NO_AGAIN,
    NO_SUBJECTS,
    SHORT_LIVES,
    EARLY_OLDEST,
    FOLLOWERS_KEEP_NO_RESULTS,
    FOLLOWERS_KEEP_NO_MARKS,
    SAVES_LACK_RESULTS,
    LOADS_ARE_NOT_NOTED,
    LEADERS_DO_NOT_RESIGN,
    FLAWS,
};

struct request {
    struct stamp stamp;
    uint8_t object;
    uint8_t value;    /* 0 deletes the object */
    bool only_create; /* it is refused if the object exists */
    uint64_t arrival_ms;
    uint64_t last_ticket; /* frontd waits only for its last attempt */
    bool is_answered;
    int status;
    uint8_t told_effect; /* from the answer: as `effect` */
    uint8_t effect;      /* 1 + the value that it has replaced; 0: it has not acted */
    bool is_logged;
    uint64_t answered_by; /* the process */
};

/* Its ticket is its index + 1. */
struct attempt {
    struct request *request;
    struct stamp stamp;
    enum { TRAVELS, WAITS_AT_NODE, PROPOSED, ENDED } state;
    struct node *node;
    uint64_t index; /* of its entry */
};

struct entry {
    struct buf command;
    struct request *request;
    bool lacks_room; /* it is refused, and then proposed again */
};

struct state {
    uint64_t applied;
    uint8_t values[OBJECTS];
};

struct node {
    struct world *world;
    uint64_t process;
    struct state state;
    struct results *results;
    struct changes *changes;
    struct state saved_state; /* the database */
    struct buf saved_results;
};

struct world {
    struct prng prng;
    enum flaw flaw;
    bool is_calm; /* nothing is lost any more */
    uint64_t now_ms;
    uint64_t processes;
    struct node nodes[NODES];
    struct node *leader;
    struct entry log[ENTRIES_MAX + 1]; /* by index; only the leader has those after `committed` */
    uint64_t committed;
    uint64_t last;
    struct request requests[REQUESTS_MAX];
    size_t request_count;
    struct attempt attempts[ATTEMPTS_MAX];
    size_t attempt_count;
    const char *violation; /* the first one */
    unsigned superseded;
};

static uint64_t below(struct world *world, uint64_t bound)
{
    return prng_below(&world->prng, bound);
}

static void require(struct world *world, bool holds, const char *violation)
{
    world->violation = world->violation == NULL && !holds ? violation : world->violation;
}

static uint64_t deadline_of(const struct request *request)
{
    return request->arrival_ms + LIFE_MS;
}

static bool is_open(const struct world *world, const struct request *request)
{
    return !request->is_answered && world->now_ms < deadline_of(request);
}

static bool has_pending(const struct world *world, uint8_t object)
{
    for (uint64_t index = world->leader->state.applied + 1; index <= world->last; index++) {
        if (world->log[index].request->object == object) {
            return true;
        }
    }
    return false;
}

/* --- what a raftd does for `changes` --- */

static uint64_t on_now_ms(void *ud)
{
    return ((struct node *) ud)->world->now_ms;
}

static uint64_t on_last_index(void *ud)
{
    return ((struct node *) ud)->world->last;
}

static bool on_is_pending(void *ud, struct span key)
{
    return has_pending(((struct node *) ud)->world, key.data[0]);
}

/* An answer without an entry is known only to the process that gave it. */
static void judge_proposal(struct world *world, const struct request *request)
{
    require(world, world->now_ms < deadline_of(request), "a change began after its deadline");
    if (world->now_ms <= request->arrival_ms + FENCE_LATE_MS) {
        return;
    }
    for (const struct request *later = request + 1; later < world->requests + world->request_count;
         later++) {
        bool is_known = later->is_answered &&
                        (later->status == 0 || later->status == ERR_NOT_FOUND) &&
                        (later->is_logged || later->answered_by == world->leader->process);
        for (uint64_t index = world->committed + 1; index <= world->last; index++) {
            const struct entry *entry = &world->log[index];
            is_known |= entry->request == later &&
                        catalog_command_view(buf_span(&entry->command)).has_roster;
        }
        require(world, !is_known || later->object != request->object, "a later change was undone");
    }
}

static int on_propose(void *ud, Railgun__CatalogCommand *command, uint64_t ticket, struct span key)
{
    struct node *node = ud;
    struct world *world = node->world;
    struct attempt *attempt = &world->attempts[ticket - 1];
    (void) key;
    if (node != world->leader) {
        return ERR_NOT_LEADER;
    }
    if (!world->is_calm && below(world, 12) == 0) {
        return ERR_STORAGE_FULL;
    }
    if (command->has_roster) {
        judge_proposal(world, attempt->request);
    }
    ck_assert_uint_lt(world->last, ENTRIES_MAX);
    struct entry *entry = &world->log[++world->last];
    buf_reset(&entry->command);
    scan_pack(&entry->command, &command->base);
    entry->request = attempt->request;
    entry->lacks_room = command->has_roster && !world->is_calm && below(world, 8) == 0;
    attempt->state = PROPOSED;
    attempt->index = world->last;
    return 0;
}

static bool on_reply(void *ud, uint64_t ticket, const struct result *result)
{
    struct node *node = ud;
    struct world *world = node->world;
    struct request *request = world->attempts[ticket - 1].request;
    int status = result->status;
    bool is_final = status != ERR_NOT_LEADER && status != ERR_EXPIRED && status != ERR_OVERLOADED &&
                    status != ERR_TIMEOUT;
    if (is_final && is_open(world, request) && ticket == request->last_ticket &&
        (world->is_calm || below(world, 3) != 0)) {
        request->is_answered = true;
        request->status = status;
        request->told_effect = result->reply.size != 0 ? result->reply.data[0] : 0;
        request->answered_by = node->process;
        world->superseded += status == ERR_SUPERSEDED;
    }
    return true;
}

static void on_wake(void *ud)
{
    (void) ud; /* a step logs the answers */
}

/* --- raftd --- */

/* Returns true if the request changes the object. */
static bool decide(const struct state *state, const struct request *request, int *ret_status)
{
    uint8_t value = state->values[request->object];
    *ret_status = request->only_create && value != 0  ? ERR_VERSION_CONFLICT
                  : request->value == 0 && value == 0 ? ERR_NOT_FOUND
                                                      : 0;
    return *ret_status == 0 && value != request->value;
}

static void handle(struct world *world, struct attempt *attempt)
{
    struct node *node = attempt->node;
    const struct request *request = attempt->request;
    uint64_t ticket = (uint64_t) (attempt - world->attempts) + 1;
    struct result result = {0};
    attempt->state = ENDED;
    if (node != world->leader) { /* the read barrier */
        result.status = ERR_NOT_LEADER;
    } else if (decide(&node->state, request, &result.status) ||
               has_pending(world, request->object)) {
        Railgun__CatalogCommand command = {MESSAGE(catalog_command), .has_roster = true};
        (void) changes_propose(node->changes, ticket, &command, span_make(&request->object, 1));
        return;
    }
    (void) changes_answer(node->changes, ticket, &result);
}

static void answer_entry(struct node *node, const struct entry *entry, const struct result *result)
{
    struct world *world = node->world;
    for (size_t i = 0; i < world->attempt_count; i++) {
        struct attempt *attempt = &world->attempts[i];
        if (attempt->state == PROPOSED && attempt->node == node &&
            attempt->index == node->state.applied) {
            attempt->state = entry->lacks_room ? WAITS_AT_NODE : ENDED;
            if (!entry->lacks_room) {
                changes_applied(node->changes, i + 1, result);
            }
        }
    }
}

/* Apply the committed entries. A node without `changes` replays its log. */
static void apply(struct node *node)
{
    struct world *world = node->world;
    bool follows = node != world->leader;
    while (node->state.applied < world->committed) {
        uint64_t index = ++node->state.applied;
        const struct entry *entry = &world->log[index];
        struct span command = buf_span(&entry->command);
        struct catalog_command_view view = catalog_command_view(command);
        struct kept_result_view answer = kept_result_view(view.answer);
        struct result result = {.status = -(int) answer.error, .reply = answer.reply};
        uint8_t *value = &node->state.values[entry->request->object];
        uint8_t effect = *value + 1;
        if (view.has_roster && !entry->lacks_room &&
            decide(&node->state, entry->request, &result.status)) {
            *value = entry->request->value;
            result.reply = span_make(&effect, 1);
        }
        struct stamp stamp = stamp_read(command);
        if (!entry->lacks_room && !(follows && world->flaw == FOLLOWERS_KEEP_NO_RESULTS)) {
            results_put(&node->results, &stamp, &result, world->now_ms);
        }
        if (node->changes != NULL && !(follows && world->flaw == FOLLOWERS_KEEP_NO_MARKS)) {
            changes_note_command(node->changes, index, command);
        }
        answer_entry(node, entry, &result);
    }
}

/* The requests of these entries of the node get no result from it. */
static void forget_entries(struct node *node, uint64_t first, uint64_t last)
{
    for (size_t i = 0; i < node->world->attempt_count; i++) {
        struct attempt *attempt = &node->world->attempts[i];
        if (attempt->state == PROPOSED && attempt->node == node && attempt->index >= first &&
            attempt->index <= last) {
            attempt->state = ENDED;
            (void) changes_answer(node->changes, i + 1, &(struct result){.status = ERR_TIMEOUT});
        }
    }
}

static void load(struct node *node, const struct state *state, struct span results)
{
    node->state = *state;
    results.size = node->world->flaw == SAVES_LACK_RESULTS ? 0 : results.size;
    ck_assert_int_eq(results_read(&node->results, results, node->world->now_ms), 0);
}

static void note_load(struct node *node)
{
    if (node->world->flaw != LOADS_ARE_NOT_NOTED) {
        changes_note_load(node->changes, node->state.applied, false);
    }
}

static void restart(struct node *node)
{
    struct world *world = node->world;
    changes_destroy(&node->changes);
    for (size_t i = 0; i < world->attempt_count; i++) {
        world->attempts[i].state =
            world->attempts[i].node == node ? ENDED : world->attempts[i].state;
    }
    node->process = ++world->processes;
    load(node, &node->saved_state, buf_span(&node->saved_results));
    apply(node);
    node->changes =
        changes_new(&(struct changes_io){on_now_ms, on_last_index, on_is_pending, on_propose,
                                         on_reply, on_wake, &node->results, node});
    note_load(node);
}

static void take_copy(struct node *node)
{
    const struct node *leader = node->world->leader;
    LOCAL_BUF(results);
    if (node->state.applied < leader->state.applied) {
        results_write(leader->results, &results);
        load(node, &leader->state, buf_span(&results));
        note_load(node);
        forget_entries(node, 0, node->state.applied);
    }
}

/* --- the log, and the judge of effects --- */

static void commit(struct world *world, uint64_t until)
{
    struct state state = {0};
    for (uint64_t index = 1; index <= until; index++) {
        const struct entry *entry = &world->log[index];
        struct request *request = entry->request;
        int status;
        request->is_logged |= !entry->lacks_room;
        if (!entry->lacks_room && catalog_command_view(buf_span(&entry->command)).has_roster &&
            decide(&state, request, &status)) {
            if (index > world->committed) {
                require(world, request->effect == 0, "a change acted twice");
                request->effect = state.values[request->object] + 1;
            }
            state.values[request->object] = request->value;
        }
    }
    world->committed = until;
}

/* The next leader commits some of the last leader's entries, and replaces the others. */
static void elect(struct world *world, struct node *next)
{
    struct node *last = world->leader;
    if (world->flaw != LEADERS_DO_NOT_RESIGN) {
        changes_resign(last->changes);
    }
    commit(world, world->committed + below(world, world->last - world->committed + 1));
    world->last = world->committed;
    world->leader = NULL;
    forget_entries(last, world->last + 1, UINT64_MAX);
    if (below(world, 3) == 0) {
        restart(last);
    }
    apply(next);
    world->leader = next;
}

/* --- frontd --- */

static struct attempt *send_attempt(struct world *world, struct request *request)
{
    ck_assert_uint_lt(world->attempt_count, ATTEMPTS_MAX);
    struct attempt *attempt = &world->attempts[world->attempt_count++];
    *attempt = (struct attempt){.request = request, .stamp = request->stamp};
    attempt->stamp.again = request->last_ticket != 0 && world->flaw != NO_AGAIN;
    attempt->stamp.oldest = request->stamp.number;
    for (struct request *other = request;
         world->flaw != EARLY_OLDEST && other != world->requests;) {
        other--;
        if (other->stamp.origin == request->stamp.origin && is_open(world, other)) {
            attempt->stamp.oldest = other->stamp.number;
        }
    }
    request->last_ticket = world->attempt_count;
    return attempt;
}

static void arrive(struct world *world)
{
    struct request *request = &world->requests[world->request_count++];
    *request = (struct request){.stamp = {.origin = 1 + below(world, FRONTDS),
                                          .number = world->request_count,
                                          .life_ms = world->flaw == SHORT_LIVES ? 1 : LIFE_MS,
                                          .patience_ms = LIFE_MS,
                                          .arrived_ms = world->now_ms},
                                .arrival_ms = world->now_ms};
    request->stamp.revision = world->nodes[below(world, NODES)].state.applied;
    request->object = (uint8_t) below(world, OBJECTS);
    request->value = (uint8_t) below(world, 3);
    request->only_create = request->value != 0 && below(world, 2) == 0;
    (void) send_attempt(world, request);
}

static void deliver(struct world *world, struct attempt *attempt)
{
    const struct request *request = attempt->request;
    LOCAL_BUF(subjects);
    if (world->flaw != NO_SUBJECTS) {
        fence_subject_append(&subjects, 's', span_of("default"), span_make(&request->object, 1),
                             span_of(""));
    }
    struct change_request admitted = {.ticket = (uint64_t) (attempt - world->attempts) + 1,
                                      .deadline_ms =
                                          world->flaw == NO_DEADLINES ? 0 : deadline_of(request),
                                      .stamp = attempt->stamp,
                                      .keeps_result = true,
                                      .subjects = buf_span(&subjects)};
    attempt->node = world->leader;
    attempt->state = changes_admit(world->leader->changes, &admitted) ? WAITS_AT_NODE : ENDED;
}

/* --- a run --- */

static void move_attempt(struct world *world)
{
    size_t first = below(world, 2) == 0 && world->attempt_count > 3 ? world->attempt_count - 3 : 0;
    struct attempt *attempt = &world->attempts[first + below(world, world->attempt_count - first)];
    bool has_travelled = attempt->state == TRAVELS;
    if (has_travelled) {
        deliver(world, attempt);
    }
    if (attempt->state == WAITS_AT_NODE && (!has_travelled || below(world, 3) != 0)) {
        handle(world, attempt);
    }
}

static void step(struct world *world)
{
    struct node *node = &world->nodes[below(world, NODES)];
    struct request *request = &world->requests[below(world, world->request_count)];
    uint64_t choice = below(world, 100);
    world->now_ms += below(world, 16) == 0 ? below(world, 3000) : below(world, 3);
    if (choice < 7 && world->request_count < REQUESTS_MAX) {
        arrive(world);
    } else if (choice < 27 && is_open(world, request)) {
        (void) send_attempt(world, request);
    } else if (choice < 68) {
        move_attempt(world);
    } else if (choice < 74) {
        changes_log_answers(node->changes);
    } else if (choice < 85) {
        commit(world, world->committed + below(world, world->last - world->committed + 1));
        apply(world->leader);
    } else if (choice < 89) {
        apply(node);
    } else if (choice < 92) {
        node->saved_state = node->state;
        buf_reset(&node->saved_results);
        results_write(node->results, &node->saved_results);
    } else if (choice < 97) {
        elect(world, node);
    } else if (node != world->leader && choice < 99) {
        take_copy(node);
    } else if (node != world->leader) {
        restart(node);
    }
}

/* Without further faults, each open request gets its answer. */
static void calm_down(struct world *world)
{
    world->is_calm = true;
    for (size_t round = 0; round < 4; round++) {
        for (size_t i = 0; i < world->request_count; i++) {
            if (is_open(world, &world->requests[i])) {
                struct attempt *attempt = send_attempt(world, &world->requests[i]);
                deliver(world, attempt);
            }
            for (size_t k = 0; k < world->attempt_count; k++) {
                if (world->attempts[k].state == WAITS_AT_NODE) {
                    handle(world, &world->attempts[k]);
                }
            }
            changes_log_answers(world->leader->changes);
            commit(world, world->last);
            apply(world->leader);
        }
    }
}

/* Returns the first violation, or NULL. */
static const char *run(uint64_t seed, enum flaw flaw, unsigned *superseded)
{
    static struct world world;
    world = (struct world){.flaw = flaw, .now_ms = 1};
    prng_init(&world.prng, seed);
    for (size_t i = 0; i < NODES; i++) {
        world.nodes[i].world = &world;
        restart(&world.nodes[i]);
    }
    world.leader = &world.nodes[0];
    arrive(&world);
    for (size_t i = 0; i < STEPS; i++) {
        step(&world);
    }
    calm_down(&world);
    for (size_t i = 0; i < world.request_count; i++) {
        const struct request *request = &world.requests[i];
        require(&world, !is_open(&world, request), "a change got no answer");
        require(&world, !request->is_answered || request->told_effect == request->effect,
                "an answer was wrong");
    }
    for (size_t i = 0; i < NODES; i++) {
        changes_destroy(&world.nodes[i].changes);
        results_destroy(&world.nodes[i].results);
        buf_release(&world.nodes[i].saved_results);
    }
    for (size_t i = 0; i <= ENTRIES_MAX; i++) {
        buf_release(&world.log[i].command);
    }
    *superseded += world.superseded;
    return world.violation;
}

TEST_WITHIN(each_change_has_one_outcome_and_undoes_no_later_change, 120)
{
    unsigned superseded = 0;
    for (uint64_t i = 0; i < RUNS; i++) {
        const char *violation = run(test_seed() * RUNS + i, NO_FLAW, &superseded);
        ck_assert_msg(violation == NULL, "run %" PRIu64 ": %s", i, violation);
    }
    ck_assert_uint_gt(superseded, 0);
}

TEST_WITHIN(the_model_fails_without_each_part_of_the_rule, 120)
{
    unsigned superseded = 0;
    for (enum flaw flaw = NO_FLAW + 1; flaw < FLAWS; flaw++) {
        uint64_t seed = 0;
        while (seed < RUNS && run(seed, flaw, &superseded) == NULL) {
            seed++;
        }
        ck_assert_msg(seed < RUNS, "flaw %d is not found", (int) flaw);
    }
}

/* --- the fence refuses no more than it must --- */

static bool stops(const struct fence *fence, const char *name, struct stamp stamp, uint64_t now_ms)
{
    LOCAL_BUF(subjects);
    fence_subject_append(&subjects, 's', span_of("default"), span_of(name), span_of(""));
    return fence_stops(fence, buf_span(&subjects), &stamp, 5000, now_ms);
}

static void mark(struct fence *fence, const char *name, struct stamp stamp, uint64_t now_ms)
{
    LOCAL_BUF(subjects);
    fence_subject_append(&subjects, 's', span_of("default"), span_of(name), span_of(""));
    fence_mark(fence, buf_span(&subjects), &stamp, (struct fence_moment){now_ms, 40});
}

TEST(the_fence_stops_only_a_late_change_whose_object_was_changed_by_a_stranger_or_a_successor)
{
    struct fence *fence CLOSED_BY(fence_destroy) = fence_new();
    mark(fence, "before", (struct stamp){.origin = 2, .number = 1}, 4999);
    mark(fence, "orders", (struct stamp){.origin = 1, .number = 7}, 5001);
    ck_assert(stops(fence, "orders", (struct stamp){.origin = 2, .number = 9}, 6001));
    ck_assert(stops(fence, "orders", (struct stamp){.origin = 1, .number = 6}, 6001));
    ck_assert(!stops(fence, "orders", (struct stamp){.origin = 2, .number = 9}, 6000));
    ck_assert(!stops(fence, "orders", (struct stamp){.origin = 1, .number = 8}, 6001));
    ck_assert(!stops(fence, "orders", (struct stamp){.origin = 2, .revision = 40}, 6001));
    mark(fence, "passed", (struct stamp){.origin = 1, .number = 7, .arrived_ms = 30}, 5001);
    ck_assert(
        stops(fence, "passed", (struct stamp){.origin = 1, .number = 8, .arrived_ms = 20}, 6001));
    ck_assert(!stops(fence, "before", (struct stamp){.origin = 1, .number = 6}, 6001));
    ck_assert(!stops(fence, "other", (struct stamp){.origin = 1, .number = 6}, 6001));
}

TEST(a_mark_beyond_the_limit_counts_for_all_objects)
{
    struct fence *fence CLOSED_BY(fence_destroy) = fence_new();
    for (unsigned i = 0; i <= FENCE_MARKS_MAX; i++) {
        char name[16];
        ck_assert(i % 4096 != 0 || !stops(fence, "other", (struct stamp){.origin = 2}, 7000));
        (void) snprintf(name, sizeof(name), "%u", i);
        mark(fence, name, (struct stamp){.origin = 1, .number = i}, 5001);
    }
    ck_assert(stops(fence, "0", (struct stamp){.origin = 2}, 7000));
}

TEST(after_a_recovery_an_unknown_repeat_has_an_unknown_outcome)
{
    static struct world world = {.now_ms = 1000, .is_calm = true};
    struct node *node = world.leader = &world.nodes[0];
    node->world = &world;
    prng_init(&world.prng, 1);
    restart(node);
    arrive(&world);
    world.now_ms = 2000;
    changes_note_load(node->changes, 0, true);
    struct attempt *repeat = send_attempt(&world, &world.requests[0]);
    deliver(&world, repeat);
    ck_assert_int_eq(repeat->state, ENDED);
    ck_assert(!world.requests[0].is_answered);
    arrive(&world);
    repeat = send_attempt(&world, &world.requests[1]);
    deliver(&world, repeat);
    ck_assert_int_eq(repeat->state, WAITS_AT_NODE);
    changes_destroy(&node->changes);
    results_destroy(&node->results);
}
