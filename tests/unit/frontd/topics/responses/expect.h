/* expect: checks the next frames that a client receives. */
#ifndef TESTS_UNIT_FRONTD_TOPICS_RESPONSES_EXPECT_H
#define TESTS_UNIT_FRONTD_TOPICS_RESPONSES_EXPECT_H

#include "tests/unit/frontd/topics/responses/fake.h"

/* Returns the next frame, which must be a Result of this request. */
struct result_view result_next(struct client *client, uint64_t corr);
/* The next frame must be the final Result of this request, with this code and number of replies. */
void expect_end(struct client *client, uint64_t corr, int error, uint32_t replies);
void expect_reply(struct client *client, uint64_t corr, const char *payload, bool is_more,
                  uint32_t replies);
void expect_nothing(struct client *client);
void expect_reply_ok(struct client *client, uint64_t corr);
void expect_error(struct client *client, uint64_t corr, int error);
struct responses_counts counts_of(unsigned node);

/* A new client to which requests are delivered. */
struct client *responder_open(unsigned node);

#endif
