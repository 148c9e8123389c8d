/* erasure_places: see the header. docs/reference/erase-details.md lists the same places. */
#include "common/wire/erasure_places.h"

#include "common/wire/client.pb-c.h"

#define PLACE(name) RAILGUN__ERASURE_REST__PLACE__##name

static const char CHECK_DISK[] = "check that the disk of node # works and has free space, and read "
                                 "the log of its logd";
static const char CHECK_STORE[] = "run adminctl store check, and read the log of logd on node #";

static const struct erasure_place places[] = {
    [PLACE(NODE)] = {"node", "the node does not answer",
                     "start node #; if it is lost for good: adminctl node remove #, and destroy "
                     "its disk"},
    [PLACE(TURN)] = {"turn", "the node gathers erasures for one rewrite",
                     "wait; if it lasts, read the log of logd on node #"},
    [PLACE(REPLICA)] = {"replica", "the replica waits for the stream's leader, or cannot be used",
                        "mend the other reasons: the stream needs a leader, and its replica on "
                        "node # must catch up"},
    [PLACE(OUTPUTS)] = {"outputs", "outputs of transactions or runs of timers are not stored yet",
                        "adminctl stream info says which target refuses them, and why"},
    [PLACE(UPLOAD)] = {"upload", "the object store must first get the newer records", CHECK_STORE},
    [PLACE(JOURNAL)] = {"journal", "old journal files are being replaced", CHECK_DISK},
    [PLACE(CHUNKS)] = {"chunks", "files of chunks are being rewritten", CHECK_DISK},
    [PLACE(KEYS)] = {"keys", "summaries of keys are being rewritten", CHECK_DISK},
    [PLACE(DATABASE)] = {"database", "the database and its log are being rewritten", CHECK_DISK},
    [PLACE(STORE)] = {"store", "objects in the store are being rewritten or deleted", CHECK_STORE},
    [PLACE(CACHE)] = {"cache", "the cache of the object store is being cleared",
                      "check that tierd runs on node #, and read its log"},
    [PLACE(MIRROR)] = {"mirror", "a mirror's site has not erased its copy yet",
                       "run adminctl erasure status at the mirror's site; that site needs level 7"},
};

const struct erasure_place *erasure_place(uint32_t place)
{
    static const struct erasure_place unknown = {"other", "the node has a later version",
                                                 "read the log of logd on node #"};
    return place < sizeof(places) / sizeof(places[0]) ? &places[place] : &unknown;
}
