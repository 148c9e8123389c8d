/* claim: see the header. Owns the timer for looks. Must never allow changes for longer than
 * OWNER_TERM intervals after a look that succeeded. */
#include "raftd/base/conf.h"
#include "raftd/store/claim.h"

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/hold.h"
#include "common/wire/tier.view.h"
#include "raftd/base/holds.h"
#include "raftd/base/to_leader.h"
#include "raftd/store/object_store.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/copy.h"
#include "raftd/store/owner_count.h"

static const char OTHER[] =
    "another cluster uses it, or a copy of this one: nothing is stored or deleted there. If only "
    "this cluster shall use it: `adminctl store take-over --yes`";
static const char HALF_TAKEN[] =
    "its take-over is not complete: nothing is stored or deleted there until `adminctl store "
    "take-over --yes` has succeeded";
static const char ELSEWHERE[] =
    "at this address, this node sees another store than the node that leads the catalogue: it "
    "stores and deletes nothing there. If it is a folder, mount the same file system on all nodes";
static const char WRONG_KEY[] =
    "this node has another master key than others, so a file `object-store` is damaged: nothing is "
    "stored or deleted there. Start all nodes, or `adminctl store take-over --key FILE --yes`";
static const char WAITS[] =
    "uploads begin when it is sure that no copy of this cluster uses the store: usually 2 minutes "
    "after raftd has started";

static const char ON_HOLD[] =
    "the cluster is on hold: nothing is stored or deleted there until `adminctl cluster resume`";

/* How long this node has seen the same text in `owner`: the number of looks, a space, the text. */
static const char WAIT_FILE[] = "store-wait";

enum {
    MISSES_MAX = 2, /* at first, tierd may use the old address */
    LAG_LOOKS = 15, /* in `store.max_lag`: the wait after a start takes 6 of them */
    LOOK_MS_MIN = 1000,
};

struct claim {
    struct raftd *raftd;
    struct daemon_context *context;
    struct loop *loop;
    char *data_dir;
    struct object_store *store;
    struct store_copy *copy;
    struct catch_up *catch_up;
    struct wheel_timer timer;
    uint64_t look_ms;
    struct ownership ownership;
    struct owner_count *count;
    bool has_verdict;  /* since the start, it was known whose store it is, or an operator said so */
    bool is_warned;    /* the daemon's status says why nothing is stored */
    bool is_busy;      /* tierd has not answered yet */
    bool is_new;       /* look as soon as tierd uses the new address */
    bool waits;        /* until it is sure that no copy of the cluster uses the store */
    uint64_t asked_ms; /* when the look began */
    uint64_t until_ms; /* changes are allowed */
    /* used while another node leads: */
    uint64_t told_ms; /* until then, the leader allows changes */
    bool looks_again; /* there was news during the last look */
    unsigned misses;  /* how many looks have found another store */
};

static void look(struct claim *self);

static struct ownership_marks marks_of(const struct claim *self)
{
    struct ownership_marks marks = {.cluster = *catalog_cluster(raftd_catalog(self->raftd))};
    object_store_marks(self->store, &marks);
    return marks;
}

static bool is_on_hold(const struct claim *self)
{
    return cluster_hold_is_at_least(catalog_mode(raftd_catalog(self->raftd)), HOLD_RECOVERY);
}

static bool must_keep_off(const struct claim *self)
{
    return is_on_hold(self) || catch_up_is_due(self->catch_up) ||
           object_store_doubts_key(self->store);
}

bool claim_may_change(const struct claim *self)
{
    return self->ownership.state != OWNER_OTHER && !must_keep_off(self) &&
           !object_store_is_being_taken(self->store) && loop_now_ms(self->loop) < self->until_ms;
}

static void allow(struct claim *self)
{
    /* When the operator has ended a hold, no second one may follow it. */
    self->has_verdict |= catalog_is_on_hold(raftd_catalog(self->raftd));
    if (is_on_hold(self) || catch_up_is_due(self->catch_up)) {
        owner_count_forget(self->count);
    }
    const char *why = !object_store_is_set(self->store)          ? ""
                      : is_on_hold(self)                         ? ON_HOLD
                      : object_store_doubts_key(self->store)     ? WRONG_KEY
                      : catch_up_is_due(self->catch_up)          ? catch_up_problem(self->catch_up)
                      : self->ownership.state == OWNER_OTHER     ? OTHER
                      : object_store_is_being_taken(self->store) ? HALF_TAKEN
                      : self->misses >= MISSES_MAX               ? ELSEWHERE
                                                                 : "";
    bool is_bad = why[0] != '\0' && !is_on_hold(self);
    /* The wait ends only when the own mark was read back, one look after it was written. */
    self->waits = why[0] == '\0' && !claim_may_change(self) &&
                  (self->ownership.has_seen || (self->waits && !self->is_new));
    object_store_allow(self->store, claim_may_change(self), self->waits, self->waits ? WAITS : why);
    if (is_bad != self->is_warned) {
        const char *text =
            STR_FORMAT(sizeof(ELSEWHERE) + sizeof(OTHER), "the object store: %s", why);
        daemon_warn(self->context, is_bad ? text : "");
        self->is_warned = is_bad;
    }
}

