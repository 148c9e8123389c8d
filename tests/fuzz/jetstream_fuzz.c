/* jetstream_fuzz: any bytes as the settings of a stream and of a consumer. What is shown to clients
 * must be JSON, and must be accepted when they send it back. Also as an object's description. */
#include "common/base/invariant.h"

#include "common/gateways/jet_check.h"
#include "common/gateways/jet_config.h"
#include "common/gateways/jet_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef bool spec_fn(struct buf *spec, struct span name, struct span json, struct span old,
                     struct buf *problem);

static void check(struct span json, spec_fn *make, jet_config_fn *show)
{
    struct buf spec = {0};
    struct buf again = {0};
    struct buf shown = {0};
    struct buf problem = {0};
    if (make(&spec, span_of("n"), json, span_of(""), &problem)) {
        show(&shown, span_of("n"), buf_span(&spec));
        INVARIANT(make(&again, span_of("n"), buf_span(&shown), buf_span(&spec), &problem));
        INVARIANT(jet_config_equal(show, span_of("n"), buf_span(&spec), buf_span(&spec)));
    } else {
        INVARIANT(problem.size != 0);
    }
    buf_release(&spec);
    buf_release(&again);
    buf_release(&shown);
    buf_release(&problem);
}

static void check_name(struct span shown)
{
    LOCAL_BUF(name);
    LOCAL_BUF(again);
    jet_stream_name(&name, shown);
    jet_show_name(&again, buf_span(&name), false);
    INVARIANT(!jet_name_is_foreign(shown) || span_equal(buf_span(&again), shown));
}

static void check_refusals(struct span json)
{
    LOCAL_BUF(problem);
    LOCAL_BUF(completed);
    struct jet_check stream = {.name = span_of("n"), .json = json, .hint = &problem};
    struct jet_check group = stream;
    LOCAL_OBJECT(normal);
    jet_check_stream(&stream, &normal);
    INVARIANT((stream.refusal != JET_ACCEPTED) == (problem.size != 0));
    buf_reset(&problem);
    group.limits = span_of("{\"max_ack_pending\":5}");
    jet_check_group(&group, &completed);
    INVARIANT((group.refusal != JET_ACCEPTED) == (problem.size != 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size <= 4096) { /* longer settings do not fit into a specification */
        check(span_make(data, size), jet_stream_spec, jet_stream_config);
        check(span_make(data, size), jet_group_spec, jet_group_config);
    }
    check_refusals(span_make(data, size));
    check_name(span_make(data, size));
    (void) jet_deletes_object(&(struct batch_record){
        .key = span_of("$O.a.M.a"), .payload = span_make(data, size), .replaces = true});
    return 0;
}
