/* talk: sends requests to the groups of a stream like a frontd, and checks the answers. */
#ifndef TESTS_UNIT_LOGD_CONSUMERS_TALK_H
#define TESTS_UNIT_LOGD_CONSUMERS_TALK_H

#include "common/wire/client.pb-c.h"
#include "tests/unit/logd/consumers/fake.h"

extern struct bus_link talk_front;
extern struct bus_link talk_other;

/* --- requests from a frontd --- */

struct talk_want {
    Railgun__Start__At at;
    uint64_t offset;
    uint64_t messages; /* credit in messages; the credit in bytes is 100 for each */
    uint32_t in_flight;
    uint64_t group; /* 0: FAKE_GROUP */
    uint64_t revision;
    const char *filter;
};

void talk_attach(struct bus_link *link, uint64_t consumer, struct talk_want want);
/* Like talk_attach, with a whole specification. Runs until nothing more happens. */
void talk_attach_with(struct bus_link *link, uint64_t consumer, uint64_t messages,
                      Railgun__GroupSpec *spec, uint64_t revision);
struct member *talk_member(struct bus_link *link, uint64_t consumer);
void talk_ack(struct bus_link *link, uint64_t consumer, uint64_t first, uint64_t last, bool sync);
/* A nack without a given delay. */
#define TALK_BACKOFF UINT64_MAX
void talk_nack(struct bus_link *link, uint64_t consumer, uint64_t offset, uint64_t delay_ms,
               bool reject);
void talk_reject_unanswered(struct bus_link *link, uint64_t consumer, uint64_t offset);
void talk_credit(struct bus_link *link, uint64_t consumer, uint64_t messages, uint64_t bytes);
void talk_detach(struct bus_link *link, uint64_t consumer, bool count_failed);
void talk_publish(uint64_t count);

/* --- checking answers --- */

/* Each function returns the meta of the next message that was sent. */
struct span talk_expect_reply(int status);
struct span talk_expect_deliver(const struct bus_link *link, uint64_t consumer, uint64_t first,
                                uint64_t count);
const struct fake_sent *talk_expect_event(uint16_t type, uint64_t consumer);
void talk_expect_silence(void);

/* Start with a stream of 100 records and one consumer with this credit, which has got its
 * ConsumeOk. */
void talk_begin(uint64_t messages);
/* A number from the answer to GROUP_INFO. */
uint64_t talk_info(uint32_t field);

#endif
