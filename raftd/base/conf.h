/* conf: the values of raftd's configuration. raftd/settings.c has their defaults and limits. */
#ifndef RAFTD_BASE_CONF_H
#define RAFTD_BASE_CONF_H

#include "common/daemon/daemon.h"

struct raftd_conf {
    struct daemon_conf daemon;
    uint64_t journal_file_bytes;
    uint64_t journal_reserve_bytes;
    uint64_t db_cache_bytes;
    uint64_t db_commit_ms;
    uint64_t db_checkpoint_ms;
    uint64_t store_max_lag_ms;
    uint64_t store_look_ms;
    uint64_t cluster_port;
    char *cluster_advertise;
    char *cluster_zone;
    char *cluster_machine;
    char *cluster_join_token;
    char *cluster_seeds;
    char *cluster_peers;
    uint64_t cluster_expect;
    char *cluster_id;
    char *cluster_secret_file;
    char *cluster_reminder_dir;
};

#endif
