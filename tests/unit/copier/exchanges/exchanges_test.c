/* The bindings of the exchange amq.direct go from a source to a site, both in memory. */
#include "common/gateways/amqp_binding.h"
#include "common/wire/bindings.h"
#include "copier/exchanges.h"
#include "copier/site.h"
#include "tests/lib/test.h"

static struct site {
    struct buf bindings;
    uint64_t revision;
} theirs, ours;

static struct rg_client *list_source(struct source *source, struct span *ret_streams)
{
    (void) source;
    *ret_streams = span_of("");
    return (void *) &theirs;
}

int site_list_all(struct rg_client *client, struct list_view request, struct buf *out)
{
    const struct site *site = (void *) client;
    LOCAL_BUF(spec);
    (void) request;
    VIEW_WRITE(&spec, exchange_spec, .bindings = buf_span(&site->bindings));
    VIEW_WRITE(
        out, list_ok,
        WITH_MESSAGE(items, list_item, .name = span_of("amq.direct"), .spec = buf_span(&spec)));
    return 0;
}

static void change_ours(struct ensure_view request)
{
    struct span added = binding_change_view(request.binding_change).added;
    ck_assert(request.has_unchanged_since);
    ck_assert_uint_eq(request.unchanged_since, ours.revision++);
    ck_assert_uint_le(added.size, BINDINGS_REQUEST_MAX);
    (void) amqp_bindings_add(&ours.bindings, added);
}

int site_ask(struct rg_client *client, uint32_t field, uint32_t ok_field, struct buf *body)
{
    LOCAL_BUF(answer);
    LOCAL_BUF(spec);
    (void) client, (void) ok_field;
    if (field == RAILGUN__FRAME__BODY_DESCRIBE) {
        VIEW_WRITE(&spec, exchange_spec, .bindings = buf_span(&ours.bindings));
        VIEW_WRITE(&answer, describe_ok,
                   WITH_MESSAGE(exchange, exchange_info, .spec = buf_span(&spec)));
    } else if (ensure_view(buf_span(body)).mode == RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY) {
        VIEW_WRITE(&answer, ensure_ok, .result = RAILGUN__ENSURE_OK__RESULT__UNCHANGED,
                   .revision = ours.revision);
    } else {
        change_ours(ensure_view(buf_span(body)));
    }
    buf_set(body, buf_span(&answer));
    return 0;
}

/* Without the condition, a late part would undo an unbind at a site that was promoted meanwhile. */
TEST(each_part_of_long_bindings_demands_that_the_exchange_is_unchanged)
{
    const struct source_type type = {.listed = list_source};
    const struct mirror mirror = {.type = &type, .home = (void *) &ours};
    struct exchanges exchanges = {0};
    for (unsigned i = 0; i < 3000; i++) {
        buf_printf(&theirs.bindings, "%sx key.%0194u", i == 0 ? "" : "\n", i);
    }
    for (unsigned turn = 0; !exchanges_turn(&exchanges, &mirror, 0); turn++) {
        ck_assert_uint_lt(turn, 3);
    }
    ck_assert(span_equal(buf_span(&ours.bindings), buf_span(&theirs.bindings)));
    buf_release(&exchanges.theirs.items);
    buf_release(&exchanges.ours.items);
    buf_release(&exchanges.remarks);
    buf_release(&theirs.bindings);
    buf_release(&ours.bindings);
}
