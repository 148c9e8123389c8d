/* census: see the header. Owns the answers. */
#include "adminctl/repair/census.h"

#include <poll.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/search.h"

#include "adminctl/base/request.h"

enum {
    RETRY_MS = 50,
    PATIENCE_MS = 5000,  /* daemons may be starting just now */
    READING_MS = 300000, /* until raftd has the store's catalogue, or has given up */
};

static int ask_once(const struct census *self, const Railgun__Repair *step,
                    Railgun__RepairOk **ret_answer, Railgun__Error **ret_refusal)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_BUF(packed);
    scan_pack(&packed, &step->base);
    Railgun__Cluster request = {
        MESSAGE(cluster),
        WITH(op, RAILGUN__CLUSTER__OP__REPAIR_STREAM),
        .has_repair = true,
        .repair = {packed.size, packed.data},
        WITH(accept_loss, self->accepts_loss),
    };
    int error = ASK_QUIETLY(self->ctl, &request, &answer, ret_refusal);
    if (error == 0) {
        error = SCAN_UNPACK(bytes_of(answer->repair), railgun__repair_ok, ret_answer);
    }
    return error;
}

int census_ask(struct census *self, Railgun__Repair *step, Railgun__RepairOk **ret_answer,
               Railgun__Error **ret_refusal)
{
    uint64_t until_ms = ctl_now_ms() + PATIENCE_MS;
    step->has_step = step->has_node = step->has_log_group = step->has_after = 1;
    step->has_revision = 1;
    step->revision = self->revision;
    for (;;) {
        int error = ask_once(self, step, ret_answer, ret_refusal);
        const struct err_info *info = err_find(error);
        bool may_repeat = error == ERR_TIMEOUT ? step->step != RAILGUN__REPAIR__STEP__CHOOSE
                                               : info != NULL && info->class_ == ERR_CLASS_RETRY;
        if (error == 0 || !may_repeat || error == ERR_TIER_UNAVAILABLE ||
            ctl_now_ms() >= until_ms) {
            return error;
        }
        SCAN_FREE(ret_refusal);
        (void) poll(NULL, 0, RETRY_MS); /* a signal only shortens the pause */
    }
}

Railgun__RepairOk *census_ask_replica(struct census *self, Railgun__Repair__Step step,
                                      uint32_t node, uint64_t log_group)
{
    Railgun__RepairOk *answer = NULL;
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {MESSAGE(repair), .step = step, .node = node, .log_group = log_group};
    if (census_ask(self, &request, &answer, &refusal) != 0 || answer->n_replicas != 1) {
        SCAN_FREE(&answer);
    }
    return answer;
}

/* --- all streams --- */

static void keep(struct census *self, Railgun__RepairOk *answer)
{
    self->answers =
        mem_resize((void *) self->answers, self->answer_count + 1, sizeof(Railgun__RepairOk *));
    self->answers[self->answer_count++] = answer;
}

static int compare_streams(const void *a, const void *b)
{
    uint64_t left = ((const struct census_stream *) a)->log_group;
    uint64_t right = ((const struct census_stream *) b)->log_group;
    return (left > right) - (left < right);
}

/* The first `sorted` streams are in order. Later ones are not found. */
static struct census_stream *find(const struct census *self, size_t sorted, uint64_t log_group)
{
    struct census_stream key = {.log_group = log_group};
    return sorted != 0 ? bsearch(&key, self->streams, sorted, sizeof(key), compare_streams) : NULL;
}

const struct census_stream *census_find(const struct census *self, uint64_t log_group)
{
    return find(self, self->count, log_group);
}

static struct census_stream *get_or_add(struct census *self, size_t sorted, uint64_t log_group)
{
    struct census_stream key = {.log_group = log_group};
    struct census_stream *stream = find(self, sorted, log_group);
    if (stream == NULL) {
        key.nodes = MEM_NEW_ARRAY(self->node_count + 1, struct node_answer);
        self->streams = mem_resize(self->streams, self->count + 1, sizeof(key));
        stream = &self->streams[self->count++];
        *stream = key;
    }
    return stream;
}

static int take_catalogue(struct census *self)
{
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__LIST};
    for (bool more = true; more;) {
        Railgun__RepairOk *answer = NULL;
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int error = census_ask(self, &request, &answer, &refusal);
        if (error == ERR_NO_QUORUM) {
            return ctl_fail_with(error, "the catalogue has no leader",
                                 "start the nodes that are down. If none is, or they are lost for "
                                 "good, run `adminctl cluster recover` first",
                                 "cannot repair streams");
        }
        if (error != 0) {
            return ask_explain(self->ctl, error, refusal, "repair streams");
        }
        keep(self, answer);
        if (self->nodes == NULL) {
            self->node_count = answer->n_nodes;
            self->nodes = MEM_NEW_ARRAY(self->node_count + 1, struct node_answer);
            for (size_t i = 0; i < self->node_count; i++) {
                self->nodes[i].node = answer->nodes[i];
            }
        }
        for (size_t i = 0; i < answer->n_streams; i++) {
            request.after = answer->streams[i]->log_group;
            get_or_add(self, 0, request.after)->stream = answer->streams[i];
        }
        self->revision = answer->revision;
        self->is_on_hold = answer->on_hold;
        self->holds_old_copy = answer->holds_old_copy;
        self->is_set_back = answer->set_back;
        more = answer->more && answer->n_streams != 0;
    }
    return 0;
}

