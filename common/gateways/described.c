/* described: see the header. Owns nothing. */
#include "common/gateways/described.h"

#include "common/base/mem.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/scan.h"

static void add_labels(enum gateway_kind kind, const ProtobufCMessage *spec, char **labels)
{
    LOCAL_SECRET(packed);
    LOCAL_BUF(lines);
    scan_pack(&packed, spec);
    const struct gateway_state state = gateway_state_of(kind, buf_span(&packed));
    gateway_state_put_labels(&state, GATEWAY_AS_LABELS, &lines);
    if (lines.size > state.labels.size) { /* below level 5 they are there, in their own order */
        mem_free(*labels);
        *labels = mem_strdup(buf_text(&lines));
    }
}

void described_add_labels(Railgun__DescribeOk *answer)
{
    if (answer->stream != NULL && answer->stream->spec != NULL) {
        add_labels(GATEWAY_STREAM, &answer->stream->spec->base, &answer->stream->spec->labels);
    }
    if (answer->group != NULL && answer->group->spec != NULL) {
        add_labels(GATEWAY_GROUP, &answer->group->spec->base, &answer->group->spec->labels);
    }
}
