/* stall: see the header. The dashboard shows these sentences, too, so they exist only here. */
#include "common/show/stall.h"

#include <inttypes.h>

#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/show/words.h"
#include "common/wire/stall_causes.h"

enum { NAME_SHOWN_BYTES = 80 };

static bool is_cause(const Railgun__GroupStall *stall, const char *cause)
{
    return span_is(span_or_empty(stall->cause), cause);
}

static void append_member(struct buf *out, const Railgun__MemberInfo *member)
{
    struct span name = span_or_empty(member != NULL ? member->consumer : NULL);
    buf_append_text(out, name.size != 0 ? "the member " : "a member");
    words_begin(out, name, NAME_SHOWN_BYTES);
    if (member != NULL && span_or_empty(member->address).size != 0) {
        buf_printf(out, " at %s", member->address);
    }
}

static void append_reason(struct buf *out, const Railgun__GroupStall *stall)
{
    if (stall->has_partition) {
        buf_printf(out, "in partition %" PRIu32 ", ", stall->partition);
    }
    if (is_cause(stall, STALL_NO_MEMBER)) {
        buf_append_text(out, "messages wait, and no consumer is attached");
    } else if (is_cause(stall, STALL_PAUSED)) {
        buf_append_text(out, "messages wait, and the group is paused");
    } else if (is_cause(stall, STALL_MEMBER_HOLDS)) {
        append_member(out, stall->member);
        buf_printf(out, " holds offset %" PRIu64 ", and does not acknowledge it", stall->offset);
    } else if (is_cause(stall, STALL_NOT_READING)) {
        append_member(out, stall->member);
        buf_append_text(out, " is attached, but asks for no messages");
    } else if (is_cause(stall, STALL_NO_COMMIT)) {
        append_member(out, stall->member);
        buf_printf(out, " does not commit beyond Kafka's offset %" PRIu64, stall->offset - 1);
    } else if (is_cause(stall, STALL_RETRYING)) {
        buf_printf(out, "offset %" PRIu64 " fails or misses its deadline again and again",
                   stall->offset);
    } else if (stall->target != NULL) {
        buf_printf(out, "its dead-letter stream %s %s", stall->target,
                   is_cause(stall, STALL_TARGET_MISSING) ? "does not exist"
                                                         : "is full, or refuses messages");
    } else if (is_cause(stall, STALL_TARGET_FULL)) {
        buf_append_text(out, "the target of its dead letters or outputs refuses them");
    } else {
        buf_append_text(out, or_empty(stall->cause)); /* from a newer server */
    }
}

static void append_remedy(struct buf *out, const Railgun__GroupStall *stall, const char *stream,
                          const char *group)
{
    const char *where = stall->has_partition ? HINT("--partition %u", stall->partition) : "";
    const char *connection = stall->member != NULL ? stall->member->connection : NULL;
    bool may_close = connection != NULL && !is_cause(stall, STALL_RETRYING);
    if (may_close) {
        buf_printf(out, "close the member's connection: `%s`; or ",
                   HINT("adminctl connection close %s", connection));
    }
    if (is_cause(stall, STALL_NO_MEMBER)) {
        buf_append_text(out, "start a consumer; or if nothing will read these messages, delete "
                             "the AMQP queue, or else the group. A Kafka group keeps its offsets "
                             "in other topics");
    } else if (is_cause(stall, STALL_PAUSED)) {
        buf_printf(out, "resume the group: `%s`",
                   HINT("adminctl group resume %s %s", stream, group));
    } else if (is_cause(stall, STALL_MEMBER_HOLDS) && stall->member != NULL) {
        buf_printf(out, "release its messages, which the same member may get again: `%s`",
                   HINT("adminctl group release %s %s --member %" PRIu64 " %-s", stream, group,
                        stall->member->member, where));
    } else if (is_cause(stall, STALL_NOT_READING) || is_cause(stall, STALL_NO_COMMIT)) {
        buf_append_text(out, "repair or restart that consumer");
    } else if (is_cause(stall, STALL_RETRYING)) {
        buf_printf(out, "repair the consumer or receiver, or give the group dead letters: `%s`",
                   HINT("adminctl group set %s %s --dlq %s.dead", stream, group, stream));
    } else if (is_cause(stall, STALL_TARGET_MISSING)) {
        buf_append_text(out, "undelete or create that stream");
    } else if (is_cause(stall, STALL_TARGET_FULL)) {
        buf_append_text(out, "make room in the target, or raise its limit");
    }
}

static void put_if_given(struct output *out, const char *name, const char *text)
{
    if (text != NULL) {
        output_text(out, name, span_of(text));
    }
}

static void put_object(struct output *out, const Railgun__GroupStall *stall, struct span reason,
                       struct span remedy)
{
    output_object(out, "stall");
    put_if_given(out, "cause", stall->cause);
    output_number(out, "for_ms", stall->for_ms);
    if (stall->has_partition) {
        output_number(out, "partition", stall->partition);
    }
    if (stall->has_offset) {
        output_number(out, "offset", stall->offset);
    }
    if (stall->member != NULL) {
        if (stall->member->has_member) {
            output_number(out, "member", stall->member->member);
        }
        put_if_given(out, "consumer", stall->member->consumer);
        put_if_given(out, "address", stall->member->address);
        put_if_given(out, "connection", stall->member->connection);
    }
    put_if_given(out, "target", stall->target);
    output_text(out, "text", reason);
    output_text(out, "remedy", remedy);
    output_end(out);
}

void show_stall(struct output *out, const Railgun__GroupStall *stall, const char *stream,
                const char *group)
{
    LOCAL_BUF(reason);
    LOCAL_BUF(remedy);
    output_boolean(out, "is_stalled", stall != NULL);
    if (stall == NULL) {
        return;
    }
    append_reason(&reason, stall);
    append_remedy(&remedy, stall, or_empty(stream), or_empty(group));
    if (output_is_json(out)) {
        put_object(out, stall, buf_span(&reason), buf_span(&remedy));
        return;
    }
    buf_printf(&reason, " (for %s)", AGE_TEXT(stall->for_ms));
    output_text(out, "why_stalled", buf_span(&reason));
    output_text(out, "remedy", buf_span(&remedy));
}

void show_stall_briefly(struct output *out, const Railgun__GroupStall *stall, const char *stream,
                        const char *group)
{
    if (output_is_json(out)) {
        show_stall(out, stall, stream, group);
    } else if (stall != NULL) {
        output_text(out, "stalled", span_or_empty(stall->cause));
    } else {
        output_unknown(out, "stalled");
    }
}
