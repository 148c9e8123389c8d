/* rights_changed: see the header. Owns nothing. Must never end what is still allowed. */
#include "frontd/rgp/rights_changed.h"

#include "common/access/guest_rules.h"
#include "common/access/users.h"
#include "common/base/err.h"

#include "frontd/catalog/dead_sources.h"
#include "frontd/catalog/subjects.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/inboxes.h"
#include "frontd/session/quotas.h"
#include "frontd/session/readers.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/watchers.h"
#include "frontd/topics/switch/subscription.h"

static bool keeps_namespace(const struct session *session)
{
    if (session->who.user == NULL || (session->who.verbs & ACCESS_OPERATE) != 0) {
        return true;
    }
    const struct users *users = catalog_users(session->frontd->catalog);
    const Railgun__User *user = users_find(users, span_of(session->who.user));
    return user != NULL && (span_is(session->namespace_, user->namespace_) ||
                            guest_rules_admit(users, user, session->namespace_));
}

static void check_consumers(struct session *session)
{
    LIST_EACH (struct channel, channel, &session->channels, of_session) {
        const struct consume_view *consume = &channel->consume;
        if (!channel->is_servers_own && channel->sm.state != CHANNEL_CLOSING &&
            !readers_allow(session, consume->stream, consume->group, consume->spec) &&
            !auth_still_allows(session, ACCESS_CONSUME, consume->stream, consume->group)) {
            channel_detach(session->frontd, channel->logd, channel->consumer, false);
            attach_refuse(channel, ERR_DENIED, AUTH_RIGHT_LOST);
        }
    }
}

/* A Read may wait for records that are published after the change. */
static void check_reads(struct session *session)
{
    LIST_EACH (struct request, request, &session->requests, of_session) {
        if (request->answer == RAILGUN__FRAME__BODY_READ_OK &&
            !session_is_marked(session, request->corr, SESSION_CORR_OWN) &&
            !auth_still_allows(session, ACCESS_SUB, read_view(buf_span(&request->keep)).stream,
                               span_of(""))) {
            session_fail_request(request, ERR_DENIED, AUTH_RIGHT_LOST);
            session_request_end(session, request);
            request->session = NULL;
        }
    }
    read_budget_resume(session);
}

void rights_changed(struct session *session)
{
    if (!keeps_namespace(session)) {
        audit_refusal(session, "connection ended", NULL, "its user may not use this namespace");
        conn_fail(session->conn, ERR_AUTH_EXPIRED, "the user may no longer use this namespace");
        return;
    }
    quotas_rights_changed(session->frontd->quotas, session);
    if (session->outlet->on_rights_changed != NULL) {
        session->outlet->on_rights_changed(session);
    }
    subscriptions_check_rights(session);
    watchers_check_rights(session->frontd->watchers, session);
    check_consumers(session);
    check_reads(session);
}

static void check_inboxes(void *ud, struct conn *conn)
{
    struct session *session = conn_ud(conn);
    (void) ud;
    if ((session->who.verbs & ACCESS_SUB) == 0 && session->subscription_count != 0 &&
        inboxes_any_reserved(session) && subscriptions_use_reserved_inbox(session)) {
        rights_changed(session);
    }
}

void rights_check_reservations(struct frontd *frontd)
{
    conn_set_each(frontd->conns, check_inboxes, NULL);
}

static void check_if_denied(void *ud, struct conn *conn)
{
    struct session *session = conn_ud(conn);
    (void) ud;
    if (rules_have_deny(session->who.rules, RULES_STREAM) && conn_state(conn) != CONN_CONNECTED) {
        rights_changed(session);
    }
}

void rights_check_dead_letters(struct frontd *frontd)
{
    bool has_advisories = subjects_have_new_advisories(catalog_subjects(frontd->catalog));
    if (dead_sources_have_grown(catalog_dead_sources(frontd->catalog)) || has_advisories) {
        attach_check_pushes(frontd);
        conn_set_each(frontd->conns, check_if_denied, NULL);
    }
}
