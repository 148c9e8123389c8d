/* reading: has one reader at a time. A connection has room for only a few reads that wait. So to
 * follow a topic, it asks for the ends of all partitions, and reads those that have grown. */
#include "adminctl/messages/reading.h"

#include <poll.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/held_errors.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

enum { LOOK_MS = 100, LOOK_MS_MAX = 2000, PAUSE_FACTOR = 10 };

struct place {
    uint64_t next; /* 0: nothing was read yet */
    uint64_t end;  /* as listed; 0: unknown */
    struct uuid id;
    bool is_listed;
};

/* partitions_read_each passes nothing to its function. */
static struct {
    struct reading *wish;
    struct place places[KAFKA_PARTITIONS_MAX];
    uint32_t count;
    uint32_t count_at_start;
} topic;

static bool is_done(void)
{
    return topic.wish->printing.count == 0 || topic.wish->printing.is_over;
}

/* Returns 0 or an rg_err. */
static int find_offset(struct ctl *ctl, struct rg_start at, uint64_t *ret_offset)
{
    struct rg_reader *reader = NULL;
    int error = at.at != RG_START_OFFSET
                    ? rg_reader_open(ctl->client, CURRENT_ADDRESS(ctl), at, &reader)
                    : 0;
    *ret_offset = max_u64(reader != NULL ? rg_reader_offset(reader) : at.value, 1);
    rg_reader_close(&reader);
    return error;
}

static int read_partition(struct ctl *ctl)
{
    struct reading *self = topic.wish;
    struct printing *printing = &self->printing;
    struct place *place = &topic.places[ctl->partitions->current];
    struct rg_reader *reader = NULL;
    struct rg_start from =
        place->next != 0 ? (struct rg_start){RG_START_OFFSET, place->next}
        : ctl->partitions->is_whole && ctl->partitions->current >= topic.count_at_start
            ? (struct rg_start){RG_START_FIRST, 0} /* it was added meanwhile */
            : self->from;
    printing->partition = ctl->partitions->current;
    printing->has_partition = ctl->partitions->count > 1;
    printing->to = place->end; /* a busy partition must not hold up the others */
    int error = self->to.at != RG_START_DEFAULT ? find_offset(ctl, self->to, &printing->to) : 0;
    if (error == 0) {
        error = rg_reader_open_pinned(ctl->client, CURRENT_ADDRESS(ctl), self->stream_id, from,
                                      &self->options, &reader);
    }
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot read stream '%s'", ctl->arguments[0]);
    }
    uint64_t began = rg_reader_offset(reader);
    int result = printing_run(printing, ctl, reader);
    place->next = max_u64(began, min_u64(printing->next, place->end));
    rg_reader_close(&reader);
    return result;
}

/* --- following --- */

static void on_listed(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    struct place *place = &topic.places[partition];
    (void) ud;
    if (uuid_is_nil(&place->id)) {
        (void) uuid_from_bytes(bytes_of(item->stream_id), &place->id); /* the server sends it */
    }
    place->is_listed = span_equal(uuid_span(&place->id), bytes_of(item->stream_id));
    place->end = item->next_offset;
}

/* Returns CTL_UNAVAILABLE if some partitions have to wait. */
static int read_grown(struct ctl *ctl)
{
    bool waits = false;
    uint32_t count = 0;
    if (topic.count < KAFKA_PARTITIONS_MAX && topic.places[topic.count].is_listed &&
        partitions_count(ctl, ctl->partitions->topic, &count) == 0) {
        while (topic.count < count && topic.places[topic.count].is_listed) {
            topic.count++; /* partitions were added */
        }
    }
    for (uint32_t i = 0; i < topic.count && !is_done(); i++) {
        struct place *place = &topic.places[i];
        if (!place->is_listed) {
            return ctl_refuse(RG_ERR_NOT_FOUND,
                              "cannot follow stream '%s': it is deleted, or you may not see it",
                              PARTITION_NAME(ctl->partitions->topic, i));
        }
        place->is_listed = false;
        int result = place->end == 0            ? CTL_UNAVAILABLE
                     : place->next < place->end ? partitions_call(ctl, i, read_partition)
                                                : 0;
        if (result != 0 && result != CTL_UNAVAILABLE) {
            return result;
        }
        waits |= result != 0;
    }
    return waits ? CTL_UNAVAILABLE : 0;
}

static int follow(struct ctl *ctl)
{
    for (int before = 0;;) {
        LOCAL_BUF(errors);
        uint64_t began_ms = ctl_now_ms();
        ctl_hold_errors(&errors);
        int result =
            partitions_walk(ctl, ctl->partitions->topic, PARTITIONS_COUNTED, on_listed, NULL);
        uint64_t pause_ms = LOOK_MS + PAUSE_FACTOR * (ctl_now_ms() - began_ms);
        result = result == 0 ? read_grown(ctl) : result;
        ctl_hold_errors(NULL);
        if (result != 0 && result != CTL_UNAVAILABLE) {
            ctl_print_held(&errors);
            return result;
        }
        if (result != before) {
            ctl_note(result != 0 ? "some partitions do not answer; trying again"
                                 : "all partitions answer again");
        }
        if (is_done() || message_output_is_closed()) {
            return 0;
        }
        before = result;
        (void) poll(NULL, 0, (int) min_u64(pause_ms, LOOK_MS_MAX));
    }
}

/* Its reader fails when a plain stream gets more partitions. Then follow all of them. */
static int follow_plain(struct ctl *ctl)
{
    LOCAL_BUF(errors);
    uint32_t count = 0;
    ctl_hold_errors(&errors);
    int result = read_partition(ctl);
    ctl_hold_errors(NULL);
    if (result != CTL_USAGE || partitions_count(ctl, ctl->partitions->topic, &count) != 0 ||
        count == 1) {
        ctl_print_held(&errors);
        return result;
    }
    const struct partitions *plain = ctl->partitions;
    struct partitions grown = *plain;
    grown.count = topic.count = count;
    grown.is_whole = true;
    topic.places[0].next = topic.wish->printing.next;
    topic.wish->printing.follow = false;
    ctl->partitions = &grown;
    result = follow(ctl);
    ctl->partitions = plain;
    return result;
}

int reading_run(struct reading *self, struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    bool follows_all = self->printing.follow && chosen->is_whole;
    bool may_grow = self->printing.follow && chosen->wants_whole && self->to.at == RG_START_DEFAULT;
    topic.wish = self;
    topic.count = topic.count_at_start = chosen->count;
    memset(topic.places, 0, chosen->count * sizeof(*topic.places));
    self->printing.follow &= !follows_all;
    int result = follows_all ? follow(ctl)
                 : may_grow  ? follow_plain(ctl)
                             : partitions_read_each(ctl, read_partition, is_done);
    topic.wish = NULL;
    return result;
}