static void on_news(void *ud)
{
    allow(ud);
}

/* --- writing --- */

static void on_written(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct claim *self = ud;
    self->is_busy = false;
    if (self->ownership.takes && outcome == BUS_OK && reply->status == 0) {
        look(self); /* it counts when it was read back */
    }
}

static void tell_others(const struct claim *self)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, store_owner, WITH(text, span_of(self->ownership.written)),
               WITH(may_change, claim_may_change(self)));
    leader_tell(raftd_leader(self->raftd), RAILGUN__BUS_TYPE__BUS_TIER_OWNER, buf_span(&meta));
}

/* --- the wait after a start --- */

/* Else a node that is restarted often would never upload. */
static void save_wait(const struct claim *self)
{
    LOCAL_BUF(text);
    buf_printf(&text, "%u %s", self->ownership.looks, self->ownership.seen);
    /* without the file, the next process waits longer */
    (void) fs_save(self->data_dir, WAIT_FILE, buf_span(&text));
}

static void resume_wait(struct claim *self)
{
    LOCAL_BUF(text);
    uint64_t looks = 0;
    (void) fs_load(self->data_dir, WAIT_FILE, (size_t) 2 * OWNER_TEXT, &text); /* or it is empty */
    struct span rest = buf_span(&text);
    if (text.size != 0 && str_to_u64(str_take(&rest, ' '), &looks) == 0 &&
        str_copy(self->ownership.resumed, sizeof(self->ownership.resumed), rest) == 0) {
        /* the process before this one may have looked more often */
        self->ownership.resumed_looks = looks < OWNER_LOOKS ? (unsigned) looks : OWNER_LOOKS - 1;
    }
}

/* --- looking --- */

static void act(struct claim *self, enum ownership_step step)
{
    int error = 0;
    if (step == OWNER_CONTINUE || step == OWNER_GIVE_UP) {
        struct ownership_marks marks = marks_of(self);
        uint64_t kept = ownership_mark_to_keep(&self->ownership, &marks);
        error = object_store_renew_mark(self->store, step == OWNER_CONTINUE ? kept : 0);
    }
    if (error != 0 || step == OWNER_WAIT || step == OWNER_GIVE_UP) {
        return; /* an error is logged, and the next look tries it again */
    }
    if (step != OWNER_AGAIN) {
        struct ownership_marks marks = marks_of(self);
        owner_count_raise(self->count, self->asked_ms);
        (void) ownership_next(&self->ownership, &marks, entropy_u64());
    }
    tell_others(self);
    self->is_busy =
        object_store_ask_owner(self->store, self->ownership.written, on_written, self) == 0;
}

/* A cluster that is being restored from the store, or was, must not get it through damage. */
static bool may_replace_damaged(const struct claim *self)
{
    bool is_original = object_store_restored(self->store) == NULL &&
                       catalog_stream_count(raftd_catalog(self->raftd)) != 0;
    return self->ownership.state != OWNER_OTHER &&
           (self->ownership.written[0] != '\0' || is_original);
}

/* A cluster that finds its store in other hands at its start is an old copy, a drill or a lost site
 * that has returned. A cluster that loses its store while it runs is still in use. */
static void hold_if_displaced(struct claim *self, const char *found)
{
    const char *own = UUID_TEXT(catalog_cluster(raftd_catalog(self->raftd)));
    if (!self->has_verdict && self->ownership.state == OWNER_OTHER) {
        bool is_copy = span_begins_with(span_of(found), span_of(own));
        self->has_verdict = holds_begin(self->raftd, is_copy ? HOLD_OLD_COPY : HOLD_REPLACED);
    }
    self->has_verdict |= self->ownership.state == OWNER_THIS;
}

