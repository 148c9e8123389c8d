/* dispatch: passes sessions and messages of the bus to the parts of raftd. A request is answered
 * here, or by the leader of the catalogue. Owns nothing. */
#include "raftd/private.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "raftd/base/barrier.h"
#include "raftd/store/claim.h"
#include "raftd/cluster/authorities.h"
#include "raftd/base/to_leader.h"
#include "raftd/cluster/confirm.h"
#include "raftd/cluster/generation.h"
#include "raftd/requests/handle.h"
#include "raftd/cluster/membership.h"
#include "raftd/cluster/quorum.h"
#include "raftd/recover/recover.h"
#include "raftd/health/survey.h"

void raftd_on_up(void *ud, struct bus_link *link)
{
    if (link_is_other_raftd(link)) {
        generation_on_up(((struct raftd *) ud)->generation, link);
        quorum_on_up(((struct raftd *) ud)->quorum, link);
        membership_greet(((struct raftd *) ud)->membership, link);
        membership_on_session(((struct raftd *) ud)->membership, bus_link_node(link), 0);
    }
    membership_share_addresses(((struct raftd *) ud)->membership);
    authorities_on_up(((struct raftd *) ud)->authorities, link);
    claim_on_up(((struct raftd *) ud)->claim, link);
    survey_on_up(((struct raftd *) ud)->survey, link);
}

void raftd_on_down(void *ud, struct bus_link *link)
{
    watch_remove(((struct raftd *) ud)->watch, link);
    survey_on_down(((struct raftd *) ud)->survey);
    quorum_on_down(((struct raftd *) ud)->quorum, link);
}

void raftd_on_refused(void *ud, struct bus_peer *peer, int error)
{
    membership_on_session(((struct raftd *) ud)->membership, bus_peer_node(peer), error);
}

void raftd_on_credit(void *ud, struct bus_link *link)
{
    watch_ready(((struct raftd *) ud)->watch, link); /* changes are sent at the end of this turn */
}

static void raftd_on_event(struct raftd *self, struct bus_link *link,
                           const struct bus_message *message)
{
    if ((message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_RAFT ||
         message->type == RAILGUN__BUS_TYPE__BUS_STARTS) &&
        bus_link_node(link) != 0) {
        quorum_receive(self->quorum, link, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_NODE && raftd_leads(self) &&
               quorum_admits(self->quorum, link)) {
        membership_on_node(self->membership, bus_link_node(link), message->meta);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_AUTHORITIES) {
        authorities_on_message(self->authorities, link, message->meta);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_CHANGES &&
               bus_link_node(link) != 0) {
        membership_on_greeting(self->membership, message->meta);
    } else { /* newer daemons may send other messages */
        claim_on_event(self->claim, link, message);
    }
}

/* Requests that every node answers itself. Returns false if the leader must. */
static bool raftd_answer_here(struct raftd *self, struct bus_link *link,
                              const struct bus_message *message)
{
    switch ((int) message->type) {
    case RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH:
        handle_watch(self, link, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_COPY:
        quorum_give_copy(self->quorum, message->ticket);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_FOLLOW:
        quorum_feed(self->quorum, link, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_CONFIRM:
        return confirm_answer(self, message);
    case RAILGUN__BUS_TYPE__BUS_ADDRESSES:
        membership_give_addresses(self->membership, message->ticket);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN:
        if (!raftd_leads(self) && !authorities_exist(self->authorities)) {
            return false;
        }
        handle_request(self, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_STORE:
        claim_give(self->claim, link, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_RECOVER_STEP:
        recover_on_step(self, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER:
        if (recover_answer_here(self, message)) {
            return true;
        }
        if (bus_link_node(link) != 0 || raftd_leads(self) ||
            cluster_view(message->meta).op != RAILGUN__CLUSTER__OP__STATUS) {
            return false;
        }
        handle_request(self, message); /* asks the leader, but can do without it */
        return true;
    default:
        return false;
    }
}

static bool only_reads(const struct bus_message *message)
{
    return message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION ||
           message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_ERASURES ||
           (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER &&
            cluster_view(message->meta).op == RAILGUN__CLUSTER__OP__STATUS);
}

void raftd_pass_request(void *ud, struct bus_message *message, bool is_confirmed)
{
    struct raftd *self = (struct raftd *) ud;
    if (is_confirmed && (!raftd_hands_over(self) || only_reads(message))) {
        *self->ensures += message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE;
        handle_request(self, message);
    } else if (self->is_draining) {
        handle_refuse(self, message->ticket, ERR_GOING_AWAY, NULL);
    } else {
        leader_pass_later(self->leader, message);
    }
}

void raftd_lead_request(void *ud, struct bus_message *message)
{
    struct raftd *self = (struct raftd *) ud;
    barrier_enter(self->barrier, catalog_log_replica(self->parts.log), message);
}

/* A supernode passes on the requests of an ordinary node. Those of a voter are never passed on, so
 * no request goes round in circles. */
static bool raftd_passes_for(const struct raftd *self, uint32_t node)
{
    return !leader_is_followed(self->leader) && raftd_votes(self, raftd_node(self)) &&
           !raftd_votes(self, node);
}

void raftd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct raftd *self = (struct raftd *) ud;
    if (generation_on_message(self->generation, link, message) ||
        survey_on_message(self->survey, link, message)) {
        return;
    }
    if (!message->is_request) {
        raftd_on_event(self, link, message);
    } else if (self->is_draining) {
        handle_refuse(self, message->ticket, ERR_GOING_AWAY, NULL);
    } else if (raftd_answer_here(self, link, message)) {
        return;
    } else if (raftd_leads(self)) {
        raftd_lead_request(self, message);
    } else if (link_is_other_raftd(link) && !raftd_passes_for(self, bus_link_node(link))) {
        /* passed on by a node that takes this one for the leader; that node may be gone */
        (void) bus_reply_error(raftd_bus(self), message->ticket, ERR_NOT_LEADER, NULL);
    } else {
        leader_pass(self->leader, message);
    }
}
