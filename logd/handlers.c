/* handlers: see the header. Owns nothing. */
#include "logd/handlers.h"

#include "common/daemon/freshness.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/scan.h"
#include "logd/base/events.h"
#include "logd/catalog/client.h"
#include "logd/catalog/confirm.h"
#include "logd/catalog/grace.h"
#include "logd/cluster/fetch.h"
#include "logd/cluster/fitness.h"
#include "logd/consumers/remote.h"
#include "logd/consumers/forward.h"
#include "logd/consumers/groups.h"
#include "logd/copy_request.h"
#include "logd/recovery/release.h"
#include "logd/repair/reports.h"
#include "logd/ship/lag.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"
#include "logd/stream/dedup.h"
#include "logd/stream/ends.h"
#include "logd/readers/info.h"
#include "logd/readers/readers.h"
#include "logd/readers/remove_request.h"
#include "logd/stream/trim.h"
#include "logd/readers/verify.h"
#include "logd/timers/listing.h"
#include "logd/txn/transact.h"
#include "logd/txn/txn.h"

enum { VIEW_BYTES_MAX = 1024 };

static void handle_stream_info(const struct request *request)
{
    const struct log_stream_info_view *ask = request->fields;
    struct stream *stream = request->stream;
    shipper_take_request(request->logd->shipper, stream, ask->ship, ask->check);
    lag_check(request->logd->lag, stream, ask->check);
    info_answer_stream(stream, request->message,
                       release_pinned_bytes(request->logd->release, stream));
}

static void handle_counts(const struct request *request)
{
    const struct log_counts_view *counts = request->fields;
    VIEW_EACH (log_count, question, counts->items) {
        if (question.gives_way) {
            grace_end_for_quota(catalog_client_grace(request->logd->catalog), question.log_group);
        }
    }
    info_answer_counts(request);
}

static void handle_revision(const struct request *request)
{
    if (request->logd->freshness != NULL) {
        freshness_hear(request->logd->freshness, request->message->meta);
    }
}

static void handle_changes(const struct request *request)
{
    catalog_client_on_changes(request->logd->catalog, request->link, request->message->meta);
}

#define TYPE(name) RAILGUN__BUS_TYPE__BUS_##name

