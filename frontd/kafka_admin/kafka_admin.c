/* kafka_admin: see the header. Owns a coordinator for each namespace that has members, so that no
 * namespace can use up the memory of another. */
#include "frontd/kafka_admin/kafka_admin.h"

#include "frontd/kafka/brokers.h"
#include "frontd/kafka_admin/pauses.h"
#include "frontd/kafka_admin/share.h"
#include "frontd/kafka_admin/user_edits.h"
#include "frontd/stream/to_logd.h"

enum {
    TICK_MS = 100,
    ADOPT_MS = 10000,
    PAUSE_MS = 1500, /* after so long, other brokers may take this one for dead */
};

struct kafka_admin {
    struct kafka_part part;
    struct frontd *frontd;
    struct loop *loop;
    struct hash *namespaces;
    struct txn_tables *txn_tables;
    struct hash64 *share_starts;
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

/* --- coordinators --- */

static void namespace_remove(struct kafka_admin *self, struct namespace_groups *groups)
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
    struct kafka_admin *self = ud;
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

static struct namespace_groups *namespace_of(struct kafka_admin *self, struct span name)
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

struct coordinator *admin_coordinator(const struct kafka_call *call)
{
    return namespace_of(call->part, call->session->namespace_)->coordinator;
}

struct handover *admin_handover(const struct kafka_call *call)
{
    return namespace_of(call->part, call->session->namespace_)->handover;
}

struct pauses *admin_pauses(const struct kafka_call *call)
{
    return namespace_of(call->part, call->session->namespace_)->pauses;
}

struct share_members *admin_share_members(const struct kafka_call *call)
{
    return namespace_of(call->part, call->session->namespace_)->shares;
}

struct hash64 *admin_share_starts(const struct kafka_call *call)
{
    return ((const struct kafka_admin *) call->part)->share_starts;
}

struct txn_tables *admin_txn_tables(const struct kafka_call *call)
{
    return ((const struct kafka_admin *) call->part)->txn_tables;
}

/* Take the groups that no gateway holds, so that members expire even if nobody asks for them. */
static void adopt(struct wheel_timer *timer, void *ud)
{
    struct kafka_admin *self = ud;
    const struct frontd *frontd = self->frontd;
    const struct hash *rosters = catalog_rosters(frontd->catalog)->by_key;
    bool may = !frontd->is_draining && !to_logd_is_cut_off(frontd->logd);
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
    share_starts_expire(self->share_starts);
    loop_timer_start(self->loop, timer, ADOPT_MS);
}

static uint64_t read_members(void *ud)
{
    const struct kafka_admin *self = ud;
    uint64_t count = 0;
    HASH_EACH (struct namespace_groups, each, self->namespaces) {
        count += share_members_count(each->shares);
        WALK_EACH (const struct kafka_group, group, coordinator_walk, each->coordinator) {
            count += group->member_count;
        }
    }
    return count;
}

/* --- for all handlers --- */

struct span admin_client_host(const struct kafka_call *call)
{
    const char *address = call->session->address_text;
    const char *port = strrchr(address, ':');
    return span_make(address, port != NULL ? (size_t) (port - address) : strlen(address));
}

bool admin_has_rights(const struct kafka_call *call)
{
    return call->session->who.verbs != 0 || call->session->who.rules != NULL;
}

/* The fields of Delete have the same numbers as those of Describe. */
void admin_ask_about(struct kafka_call *call, uint32_t type, struct span stream, struct span group,
                     kafka_answer_fn *answer, void *ud)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe,
               WITH(kind, group.size != 0 ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
               WITH(name, stream), .group = group);
    kafka_ask_as_server(call, type, buf_span(&body), answer, ud);
}