static void on_found(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct claim *self = ud;
    char found[OWNER_TEXT] = "";
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->is_busy = false;
    if (error != 0 && error != ERR_NOT_FOUND) {
        return;
    }
    if (error == 0 &&
        (reply->body.bytes.size == 0 || str_copy(found, sizeof(found), reply->body.bytes) != 0)) {
        found[0] = '?'; /* not written by a cluster */
        found[1] = '\0';
    }
    if (may_replace_damaged(self) && ownership_is_damaged(&self->ownership, found)) {
        found[0] = '\0'; /* as if it were missing */
    }
    struct ownership_marks marks = marks_of(self);
    bool is_confirmed = ownership_is_confirmed(&self->ownership, found);
    enum ownership_step step = ownership_look(&self->ownership, &marks, found);
    hold_if_displaced(self, found);
    if (is_confirmed) {
        self->until_ms = self->asked_ms + OWNER_TERM * self->look_ms;
        store_copy_look(self->copy, owner_count_covers_ms(self->count));
    }
    if (self->ownership.has_seen && self->ownership.looks != 0 &&
        self->ownership.looks < OWNER_LOOKS) {
        save_wait(self);
    }
    self->is_new = false;
    self->misses = 0;
    allow(self);
    if (self->ownership.state == OWNER_OTHER) {
        tell_others(self); /* they stop, too */
    }
    act(self, step);
}

static void look(struct claim *self)
{
    if (!self->is_busy && object_store_is_set(self->store) && raftd_leads(self->raftd) &&
        (!must_keep_off(self) || object_store_is_being_taken(self->store))) {
        self->asked_ms = loop_now_ms(self->loop);
        self->is_busy = object_store_ask_owner(self->store, NULL, on_found, self) == 0;
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct claim *self = ud;
    owner_count_save(self->count, NULL);
    claim_look(self);
    loop_timer_start(self->loop, timer, self->look_ms);
}

void claim_look(struct claim *self)
{
    allow(self);
    look(self);
}

/* --- older master keys --- */

void claim_old_keys_for(const struct claim *self, struct buf *out)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    for (size_t i = 0; i < (table != NULL ? table->node_count : 1); i++) {
        uint32_t node = table != NULL ? table->nodes[i].node : CLUSTER_FOUNDER;
        bool is_here = table == NULL || node == catalog_node(catalog);
        bool is_up = is_here || leader_link_to(raftd_bus(self->raftd), node) != NULL;
        bool is_done =
            object_store_is_done(self->store, is_here ? 0 : node) &&
            (!is_here || self->ownership.state == OWNER_OTHER || store_copy_has_key(self->copy));
        if (!is_up || !is_done) {
            buf_printf(out, "%snode %" PRIu32 "%s", out->size != 0 ? ", " : "", node,
                       is_up ? "" : " (down)");
        }
    }
}

void claim_drop_old_keys(struct claim *self)
{
    LOCAL_BUF(nodes);
    if (object_store_has_old_keys(self->store) && raftd_leads(self->raftd)) {
        if (!store_copy_has_key(self->copy)) {
            store_copy_write(self->copy);
        }
        claim_old_keys_for(self, &nodes);
        if (nodes.size == 0) {
            object_store_drop_old_keys(self->store);
        }
    }
}

/* --- from others --- */

static void look_too(struct claim *self);

static void on_found_too(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct claim *self = ud;
    char found[OWNER_TEXT] = "";
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->is_busy = false;
    if (raftd_leads(self->raftd) || (error != 0 && error != ERR_NOT_FOUND)) {
        return;
    }
    if (error == 0 && str_copy(found, sizeof(found), reply->body.bytes) != 0) {
        found[0] = '\0'; /* not written by a cluster */
    }
    if (ownership_is_followed(&self->ownership, found)) {
        self->misses = 0;
        self->until_ms = self->told_ms;
    } else if (++self->misses >= MISSES_MAX) {
        self->until_ms = 0;
    }
    allow(self);
    if (self->looks_again) {
        look_too(self);
    }
}

/* Another node leads, and may change the store. Check that this node sees the same store. */
static void look_too(struct claim *self)
{
    self->looks_again = self->is_busy;
    if (!self->is_busy && object_store_is_set(self->store)) {
        self->is_busy = object_store_ask_owner(self->store, NULL, on_found_too, self) == 0;
    }
}

static void follow(struct claim *self, struct bus_link *link, struct span message)
{
    char text[OWNER_TEXT];
    struct store_owner_view told = store_owner_view(message);
    if (told.count != 0) {
        owner_count_hear(self->count, bus_link_node(link), told.count);
        return;
    }
    if (raftd_leads(self->raftd) || str_copy(text, sizeof(text), told.text) != 0) {
        return;
    }
    self->ownership.state = OWNER_UNKNOWN;
    self->ownership.takes = false;
    self->ownership.has_seen = false;
    self->ownership.changes = 0;
    self->ownership.is_behind = false;
    store_copy_forget(self->copy);
    ownership_follow(&self->ownership, text);
    owner_count_save(self->count, link);
    self->told_ms = told.may_change ? loop_now_ms(self->loop) +
                                          OWNER_TERM * ownership_interval_ms(&self->ownership, text)
                                    : 0;
    self->has_verdict = true; /* the leader has decided */
    if (self->told_ms != 0) {
        look_too(self);
    } else {
        self->until_ms = 0;
        allow(self);
    }
}

