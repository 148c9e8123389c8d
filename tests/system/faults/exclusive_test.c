/* An exclusive group under faults: its consumers and the daemons are killed and stopped. Each epoch
 * must have one owner, offsets rise one by one, and nothing is skipped. */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/raw.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "common/base/mem.h"
#include "common/wire/scan.h"

enum {
    CONSUMERS = 3,
    ROUNDS = 8,
    BATCH = 1000, /* published in each round and after the last one */
    RECORDS = (ROUNDS + 1) * BATCH,
};

static const char *const stream = "orders";
static const char *const group = "owner";

/* One of the consumers. When its process has ended, a new one replaces it. */
struct seat {
    struct process process;
};

struct field {
    struct node *node;
    struct seat seats[CONSUMERS];
    /* what each epoch has delivered: */
    uint64_t first[1024];
    uint64_t last[1024];
    unsigned owner[1024]; /* the process that owned each epoch, counted from 1 */
    unsigned processes;
};

static void seat_start(struct field *field, unsigned i)
{
    char name[16];
    (void) snprintf(name, sizeof name, "seat-%u", i);
    const char *const words[] = {"consume", stream,       "-g", group,    "--name",
                                 name,      "--prefetch", "50", "--mode", "exclusive",
                                 "--rate",  "2000",       NULL};
    node_ctl_start(field->node, &field->seats[i].process, NULL, words);
}

/* Read what a process has printed. Only complete lines: kill -9 may cut the last one. */
static void take_lines(struct field *field, const char *text, size_t size)
{
    unsigned process = ++field->processes;
    uint64_t epoch_before = 0;
    for (const char *at = text, *end = text + size; at < end;) {
        const char *line_end = memchr(at, '\n', (size_t) (end - at));
        if (line_end == NULL) {
            return;
        }
        char line[512] = {0};
        size_t line_size = (size_t) (line_end - at);
        memcpy(line, at, line_size < sizeof line ? line_size : sizeof line - 1);
        uint64_t epoch = json_number(line, NULL, "epoch");
        uint64_t offset = json_number(line, NULL, "offset");
        ck_assert_uint_gt(epoch, 0);
        ck_assert_uint_lt(epoch, 1024);
        ck_assert_uint_ge(epoch, epoch_before);
        epoch_before = epoch;
        if (field->owner[epoch] == 0) {
            field->owner[epoch] = process;
            field->first[epoch] = offset;
        } else {
            ck_assert_msg(field->owner[epoch] == process, "epoch %lu has two owners", epoch);
            ck_assert_msg(offset == field->last[epoch] + 1, "epoch %lu: %lu after %lu", epoch,
                          offset, field->last[epoch]);
        }
        field->last[epoch] = offset;
        at = line_end + 1;
    }
}

static void seat_take(struct field *field, unsigned i)
{
    struct process *process = &field->seats[i].process;
    process_look(process);
    take_lines(field, (const char *) process->out.data, process->out.size);
    process_release(process);
}

static uint64_t group_floor(struct field *field)
{
    struct raw *raw = raw_try_open(field->node);
    if (raw == NULL) {
        return 0;
    }
    Railgun__DescribeOk *ok = raw_describe(raw, stream, group);
    uint64_t floor = ok->group->floor;
    ck_assert_uint_eq(ok->group->check_errors, 0);
    SCAN_FREE(&ok);
    raw_close(&raw);
    return floor;
}

/* The seat that has printed this offset. The owner changes only if a fault hits it. */
static unsigned seat_with(struct field *field, uint64_t offset)
{
    for (unsigned i = 0; i < CONSUMERS; i++) {
        struct process *process = &field->seats[i].process;
        process_look(process);
        const char *line = buf_text(&process->out);
        for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
            if (json_number(line, NULL, "offset") == offset) {
                return i;
            }
        }
    }
    ck_abort_msg("offset %lu was acknowledged, but not printed", offset);
}

static void seat_kill(struct field *field, unsigned i)
{
    struct process *process = &field->seats[i].process;
    (void) kill(process->pid, SIGKILL);
    ck_assert(process_wait(process, 20));
    seat_take(field, i);
}

static struct field *field_open(void)
{
    struct field *self = MEM_NEW(struct field);
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    self->node = node_new();
    node_set(self->node, NODE_FRONTD, "timeouts.heartbeat=200ms");
    node_start_all(self->node);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(self->node);
    spec.has_mode = true;
    spec.mode = RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    raw_ensure_specs(raw, stream, NULL, group, &spec);
    return self;
}

static void publish_batch(const struct field *self)
{
    struct process said CLOSED_BY(process_release) = {0};
    char line[64];
    (void) snprintf(line, sizeof(line), "seq %d | $A pub %s", BATCH, stream);
    ck_assert_msg(node_shell(self->node, &said, line) == 0, "%s", buf_text(&said.err));
}

/* Each epoch must continue where the earlier ones ended, or before that, never later. */
static void expect_no_gap(const struct field *self)
{
    uint64_t seen = 0;
    unsigned epochs = 0;
    for (unsigned epoch = 1; epoch < 1024; epoch++) {
        if (self->owner[epoch] == 0) {
            continue;
        }
        ck_assert_msg(self->first[epoch] <= seen + 1, "epoch %u begins at %lu, only %lu was seen",
                      epoch, self->first[epoch], seen);
        seen = self->last[epoch] > seen ? self->last[epoch] : seen;
        epochs++;
    }
    ck_assert_uint_eq(seen, RECORDS);
    ck_assert_uint_gt(epochs, ROUNDS / 2);
}

TEST_WITHIN(an_exclusive_group_keeps_its_order_whoever_is_killed_or_stopped, 180)
{
    struct field *self = field_open();
    for (unsigned i = 0; i < CONSUMERS; i++) {
        seat_start(self, i);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint64_t end = (round + 1) * (uint64_t) BATCH;
        uint64_t floor = end - BATCH;
        publish_batch(self);
        ck_assert(WAIT_FOR(group_floor(self) > floor, 30));
        unsigned i = seat_with(self, floor + 1);
        switch (round % 4) {
        case 0:
            seat_kill(self, i);
            seat_start(self, i);
            break;
        case 1: /* this consumer sends no heartbeats; when it continues, its acks are refused */
            (void) kill(self->seats[i].process.pid, SIGSTOP);
            floor = group_floor(self);
            (void) WAIT_FOR(group_floor(self) > floor + 100 || group_floor(self) == end, 5);
            (void) kill(self->seats[i].process.pid, SIGCONT);
            break;
        case 2:
            node_restart(self->node, NODE_LOGD);
            break;
        default:
            seat_kill(self, i);
            node_restart(self->node, NODE_FRONTD);
            seat_start(self, i);
            break;
        }
    }
    publish_batch(self);
    ck_assert(WAIT_FOR(group_floor(self) == RECORDS, 60));
    for (unsigned i = 0; i < CONSUMERS; i++) {
        (void) kill(self->seats[i].process.pid, SIGTERM);
        ck_assert(process_wait(&self->seats[i].process, 20));
        seat_take(self, i);
    }
    expect_no_gap(self);
    node_destroy(&self->node);
    mem_free(self);
}
