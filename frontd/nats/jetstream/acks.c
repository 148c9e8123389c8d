/* acks: finds the member for an acknowledgement or for an answer to flow control. deliver.c
 * describes the tag in an acknowledgement's subject. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/invariant.h"
#include "common/base/str.h"

/* An acknowledgement holds up its connection until its member is attached, at most for ATTACH_MS.
 * After a wait in vain, the waits of the next HURRY_MS only suffice for a stream with a leader. */
enum { ATTACH_MS = 3000, HURRY_MS = 30000, HURRIED_ATTACH_MS = 100 };

enum { TAGS = JET_NS_PER_US << 10 };

/* Cut "STREAM.CONSUMER." off the subject. */
static struct span key_take(struct span *subject)
{
    struct span stream = str_take(subject, '.');
    struct span group = str_take(subject, '.');
    return span_make(stream.data, stream.size + (group.size != 0 ? 1 + group.size : 0));
}

void jet_flow_answer(struct jet *jet, struct span subject)
{
    struct jet_member *self = hash_get(jet->members, key_take(&subject));
    uint64_t number = 0;
    if (self != NULL && str_to_u64(subject, &number) == 0 && number == self->flow_number) {
        self->flow_number = 0;
        jet_flow_check(self);
        jet_member_run(self);
    }
}

/* Do the tag and the time of an acknowledgement fit the member's group and stream? */
static bool fits(const struct jet_member *self, uint64_t tag, uint64_t ns)
{
    return self != NULL && ns / JET_NS_PER_US >= self->since_us && tag == self->group_id % TAGS;
}

/* The member that passes an acknowledgement on, or NULL. The caller waits until it is attached. */
static struct jet_member *member_for(struct jet *jet, struct span key, uint64_t tag, uint64_t ns)
{
    struct jet_member *self = hash_get(jet->members, key);
    /* the catalogue is asked only for the first of those that are sent together */
    bool is_known =
        fits(self, tag, ns) && (list_is_linked(&self->acking) || jet_member_is_current(self));
    uint64_t now_ms = loop_now_ms(jet->frontd->loop);
    if (!jet->refuses_ack && !is_known) {
        self = jet_member_join_key(jet, key);
    }
    if (jet->refuses_ack || !fits(self, tag, ns)) {
        jet->refuses_ack = false;
        return NULL;
    }
    self->used_ms = now_ms;
    if (!jet_member_is_attached(self) && self->ack_by_ms == 0) {
        self->ack_by_ms = now_ms + (now_ms < jet->hurry_until_ms ? HURRIED_ATTACH_MS : ATTACH_MS);
        jet_member_wake(self);
    }
    if (self->state < MEMBER_OPEN && now_ms >= self->ack_by_ms) {
        jet->hurry_until_ms = now_ms + HURRY_MS;
        return NULL;
    }
    return self;
}

bool jet_ack(struct jet *jet, struct span subject, const struct nats_message *message)
{
    struct span key = key_take(&subject);
    struct span more = message->payload;
    struct span word = str_take(&more, ' ');
    uint64_t numbers[NUMBER_COUNT] = {0};
    uint64_t tag = jet_numbers_read(subject, numbers);
    struct jet_member *self =
        numbers[NUMBER_OFFSET] != 0 ? member_for(jet, key, tag, numbers[NUMBER_NS]) : NULL;
    if (self == NULL) {
        jet_send_status(jet, message->reply, "503");
        return true;
    }
    if (self->state < MEMBER_OPEN) {
        return false;
    }
    if (jet_ack_apply(self, numbers, word, more, message->reply)) {
        jet_pull_request(jet, key, message->reply, more);
    }
    INVARIANT_SLOW(jet_member_invariant(hash_get(jet->members, key)));
    return true;
}