void claim_on_up(struct claim *self, struct bus_link *link)
{
    object_store_on_up(self->store, link);
    if (link_is_other_raftd(link)) { /* it may have been down for long, and become the leader now */
        owner_count_save(self->count, link);
    }
    if (bus_link_node(link) != 0 && raftd_leads(self->raftd) &&
        self->ownership.written[0] != '\0') {
        tell_others(self); /* a node that has just started need not wait for the next look */
    }
}

void claim_on_event(struct claim *self, struct bus_link *link, const struct bus_message *message)
{
    if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_OWNER && bus_link_node(link) != 0) {
        follow(self, link, message->meta);
        return;
    }
    bool doubted_key = object_store_doubts_key(self->store);
    object_store_on_event(self->store, link, message);
    if (doubted_key != object_store_doubts_key(self->store)) {
        allow(self);
    }
    claim_drop_old_keys(self);
    if (message->type != RAILGUN__BUS_TYPE__BUS_TIER_STATE) {
        return;
    }
    if (self->is_new) {
        look(self);
    }
    if (!raftd_leads(self->raftd) && self->told_ms != 0 && !claim_may_change(self)) {
        look_too(self);
    }
}

void claim_give(struct claim *self, const struct bus_link *link, const struct bus_message *message)
{
    object_store_give(self->store, link, message);
    claim_drop_old_keys(self);
}

struct store_copy *claim_copy(const struct claim *self)
{
    return self->copy;
}

struct catch_up *claim_catch_up(const struct claim *self)
{
    return self->catch_up;
}

bool claim_is_behind(const struct claim *self)
{
    return self->ownership.is_behind;
}

bool claim_has_problem(const struct claim *self)
{
    return self->is_warned;
}

bool claim_accepts(const struct claim *self, struct span owner)
{
    char text[OWNER_TEXT];
    struct ownership_marks marks = marks_of(self);
    return owner.size == 0 ||
           (str_copy(text, sizeof(text), owner) == 0 && ownership_has_mark(&marks, text));
}

void claim_begin(struct claim *self, bool takes)
{
    self->ownership.state = OWNER_UNKNOWN;
    self->ownership.has_seen = false;
    self->ownership.changes = 0;
    self->ownership.takes = takes;
    self->has_verdict = true;
    self->until_ms = 0;
    self->is_new = true;
    store_copy_forget(self->copy);
    catch_up_forget(self->catch_up);
    allow(self);
}

/* --- life --- */

struct object_store *claim_store(const struct claim *self)
{
    return self->store;
}

static void on_end(void *ud)
{
    struct claim *self = ud;
    object_store_close(&self->store);
    mem_free(self->data_dir);
}

int claim_open(struct owner *owner, struct raftd *raftd, struct daemon_context *context,
               const struct raftd_conf *conf, struct claim **ret_claim)
{
    const char *data_dir = conf->daemon.data_dir;
    uint64_t look_ms = conf->store_max_lag_ms / LAG_LOOKS;
    look_ms = look_ms > LOOK_MS_MIN ? look_ms : LOOK_MS_MIN;
    look_ms = look_ms < conf->store_look_ms ? look_ms : conf->store_look_ms;
    struct object_store *store = NULL;
    int error = object_store_open(raftd_bus(raftd), data_dir, &store);
    if (error != 0) {
        return error;
    }
    struct claim *self = OWNER_NEW(owner, struct claim);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->context = context;
    self->loop = daemon_loop(context);
    self->is_new = true;
    self->store = store;
    self->copy = store_copy_new(owner, raftd, store, self->loop, look_ms);
    self->catch_up = catch_up_new(owner, raftd, store, self->loop, on_news, self);
    self->look_ms = look_ms;
    self->ownership.look_ms = look_ms;
    self->ownership.usual_ms = conf->store_look_ms;
    self->data_dir = mem_strdup(data_dir);
    resume_wait(self);
    self->count = owner_count_new(owner, raftd, self->loop, data_dir, &self->ownership);
    object_store_set_max_lag(store, conf->store_max_lag_ms);
    owner_timer(owner, &self->timer, on_timer, self);
    loop_timer_start(self->loop, &self->timer, look_ms);
    allow(self);
    *ret_claim = self;
    return 0;
}