/* A step that needs the store's catalogue. raftd may have tried to read that before tierd was
 * ready. Returns an exit code. */
static int ask_saved(struct census *self, Railgun__Repair *request, Railgun__RepairOk **ret_answer)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    uint64_t began_ms = ctl_now_ms();
    int error;
    while (((error = census_ask(self, request, ret_answer, &refusal)) == ERR_OVERLOADED &&
            ctl_now_ms() - began_ms < READING_MS) ||
           (error == ERR_TIER_UNAVAILABLE && ctl_now_ms() - began_ms < PATIENCE_MS)) {
        SCAN_FREE(&refusal);
        (void) poll(NULL, 0, RETRY_MS); /* a signal only shortens the pause */
    }
    if (error != ERR_TIER_UNAVAILABLE) {
        return error != 0 ? ask_explain(self->ctl, error, refusal, "use the store's catalogue") : 0;
    }
    return ctl_fail_with(error, refusal != NULL ? refusal->detail : NULL,
                         "see `adminctl store check`. To give up what only the store has: "
                         "`adminctl stream repair --all --without-store`",
                         "cannot use the object store");
}

uint64_t census_ask_time(struct census *self, uint32_t node, uint64_t log_group, uint64_t *offset)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {
        MESSAGE(repair),       .step = RAILGUN__REPAIR__STEP__REPORT,
        .node = node,          .log_group = log_group,
        WITH(offset, *offset),
    };
    bool has_report = census_ask(self, &request, &answer, &refusal) == 0 && answer->n_replicas == 1;
    if (has_report && answer->replicas[0]->next_kept > *offset) {
        *offset = answer->replicas[0]->next_kept;
    }
    return has_report ? answer->replicas[0]->ts_us : 0;
}

int census_refresh(struct census *self)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {
        MESSAGE(repair),
        .step = RAILGUN__REPAIR__STEP__IS_LOST, /* each answer of raftd tells of the hold */
    };
    int error = census_ask(self, &request, &answer, &refusal);
    if (error != 0) {
        return ask_explain(self->ctl, error, refusal, "ask the catalogue");
    }
    self->is_on_hold = answer->on_hold;
    self->is_set_back = answer->set_back;
    self->revision = answer->revision;
    return 0;
}

int census_end_set_back(struct census *self, Railgun__Repair__Step step)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    Railgun__Repair request = {MESSAGE(repair), .step = step};
    return self->is_set_back ? ask_saved(self, &request, &answer) : 0;
}

static int take_saved(struct census *self)
{
    size_t sorted = self->count;
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__COMPARE};
    for (bool more = true; more;) {
        Railgun__RepairOk *answer = NULL;
        int result = ask_saved(self, &request, &answer);
        if (answer == NULL) {
            return result;
        }
        keep(self, answer);
        self->lost = self->lost != NULL ? self->lost : answer;
        for (size_t i = 0; i < answer->n_streams; i++) {
            request.after = answer->streams[i]->log_group;
            get_or_add(self, sorted, request.after)->saved = answer->streams[i];
        }
        more = answer->more && answer->n_streams != 0;
    }
    sort_items(self->streams, self->count, sizeof(*self->streams), compare_streams);
    return 0;
}

/* Returns false if the node does not answer. */
static bool take_node(struct census *self, size_t index)
{
    size_t sorted = self->count;
    int error = 0;
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__REPORT_ALL,
                               .node = self->nodes[index].node};
    for (bool more = true; more;) {
        Railgun__RepairOk *answer = NULL;
        LOCAL_MESSAGE(Railgun__Error, refusal);
        error = census_ask(self, &request, &answer, &refusal);
        if (error != 0) {
            break;
        }
        keep(self, answer);
        for (size_t i = 0; i < answer->n_replicas; i++) {
            request.after = answer->replicas[i]->log_group;
            get_or_add(self, sorted, request.after)->nodes[index].report = answer->replicas[i];
        }
        more = answer->more && answer->n_replicas != 0;
    }
    sort_items(self->streams, self->count, sizeof(*self->streams), compare_streams);
    return error == 0;
}

int census_take(struct census *self)
{
    int result = take_catalogue(self);
    if (result == 0 && self->with_store && self->is_set_back) {
        result = take_saved(self);
    }
    for (size_t i = 0; result == 0 && i < self->node_count; i++) {
        self->nodes[i].answers = take_node(self, i);
    }
    for (size_t i = 0; i < self->count; i++) {
        for (size_t j = 0; j < self->node_count; j++) {
            self->streams[i].nodes[j].node = self->nodes[j].node;
            self->streams[i].nodes[j].answers = self->nodes[j].answers;
        }
    }
    return result;
}

void census_release(struct census *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->streams[i].nodes);
    }
    for (size_t i = 0; i < self->answer_count; i++) {
        SCAN_FREE(&self->answers[i]);
    }
    mem_free((void *) self->answers);
    mem_free(self->streams);
    mem_free(self->nodes);
    *self = (struct census){0};
}
