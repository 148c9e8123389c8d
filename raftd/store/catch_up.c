/* catch_up: see the header. Owns the store's catalogue while it is needed. Must never end the wait
 * by itself while the store has a copy that may be readable later. */
#include "raftd/store/catch_up.h"

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/chunk/stream_head.h"
#include "common/daemon/witness.h"
#include "common/wire/catalog.view.h"
#include "common/wire/scan.h"
#include "raftd/base/holds.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/lost_changes.h"
#include "raftd/catalog/new_generation.h"
#include "raftd/store/object_store.h"

enum { LOOK_MS = 250, RETRY_MS = 1000, READ_MS = 60000, IDLE_MS = 10000 };

static const char IS_NEWER[] =
    "it has changes that the catalogue has lost: nothing is stored or deleted there until "
    "`adminctl stream repair --all --accept-loss`";
static const char NO_KEY[] =
    "its copy of the catalogue needs a newer master key than the restored one: `adminctl store "
    "take-over --key FILE --yes`, then `adminctl stream repair --all`";
static const char NO_COPY[] =
    "its copy of the catalogue may be newer than the restored one, and cannot be read. If it is "
    "gone for good: `adminctl stream repair --all --without-store`";
static const char IS_MISSING[] =
    "its copy of the catalogue is missing or damaged. Is it mounted? If it is the right store: "
    "`adminctl store take-over --yes`, then `adminctl stream repair --all`";

struct catch_up {
    struct raftd *raftd;
    struct object_store *store;
    struct loop *loop;
    void (*on_news)(void *ud);
    void *ud;
    struct wheel_timer timer;
    bool is_restored;    /* this lone node was, and its log does not say so yet */
    uint64_t skipped_to; /* the next log group, once it does; 0: nothing is proposed */
    uint64_t proposed;   /* the catalogue's revision when that was proposed */
    bool is_trusted;
    /* of the last reading; ERR_AGAIN: there was none */
    int error;
    struct catalog *saved; /* NULL: the store has no newer one */
    uint64_t compared;     /* the revision that was found to lack changes; 0: none */
    uint64_t next_ms;      /* read it again then: the original cluster may still run */
    /* the reading that is under way: */
    bool is_reading;
    bool is_forgotten;
    unsigned name;
    bool has_copy;      /* a copy in an early format may be empty, and has no revision */
    struct buf content; /* the best one so far */
};

static bool is_set_back(const struct catch_up *self)
{
    return catalog_mode(raftd_catalog(self->raftd))->set_back.revision != 0;
}

bool catch_up_is_unnoted(const struct catch_up *self)
{
    return self->is_restored && (self->skipped_to == 0 ||
                                 catalog_revision(raftd_catalog(self->raftd)) <= self->proposed);
}

bool catch_up_is_due(const struct catch_up *self)
{
    return object_store_is_set(self->store) && (self->is_restored || is_set_back(self));
}

const char *catch_up_problem(const struct catch_up *self)
{
    if (!catch_up_is_due(self) || self->error == ERR_AGAIN) {
        return "";
    }
    if (self->error != 0) {
        return self->error == ERR_DENIED      ? NO_KEY
               : self->error == ERR_NOT_FOUND ? IS_MISSING
                                              : NO_COPY;
    }
    return self->compared != 0 ? IS_NEWER : "";
}

/* --- proposing --- */

/* A catalogue that is set back goes on hold in the same entry. */
static int propose_mode(const struct catch_up *self, bool set_back)
{
    Railgun__CatalogModeChange change = RAILGUN__CATALOG_MODE_CHANGE__INIT;
    change = set_back ? holds_change(HOLD_OLD_COPY) : change;
    change.has_set_back = true;
    change.set_back = set_back;
    return raftd_propose_own(self->raftd, RAFTD_COMMAND(.mode = &change));
}

/* Skip the numbers of `catalog`, and `margin` more. */
static int propose_skip(const struct catch_up *self, const struct catalog *catalog, uint64_t margin)
{
    Railgun__CatalogNumbers next = {MESSAGE(catalog_numbers),
                                    WITH(log_group, catalog_next_log_group(catalog) + margin),
                                    WITH(group_id, catalog_next_group_id(catalog) + margin)};
    Railgun__CatalogAmendment amendment = {MESSAGE(catalog_amendment), .next = &next};
    return raftd_propose_own(self->raftd, RAFTD_COMMAND(.amendment = &amendment));
}

struct proposing {
    const struct catch_up *catch_up;
    bool has_begun;
    int error;
};

