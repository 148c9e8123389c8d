/* resign: see the header. It does not know the disks of the others, so it asks one voter after the
 * other. Changes wait while a transfer is tried, so the pauses grow if nobody accepts. */
#include "raftd/health/resign.h"

#include "common/base/backoff.h"
#include "common/replica/disk_watch.h"
#include "common/replica/replica.h"
#include "common/run/log.h"
#include "common/wire/report.view.h"
#include "raftd/health/reports.h"

enum { PAUSE_MS = 1000, PAUSE_MAX_MS = 64000 };
enum { UNFIT_WAIT_MS = 5000, UNFIT_WAIT_MAX_MS = 300000 };
enum { FLAW_DISK = 1, FLAW_STORE = 2 }; /* bits, of which a higher one is worse */

struct resign {
    struct loop *loop;
    struct replica *replica;
    struct disk_watch disk;
    bool is_slow;
    unsigned tries; /* since the disk has its problem, and this node leads */
    uint64_t pause_ms;
    uint64_t next_ms;
    uint64_t look_ms;        /* the next look at the reports */
    uint64_t unfit_since_ms; /* this node leads, and its report has flaws; 0: not so */
    uint64_t unfit_offer_ms; /* the last offer for this reason */
    uint64_t unfit_wait_ms;  /* before the next one. It grows, in case all leaders fail alike */
    unsigned unfit_tries;
};

static void on_end(void *ud)
{
    struct resign *self = ud;
    disk_watch_release(&self->disk);
}

struct resign *resign_new(struct owner *owner, struct loop *loop, struct replica *replica)
{
    struct resign *self = OWNER_NEW(owner, struct resign);
    owner_on_end(owner, on_end, self);
    self->loop = loop;
    self->replica = replica;
    disk_watch_init(&self->disk, loop);
    return self;
}

/* Offer the lead to the next voter, and set the time of the next offer. */
static void offer(struct resign *self)
{
    struct raft_members members;
    (void) replica_members(self->replica, &members); /* they need not be committed */
    for (unsigned i = 0; i < members.count; i++) {
        unsigned at = self->tries++ % members.count;
        if (at == 0 && self->tries > members.count) {
            self->pause_ms = backoff_next(self->pause_ms, PAUSE_MS, PAUSE_MAX_MS);
        }
        if (replica_transfer(self->replica, members.member[at].id) == 0) {
            self->next_ms = loop_now_ms(self->loop) + self->pause_ms;
            return;
        }
    }
    self->next_ms = loop_now_ms(self->loop) + PAUSE_MS;
}

void resign_turn(struct resign *self)
{
    const struct journal *journal = replica_journal(self->replica);
    bool is_slow = disk_watch_turn(&self->disk, journal);
    bool has_problem = is_slow || journal_is_full(journal);
    if (is_slow && !self->is_slow) {
        log_warn("the disk is slow",
                 "waited_ms=%d action=\"another node leads the catalogue, if there is one\"",
                 DISK_SLOW_MS);
    } else if (self->is_slow && !is_slow) {
        log_info("the disk is no longer slow", "action=\"this node may lead again\"");
    }
    self->is_slow = is_slow;
    replica_decline(self->replica, has_problem);
    if (!has_problem || !replica_is_elected(self->replica)) {
        self->tries = 0;
        self->pause_ms = PAUSE_MS;
        self->next_ms = 0;
    } else if (loop_now_ms(self->loop) >= self->next_ms) {
        offer(self); /* a leader's heartbeats cause the next turns */
    }
}

static bool can_use_store(const struct report *node)
{
    struct daemon_report_view tierd;
    return report_find_daemon(node, span_of("tierd-0"), &tierd) && span_is(tierd.state, "ready") &&
           tierd.detail.size == 0;
}

static unsigned flaws_of(const struct report *node, bool has_store)
{
    struct daemon_report_view logd;
    bool lags = report_find_daemon(node, span_of("logd-0"), &logd) &&
                daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__DISK_LAGS) != 0;
    return (lags ? FLAW_DISK : 0U) | (has_store && !can_use_store(node) ? FLAW_STORE : 0U);
}

/* Offer the lead to a voter with lesser flaws. Returns false if no such voter can take it. */
static bool offer_better(struct resign *self, const struct reports *reports, bool has_store)
{
    unsigned flaws = flaws_of(reports_find(reports, reports->own), has_store);
    struct raft_members members;
    (void) replica_members(self->replica, &members); /* they need not be committed */
    for (unsigned i = 0; i < members.count; i++) {
        struct raft_id id = members.member[self->unfit_tries++ % members.count].id;
        const struct report *node = reports_find(reports, id.node);
        if (node != NULL && node->is_up && !node->is_drained && flaws_of(node, has_store) < flaws &&
            replica_transfer(self->replica, id) == 0) {
            log_warn(flaws >= FLAW_STORE
                         ? "this node leads the catalogue, but cannot use the object store"
                         : "this node leads the catalogue, but its disk lags",
                     "action=\"node %u is asked to lead\"", (unsigned) id.node);
            return true;
        }
    }
    return false;
}

void resign_compare(struct resign *self, const struct reports *reports, bool has_store)
{
    uint64_t now_ms = loop_now_ms(self->loop);
    if (now_ms < self->look_ms) {
        return;
    }
    self->look_ms = now_ms + PAUSE_MS;
    const struct report *own = reports != NULL ? reports_find(reports, reports->own) : NULL;
    if (own == NULL || !replica_is_elected(self->replica) || flaws_of(own, has_store) == 0) {
        self->unfit_since_ms = 0;
        return;
    }
    if (self->unfit_wait_ms == 0 || now_ms - self->unfit_offer_ms > 4ULL * UNFIT_WAIT_MAX_MS) {
        self->unfit_wait_ms = UNFIT_WAIT_MS;
    }
    self->unfit_since_ms = self->unfit_since_ms != 0 ? self->unfit_since_ms : now_ms;
    if (now_ms - self->unfit_since_ms >= self->unfit_wait_ms &&
        offer_better(self, reports, has_store)) {
        self->unfit_since_ms = 0;
        self->unfit_offer_ms = now_ms;
        self->unfit_wait_ms *= self->unfit_wait_ms < UNFIT_WAIT_MAX_MS / 2 ? 2 : 1;
    }
}

bool resign_disk_is_slow(const struct resign *self)
{
    return self->is_slow;
}
