/* reason_kinds: see the header. Scripts and alerts use the names, so a name must never change. */
#include "common/wire/reason_kinds.h"

const struct reason_info reason_kinds[REASON_KINDS] = {
    [REASON_REMOVED] = {"removed", false,
                        "stop this node; to return, it joins with a new folder: adminctl up "
                        "--join TOKEN"},
    [REASON_OTHER_CLUSTER] = {"other_cluster", false,
                              "correct cluster.id or cluster.seeds. If a second cluster was "
                              "founded by mistake, export its streams, and start its nodes with "
                              "empty disks"},
    [REASON_NO_CATALOG_LEADER] = {"no_catalog_leader", true,
                                  "ask the other nodes, too: this one may be cut off. Start the "
                                  "voters that are down, and check the network between "
                                  "them; if most are lost for good: adminctl cluster recover"},
    [REASON_RECOVERY_OPEN] = {"recovery_open", false, "run adminctl cluster recover again"},
    [REASON_OLD_LEVEL] = {"old_level", true,
                          "if nodes of version 0.5.0 run: adminctl cluster upgrade. Otherwise "
                          "start a majority of the nodes with this version, and with room on "
                          "their disks: they raise the level by themselves"},
    [REASON_NODE_DOWN] = {"node_down", false,
                          "start it, and check the network; if it is lost for good: adminctl node "
                          "remove #"},
    [REASON_NODE_REPLACED] = {"node_replaced", true,
                              "wait: adminctl cluster plan shows the copies. A stream without a "
                              "leader needs the old disk. If that is lost: adminctl node remove # "
                              "--accept-loss, then adminctl stream repair --all"},
    [REASON_DAEMON_DOWN] = {"daemon_down", true,
                            "read its log on node #, and start it; if it hangs, check the disk, "
                            "then end its process: adminctl doctor on that node shows the pid"},
    [REASON_DAEMON_NOT_READY] = {"daemon_not_ready", true,
                                 "wait; if it lasts, read its log on node #"},
    [REASON_LINK_CUT] = {"link_cut", true,
                         "check routes and firewalls: the nodes must reach each other's cluster "
                         "ports, in both directions"},
    [REASON_OLD_COPY] = {"old_copy", false,
                         "start all nodes that are down, and wait: a majority replaces its data "
                         "without loss. Only if "
                         "that leaves the catalogue without a leader: adminctl cluster recover; or "
                         "streams: adminctl stream repair --all"},
    [REASON_DISK_CONFLICT] = {"disk_conflict", false,
                              "its log names that disk's node; if two copies of that node still "
                              "run, stop one. Then choose a history. If the "
                              "catalogue has no leader, first: adminctl cluster recover; then: "
                              "adminctl stream repair --all"},
    [REASON_DISK_FULL] =
        {"disk_full", false,
         "free some space on node #, let streams keep less, or add a node; adminctl cluster plan "
         "says whether replicas move away"},
    [REASON_DISK_SLOW] = {"disk_slow", false, "check the disk of node #, and what else uses it"},
    [REASON_SEAL_BEHIND] =
        {"seal_behind", false,
         "logd of node # moves older records out of its journal too slowly, so the disk fills up "
         "and uploads lag. Look for errors in its log; then give it more cores and workers, let "
         "Kafka producers compress, or add nodes"},
    [REASON_RECORDS_DAMAGED] = {"records_damaged", false,
                                "find them: adminctl stream verify --all. Those that the object "
                                "store has come back when it works. For the others, restore the "
                                "stream from a backup, or remove these records"},
    [REASON_STORE_LOST] = {"store_lost", false,
                           "upload what a disk still has, and list the rest: adminctl store check; "
                           "put those objects back from a copy of the store, or purge these "
                           "records. Make sure that no rule of the bucket deletes objects"},
    [REASON_STORE_DOWN] = {"store_down", false,
                           "check the store, its address and its keys: adminctl store check"},
    [REASON_STORE_BEHIND] = {"store_behind", false,
                             "adminctl store status on node # says whether the store works; if "
                             "so, read the log of its logd, or raise store.max_lag. If outputs "
                             "wait, adminctl stream info says why"},
    [REASON_SHARED_MACHINE] =
        {"shared_machine", true,
         "the cluster moves them apart if it has a machine for each replica; otherwise add "
         "machines. adminctl cluster plan says what the streams wait for"},
    [REASON_REMOVED_SET_LARGE] = {"removed_set_large", false,
                                  "spread the keys over several streams, or purge old records"},
    [REASON_OUTPUTS_WAIT] = {"outputs_wait", false,
                             "adminctl stream info says which targets, and why; see "
                             "docs/use/transactions.md"},
    [REASON_TIMERS_LATE] = {"timers_late", false,
                            "adminctl timer ls STREAM says what they wait for; see "
                            "docs/use/timers.md"},
    [REASON_RELAY_LATE] =
        {"relay_late", false,
         "start an AMQP gateway, and resume the relay's group if it is paused. Otherwise the queue "
         "that they go to is full, frozen, without a leader or not bound: see the gateway's log"},
    [REASON_PUBLISHERS_BLOCKED] =
        {"publishers_blocked", true,
         "mend the other reasons. If there are none, a quota is used up, or a queue is frozen or a "
         "mirror's copy: see adminctl quota ls and adminctl stream ls"},
    [REASON_TRANSACTION_HANGS] =
        {"transaction_hangs", false,
         "start a Kafka gateway, or: adminctl stream end-transaction STREAM ID"},
    [REASON_FREEZE_OPEN] = {"freeze_open", false,
                            "run adminctl stream freeze STREAMS again: it finishes, or says what "
                            "it waits for. To open the streams instead, add --undo"},
    [REASON_PROMOTE_OPEN] = {"promote_open", false,
                             "if this site is to take over, run adminctl mirror promote MIRROR "
                             "STREAMS to its end. Undo a freeze at the source only for streams "
                             "that no site has promoted: see adminctl mirror info"},
    [REASON_RESTORE_OPEN] = {"restore_open", false,
                             "repeat adminctl stream restore, or adminctl restore: it continues. "
                             "To give up, delete these streams"},
    [REASON_KEYS_FULL] =
        {"keys_full", false,
         "raise memory.keys of logd on all nodes, remove keys, or free a full disk"},
    [REASON_PUSH_LOST] = {"push_lost", false,
                          "keep records longer, and give the receiver the lost ones if you can; "
                          "then: adminctl push resume STREAM PUSH --accept-loss"},
    [REASON_MIRROR_STOPPED] =
        {"mirror_stopped", false,
         "adminctl mirror info shows each copy. Remove the cause, or promote or delete the copy"},
    [REASON_MIRROR_BEHIND] = {"mirror_behind", false,
                              "wait while it catches up; otherwise check the source, the link to "
                              "it, and pushd of node #"},
    [REASON_MIRROR_SPLIT] = {"mirror_split", false,
                             "adminctl mirror info says which site has the outdated streams. Stop "
                             "its programs, save its last records, and delete those streams there"},
    [REASON_ERASURE_OVERDUE] = {"erasure_overdue", false,
                                "adminctl erasure status says what is left; see "
                                "docs/operate/erase.md"},
    [REASON_CLOCK_WRONG] = {"clock_wrong", false, "set the clock of node #, best with NTP"},
    [REASON_CERTIFICATE_UNUSABLE] = {"certificate_unusable", false,
                                     "replace the files on node #, or set its clock if that is "
                                     "wrong; frontd reads them again by itself"},
    [REASON_ISSUER_UNREACHABLE] = {"issuer_unreachable", false,
                                   "check the issuer, and oidc.issuer, oidc.keys, oidc.ca_file and "
                                   "oidc.proxy on node #; known keys serve only for oidc.keep"},
    [REASON_LOGINS_SLOW] = {"logins_slow", false,
                            "wait if many clients have just connected. Otherwise look for wrong "
                            "passwords in the gateway's log on node #, give it more processor "
                            "time, or bind the passwords again without --hashed"},
    [REASON_AUTHORITY_OLD] = {"authority_old", false,
                              "run adminctl cert rotate, give the clients the new pin or "
                              "certificate, and then retire the old authority"},
    [REASON_ON_HOLD] = {"on_hold", false,
                        "run adminctl stream repair --all; check users, tokens, fences and deleted "
                        "streams; then: adminctl cluster resume"},
    [REASON_NODE_DRAINED] = {"node_drained", false,
                             "when the work on it is done: adminctl node undrain #"},
    [REASON_NO_STREAM_LEADER] =
        {"no_stream_leader", true,
         "bring back the nodes that do not answer, with their disks mounted; if "
         "most replicas are lost for good: adminctl stream repair --all"},
    [REASON_CATALOG_BEHIND] = {"catalog_behind", true,
                               "wait; if it lasts, check that node's raftd and its links"},
    [REASON_REPLICA_MISSING] =
        {"replica_missing", true,
         "bring back logd of node #; if that node is lost for good: adminctl node remove #. "
         "adminctl cluster plan says when its replicas are replaced"},
    [REASON_REPLICA_BEHIND] = {"replica_behind", true,
                               "wait, and stop no other node meanwhile; adminctl stream info shows "
                               "the progress"},
};
