/* What logd refuses does not change what a consumer holds. */
#include "frontd/stream/ledger.h"

#include "common/base/err.h"
#include "tests/lib/test.h"

#define BOTH(field) WITH_MESSAGE(field, offset_range, .first = 1, .last = 2)

/* How many of two messages a transactional consumer holds after this Ack and its answer. */
static uint64_t held_after(struct span ack, struct span answer)
{
    LOCAL_BUF(bytes);
    struct comeback_view comeback = comeback_view(VIEW_WRITE(&bytes, comeback, BOTH(held)));
    struct ack_view view = ack_view(ack);
    struct ledger ledger;
    ledger_init(&ledger, &comeback);
    ledger.is_transactional = true;
    ledger_ack(&ledger, &view, 0);
    ledger_answered(&ledger, answer);
    uint64_t held = ranges_total(ledger.held);
    ledger_release(&ledger);
    return held;
}

TEST(an_ack_that_is_refused_as_a_whole_does_not_enter_the_ledger)
{
    LOCAL_BUF(ack);
    ck_assert_uint_eq(held_after(VIEW_WRITE(&ack, ack, BOTH(ranges), .up_to = 2), span_of("")), 2);
    buf_reset(&ack);
    for (unsigned i = 0; i < HOT_ACK_RANGES_MAX; i++) {
        VIEW_WRITE(&ack, ack, BOTH(ranges));
    }
    ck_assert_uint_eq(held_after(buf_span(&ack), span_of("")), 0);
    VIEW_WRITE(&ack, ack, BOTH(ranges));
    ck_assert_uint_eq(held_after(buf_span(&ack), span_of("")), 2);
}

TEST(a_message_that_could_not_be_rejected_stays_in_the_ledger)
{
    LOCAL_BUF(ack);
    LOCAL_BUF(ok);
    struct nack_view nack = {BOTH(range), .reject = true};
    VIEW_WRITE(&ack, ack, .nacks_view = &nack);
    VIEW_WRITE(&ok, ack_ok,
               WITH_MESSAGE(results, ack_result, .first = 1, .last = 1, .code = -ERR_BAD_CONFIG));
    ck_assert_uint_eq(held_after(buf_span(&ack), buf_span(&ok)), 1);
}

/* The nacks of a Comeback, `later_ms` after a consumer has sent this nack for its two messages. */
static struct view_list nacks_after(struct nack_view nack, uint64_t later_ms, struct buf *out)
{
    LOCAL_BUF(bytes);
    struct comeback_view comeback = comeback_view(VIEW_WRITE(&bytes, comeback, BOTH(held)));
    struct ledger ledger;
    ledger_init(&ledger, &comeback);
    buf_reset(&bytes);
    struct ack_view ack = ack_view(VIEW_WRITE(&bytes, ack, .nacks_view = &nack));
    ledger_ack(&ledger, &ack, 5000);
    buf_reset(out);
    ledger_append(&ledger, out, 5000 + later_ms);
    ledger_release(&ledger);
    comeback = comeback_view(buf_span(out));
    ck_assert_uint_eq(comeback.held.count + comeback.done.count, 0);
    return comeback.nacks;
}

TEST(a_comeback_repeats_rejections_and_the_rest_of_each_delay)
{
    LOCAL_BUF(out);
    struct nack_view delay = {BOTH(range), .delay_ms = 1000, .no_count = true};
    struct nack_view told = nack_view(view_last_bytes(nacks_after(delay, 400, &out)));
    ck_assert(told.delay_ms == 600 && told.no_count && !told.reject);
    ck_assert_uint_eq(nacks_after(delay, 1000, &out).count, 0);
    ck_assert_uint_eq(nacks_after((struct nack_view){BOTH(range)}, 0, &out).count, 0);
    struct nack_view reject = {BOTH(range), .reject = true};
    ck_assert(nack_view(view_last_bytes(nacks_after(reject, 1000000, &out))).reject);
}

TEST(a_delayed_message_stays_delayed_when_an_ack_that_covers_it_is_repeated)
{
    LOCAL_BUF(bytes);
    LOCAL_BUF(out);
    struct comeback_view comeback = comeback_view(VIEW_WRITE(&out, comeback, BOTH(held)));
    struct nack_view nack = {WITH_MESSAGE(range, offset_range, .first = 2, .last = 2),
                             .delay_ms = 1000};
    struct ack_view ack = ack_view(VIEW_WRITE(&bytes, ack, BOTH(ranges), .nacks_view = &nack));
    struct ledger ledger;
    ledger_init(&ledger, &comeback);
    ledger_ack(&ledger, &ack, 0);
    ledger_unack(&ledger, &ack);
    buf_reset(&out);
    ledger_append(&ledger, &out, 0);
    ck_assert_uint_eq(ranges_total(ledger.held), 1);
    ck_assert_uint_eq(comeback_view(buf_span(&out)).nacks.count, 1);
    ledger_release(&ledger);
}
