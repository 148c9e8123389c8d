/* push_copy: see the header. Owns nothing. Must keep the form that other gateways read. */
#include "common/gateways/push_copy.h"

#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/batch.h"
#include "common/wire/es.h"

/* A NATS client cannot send a header whose name has a colon. */
#define HEADER_SUBJECTS "nats:subjects" /* the message's subject, a space, and its reply subject */
#define HEADER_HEADERS  "nats:headers"

enum { WORD_STREAM = 2, WORD_CONSUMER = 3, WORD_SEQUENCE = 6 };

void push_copy_append(struct buf *out, struct span subject, struct span reply, struct span headers)
{
    LOCAL_BUF(subjects);
    buf_append(&subjects, subject);
    buf_append_byte(&subjects, ' ');
    buf_append(&subjects, reply);
    es_header_append(out, span_of(HEADER_SUBJECTS), buf_span(&subjects));
    es_header_append(out, span_of(HEADER_HEADERS), headers);
}

bool push_copy_read(struct span message, struct push_copy *ret_copy)
{
    struct push_copy copy = {0};
    struct span name;
    if (batch_header_next(&message, &name, &copy.reply) != 1 || !span_is(name, HEADER_SUBJECTS) ||
        batch_header_next(&message, &name, &copy.headers) != 1) {
        return false;
    }
    copy.subject = str_take(&copy.reply, ' ');
    struct span words[WORD_SEQUENCE + 1];
    if (span_begins_with(copy.reply, span_of("$JS.ACK.")) &&
        topic_check_subject(copy.reply) == NULL) {
        struct span rest = copy.reply;
        for (size_t i = 0; i <= WORD_SEQUENCE; i++) {
            words[i] = str_take(&rest, '.');
        }
        copy.stream = words[WORD_STREAM];
        copy.consumer = words[WORD_CONSUMER];
        copy.sequence = words[WORD_SEQUENCE];
    }
    *ret_copy = copy;
    return true;
}
