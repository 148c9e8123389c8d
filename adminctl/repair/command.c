/* command: finds the streams that have lost their majority, repairs each (repair.h), and prints
 * what they keep. */
#include "adminctl/repair/command.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/timer_table.h"
#include "common/wire/mode.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/repair/repair.h"
#include "adminctl/store/store.h"

enum { LOOKS_MAX = 10 };

struct repairing {
    struct census census;
    struct repair_options options;
    const char *name; /* NULL: all streams */
    bool only_checks;
    bool takes_changes; /* of the store's catalogue */
    struct repair *repairs;
    size_t count;
};

/* --- which streams --- */

/* Is this a stream that a recovery of the catalogue has lost? Other replicas that the catalogue
 * does not name are of streams that were just created or deleted. Returns an exit code. */
static int is_lost(struct census *census, uint64_t log_group, bool *ret_is_lost)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__IS_LOST,
                               .log_group = log_group};
    int error = census_ask(census, &request, &answer, &refusal);
    if (error != 0) {
        return ask_explain(census->ctl, error, refusal, "ask the catalogue");
    }
    *ret_is_lost = answer->is_lost;
    return 0;
}

/* Returns false if nobody knows the stream's name. */
static bool read_name(const struct census *census, struct repair *repair)
{
    const Railgun__CatalogStream *stream =
        repair->stream->stream != NULL ? repair->stream->stream : repair->stream->saved;
    const Railgun__EntryConfig *config = repair_config(repair->stream, census->node_count);
    if (stream != NULL ? stream->namespace_ == NULL || stream->name == NULL : config == NULL) {
        return false;
    }
    struct span namespace_ =
        stream != NULL ? span_of(stream->namespace_) : name_path_namespace(span_of(config->name));
    struct span name =
        stream != NULL ? span_of(stream->name) : name_path_name(span_of(config->name));
    const Railgun__StreamSpec *spec = stream != NULL ? stream->spec : config->spec;
    return str_copy(repair->timers_of, sizeof(repair->timers_of),
                    span_or_empty(spec != NULL ? spec->timers_of : NULL)) == 0 &&
           str_copy(repair->namespace_, sizeof(repair->namespace_), namespace_) == 0 &&
           str_copy(repair->name, sizeof(repair->name), name) == 0;
}

/* Has the catalogue, or a newer stream that it has lost, this name? */
static bool is_name_taken(const struct census *census, const struct repair *repair)
{
    for (size_t i = 0; i < census->count; i++) {
        struct repair other = {.stream = &census->streams[i]};
        const Railgun__CatalogStream *known = other.stream->stream;
        bool counts = known != NULL ? known->deleted_us == 0
                                    : other.stream->log_group > repair->stream->log_group;
        if (counts && read_name(census, &other) && strcmp(other.name, repair->name) == 0 &&
            strcmp(other.namespace_, repair->namespace_) == 0) {
            return true;
        }
    }
    return false;
}

static void rename_lost(struct repair *repair)
{
    char name[sizeof(repair->name)];
    (void) snprintf(name, sizeof(name), "%.230s-%" PRIu64, repair->name, repair->stream->log_group);
    ctl_note("the catalogue has lost a stream '%s', and another one has this name: it is entered "
             "as '%s'",
             repair->name, name);
    memcpy(repair->name, name, sizeof(name));
}

/* A lost table of timers takes the new name of its lost stream, which was selected before it. */
static void follow_stream(const struct repairing *self, struct repair *table)
{
    char room[NAME_SIZE_MAX];
    for (size_t i = self->count; table->timers_of[0] != '\0' && i-- != 0;) {
        struct repair former = {.stream = self->repairs[i].stream};
        if (read_name(&self->census, &former) && strcmp(former.name, table->timers_of) == 0 &&
            strcmp(former.namespace_, table->namespace_) == 0) {
            memcpy(table->timers_of, self->repairs[i].name, sizeof(table->timers_of));
            struct span name = timer_table_name(span_of(table->timers_of), room);
            if (name.size != 0) {
                (void) str_copy(table->name, sizeof(table->name), name); /* any name fits */
            }
            return;
        }
    }
}