static void propose_change(void *ud, const struct lost_change *change)
{
    struct proposing *self = ud;
    struct raftd *raftd = self->catch_up->raftd;
    LOCAL_MESSAGE(Railgun__CatalogCommand, command);
    if (self->error != 0 || change->command.size == 0) {
        return;
    }
    int error = SCAN_UNPACK(change->command, railgun__catalog_command, &command);
    if (error == 0 && command->amendment != NULL && !self->has_begun) {
        self->has_begun = true;
        error = propose_skip(self->catch_up, self->catch_up->saved, 0);
    }
    error = error == 0 ? raftd_propose_own(raftd, command) : error;
    self->error = error == ERR_AGAIN ? ERR_OVERLOADED : error;
}

int catch_up_propose(struct catch_up *self, uint64_t log_group, struct buf *detail)
{
    struct proposing proposing = {.catch_up = self};
    struct lost_changes changes = {raftd_catalog(self->raftd), NULL, propose_change, &proposing};
    proposing.error = catch_up_saved(self, &changes.saved, detail);
    if (changes.saved != NULL && log_group != 0) {
        lost_changes_visit_stream(&changes, log_group);
    } else if (changes.saved != NULL) {
        lost_changes_visit(&changes);
    }
    return proposing.error;
}

/* --- reading the copy --- */

static void end_reading(struct catch_up *self, int error)
{
    self->is_reading = false;
    if (!self->is_forgotten) {
        catalog_destroy(&self->saved);
        self->error = error != 0 ? error
                                 : lost_changes_read(raftd_catalog(self->raftd),
                                                     buf_span(&self->content), &self->saved);
        self->compared = 0;
        self->next_ms = loop_now_ms(self->loop) + (self->error == 0 ? READ_MS : RETRY_MS);
    }
    buf_erase(&self->content);
    loop_timer_start(self->loop, &self->timer, 0);
}

static void read_name(struct catch_up *self);

/* As in a restore, the first name may be the only one with the newest copy. */
static void on_read(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct catch_up *self = ud;
    LOCAL_SECRET(keys);
    LOCAL_SECRET(content);
    bool has_answer = outcome == BUS_OK && (reply->status == 0 || reply->status == ERR_NOT_FOUND);
    int error = has_answer ? reply->status : ERR_TIER_UNAVAILABLE;
    object_store_master_keys(self->store, &keys);
    error = error == 0 ? stream_head_read(buf_span(&keys), reply->body.bytes, &content) : error;
    if (error == 0 && catalog_changes_view(buf_span(&content)).revision >
                          catalog_changes_view(buf_span(&self->content)).revision) {
        buf_set(&self->content, buf_span(&content));
    }
    self->has_copy |= error == 0;
    if ((error == ERR_TIER_UNAVAILABLE || error == ERR_DENIED) && !self->has_copy) {
        end_reading(self, error);
    } else if (++self->name < STREAM_HEAD_COPIES) {
        read_name(self);
    } else {
        end_reading(self, self->has_copy || self->is_trusted ? 0 : ERR_NOT_FOUND);
    }
}

static void read_name(struct catch_up *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    stream_head_copy_name(catalog_cluster(raftd_catalog(self->raftd)), self->name, name);
    if (raftd_bus(self->raftd) == NULL || object_store_get(self->store, name, on_read, self) != 0) {
        end_reading(self, ERR_TIER_UNAVAILABLE);
    }
}

int catch_up_saved(struct catch_up *self, const struct catalog **ret_saved, struct buf *detail)
{
    bool is_due = catch_up_is_due(self);
    *ret_saved = is_due ? self->saved : NULL;
    if (!is_due || self->error == 0) {
        return 0;
    }
    buf_append_text(detail, self->error == ERR_AGAIN ? "its copy of the catalogue is being read"
                                                     : catch_up_problem(self));
    return self->error == ERR_AGAIN ? ERR_OVERLOADED : ERR_TIER_UNAVAILABLE;
}

/* A lone node that was restored below level 6 has not skipped the numbers that it may have lost. */
static bool repeats_numbers(const struct catalog *own, const struct catalog *saved)
{
    const struct cluster_set_back *loss = &catalog_mode(own)->set_back;
    return catalog_next_log_group(own) - loss->next_log_group < CATALOG_GENERATION_MARGIN &&
           (catalog_next_log_group(saved) > catalog_next_log_group(own) ||
            catalog_next_group_id(saved) > catalog_next_group_id(own));
}