static const struct kafka_api APIS[] = {
    {8, 0, 9, 8, admin_offset_commit},
    {9, 0, 9, 6, admin_offset_fetch},
    {10, 0, 6, 3, admin_find_coordinator},
    {11, 0, 9, 6, admin_join_group},
    {12, 0, 4, 4, admin_heartbeat},
    {13, 0, 5, 4, admin_leave_group},
    {14, 0, 5, 4, admin_sync_group},
    {15, 0, 6, 5, admin_describe_groups},
    {16, 0, 5, 3, admin_list_groups},
    {19, 0, 7, 5, admin_create_topics},
    {20, 0, 6, 4, admin_delete_topics},
    {21, 0, 2, 2, admin_delete_records},
    {29, 0, 3, 2, admin_describe_acls},
    {32, 0, 4, 4, admin_describe_configs},
    {33, 0, 2, 2, admin_alter_configs},
    {35, 0, 4, 2, admin_describe_log_dirs},
    {37, 0, 3, 2, admin_create_partitions},
    {42, 0, 2, 2, admin_delete_groups},
    {44, 0, 1, 1, admin_change_configs},
    {47, 0, 0, 1, admin_offset_delete},
    {60, 0, 2, 0, admin_describe_cluster},
    {68, 0, 1, 0, admin_consumer_heartbeat},
    {69, 0, 1, 0, admin_describe_consumers},
    /* Later versions of 24 to 28 are for brokers, or for transaction.version 2. */
    {22, 0, 5, 2, admin_init_producer_id},
    {24, 0, 3, 3, admin_add_partitions},
    {25, 0, 3, 3, admin_add_offsets},
    {26, 0, 3, 3, admin_end_txn},
    {27, 1, 1, 1, admin_write_txn_markers},
    {28, 0, 3, 3, admin_txn_offset_commit},
    {61, 0, 0, 0, admin_describe_producers},
    {65, 0, 0, 0, admin_describe_transactions},
    {66, 0, 2, 0, admin_list_transactions},
    {43, 0, 2, 2, admin_elect_leaders},
    {45, 0, 1, 0, admin_reassign},
    {46, 0, 0, 0, admin_list_reassignments},
    {48, 0, 1, 1, admin_describe_quotas},
    {50, 0, 0, 0, admin_describe_scram_users},
    {74, 0, 1, 0, admin_list_config_resources},
    {76, 1, 1, 0, share_heartbeat},
    {77, 1, 1, 0, share_describe},
    {78, 1, 2, 0, share_fetch},
    {79, 1, 2, 0, share_acknowledge},
    {90, 0, 1, 0, share_describe_offsets},
    {91, 0, 0, 0, share_alter_offsets},
    {92, 0, 0, 0, share_delete_offsets},
    {30, 0, 3, 2, admin_create_acls},
    {31, 0, 3, 2, admin_delete_acls},
    {51, 0, 0, 0, admin_alter_scram_users},
};

static void put_metrics(void *ud, const struct metrics_out *out)
{
    metrics_put(out, "railgun_kafka_group_members", read_members(ud),
                "Members of the Kafka groups that this node coordinates.");
}

struct kafka_part *kafka_admin_new(struct frontd *frontd)
{
    struct kafka_admin *self = MEM_NEW(struct kafka_admin);
    self->part =
        (struct kafka_part){APIS, sizeof(APIS) / sizeof(APIS[0]), self, admin_create_wanted};
    self->frontd = frontd;
    self->loop = frontd->loop;
    self->namespaces = hash_new();
    self->share_starts = hash64_new();
    self->txn_tables = txn_tables_new(frontd);
    wheel_timer_init(&self->timer, tick, self);
    wheel_timer_init(&self->adopt_timer, adopt, self);
    loop_timer_start(self->loop, &self->adopt_timer, ADOPT_MS);
    metrics_source(daemon_metrics(frontd->context), put_metrics, self);
    return &self->part;
}

void kafka_admin_free(void *state)
{
    struct kafka_admin *admin = state;
    HASH_EACH (struct namespace_groups, each, admin->namespaces) {
        namespace_remove(admin, each);
    }
    wheel_cancel(loop_wheel(admin->loop), &admin->timer);
    wheel_cancel(loop_wheel(admin->loop), &admin->adopt_timer);
    txn_tables_free(admin->txn_tables);
    hash_destroy(&admin->namespaces);
    hash64_destroy_all(&admin->share_starts);
    mem_free(admin);
}
