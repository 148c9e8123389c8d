/* confirm: see the header. Owns one struct for each open request. Must not answer before each
 * daemon that it has asked has answered, or its time is over. */
#include "logd/catalog/confirm.h"

#include "common/bus/nodes.h"
#include "common/daemon/freshness.h"
#include "common/wire/log.view.h"
#include "logd/base/answer.h"
#include "logd/base/core.h"

enum { CONFIRM_RELAY_MS = FRESHNESS_GRACE_MS + 500 };

struct confirmation {
    struct logd *logd;
    uint64_t ticket;
    unsigned open; /* answers that are still to come */
    bool is_outdated;
    bool others_lag;
};

static void part_over(struct confirmation *self)
{
    LOCAL_BUF(meta);
    if (--self->open != 0) {
        return;
    }
    VIEW_WRITE(&meta, log_seen_ok, WITH(is_outdated, self->is_outdated),
               WITH(others_lag, self->others_lag));
    answer_ok(self->logd, self->ticket, RAILGUN__BUS_TYPE__BUS_LOG_SEEN, buf_span(&meta), NULL);
    mem_free(self);
}

static void on_own(void *ud, bool has_revision)
{
    struct confirmation *self = ud;
    self->is_outdated = !has_revision;
    part_over(self);
}

static void on_other(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct confirmation *self = ud;
    bool has_revision =
        outcome == BUS_OK && reply->status == 0 && !log_seen_ok_view(reply->meta).is_outdated;
    self->others_lag = self->others_lag || !has_revision;
    part_over(self);
}

/* Does this LogSeen want the daemon at the other end of the link to be asked? */
static bool is_meant(const struct log_seen_view *seen, const struct bus_link *link)
{
    bool is_frontd = strncmp(bus_link_name(link), "frontd-", 7) == 0;
    if (view_has_number(seen->nodes, bus_link_node(link))) {
        return is_frontd || strcmp(bus_link_name(link), "logd-0") == 0;
    }
    return seen->nodes.count == 0 && is_frontd && bus_link_node(link) == 0;
}

static void ask_others(struct confirmation *self, const struct bus_link *from,
                       const struct log_seen_view *seen)
{
    LOCAL_BUF(meta);
    pb_append_without(&meta, seen->encoded, LOG_SEEN__NODES);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_SEEN, .meta = buf_span(&meta)};
    WALK_EACH (struct bus_link, link, bus_link_next, self->logd->bus) {
        if (link == from || !is_meant(seen, link)) {
            continue;
        }
        if (bus_request(link, &out, CONFIRM_RELAY_MS, on_other, self, NULL) == 0) {
            self->open++;
        } else {
            self->others_lag = true;
        }
    }
}

void confirm_answer(const struct request *request)
{
    struct logd *logd = request->logd;
    struct confirmation *self = MEM_NEW(struct confirmation);
    *self = (struct confirmation){.logd = logd, .ticket = request->message->ticket, .open = 1};
    ask_others(self, request->link, request->fields);
    if (logd->freshness != NULL) {
        freshness_wait(logd->freshness, request->message->meta, on_own, self);
    } else {
        part_over(self);
    }
}
