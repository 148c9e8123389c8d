/* with_relay: see the header. Changes no stream. */
#include "adminctl/stream/with_relay.h"

#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/mirror.h"

#include "adminctl/base/namespaces.h"

struct search {
    const struct key_filter *matchers;
    bool has_queue;
};

static int look(void *ud, const Railgun__ListItem *item)
{
    struct search *self = ud;
    self->has_queue |= item->spec != NULL && item->spec->queue && !item->spec->transient &&
                       mirror_matches(self->matchers, span_of(item->name));
    return 0;
}

int with_relay(struct ctl *ctl, struct key_filter **matchers)
{
    Railgun__List list = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, WITH(counts, true)};
    struct search search = {*matchers, false};
    LOCAL_BUF(text);
    if (mirror_matches(*matchers, span_of(AMQP_RELAY_STREAM))) {
        return 0;
    }
    int result = namespaces_walk(ctl, &list, "list the streams", look, &search);
    if (result != 0 || !search.has_queue) {
        return result;
    }
    buf_append(&text, key_filter_text(*matchers));
    buf_append_text(&text, "," AMQP_RELAY_STREAM);
    if (key_filter_check(buf_span(&text)) != NULL) {
        return ctl_refuse(ERR_USAGE, "the matchers leave no room for " AMQP_RELAY_STREAM);
    }
    key_filter_destroy(matchers);
    *matchers = key_filter_new(buf_span(&text));
    return 0;
}
