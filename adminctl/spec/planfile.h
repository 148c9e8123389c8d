/* planfile: reads a file that describes streams, their groups, and exchanges, in the same language
 * as the daemons' configuration (libconfig), or in YAML or JSON. Each object becomes an Ensure.
 *
 *     streams = (
 *       { name = "orders"; version = 2; max_age = "7d";
 *         dedup = { mode = "required"; window = "10m"; };
 *         groups = ( { name = "billing"; ack_wait = "30s"; backoff = [ "1s", "10s" ]; } ); }
 *     );
 *     exchanges = ( { name = "ticks"; max_topics = 100000; } );
 *
 * An object has a `name`, a `version` (default: the stored one; 1 for a new object) and any fields
 * of its specification. Fields can be nested, as `dedup` shows. See fields.h for values.
 * A stream with `partitions` is a Kafka topic. Its groups are in all of them, unless they have
 * `only_partitions = [ 0, 2 ]`. */
#ifndef ADMINCTL_SPEC_PLANFILE_H
#define ADMINCTL_SPEC_PLANFILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

enum { PLANFILE_BYTES_MAX = 4 << 20, PLANFILE_OBJECTS_MAX = 10000 };

struct planfile_object {
    Railgun__Kind kind;
    char *name;  /* owned */
    char *group; /* name of the group; owned; NULL: no group */
    bool has_version;
    uint64_t version;       /* 1 if the file gives none */
    ProtobufCMessage *spec; /* owned */
    Railgun__Ensure__Mode mode;
    uint32_t partitions; /* it stands for so many streams, or their groups; 0: only for `name` */
    bool *only;          /* of a group: for each partition, whether it is meant; owned; NULL: all */
    size_t origin;       /* see topics.h */
};

struct planfile {
    struct planfile_object *objects; /* in the order of the file, a stream before its groups */
    size_t count;
    size_t capacity;
};

/* `path` "-": standard input. Returns 0 (release it), or an error with its reason, file and line in
 * `problem`. */
int planfile_load(const char *path, struct planfile *ret_file, struct buf *problem);
/* Like planfile_load, from a text. */
int planfile_parse(struct span text, struct planfile *ret_file, struct buf *problem);
void planfile_release(struct planfile *self);
/* Add an empty object. The others may move. */
struct planfile_object *planfile_add(struct planfile *self);
/* If the specification of this stream gives partitions, let the object stand for all of them.
 * Returns NULL, or what is wrong with their number. */
const char *planfile_take_partitions(struct planfile_object *object);

#endif