static bool is_named(const struct repairing *self, const char *stream)
{
    const struct partitions *chosen = self->census.ctl->partitions;
    uint32_t partition = 0;
    return chosen->is_whole
               ? partitions_number(chosen->topic, stream, &partition) && partition < chosen->count
               : strcmp(stream, self->name) == 0;
}

static int select_streams(struct repairing *self)
{
    struct census *census = &self->census;
    const char *namespace_ =
        context_namespace(census->ctl) != NULL ? context_namespace(census->ctl) : NAME_NAMESPACE;
    self->repairs = MEM_NEW_ARRAY(census->count + 1, struct repair);
    for (size_t i = 0; i < census->count; i++) {
        struct repair *repair = &self->repairs[self->count];
        const Railgun__CatalogStream *known = census->streams[i].stream != NULL
                                                  ? census->streams[i].stream
                                                  : census->streams[i].saved;
        bool counts = known != NULL && (self->name == NULL || known->deleted_us == 0);
        *repair = (struct repair){.stream = &census->streams[i]};
        if (!read_name(census, repair) ||
            (self->name != NULL &&
             (!(is_named(self, repair->name) || is_named(self, repair->timers_of)) ||
              strcmp(repair->namespace_, namespace_) != 0))) {
            continue;
        }
        int result = known == NULL ? is_lost(census, repair->stream->log_group, &counts) : 0;
        if (result != 0) {
            return result;
        }
        if (known == NULL) {
            follow_stream(self, repair);
        }
        if (counts && known == NULL && !self->only_checks && is_name_taken(census, repair)) {
            rename_lost(repair);
        }
        self->count += counts;
    }
    if (self->name != NULL && self->count == 0) {
        return ctl_fail_with(ERR_NOT_FOUND, "there is no such stream",
                             "`adminctl stream ls` lists the streams; or use --all",
                             "cannot repair stream '%.255s'", self->name);
    }
    return 0;
}

static int has_store(struct ctl *ctl, bool *ret_has_store)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "ask for the object store", &answer);
    *ret_has_store = result == 0 && answer->store != NULL && answer->store->address != NULL;
    return result;
}

/* --- output --- */

static void print_repair(struct output *out, const struct repair *repair)
{
    static const char *const results[] = {
        [REPAIR_NOT_NEEDED] = "unchanged", [REPAIR_PLANNED] = "planned",
        [REPAIR_BEGUN] = "begun",          [REPAIR_DONE] = "repaired",
        [REPAIR_REFUSED] = "refused",      [REPAIR_OUTDATED] = "refused",
    };
    static const char *const details[] = {"node",         "source",    "records",
                                          "first_offset", "lost_from", "replicas"};
    output_object(out, NULL);
    output_text(out, "namespace", span_of(repair->namespace_));
    output_text(out, "stream", span_of(repair->name));
    output_text(out, "result", span_of(results[repair->state]));
    if (repair->state == REPAIR_NOT_NEEDED || repair->state == REPAIR_REFUSED ||
        repair->state == REPAIR_OUTDATED || repair->only_groups) {
        for (size_t i = 0; i < sizeof(details) / sizeof(details[0]); i++) {
            output_unknown(out, details[i]);
        }
    } else {
        output_number(out, "node", repair->node);
        output_text(out, "source", span_of(repair->source));
        output_number(out, "records", repair->next_offset - repair->first_offset);
        output_number(out, "first_offset", repair->first_offset);
        output_number(out, "lost_from", repair->lost_from);
        output_text(out, "replicas",
                    repair->replicas.size != 0 ? buf_span(&repair->replicas) : span_of("none"));
    }
    output_end(out);
}

static bool is_selected(const struct repairing *self, uint64_t log_group)
{
    size_t i = 0;
    while (self->name != NULL && i < self->count &&
           self->repairs[i].stream->log_group != log_group) {
        i++;
    }
    return self->name == NULL || i < self->count;
}

