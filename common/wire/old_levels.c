/* old_levels: see the header. The table must never change, because stored logs depend on it. */
#include "common/wire/old_levels.h"

/* The last level at which each rule holds. */
static const uint32_t LAST_LEVEL[OLD_RULES] = {
    /* as in release 0.1.0 */
    [OLD_RESTORES_NEED_QUOTA] = 2,
    [OLD_REPLICAS_ARE_FIXED] = 2,
    [OLD_MESH_NUMBERS_MOVE] = 2,
    [OLD_FEW_USERS] = 2,
    /* up to release 0.2.0 */
    [OLD_REPAIRS_LACK_LOST_FROM] = 3,
    [OLD_TOKENS_LACK_SCRAM] = 3,
    /* up to release 0.3.0 */
    [OLD_SUBJECTS_ALWAYS_CHECKED] = 4,
    [OLD_GATEWAY_STATE_IN_LABELS] = 4,
    [OLD_DEAD_LETTERS_NEVER_CHAIN] = 4,
    [OLD_DEAD_STREAMS_LACK_TOPIC] = 4,
    [OLD_UNDELETE_KEEPS_NAME] = 4,
    [OLD_NO_COPY_RATE] = 4,
    [OLD_MOVED_SINGLES_STAY_SINGLE] = 4,
    [OLD_NARROW_ACCESS_RULES] = 4,
    [OLD_NO_IDENTITIES] = 4,
    /* up to release 0.4.0 */
    [OLD_NO_CHANGE_STAMPS] = 5,
    [OLD_NO_EXCHANGE_RULES] = 5,
    [OLD_NO_SALTED_PASSWORDS] = 5,
};

bool old_rule_holds(enum old_rule rule, uint32_t level)
{
    return level <= LAST_LEVEL[rule];
}