static const struct handler HANDLERS[] = {
    /* streams */
    [TYPE(LOG_PUBLISH)] = {AS_REQUEST | TO_LEADER}, /* see dispatch_stream */
    [TYPE(LOG_READ)] = {AS_REQUEST | TO_LEADER, readers_handle, &read_view_type,
                        .malformed = "Read"},
    [TYPE(LOG_PURGE)] = {AS_REQUEST | TO_LEADER | CHANGES | REMOVES, purge_handle, &purge_view_type,
                         .malformed = "Purge"},
    [TYPE(LOG_REMOVE)] = {AS_REQUEST | TO_LEADER | CHANGES | REMOVES, remove_request_handle,
                          &remove_view_type, .malformed = "Remove"},
    [TYPE(LOG_TRANSACT)] = {AS_REQUEST | TO_LEADER | CHANGES | WHILE_DELETED, transact_handle,
                            &transact_view_type, .malformed = "Transact"},
    [TYPE(LOG_TIMERS)] = {AS_REQUEST | TO_LEADER | CONFIRMED, timers_handle_request,
                          &timers_view_type, .malformed = "Timers"},
    [TYPE(LOG_DEDUP)] = {AS_REQUEST | TO_LEADER | CHANGES, dedup_handle, &dedup_view_type,
                         .malformed = "Dedup"},
    [TYPE(LOG_RESTORE)] = {AS_REQUEST | TO_LEADER | CHANGES | WHILE_RESTORING,
                           copy_request_handle_restore},
    [TYPE(LOG_COPY)] = {AS_REQUEST | TO_LEADER | CHANGES, copy_request_handle, &copy_view_type,
                        .malformed = "Copy"},
    [TYPE(LOG_STREAM_INFO)] = {AS_REQUEST | TO_LEADER | CONFIRMED | WHILE_RESTORING | LENIENT,
                               handle_stream_info, &log_stream_info_view_type},
    [TYPE(LOG_VERIFY)] = {AS_REQUEST, verify_answer, &verify_view_type},
    [TYPE(LOG_COUNTS)] = {AS_REQUEST | LENIENT, handle_counts, &log_counts_view_type},
    [TYPE(LOG_REPAIR)] = {AS_REQUEST, reports_answer, .message = &railgun__repair__descriptor},
    [TYPE(LOG_WATCH)] = {AS_REQUEST, events_handle_watch, .message = &railgun__watch__descriptor},
    [TYPE(LOG_UNWATCH)] = {AS_EVENT, events_handle_unwatch},
    [TYPE(LOG_WATCH_END)] = {AS_EVENT | LENIENT, ends_watch, &read_ok_view_type},
    /* groups */
    [TYPE(LOG_ATTACH)] = {AS_REQUEST | TO_LEADER | CONFIRMED | CHANGES | RESUMES,
                          groups_handle_attach, &log_attach_view_type,
                          .message = &railgun__log_attach__descriptor, .malformed = "LogAttach"},
    [TYPE(LOG_GROUP_INFO)] = {AS_REQUEST | TO_LEADER | CONFIRMED | WHILE_RESTORING,
                              groups_handle_info, &log_group_ref_view_type,
                              .malformed = "LogGroupRef"},
    [TYPE(LOG_PENDING)] = {AS_REQUEST | TO_LEADER | CONFIRMED, groups_handle_pending,
                           &log_group_ref_view_type, .malformed = "LogGroupRef"},
    [TYPE(LOG_GROUP_CONTROL)] = {AS_REQUEST | TO_LEADER | CONFIRMED | CHANGES | WHILE_RESTORING,
                                 transact_handle_control, &log_group_control_view_type,
                                 .message = &railgun__log_group_control__descriptor,
                                 .malformed = "op, to, range or on_gap: not valid"},
    [TYPE(LOG_DEAD_LETTERS)] = {AS_REQUEST | TO_LEADER | CONFIRMED | CHANGES, groups_handle_dead,
                                &log_dead_letters_view_type,
                                .message = &railgun__log_dead_letters__descriptor,
                                .malformed = "LogDeadLetters"},
    [TYPE(LOG_SETTLE)] = {AS_REQUEST | TO_LEADER | CHANGES, groups_handle_settle,
                          .message = &railgun__log_settle__descriptor,
                          .malformed = "op: ACK, NACK, REJECT or EXTEND"},
    [TYPE(LOG_TXN_LEASED)] = {AS_REQUEST | TO_LEADER | CHANGES | RESUMES, txns_handle},
    [TYPE(LOG_READ_STATE)] = {AS_REQUEST | TO_LEADER | CONFIRMED, groups_handle_read_state,
                              &read_state_view_type, .malformed = "ReadState"},
    /* consumers */
    [TYPE(LOG_DETACH)] = {AS_REQUEST | AS_EVENT, .of_member = member_handle_detach},
    [TYPE(LOG_ACK)] = {AS_REQUEST, .of_member = member_handle_ack},
    [TYPE(LOG_ACK_ONEWAY)] = {AS_EVENT, .of_member = member_handle_ack},
    [TYPE(LOG_TXN)] = {AS_REQUEST | TO_MEMBER | CHANGES | RESUMES, txns_handle},
    [TYPE(LOG_CREDIT)] = {AS_EVENT, .of_member = member_handle_credit},
    [TYPE(LOG_END_CREDIT)] = {AS_REQUEST | AS_EVENT, .of_member = member_handle_end_credit},
    [TYPE(LOG_EXTEND)] = {AS_REQUEST | AS_EVENT, .of_member = member_handle_extend},
    /* other nodes; neighbours_receive takes the messages of Raft */
    [TYPE(LOG_FETCH)] = {AS_REQUEST | FROM_NODE | LENIENT, fetch_answer, &log_fetch_view_type},
    [TYPE(LOG_BURY)] = {AS_REQUEST | FROM_NODE, forward_answer},
    [TYPE(LOG_FORWARD)] = {AS_REQUEST | FROM_NODE, forward_answer},
    [TYPE(LOG_PASS)] = {AS_REQUEST | FROM_NODE | LENIENT, remote_pass, &log_pass_view_type},
    [TYPE(LOG_FITNESS)] = {AS_REQUEST | FROM_NODE | LENIENT, fitness_answer,
                           &log_fitness_view_type},
    /* the catalogue and the object store */
    [TYPE(LOG_SEEN)] = {AS_REQUEST | LENIENT, confirm_answer, &log_seen_view_type},
    [TYPE(REVISION)] = {AS_EVENT, handle_revision},
    [TYPE(CATALOG_CHANGES)] = {AS_EVENT, handle_changes},
    [TYPE(CATALOG_STORE)] = {AS_EVENT, shipper_receive},
    [TYPE(TIER_STATE)] = {AS_EVENT, shipper_receive},
};

const struct handler *handler_of(uint16_t type)
{
    return &HANDLERS[type < sizeof(HANDLERS) / sizeof(HANDLERS[0]) ? type : 0];
}

void handler_run(struct request request)
{
    const struct handler *handler = handler_of(request.message->type);
    struct span meta = request.message->meta;
    _Alignas(max_align_t) uint8_t view[VIEW_BYTES_MAX];
    LOCAL_MESSAGE(ProtobufCMessage, unpacked);
    int error = 0;
    if (handler->view != NULL) {
        INVARIANT(handler->view->size <= sizeof(view));
        error = view_decode(handler->view, meta, view);
        error = handler->message != NULL ? scan_check(meta, handler->message, &scan_own) : error;
        request.fields = view;
    } else if (handler->message != NULL) {
        error = scan_unpack(meta, handler->message, &scan_own, &unpacked);
        request.fields = unpacked;
    }
    if (error == 0 || (handler->flags & LENIENT) != 0) {
        handler->handle(&request);
    } else if (request.message->is_request) {
        answer_detail(request.logd, request.message->ticket, ERR_BAD_REQUEST, handler->malformed);
    }
}