static void print_changes(struct repairing *self)
{
    const Railgun__RepairOk *lost = self->census.lost;
    LOCAL_BUF(lines);
    for (size_t i = 0; lost != NULL && i < lost->n_changes; i++) {
        if (is_selected(self, lost->changes[i]->log_group)) {
            buf_printf(&lines, "\n  %s", or_empty(lost->changes[i]->text));
        }
    }
    self->takes_changes = lines.size != 0;
    if (self->takes_changes) {
        ctl_note("the object store has changes that the catalogue has lost. They are taken over, "
                 "except by a repair with --without-store:%s",
                 buf_text(&lines));
    }
}

static int print_all(const struct repairing *self)
{
    struct output *out = report_list(self->census.ctl);
    size_t counts[REPAIR_REFUSED + 1] = {0};
    bool loses_records = false;
    int result = CTL_OK;
    for (size_t i = 0; i < self->count; i++) {
        const struct repair *repair = &self->repairs[i];
        counts[repair->state]++;
        loses_records = loses_records || (repair->state == REPAIR_PLANNED && !repair->only_groups);
        result = result != CTL_OK ? result : repair->exit_code;
        if (repair->state != REPAIR_NOT_NEEDED || self->name != NULL) {
            print_repair(out, repair);
        }
    }
    if (output_finish(&out) < 0) {
        return CTL_FAILED;
    }
    for (size_t i = 0; self->name == NULL && i < self->census.node_count; i++) {
        if (!self->census.nodes[i].answers) {
            ctl_note("the logd of node %" PRIu32 " does not answer", self->census.nodes[i].node);
        }
    }
    if (counts[REPAIR_PLANNED] != 0 ||
        (self->takes_changes && self->name == NULL && !self->census.accepts_loss)) {
        ctl_note("nothing was changed. %sTo repair, add --accept-loss",
                 loses_records
                     ? "From the offset `lost_from` on, a repair loses all records that it "
                       "does not keep, for good, also if a missing disk returns. "
                     : "");
        return result != CTL_OK ? result : CTL_CONFLICT;
    }
    if (counts[REPAIR_NOT_NEEDED] == self->count && (!self->takes_changes || self->name != NULL)) {
        ctl_note("%s a majority: there is nothing to repair",
                 self->name != NULL ? "the stream has" : "all streams have");
    }
    return result;
}

/* --- the command --- */

/* Repair the streams that are in the census. Returns an exit code. */
static int repair_all(struct repairing *self)
{
    struct census *census = &self->census;
    bool has_begun = false;
    for (size_t i = 0; i < self->count; i++) {
        if (self->repairs[i].stream != NULL) {
            repair_begin(&self->repairs[i], census, &self->options);
            has_begun = has_begun || self->repairs[i].state == REPAIR_BEGUN;
        }
    }
    int result = has_begun ? census_refresh(census) : 0;
    for (size_t i = 0; result == 0 && i < self->count; i++) {
        if (self->repairs[i].stream != NULL && self->repairs[i].state == REPAIR_BEGUN) {
            repair_finish(&self->repairs[i], census);
        }
    }
    return result;
}

static bool has_outdated(const struct repairing *self)
{
    size_t i = 0;
    while (i < self->count && self->repairs[i].state != REPAIR_OUTDATED) {
        i++;
    }
    return i < self->count;
}

/* Take a new census, for the streams whose replicas have changed. That is normal after a loss: the
 * catalogue gives them new replicas on the empty disks. Returns an exit code. */
static int look_again(struct repairing *self)
{
    struct census next = {.ctl = self->census.ctl,
                          .accepts_loss = self->census.accepts_loss,
                          .with_store = self->census.with_store,
                          .gives_store_up = self->census.gives_store_up};
    int result = census_take(&next);
    for (size_t i = 0; result == 0 && i < self->count; i++) {
        struct repair *repair = &self->repairs[i];
        bool is_open = repair->state == REPAIR_OUTDATED;
        const struct census_stream *now =
            is_open ? census_find(&next, repair->stream->log_group) : NULL;
        bool is_deleted =
            now == NULL ||
            (now->stream == NULL && now->saved == NULL &&
             (repair->stream->stream != NULL || repair_config(now, next.node_count) == NULL));
        repair->stream = is_deleted ? NULL : now;
        repair->state = is_open ? REPAIR_NOT_NEEDED : repair->state;
    }
    census_release(&self->census);
    self->census = next;
    return result;
}

