/* old_levels: the rules by which the catalogue decided requests below level 6.
 *
 * The catalogue's log holds requests, not their results, and each replay decides them again. So an
 * entry must be decided by the rules of the level at which it was written. Otherwise a replay could
 * widen rights or renumber streams. Only code that applies an entry asks for these rules: this
 * version proposes nothing below level 6 (raftd/base/level.h). */
#ifndef COMMON_WIRE_OLD_LEVELS_H
#define COMMON_WIRE_OLD_LEVELS_H

#include <stdbool.h>
#include <stdint.h>

enum { OLD_LEVEL_FIRST = 2 }; /* the level of a catalogue that names none */

/* Each rule says how the old levels differ from level 6. */
enum old_rule {
    OLD_RESTORES_NEED_QUOTA,       /* a restored stream or group can be refused by the quota */
    OLD_REPLICAS_ARE_FIXED,        /* an Ensure cannot change a stream's number of replicas */
    OLD_MESH_NUMBERS_MOVE,         /* the last node takes the mesh number of a removed node */
    OLD_FEW_USERS,                 /* the table of users and quotas has lower limits */
    OLD_REPAIRS_LACK_LOST_FROM,    /* a repair does not note where records were lost */
    OLD_TOKENS_LACK_SCRAM,         /* a token's SCRAM verifiers are dropped */
    OLD_SUBJECTS_ALWAYS_CHECKED,   /* subjects are checked for overlaps even if they stay */
    OLD_GATEWAY_STATE_IN_LABELS,   /* the gateways' fields are ignored, and their labels stay */
    OLD_DEAD_LETTERS_NEVER_CHAIN,  /* a share group's dead-letter stream cannot have dead letters */
    OLD_DEAD_STREAMS_LACK_TOPIC,   /* a new dead-letter stream does not note its Kafka topic */
    OLD_UNDELETE_KEEPS_NAME,       /* Undelete.new_name is ignored */
    OLD_NO_COPY_RATE,              /* ClusterSettings.copy_rate is ignored */
    OLD_MOVED_SINGLES_STAY_SINGLE, /* a stream no longer grows after its only replica has moved */
    OLD_NARROW_ACCESS_RULES,       /* access rules are saved without User.current_rules */
    OLD_NO_IDENTITIES,             /* users have no bindings and no Kafka ACLs */
    OLD_NO_CHANGE_STAMPS,          /* objects do not note the revision of their last change */
    OLD_NO_EXCHANGE_RULES,         /* an access rule with `exchange:` is refused */
    OLD_NO_SALTED_PASSWORDS,       /* a password with RabbitMQ's hash is refused */
    OLD_RULES
};

/* Does this rule decide the entries that are applied while the catalogue has this level? */
bool old_rule_holds(enum old_rule rule, uint32_t level);

#endif
