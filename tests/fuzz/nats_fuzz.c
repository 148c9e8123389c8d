/* nats_fuzz: any bytes as the input of a NATS connection. A command must be incomplete until its
 * last byte, headers must survive the way there and back, and a matcher must cover its subject. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/topic.h"
#include "common/wire/es.h"

#include "frontd/gateway/gateway.h"
#include "frontd/nats_wire/nats_wire.h"

enum { PAYLOAD_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_headers(struct span block)
{
    struct buf fields = {0};
    struct buf written = {0};
    struct es_limits limits = es_limits_default();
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