static int run(struct repairing *self)
{
    struct census *census = &self->census;
    int result = census->gives_store_up ? 0 : has_store(census->ctl, &census->with_store);
    if (result != 0) {
        return result;
    }
    result = census_take(census);
    result = result == 0 ? select_streams(self) : result;
    if (result != 0) {
        return result;
    }
    print_changes(self);
    result = repair_all(self);
    for (unsigned look = 2; result == 0 && has_outdated(self); look++) {
        self->options.is_last_look = look == LOOKS_MAX;
        result = look_again(self);
        result = result == 0 ? repair_all(self) : result;
    }
    int printed = print_all(self);
    if (result != 0 || printed != 0 || self->name != NULL || !census->accepts_loss) {
        return result != 0 ? result : printed;
    }
    return census_end_set_back(census, census->gives_store_up ? RAILGUN__REPAIR__STEP__GIVE_UP
                                                              : RAILGUN__REPAIR__STEP__CATCH_UP);
}

/* An operator may repair, but only root may end a hold. */
static bool try_resume(struct ctl *ctl)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__RESUME),
                                WITH(hold, HOLD_OLD_COPY)};
    bool was_quiet = ctl->is_quiet;
    ctl->is_quiet = true;
    bool has_ended =
        access_connect_root(ctl, NULL) == 0 && ASK_QUIETLY(ctl, &request, NULL, NULL) == 0;
    ctl->is_quiet = was_quiet;
    return has_ended;
}

/* A lone node's recovery from an old copy of its disks is complete with its last repair. An old
 * copy that needed no repair has only lost its store, and stays on hold until the take-over. */
static int end_hold(struct repairing *self)
{
    struct census *census = &self->census;
    bool has_taken_store = census->is_set_back && self->name == NULL && census->accepts_loss;
    bool has_repaired = has_taken_store;
    for (size_t i = 0; i < self->count; i++) {
        has_repaired |= self->repairs[i].state == REPAIR_DONE;
    }
    bool is_due =
        !census->holds_old_copy || !has_repaired || (census->is_set_back && !has_taken_store);
    int result = is_due ? 0 : stream_repair_check_hold(census->ctl, &is_due);
    if (result != 0) {
        return result;
    }
    if (is_due || !try_resume(census->ctl)) {
        ctl_note("the cluster is still on hold. Check users, tokens and fences, and then run: "
                 "adminctl cluster resume");
    } else {
        ctl_note("the hold has ended. Check users, tokens and fences: they may be older than "
                 "your last changes");
    }
    return 0;
}

static bool given_all;
static struct repairing repairing;
static uint64_t given_from = UINT64_MAX;
static const struct option_spec stream_repair_specs[] = {
    {"all", 0, OPTION_FLAG, &given_all, NULL, "all streams of all namespaces that need it"},
    {"accept-loss", 0, OPTION_FLAG, &repairing.census.accepts_loss, NULL,
     "repair; without it, only show what would be kept"},
    {"from", 0, OPTION_NUMBER, &given_from, "NODE", "continue with the replica on this node"},
    {"without-store", 0, OPTION_FLAG, &repairing.census.gives_store_up, NULL,
     "do not ask the object store for newer records, settings and deletions"},
};

static const char *repair_question(const struct ctl *ctl)
{
    (void) ctl;
    return repairing.census.accepts_loss ? "Accept the loss of records in" : NULL;
}

static int stream_repair(struct ctl *ctl)
{
    repairing.census.ctl = ctl;
    if (given_all == (ctl->argument_count != 0)) {
        return ctl_usage("stream repair: give the name of a stream, or --all");
    }
    if (given_from != UINT64_MAX && (given_from == 0 || given_from > UINT32_MAX)) {
        return ctl_usage("stream repair: --from needs the number of a node (`adminctl node ls`)");
    }
    repairing.name = given_all ? NULL : ctl->arguments[0];
    repairing.options.from = given_from != UINT64_MAX ? (uint32_t) given_from : 0;
    int result = ctl_connect(ctl);
    result = result == 0 ? run(&repairing) : result;
    if (result == 0 && repairing.census.is_on_hold) {
        result = end_hold(&repairing);
    }
    for (size_t i = 0; i < repairing.count; i++) {
        buf_release(&repairing.repairs[i].replicas);
    }
    mem_free(repairing.repairs);
    census_release(&repairing.census);
    return result;
}

