/* nats_fuzz: any bytes as the input of a NATS connection. A command must be incomplete until its
 * last byte, headers must survive the way there and back, and a matcher must cover its subject. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/topic.h"
#include "common/gateways/folded.h"
#include "common/gateways/push_copy.h"
#include "common/gateways/jet_message.h"
#include "common/wire/es.h"

#include "frontd/gateway/gateway.h"
#include "frontd/nats/wire/nats_wire.h"

enum { PAYLOAD_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_headers(struct span block)
{
    struct buf fields = {0};
    struct buf written = {0};
    struct es_limits limits = es_limits_accepted();
    struct es_message message;
    if (nats_headers_read(block, &fields) == NULL) {
        INVARIANT(es_message_read(buf_span(&fields), &limits, &message) == 0);
        nats_headers_write(buf_span(&fields), &written);
        size_t lines = 0;
        for (size_t i = 0; i < written.size; i++) {
            lines += written.data[i] == '\n';
        }
        INVARIANT(lines == message.headers + 1 || lines == message.headers + 2);
    }
    buf_release(&fields);
    buf_release(&written);
}

static void check_wishes(const struct nats_message *message)
{
    struct jet_traits traits = {.is_table = true, .allows_rollup = true, .allows_ttl = true};
    struct jet_wishes wishes = {0};
    LOCAL_BUF(fields);
    jet_headers_read(&wishes, &traits, span_of("s"), message->headers, message->payload, &fields);
    LOCAL_BUF(description);
    jet_description_append(&description, wishes.refusal, buf_text(&wishes.hint));
    INVARIANT((wishes.refusal != JET_ACCEPTED) == (description.size != 0) &&
              wishes.conditions <= 3);
    (void) jet_level_is_too_low(message->headers);
    buf_release(&wishes.hint);
}

/* A folded subject comes back, and reaches each subscription that matches it. */
static void check_folding(struct span subject, struct span pattern)
{
    LOCAL_BUF(topic);
    LOCAL_BUF(fields);
    LOCAL_BUF(matcher);
    nats_fold(subject, &topic, &fields);
    INVARIANT(topic_check(buf_span(&topic)) == NULL);
    struct es_message message = {.topic = buf_span(&topic), .raw = buf_span(&fields), .headers = 1};
    struct span back = folded_take_subject(&message);
    if (topic_check_subject(subject) == NULL && jet_matcher_append(&matcher, pattern)) {
        buf_reset(&matcher);
        folded_matcher_append(&matcher, pattern);
        INVARIANT(span_equal(back, subject) && topic_check_matcher(buf_span(&matcher)) == NULL);
        INVARIANT(!nats_matches(pattern, subject) || subject.data[0] == '$' ||
                  topic_matches(buf_span(&matcher), message.topic));
    }
}

/* A copy comes back. A native publisher can put any bytes into its headers. */
static void check_copy(const struct nats_message *message)
{
    LOCAL_BUF(fields);
    struct push_copy copy;
    push_copy_append(&fields, span_of("a"), message->payload, message->headers);
    INVARIANT(push_copy_read(buf_span(&fields), &copy) && span_equal(copy.reply, message->payload));
    INVARIANT(copy.sequence.size == 0 || (copy.stream.size != 0 && copy.consumer.size != 0));
}

static void check_subscription(const struct nats_command *command)
{
    struct span subject = command->message.subject;
    struct span key;
    struct buf text = {0};
    struct buf back = {0};
    if (nats_matcher(subject, &text) == NULL) {
        INVARIANT(topic_check_matcher(buf_span(&text)) == NULL && nats_matches(subject, subject));
        INVARIANT(topic_check(subject) != NULL ||
                  topic_matches(buf_span(&text), topic_split_inbox(subject, &key)));
    }
    buf_reset(&text);
    foreign_name_encode(&text, command->queue);
    foreign_name_decode(&back, buf_span(&text));
    INVARIANT(span_equal(buf_span(&back), command->queue));
    buf_release(&text);
    buf_release(&back);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span input = span_make(data, size);
    struct nats_command command;
    while (input.size != 0 && nats_parse(input, PAYLOAD_MAX, &command) == 0) {
        struct nats_command part;
        INVARIANT(command.size != 0 && command.size <= input.size);
        int result = nats_parse(span_make(input.data, command.size - 1), PAYLOAD_MAX, &part);
        INVARIANT(result == ERR_INCOMPLETE && part.size == command.size);
        if (command.op == NATS_PUB) {
            check_headers(command.message.headers);
            check_wishes(&command.message);
            check_copy(&command.message);
            check_folding(command.message.subject, command.message.reply);
        } else if (command.op == NATS_SUB) {
            check_subscription(&command);
        } else if (command.op == NATS_CONNECT) {
            struct buf json = {0};
            struct nats_options options = {0};
            buf_append(&json, command.message.payload);
            (void) nats_options_read(&json, &options);
            buf_release(&json);
        }
        input = span_make(input.data + command.size, input.size - command.size);
    }
    return 0;
}
