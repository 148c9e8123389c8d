/* long_bindings: see the header. Owns nothing. Must never remove a binding. */
#include "adminctl/spec/long_bindings.h"

#include "common/wire/bindings.h"

#include "adminctl/base/request.h"

static bool is_long(const char *lines)
{
    return span_or_empty(lines).size > BINDINGS_REQUEST_MAX;
}

char *long_bindings_first(char *lines, struct buf *room)
{
    if (!is_long(lines)) {
        return lines;
    }
    struct span rest = span_of(lines);
    buf_set(room, bindings_take_lines(&rest));
    return borrowed(buf_text(room));
}

/* Append the stored bindings. A stream that is open counts as having none. */
static int read_stored(struct ctl *ctl, const Railgun__Ensure *sent, const char *what,
                       struct buf *out)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    const Railgun__Describe request = {MESSAGE(describe), WITH(kind, sent->kind),
                                       .name = sent->name, WITH(only_settings, true)};
    int result = ASK(ctl, &request, what, &answer);
    if (result != 0) {
        return result;
    }
    if (answer->exchange != NULL && answer->exchange->spec != NULL) {
        buf_append(out, span_or_empty(answer->exchange->spec->bindings));
    } else if (answer->stream != NULL && answer->stream->spec != NULL &&
               answer->stream->spec->restoring) {
        buf_append(out, span_or_empty(answer->stream->spec->bindings));
    }
    return 0;
}

static int add_lines(struct ctl *ctl, const Railgun__Ensure *sent, struct span lines,
                     const char *what)
{
    LOCAL_BUF(part);
    Railgun__BindingChange change = {MESSAGE(binding_change)};
    Railgun__StreamSpec of_copy = {MESSAGE(stream_spec)};
    Railgun__Ensure request = {MESSAGE(ensure), WITH(kind, sent->kind), .name = sent->name,
                               .binding_change = &change};
    if (sent->stream != NULL && span_or_empty(sent->stream->copy_of).size != 0) {
        of_copy.copy_of = sent->stream->copy_of;
        request.stream = &of_copy;
    }
    int result = 0;
    while (result == 0 && lines.size != 0) {
        buf_set(&part, bindings_take_lines(&lines));
        change.added = borrowed(buf_text(&part));
        result = ASK(ctl, &request, what, NULL);
    }
    return result;
}

int long_bindings_complete(struct ctl *ctl, const Railgun__Ensure *sent, const char *lines,
                           const char *what)
{
    LOCAL_BUF(stored);
    if (!is_long(lines)) {
        return 0;
    }
    int result = read_stored(ctl, sent, what, &stored);
    struct span all = span_of(lines);
    struct span rest = all;
    bool is_begun = span_begins_with(buf_span(&stored), bindings_take_lines(&rest)) &&
                    span_begins_with(all, buf_span(&stored));
    return result == 0 && is_begun ? add_lines(ctl, sent, rest, what) : result;
}

int long_bindings_ensure(struct ctl *ctl, const Railgun__Ensure *request, const char *what,
                         Railgun__EnsureOk **ret_answer)
{
    char *lines = request->stream != NULL     ? request->stream->bindings
                  : request->exchange != NULL ? request->exchange->bindings
                                              : NULL;
    if (!is_long(lines)) {
        return ASK(ctl, request, what, ret_answer);
    }
    LOCAL_BUF(room);
    bool creates = request->mode == RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY;
    char *first = creates ? long_bindings_first(lines, &room) : NULL;
    Railgun__Ensure shorter = *request;
    Railgun__StreamSpec stream;
    Railgun__ExchangeSpec exchange;
    if (request->stream != NULL) {
        stream = *request->stream;
        stream.bindings = first;
        shorter.stream = &stream;
    } else {
        exchange = *request->exchange;
        exchange.bindings = first;
        shorter.exchange = &exchange;
    }
    int result = ASK(ctl, &shorter, what, ret_answer);
    if (result != 0) {
        return result;
    }
    return creates ? long_bindings_complete(ctl, request, lines, what)
                   : add_lines(ctl, request, span_of(lines), what);
}
