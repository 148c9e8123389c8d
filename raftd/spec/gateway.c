/* spec_gateway: see the header. Who may change the state is decided by frontd. Pure, because
 * decisions are replayed. */
#include "raftd/spec/gateway.h"

#include "common/gateways/gateway_state.h"
#include "common/wire/old_levels.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/push.h"

static const uint64_t FIELDS[] = {
    [SPEC_STREAM] = SPEC_BIT(SPEC_STREAM_GATEWAY) | SPEC_BIT(SPEC_STREAM_PARTITIONS) |
                    SPEC_BIT(SPEC_STREAM_BELONGS_TO_QUEUE),
    [SPEC_GROUP] = SPEC_BIT(SPEC_GROUP_GATEWAY) | SPEC_BIT(SPEC_GROUP_KEPT_WHILE_DELAYED),
    [SPEC_EXCHANGE] = 0,
};

static void move_labels_to_fields(struct spec *self)
{
    bool is_group = self->kind == SPEC_GROUP;
    unsigned labels = is_group ? SPEC_GROUP_LABELS : SPEC_STREAM_LABELS;
    struct gateway_state state = gateway_state_of_labels(is_group ? GATEWAY_GROUP : GATEWAY_STREAM,
                                                         span_of(spec_text(self, labels)));
    if (state.has_settings) {
        LOCAL_BUF(text);
        gateway_state_put_settings(&state, &text);
        spec_set_text(self, is_group ? SPEC_GROUP_GATEWAY : SPEC_STREAM_GATEWAY, buf_text(&text));
    }
    if (state.has_partitions) {
        spec_set(self, SPEC_STREAM_PARTITIONS, state.partitions);
    }
    if (state.has_belongs_to_queue) {
        spec_set(self, SPEC_STREAM_BELONGS_TO_QUEUE, state.belongs_to_queue);
    }
    if (state.has_kept_while_delayed) {
        spec_set(self, SPEC_GROUP_KEPT_WHILE_DELAYED, state.kept_while_delayed);
    }
    if (gateway_state_is_given(&state)) { /* last, because `state` borrows the labels */
        LOCAL_BUF(text);
        gateway_state_put_labels(&state, &text);
        spec_set_text(self, labels, buf_text(&text));
    }
}

void spec_gateway_decide(uint32_t level, const struct ensure_request *request,
                         const struct spec *stream, const struct spec *current, uint64_t version,
                         uint64_t locked, struct ensure_decision *ret_decision)
{
    struct ensure_request change = *request;
    if (old_rule_holds(OLD_GATEWAY_STATE_IN_LABELS, level)) {
        change.wanted.given &= ~FIELDS[request->kind];
        spec_mirror_decide(&change, stream, current, version, locked, ret_decision);
        return;
    }
    struct spec stored = {0};
    spec_copy(&change.wanted, &request->wanted);
    move_labels_to_fields(&change.wanted);
    if (current != NULL) {
        spec_copy(&stored, current);
        move_labels_to_fields(&stored);
        stream = stream == current ? &stored : stream;
        current = &stored;
        change.of_site = spec_push_of_site(current, &change.wanted);
    }
    spec_mirror_decide(&change, stream, current, version, locked, ret_decision);
    spec_release(&change.wanted);
    spec_release(&stored);
}