/* --- before the hold ends --- */

int stream_repair_check_hold(struct ctl *ctl, bool *ret_is_due)
{
    struct repairing self = {.census = {.ctl = ctl}, .only_checks = true};
    int result = census_refresh(&self.census);
    if (result == 0 && self.census.is_on_hold) {
        result = census_take(&self.census);
        result = result == 0 ? select_streams(&self) : result;
    }
    for (size_t i = 0; result == 0 && i < self.count; i++) {
        const struct repair *repair = &self.repairs[i];
        if (ret_is_due != NULL) {
            *ret_is_due |= repair_is_needed(repair->stream, &self.census);
        } else if (repair_is_needed(repair->stream, &self.census)) {
            result =
                ctl_refuse(ERR_DIFFERS,
                           "cannot resume the cluster: stream '%s' in namespace '%s' needs a "
                           "repair, or its replicas do not answer. `adminctl stream repair "
                           "--all` shows all such streams. To resume without them, add --force",
                           repair->name, repair->namespace_);
        }
    }
    mem_free(self.repairs);
    census_release(&self.census);
    return result;
}

/* --- before the store's catalogue is overwritten --- */

int stream_repair_catch_up(struct ctl *ctl, bool may_wait, bool *ret_waits)
{
    static const char REPAIR_FIRST[] =
        "uploads wait, because the store has changes that the catalogue has lost. Run `adminctl "
        "stream repair --all`, and then `adminctl store take-over --yes`";
    struct repairing self = {.census = {.ctl = ctl, .accepts_loss = true, .with_store = true},
                             .only_checks = true};
    struct census *census = &self.census;
    bool is_needed = false;
    int result = census_refresh(census);
    result = result == 0 && census->is_set_back ? census_take(census) : result;
    if (result == 0 && census->lost != NULL && census->lost->n_changes != 0) {
        result = select_streams(&self);
    }
    for (size_t i = 0; result == 0 && !is_needed && i < self.count; i++) {
        is_needed = repair_is_needed(self.repairs[i].stream, census);
    }
    *ret_waits = is_needed;
    if (is_needed && may_wait) {
        ctl_note("%s", REPAIR_FIRST);
    } else if (is_needed) {
        result = ctl_refuse(ERR_DIFFERS, "%s", REPAIR_FIRST);
    } else if (result == 0) {
        print_changes(&self);
        result = census_end_set_back(census, RAILGUN__REPAIR__STEP__CATCH_UP);
    }
    mem_free(self.repairs);
    census_release(census);
    return result;
}

const struct command repair_commands[] = {
    {.usage = "adminctl stream repair NAME|--all [--accept-loss] [--from NODE] [--without-store]",
     .summary = "continue after the majority of its replicas is lost",
     .help =
         "Let a stream whose majority of replicas is lost for good continue with the best replica "
         "that is left, and with what the object store has more. Streams with a majority are not "
         "changed. Each node with a replica must answer, or have been removed.\nRecords from the "
         "offset `lost_from` on are lost, and their offsets are used again. So the stream gets a "
         "new ID, and readers get STREAM_CHANGED. Groups keep their positions. The stream then "
         "gets its other replicas again.\nAfter `cluster recover` or `node restored`, it also "
         "enters what the catalogue has lost, from the replicas and the store. On a single "
         "node, the last repair ends the hold.\nExit code 4: "
         "streams need a repair, but --accept-loss was not given. The command can be interrupted "
         "and repeated.",
     OPTIONS(stream_repair_specs),
     PARTITIONS(.runs_once = true, .question_of = repair_question),
     .run = stream_repair},
    {0},
};
