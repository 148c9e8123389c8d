/* counter: three replicas of a number in one process, with a driver of their own: counter_turn.
 * docs/internals/raft.md says how to build it. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/raft/raft.h"
#include "examples/raft/memory.h"
#include "examples/raft/packet.h"

enum { NODES = 3 };

struct counter { /* one replica of a replicated number */
    struct raft *raft;
    struct raft_memory *disk; /* for real use: a storage on disk (examples/raft/storage.h) */
    struct raft_storage *storage;
    struct buf inbox[16]; /* for real use: a socket */
    unsigned inbox_count;
    uint64_t durable; /* all writes up to this number are durable */
    uint64_t value;   /* the state machine */
    raft_index applied;
    uint64_t read_token;
    uint64_t read_value;
};

static struct counter nodes[NODES + 1]; /* [0] is unused: node 0 means nobody */

static void counter_obey(struct counter *self, const struct raft_output *output)
{
    switch (output->type) {
    case RAFT_OUTPUT_ENTRY: /* an entry of the core: put it into the log in memory */
        (void) raft_storage_put(self->storage, output->entry.index, &output->entry.entry, 1, NULL);
        break;
    case RAFT_OUTPUT_WRITE: /* write this to the disk, in this order */
        (void) self->storage->ops->write(self->storage, &output->write);
        break;
    case RAFT_OUTPUT_COMMIT: /* apply entries up to this index */
        while (self->applied < output->commit) {
            struct raft_entry entry = raft_trail_entry(&self->storage->trail, ++self->applied);
            self->value += entry.type == RAFT_ENTRY_NORMAL; /* ops->read has its payload */
        }
        raft_applied(self->raft, self->applied);
        break;
    case RAFT_OUTPUT_READ: /* the state machine is now recent enough for this read */
        self->read_value = output->read.error == 0 ? self->value : 0;
        self->read_token = output->read.token;
        break;
    case RAFT_OUTPUT_SEND: { /* send this message; it may be lost */
        struct counter *to = &nodes[output->message.to.node];
        if (to->inbox_count < 16 &&
            raft_packet_encode(&output->message, self->storage, &to->inbox[to->inbox_count]) == 0) {
            to->inbox_count++;
        }
        break;
    }
    case RAFT_OUTPUT_STATE:   /* who leads */
    case RAFT_OUTPUT_MEMBERS: /* who the members are */
    default:
        break;
    }
}

/* Do everything that the core asks for. When a write is on disk, the core may ask for more. */
static void counter_turn(struct counter *self)
{
    struct raft_output output;
    for (;;) {
        while (raft_drain(self->raft, &output)) {
            counter_obey(self, &output);
        }
        uint64_t wseq = self->durable;
        if (self->storage->ops->durable(self->storage, &wseq) != 0) {
            raft_failed(self->raft); /* this replica stops for good */
        }
        if (wseq == self->durable) {
            return; /* for real use: call counter_turn again when the disk is done */
        }
        self->durable = wseq;
        raft_persisted(self->raft, wseq);
    }
}

static void counter_receive(struct counter *self, raft_time now, struct span bytes)
{
    static struct raft_packet packet;
    struct raft_taken taken;
    struct slice payloads[RAFT_PACKET_ENTRIES_MAX];
    if (raft_packet_decode(bytes, &packet) != 0 ||
        raft_recv(self->raft, now, &packet.message, &taken) != 0) {
        return;
    }
    for (unsigned i = 0; i < packet.message.count; i++) { /* copy what must outlive `bytes` */
        struct payload *payload = payload_copy(packet.payloads[i]);
        payloads[i] = (struct slice){payload, payload_span(payload)};
    }
    if (raft_storage_take(self->storage, &packet.message, &taken, payloads, packet.chunk) != 0) {
        raft_failed(self->raft);
    }
    for (unsigned i = 0; i < packet.message.count; i++) {
        slice_release(&payloads[i]);
    }
}

/* Ask the leader to add one to the number. The number changes when the entry is applied. */
static int counter_add(struct counter *self)
{
    struct payload *payload = payload_copy(span_of("+1"));
    struct slice slice = {payload, payload_span(payload)};
    struct raft_entry entry = {.bytes = 2};
    raft_index index = 0;
    int error = raft_propose(self->raft, &entry, 1, &index);
    if (error == 0) {
        error = raft_storage_put(self->storage, index, &entry, 1, &slice);
        if (error != 0) {
            raft_failed(self->raft); /* the core assumes that the entry is stored */
        }
    }
    slice_release(&slice);
    return error; /* ERR_NOT_LEADER: raft_leader() says who */
}

static int counter_open(struct counter *self, uint32_t number, raft_time now,
                        const struct raft_members *founders)
{
    struct raft_config config;
    struct raft_boot boot;
    raft_config_init(&config);
    config.group = 1;
    config.id = (struct raft_id){number, 1}; /* after a lost disk: a higher incarnation */
    config.seed = number;                    /* for election timeouts: different on each node */
    self->disk = raft_memory_new();
    self->storage = raft_memory_storage(self->disk);
    self->storage->ops->boot(self->storage, 0, &boot);
    size_t size = raft_size(&config);
    int error = raft_init(mem_new(size), size, &config, &boot, &raft_trail_reads,
                          &self->storage->trail, now, &self->raft);
    if (error == 0 && boot.term == 0 && raft_bootstrap(self->raft, founders) == 0) {
        struct raft_entry first = {.term = 1, .type = RAFT_ENTRY_CONFIG, .members = founders};
        error = raft_storage_put(self->storage, 1, &first, 1, NULL);
    }
    return error;
}

/* The event loop: waits for the next deadline or message. */
static void run(raft_time *now, raft_time until)
{
    while (*now < until) {
        raft_time next = until;
        bool busy = false;
        for (unsigned i = 1; i <= NODES; i++) {
            counter_turn(&nodes[i]);
        }
        for (unsigned i = 1; i <= NODES; i++) {
            busy |= nodes[i].inbox_count != 0;
            for (unsigned k = 0; k < nodes[i].inbox_count; k++) {
                counter_receive(&nodes[i], *now, buf_span(&nodes[i].inbox[k]));
                buf_release(&nodes[i].inbox[k]);
            }
            nodes[i].inbox_count = 0;
            raft_time deadline = raft_deadline(nodes[i].raft);
            next = deadline < next ? deadline : next;
        }
        *now = busy || next <= *now ? *now + 100 : next; /* a message takes 100 us */
        for (unsigned i = 1; i <= NODES; i++) {
            raft_advance(nodes[i].raft, *now);
        }
    }
}

/* Create a group, wait for a leader, and count. Called by main. */
static uint64_t count_to(unsigned goal)
{
    raft_time now = 1000000; /* for real use: the monotonic clock */
    struct raft_members founders = {0};
    for (uint32_t i = 1; i <= NODES; i++) {
        (void) raft_members_put(&founders, (struct raft_id){i, 1}, RAFT_VOTER, 1);
    }
    for (uint32_t i = 1; i <= NODES; i++) {
        if (counter_open(&nodes[i], i, now, &founders) != 0) {
            return 0;
        }
    }
    for (unsigned done = 0; done < goal;) {
        run(&now, now + 100000);
        for (unsigned i = 1; i <= NODES; i++) {
            done += counter_add(&nodes[i]) == 0; /* ERR_NOT_LEADER except on the leader */
        }
    }
    run(&now, now + 10000); /* the others learn what is committed */
    return nodes[1].value;
}

int main(void)
{
    return count_to(10) == 10 ? 0 : 1;
}
