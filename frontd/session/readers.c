/* readers: see the header. Owns nothing. Must believe the label of a new group only if the NATS
 * gateway has written it. */
#include "frontd/session/readers.h"

#include "common/base/label.h"
#include "common/gateways/jet_config.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"

#define USER_LABEL "nats.reader"

static bool is_spec_of_reader(struct span spec)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec);
    return config.count != 0 && jet_text(&config, "durable_name").size == 0;
}

static bool find_user(struct span spec, struct span *ret_user)
{
    return label_find(group_spec_view(spec).labels, span_of(USER_LABEL), ret_user) &&
           is_spec_of_reader(spec);
}

void readers_mark(const struct session *session, struct span stream, struct span group,
                  struct buf *spec)
{
    const struct rules_wish consumes = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    if (!auth_may(session, &consumes) && is_spec_of_reader(buf_span(spec))) {
        LOCAL_BUF(label);
        buf_printf(&label, USER_LABEL "=%s", or_empty(session->who.user));
        pb_append_bytes(spec, GROUP_SPEC__LABELS, buf_span(&label));
    }
}

bool readers_allow(const struct session *session, struct span stream, struct span group,
                   struct span spec)
{
    const struct catalog_stream *found =
        session->outlet->serves_jetstream ? session_stream(session, stream) : NULL;
    if (found == NULL || stream_spec_view(found->spec).retention != 0) {
        return false;
    }
    const struct catalog_group *stored = catalog_find_group(session->frontd->catalog, found, group);
    const struct rules_wish reads = {ACCESS_SUB, RULES_STREAM, stream, {0}};
    const struct rules_wish consumes = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    struct span user;
    return find_user(stored != NULL ? stored->spec : spec, &user) &&
           span_is(user, or_empty(session->who.user)) && auth_may(session, &reads) &&
           !named_rules_deny(named_rules_of(session), &consumes);
}

bool readers_exclude(const struct session *session, struct span spec)
{
    struct span user;
    return find_user(spec, &user) && !session->outlet->serves_jetstream;
}
