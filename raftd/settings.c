/* settings: see the header. */
#include "raftd/settings.h"

#include "common/base/err.h"
#include "common/daemon/invitation.h"
#include "common/wire/cluster.h"
#include "raftd/join/seeds.h"

#define KEY(name, type, field, text, min, max, reloadable, help)                                   \
    {                                                                                              \
        name, type, offsetof(struct raftd_conf, field), text, min, max, reloadable, help           \
    }

static const struct conf_key raftd_keys[] = {
    DAEMON_KEYS(struct raftd_conf, "/var/lib/railgun/raftd", "8473"),
    KEY("journal.file_bytes", CONF_SIZE, journal_file_bytes, "8M", 1 << 20, 1 << 30, false,
        "Size of a journal file. Files are allocated in advance."),
    KEY("journal.reserve", CONF_SIZE, journal_reserve_bytes, "8M", 1 << 20, 1 << 30, false,
        "Disk space held back for changes of the catalogue when the disk is full."),
    KEY("db.cache", CONF_SIZE, db_cache_bytes, "4M", 256 << 10, 1 << 30, false,
        "Cache of the database."),
    KEY("db.commit_every", CONF_DURATION, db_commit_ms, "1s", 10, 60000, true,
        "How long changes are collected before they go to the database. The journal has them at "
        "once."),
    KEY("db.checkpoint_every", CONF_DURATION, db_checkpoint_ms, "60s", 1000, 3600000, true,
        "Interval between two checkpoints of the database; 8 MiB of changes shorten it."),
    KEY("store.max_lag", CONF_DURATION, store_max_lag_ms, "5m", 1000, 86400000, false,
        "Each change gets into the object store within this time: records, streams, positions of "
        "groups, users. If the whole cluster is lost, only newer changes are. Set the same on all "
        "nodes. A shorter time costs more requests."),
    KEY("store.look_every", CONF_DURATION, store_look_ms, "60s", 50, 60000, false,
        "The longest time between two checks that the object store belongs to this cluster. For "
        "tests."),
    KEY("cluster.port", CONF_NUMBER, cluster_port, "7480", 1, 65435, false,
        "The first of the 100 ports that a node of a cluster uses for other nodes. None is open "
        "before the first join token is made, unless cluster.secret_file is set."),
    KEY("cluster.advertise", CONF_STRING, cluster_advertise, "", 0, 253, false,
        "The address or name at which other nodes reach this one. Empty: found by itself."),
    KEY("cluster.zone", CONF_STRING, cluster_zone, "", 0, CLUSTER_ZONE_SIZE - 1, false,
        "Nodes that may fail together, such as those of one rack or data centre, have the same "
        "zone. The replicas of a stream are spread over the zones."),
    KEY("cluster.machine", CONF_STRING, cluster_machine, "", 0, CLUSTER_MACHINE_SIZE - 1, false,
        "Nodes on one machine have the same name here. A machine gets at most one replica of a "
        "stream. Empty: as last time; at first, the node is its own machine."),
    KEY("cluster.join_token", CONF_STRING, cluster_join_token, "", 0, INVITATION_TEXT_MAX, false,
        "From `adminctl cluster token`. A node without data joins that cluster when it starts."),
    KEY("cluster.seeds", CONF_STRING, cluster_seeds, "", 0, 4000, false,
        "The nodes that form a cluster by themselves, separated by commas, the same list on all of "
        "them: HOST or HOST:PORT, with its cluster.port; or srv:NAME for the hosts of an SRV "
        "record. Needs cluster.secret_file."),
    KEY("cluster.peers", CONF_STRING, cluster_peers, "", 0, 4000, false,
        "Where other nodes are after all addresses have changed: one is enough. Written like "
        "cluster.seeds, which serve the same purpose. `adminctl up --peer` sets it for one start."),
    KEY("cluster.expect", CONF_NUMBER, cluster_expect, "3", 1, SEEDS_MAX, false,
        "How many empty nodes must see each other before one of them founds the cluster. Give the "
        "number of nodes that you start with."),
    KEY("cluster.id", CONF_STRING, cluster_id, "", 0, UUID_TEXT_SIZE - 1, false,
        "The ID of the cluster, once it exists: the file cluster-id in data_dir has it. A node "
        "without data then joins only that cluster, and never founds one. A node with the data of "
        "another cluster is not ready."),
    KEY("cluster.secret_file", CONF_STRING, cluster_secret_file, "", 0, 4000, false,
        "A file with at least 32 random characters, the same on all nodes. Who has it can join "
        "the cluster."),
    KEY("cluster.reminder_dir", CONF_STRING, cluster_reminder_dir, "", 0, 4000, false,
        "A folder outside the disk of data_dir, in which a node notes that it is in a cluster. "
        "With "
        "an empty data_dir, it then founds no new one. The systemd unit sets it."),
};

const struct conf_table raftd_table = {
    .daemon = "raftd",
    .keys = raftd_keys,
    .count = sizeof(raftd_keys) / sizeof(raftd_keys[0]),
    .size = sizeof(struct raftd_conf),
};

int settings_check(const void *values, struct buf *problem)
{
    const struct raftd_conf *conf = values;
    struct seeds seeds;
    struct uuid id;
    if (conf->cluster_id[0] != '\0' &&
        (uuid_parse(span_of(conf->cluster_id), &id) != 0 || uuid_is_nil(&id))) {
        buf_append_text(problem, "cluster.id: must be the UUID from the file cluster-id of a node");
        return ERR_BAD_CONFIG;
    }
    if (!cluster_zone_is_valid(conf->cluster_zone)) {
        buf_append_text(problem, "cluster.zone: only letters, digits, '.', '_' and '-'");
        return ERR_BAD_CONFIG;
    }
    if (!cluster_machine_is_valid(conf->cluster_machine)) {
        buf_append_text(problem, "cluster.machine: only letters, digits, '.', '_' and '-'");
        return ERR_BAD_CONFIG;
    }
    if (seeds_read(conf->cluster_peers, (uint16_t) conf->cluster_port, &seeds) != 0) {
        buf_append_text(
            problem,
            "cluster.peers: must be HOST, HOST:PORT or srv:NAME, separated by commas, at most 15");
        return ERR_BAD_CONFIG;
    }
    if (conf->cluster_seeds[0] == '\0') {
        return 0;
    }
    if (seeds_read(conf->cluster_seeds, (uint16_t) conf->cluster_port, &seeds) != 0) {
        buf_append_text(
            problem,
            "cluster.seeds: must be HOST, HOST:PORT or srv:NAME, separated by commas, at most 15");
        return ERR_BAD_CONFIG;
    }
    if (conf->cluster_secret_file[0] == '\0') {
        buf_append_text(problem, "cluster.seeds: needs cluster.secret_file, the same on all nodes");
        return ERR_BAD_CONFIG;
    }
    return 0;
}