int catch_up_admit(struct catch_up *self, const struct ensure_request *request, bool creates,
                   struct buf *detail)
{
    const struct catalog *own = raftd_catalog(self->raftd);
    const struct catalog *saved = NULL;
    LOCAL_BUF(why);
    bool matters = request->kind == SPEC_STREAM || (request->kind == SPEC_GROUP && creates);
    int error = matters ? catch_up_saved(self, &saved, &why) : 0;
    if (error != 0) {
        buf_printf(detail, "the object store: %s", buf_text(&why));
    } else if (saved != NULL && (lost_changes_concern(own, saved, request) ||
                                 (creates && repeats_numbers(own, saved)))) {
        buf_append_text(detail, "the object store has newer streams, groups or settings than the "
                                "restored catalogue: first run `adminctl stream repair --all`");
        error = ERR_READ_ONLY;
    }
    return error;
}

void catch_up_trust(struct catch_up *self)
{
    self->is_trusted = true;
}

void catch_up_forget(struct catch_up *self)
{
    catalog_destroy(&self->saved);
    self->error = ERR_AGAIN;
    self->compared = 0;
    self->next_ms = 0;
    self->is_forgotten = true;
}

/* --- when --- */

/* Clients may create streams at once. The margin is random, so that these get other numbers each
 * time that the same copy is put back. */
static void note_restored(struct catch_up *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    if (self->skipped_to == 0) {
        uint64_t margin = CATALOG_GENERATION_MARGIN + entropy_u64() % CATALOG_GENERATION_MARGIN;
        if (propose_mode(self, true) == 0 && propose_skip(self, catalog, margin) == 0) {
            self->skipped_to = catalog_next_log_group(catalog) + margin;
            self->proposed = catalog_revision(catalog);
        }
    } else if (catalog_revision(catalog) > self->proposed &&
               catalog_next_log_group(catalog) >= self->skipped_to) {
        self->is_restored = false; /* a quick repair may have ended the set-back already */
        (void) witness_end_restored(raftd_data_dir(self->raftd)); /* or the next start does it */
    }
}

static void count_change(void *ud, const struct lost_change *change)
{
    *(size_t *) ud += change->log_group != 0 || change->command.size != 0;
}

static void compare(struct catch_up *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    size_t count = 0;
    if (self->saved != NULL) {
        lost_changes_visit(&(struct lost_changes){catalog, self->saved, count_change, &count});
    }
    self->compared = count != 0 ? catalog_revision(catalog) : 0;
    if (count == 0) {
        (void) propose_mode(self, false); /* the next look tries it again */
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct catch_up *self = ud;
    if (self->is_restored) {
        note_restored(self);
    }
    if (self->is_restored || !catch_up_is_due(self) || !raftd_leads(self->raftd)) {
        catch_up_forget(self);
    } else if (!self->is_reading && loop_now_ms(self->loop) >= self->next_ms) {
        self->is_reading = true;
        self->is_forgotten = false;
        self->name = 0;
        self->has_copy = false;
        read_name(self);
    } else if (self->error == 0 && self->compared != catalog_revision(raftd_catalog(self->raftd))) {
        compare(self);
    }
    /* a comparison takes longer with more streams */
    uint64_t look_ms = LOOK_MS + catalog_stream_count(raftd_catalog(self->raftd)) / 10;
    loop_timer_start(self->loop, timer, self->is_restored || is_set_back(self) ? look_ms : IDLE_MS);
    self->on_news(self->ud);
}

void catch_up_begin(struct catch_up *self)
{
    if (self->is_restored) {
        note_restored(self);
    }
    loop_timer_start(self->loop, &self->timer, 0);
}

static void on_end(void *ud)
{
    struct catch_up *self = ud;
    catalog_destroy(&self->saved);
    buf_erase(&self->content);
}

struct catch_up *catch_up_new(struct owner *owner, struct raftd *raftd, struct object_store *store,
                              struct loop *loop, void (*on_news)(void *ud), void *ud)
{
    struct catch_up *self = OWNER_NEW(owner, struct catch_up);
    self->raftd = raftd;
    self->store = store;
    self->loop = loop;
    self->on_news = on_news;
    self->ud = ud;
    self->error = ERR_AGAIN;
    self->is_restored = raftd_incarnation(raftd) == 0 && witness_has_verdict(raftd_data_dir(raftd));
    owner_timer(owner, &self->timer, on_timer, self);
    owner_on_end(owner, on_end, self);
    return self;
}
