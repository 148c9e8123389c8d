/* namespaces: see the header. Owns the coordinators, and the timers that drive them. */
#include "frontd/kafka/groups/namespaces.h"

#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/pauses.h"
#include "frontd/kafka/groups/share_members.h"
#include "frontd/stream/to_logd.h"

enum {
    TICK_MS = 100,
    ADOPT_MS = 10000,
    PAUSE_MS = 1500, /* after so long, other brokers may take this one for dead */
};

struct group_namespaces {
    struct frontd *frontd;
    struct loop *loop;
    struct hash *namespaces;
    struct wheel_timer timer;
    struct wheel_timer adopt_timer;
    bool was_cut_off;
};

struct namespace_groups {
    struct buf name;
    struct coordinator *coordinator;
    struct handover *handover;
    struct pauses *pauses;
    struct share_members *shares;
};

static void namespace_remove(struct group_namespaces *self, struct namespace_groups *groups)
{
    (void) hash_remove(self->namespaces, buf_span(&groups->name));
    share_members_destroy(&groups->shares);
    pauses_destroy(&groups->pauses);
    handover_destroy(&groups->handover);
    coordinator_destroy(&groups->coordinator);
    buf_release(&groups->name);
    mem_free(groups);
}

static void tick(struct wheel_timer *timer, void *ud)
{
    struct group_namespaces *self = ud;
    /* The groups may have had another coordinator meanwhile: begin with their rosters again. */
    bool is_cut_off = to_logd_is_cut_off(self->frontd->logd);
    bool was_away =
        (is_cut_off && !self->was_cut_off) ||
        (kafka_is_in_cluster(self->frontd) && loop_now_ms(self->loop) > timer->due_ms + PAUSE_MS);
    self->was_cut_off = is_cut_off;
    HASH_EACH (struct namespace_groups, each, self->namespaces) {
        bool has_members =
            !was_away && coordinator_tick(each->coordinator, loop_now_ms(self->loop));
        bool has_rosters = !was_away && handover_tick(each->handover);
        bool has_shares = !was_away && share_members_tick(each->shares, loop_now_ms(self->loop));
        bool has_watches = !was_away && pauses_tick(each->pauses);
        if (!has_members && !has_rosters && !has_shares && !has_watches) {
            namespace_remove(self, each);
        }
    }
    if (hash_count(self->namespaces) != 0) {
        loop_timer_start(self->loop, timer, TICK_MS);
    }
}

static struct namespace_groups *namespace_of(struct group_namespaces *self, struct span name)
{
    struct namespace_groups *groups = hash_get(self->namespaces, name);
    if (groups == NULL) {
        groups = MEM_NEW(struct namespace_groups);
        groups->coordinator = coordinator_new();
        groups->shares = share_members_new();
        buf_append(&groups->name, name);
        groups->handover = handover_new(self->frontd, buf_span(&groups->name), groups->coordinator);
        groups->pauses = pauses_new(self->frontd, buf_span(&groups->name), groups->coordinator);
        (void) hash_put(self->namespaces, buf_span(&groups->name), groups);
    }
    loop_timer_ensure(self->loop, &self->timer, TICK_MS);
    return groups;
}

struct coordinator *groups_coordinator(const struct kafka_call *call)
{
    return namespace_of(call->rooms->groups, call->session->namespace_)->coordinator;
}

struct handover *groups_handover(const struct kafka_call *call)
{
    return namespace_of(call->rooms->groups, call->session->namespace_)->handover;
}

struct pauses *groups_pauses(const struct kafka_call *call)
{
    return namespace_of(call->rooms->groups, call->session->namespace_)->pauses;
}

struct share_members *groups_share_members(const struct kafka_call *call)
{
    return namespace_of(call->rooms->groups, call->session->namespace_)->shares;
}

/* Take the groups that no gateway holds, so that members expire even if nobody asks for them. */
static void adopt(struct wheel_timer *timer, void *ud)
{
    struct group_namespaces *self = ud;
    const struct frontd *frontd = self->frontd;
    const struct hash *rosters = catalog_rosters(frontd->catalog)->by_key;
    bool may = !catalog_has_old_level(frontd->catalog) && !frontd->is_draining &&
               !to_logd_is_cut_off(frontd->logd);
    size_t cursor = 0;
    for (const struct roster *each; may && (each = hash_next(rosters, &cursor)) != NULL;) {
        if (roster_has_members(each) &&
            (each->node == frontd->node || !kafka_is_live(frontd, each->node))) {
            LOCAL_BUF(name);
            handover_name(each, &name);
            handover_take(namespace_of(self, name_path_namespace(each->key))->handover,
                          buf_span(&name));
        }
    }
    if (may && catalog_is_known(frontd->catalog)) {
        empty_sweep(self->frontd);
    }
    loop_timer_start(self->loop, timer, ADOPT_MS);
}

static uint64_t read_members(void *ud)
{
    const struct group_namespaces *self = ud;
    uint64_t count = 0;
    HASH_EACH (struct namespace_groups, each, self->namespaces) {
        count += share_members_count(each->shares);
        WALK_EACH (const struct kafka_group, group, coordinator_walk, each->coordinator) {
            count += group->member_count;
        }
    }
    return count;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    metrics_put(out, "railgun_kafka_group_members", read_members(ud),
                "Members of the Kafka groups that this node coordinates.");
}

struct group_namespaces *group_namespaces_new(struct frontd *frontd)
{
    struct group_namespaces *self = MEM_NEW(struct group_namespaces);
    self->frontd = frontd;
    self->loop = frontd->loop;
    self->namespaces = hash_new();
    wheel_timer_init(&self->timer, tick, self);
    wheel_timer_init(&self->adopt_timer, adopt, self);
    loop_timer_start(self->loop, &self->adopt_timer, ADOPT_MS);
    metrics_source(daemon_metrics(frontd->context), put_metrics, self);
    return self;
}

void group_namespaces_free(struct group_namespaces *self)
{
    HASH_EACH (struct namespace_groups, each, self->namespaces) {
        namespace_remove(self, each);
    }
    wheel_cancel(loop_wheel(self->loop), &self->timer);
    wheel_cancel(loop_wheel(self->loop), &self->adopt_timer);
    hash_destroy(&self->namespaces);
    mem_free(self);
}
