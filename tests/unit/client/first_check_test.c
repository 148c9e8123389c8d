#include "client/consume/consume.h"
#include "tests/lib/test.h"

TEST(a_delivery_before_the_first_check_is_not_given_back_at_once)
{
    const uint64_t hour_us = UINT64_C(3600) * 1000000;
    static struct rg_consumer consumer = {.channel.state = CHANNEL_UP};
    struct delivery delivery = {.limit = UINT64_MAX};
    list_init(&consumer.deliveries);
    list_init(&delivery.of_queue);
    list_push_back(&consumer.deliveries, &delivery.of_queue);

    (void) busy_check(&consumer, hour_us);
    ck_assert_uint_eq(consumer.busy.still_us, hour_us);
    consumer.busy.check_us = 0; /* as when the program sets a limit for its work */
    (void) busy_check(&consumer, hour_us + 1);
    ck_assert_uint_eq(delivery.limit, UINT64_MAX);
}
