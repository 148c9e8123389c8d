/* kafka_admin: see the header. Owns the state of the rooms whose handlers it lists. */
#include "frontd/kafka/admin/kafka_admin.h"

#include "frontd/kafka/admin/private.h"
#include "frontd/kafka/admin/user_edits.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/offsets/offsets.h"
#include "frontd/kafka/share/share.h"
#include "frontd/kafka/txn/transactions.h"

enum { EXPIRE_MS = 10000 };

struct kafka_admin {
    struct kafka_part part; /* first, for kafka_admin_free */
    struct loop *loop;
    struct wheel_timer timer;
};

static const struct kafka_api APIS[] = {
    {8, 0, 9, 8, offsets_commit},
    {9, 0, 9, 6, offsets_fetch},
    {10, 0, 6, 3, groups_find_coordinator},
    {11, 0, 9, 6, groups_join},
    {12, 0, 4, 4, groups_heartbeat},
    {13, 0, 5, 4, groups_leave},
    {14, 0, 5, 4, groups_sync},
    {15, 0, 6, 5, groups_describe},
    {16, 0, 5, 3, groups_list},
    {19, 0, 7, 5, admin_create_topics},
    {20, 0, 6, 4, admin_delete_topics},
    {21, 0, 2, 2, admin_delete_records},
    {29, 0, 3, 2, admin_describe_acls},
    {32, 0, 4, 4, admin_describe_configs},
    {33, 0, 2, 2, admin_alter_configs},
    {35, 0, 4, 2, admin_describe_log_dirs},
    {37, 0, 3, 2, admin_create_partitions},
    {42, 0, 2, 2, groups_delete},
    {44, 0, 1, 1, admin_change_configs},
    {47, 0, 0, 1, offsets_delete},
    {60, 0, 2, 0, admin_describe_cluster},
    {68, 0, 1, 0, groups_consumer_heartbeat},
    {69, 0, 1, 0, groups_describe_consumers},
    /* Later versions of 24 to 28 are for brokers, or for transaction.version 2. */
    {22, 0, 5, 2, txn_init_producer_id},
    {24, 0, 3, 3, txn_add_partitions},
    {25, 0, 3, 3, txn_add_offsets},
    {26, 0, 3, 3, txn_end},
    {27, 1, 1, 1, txn_write_markers},
    {28, 0, 3, 3, offsets_commit_in_txn},
    {61, 0, 0, 0, txn_describe_producers},
    {65, 0, 0, 0, txn_describe},
    {66, 0, 2, 0, txn_list},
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

static void expire(struct wheel_timer *timer, void *ud)
{
    struct kafka_admin *self = ud;
    share_starts_expire(self->part.rooms.share_starts);
    loop_timer_start(self->loop, timer, EXPIRE_MS);
}

struct kafka_part *kafka_admin_new(struct frontd *frontd)
{
    struct kafka_admin *self = MEM_NEW(struct kafka_admin);
    self->part = (struct kafka_part){
        .apis = APIS, .api_count = sizeof(APIS) / sizeof(APIS[0]), .create = admin_create_wanted};
    self->part.rooms.txn_tables = txn_tables_new(frontd);
    self->part.rooms.groups = group_namespaces_new(frontd);
    self->part.rooms.share_starts = hash64_new();
    self->loop = frontd->loop;
    wheel_timer_init(&self->timer, expire, self);
    loop_timer_start(self->loop, &self->timer, EXPIRE_MS);
    return &self->part;
}

void kafka_admin_free(void *part)
{
    struct kafka_admin *self = part;
    wheel_cancel(loop_wheel(self->loop), &self->timer);
    group_namespaces_free(self->part.rooms.groups);
    txn_tables_free(self->part.rooms.txn_tables);
    hash64_destroy_all(&self->part.rooms.share_starts);
    mem_free(self);
}
