/* dead_records: see the header. Sends the reads that common/show/dead_letters.h asks for, one at a
 * time, and with the caller's rights. */
#include "frontd/http/dashboard/dead_records.h"

#include "common/base/err.h"
#include "common/show/dead_letters.h"
#include "common/wire/scan.h"

#include "frontd/http/api/change.h"
#include "frontd/http/api/records.h"

enum { STATUS_OK = 200, LIMIT_DEFAULT = 100, LIMIT_MAX = 1000 };

struct listing {
    struct buf stream; /* its real name, also for NAME._p0 */
    Railgun__DeadLettersOk *letters;
    struct dead_page *page;
    const char *reading; /* the stream of the open read */
    struct buf problem;  /* why some records are missing */
};

static void respond(struct web_call *call)
{
    const struct listing *self = call->ud;
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    output_list(out, "items");
    for (size_t i = 0; i < self->letters->n_items; i++) {
        output_object(out, NULL);
        dead_page_show(self->page, i, false, out);
        output_end(out);
    }
    output_end(out);
    output_boolean(out, "more", self->letters->more);
    output_text(out, "problem", buf_span(&self->problem));
    api_respond(call, STATUS_OK, out);
}

static void go_on(struct web_call *call)
{
    struct listing *self = call->ud;
    struct dead_page_read read;
    LOCAL_BUF(body);
    if (!dead_page_next_read(self->page, &read)) {
        respond(call);
        return;
    }
    self->reading = read.stream;
    web_ask(call, 0, BODY(READ),
            VIEW_WRITE(&body, read, .stream = span_of(read.stream),
                       WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_OFFSET,
                                    .offset = read.offset),
                       .max_records = read.max_records, .max_bytes = read.max_bytes,
                       .takes_skips = true));
}

static void take_letters(struct web_call *call, struct span answer)
{
    struct listing *self = call->ud;
    const struct catalog_stream *stream = api_stream_of(call);
    if (!api_is_unpacked(call, SCAN_UNPACK(answer, railgun__dead_letters_ok, &self->letters))) {
        return;
    }
    buf_set(&self->stream, stream != NULL ? stream->name : span_of(web_param(call, "stream")));
    self->page = dead_page_new((struct dead_page_source){
        buf_text(&self->stream), web_param(call, "group"), self->letters, self->letters->n_items,
        DEAD_PAGE_JSON_BYTES, stream != NULL && stream_spec_view(stream->spec).restored_end != 0});
    go_on(call);
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    const struct listing *self = call->ud;
    if (answer->type == BODY(DEAD_LETTERS_OK)) {
        take_letters(call, answer->body);
    } else if (answer->type == BODY(READ_OK)) {
        struct read_ok_view ok = read_ok_view(answer->body);
        ok.batch = answer->batch.size != 0 ? answer->batch : ok.batch;
        dead_page_take(self->page, ok);
        go_on(call);
    }
}

static void on_error(struct web_call *call, const struct gateway_answer *answer)
{
    struct listing *self = call->ud;
    if (self->page == NULL || answer->corr == 0) {
        web_fail_with(call, answer->body);
        return;
    }
    if (!dead_page_take_error(self->page, answer->error, error_view(answer->body).first_offset) &&
        self->problem.size == 0) {
        buf_printf(&self->problem, "cannot read the records in stream '%s': %s", self->reading,
                   err_name(answer->error));
    }
    go_on(call);
}

static void on_end(struct web_call *call)
{
    struct listing *self = call->ud;
    dead_page_destroy(&self->page);
    SCAN_FREE(&self->letters);
    buf_release(&self->stream);
    buf_release(&self->problem);
}

void get_dead_records(struct web_call *call)
{
    static const struct web_events events = {
        .on_answer = on_answer, .on_error = on_error, .on_end = on_end};
    uint64_t after = 0;
    uint64_t limit = 0;
    LOCAL_BUF(body);
    (void) web_use_state(call, &events, sizeof(struct listing)); /* it is call->ud */
    if (web_param_number(call, "after", UINT64_MAX, &after) &&
        web_param_number(call, "limit", LIMIT_MAX, &limit)) {
        web_ask(call, 0, BODY(DEAD_LETTERS),
                VIEW_WRITE(&body, dead_letters, WITH(op, RAILGUN__DEAD_LETTERS__OP__LIST),
                           .stream = span_of(web_param(call, "stream")),
                           .group = span_of(web_param(call, "group")), .after = after,
                           .limit = limit != 0 ? (uint32_t) limit : LIMIT_DEFAULT));
    }
}
