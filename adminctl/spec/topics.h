/* topics: turns the objects of a plan that stand for a Kafka topic, or for a group in it, into one
 * object for each partition. The streams are those that Kafka's CreateTopics would make.
 *
 * Each partition has a version of its own. That of the first decides for all. */
#ifndef ADMINCTL_SPEC_TOPICS_H
#define ADMINCTL_SPEC_TOPICS_H

#include "adminctl/base/ctl.h"
#include "adminctl/spec/planfile.h"

/* Each object of `file` gives one or more in a row, with its index as their `origin`. The last of
 * them decides. A partition that the file names itself is left to that object.
 * For each topic, `old_counts` gets at that index how many partitions it has now.
 * Returns 0, or an exit code after printing the error. Release *ret_parts in any case. */
int topics_expand(struct ctl *ctl, const struct planfile *file, struct planfile *ret_parts,
                  uint32_t *old_counts);

#endif
