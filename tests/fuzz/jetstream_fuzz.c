/* jetstream_fuzz: any bytes as the settings of a stream and of a consumer. What is shown to clients
 * must be JSON, and must be accepted when they send it back. Also as the description of an object. */
#include "common/base/invariant.h"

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
    } else {
        INVARIANT(problem.size != 0);
    }
    buf_release(&spec);
    buf_release(&again);
    buf_release(&shown);
    buf_release(&problem);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size <= 4096) { /* longer settings do not fit into a specification */
        check(span_make(data, size), jet_stream_spec, jet_stream_config);
        check(span_make(data, size), jet_group_spec, jet_group_config);
    }
    (void) jet_deletes_object(&(struct batch_record){
        .key = span_of("$O.a.M.a"), .payload = span_make(data, size), .replaces = true});
    return 0;
}
