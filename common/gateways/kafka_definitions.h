/* kafka_definitions: the types, ranges and defaults of Kafka's settings. The same rows check values
 * and describe them. No I/O. */
#ifndef COMMON_GATEWAYS_KAFKA_DEFINITIONS_H
#define COMMON_GATEWAYS_KAFKA_DEFINITIONS_H

#include "common/base/buf.h"

/* The numbers are those of DescribeConfigs. */
enum setting_type {
    SETTING_BOOLEAN = 1,
    SETTING_STRING = 2,
    SETTING_INT = 3,
    SETTING_LONG = 5,
    SETTING_DOUBLE = 6,
    SETTING_LIST = 7,
};

/* The numbers are those of IncrementalAlterConfigs. */
enum { SETTING_SET, SETTING_DELETE, SETTING_APPEND, SETTING_SUBTRACT };

enum { SETTING_SIZE_MAX = INT16_MAX }; /* of a value, as in Kafka */

struct definition {
    const char *name; /* with a dot at the end: all that begin so */
    enum setting_type type;
    const char *fallback;  /* the default; NULL: it is listed only where it is set */
    const char *of_broker; /* the setting that gives new topics another default, or NULL */
    int64_t least;
    int64_t most; /* 0: what the type can hold */
    /* All allowed values or items, with a comma after each. NULL: any; in a list, any replicas. */
    const char *words;
    const char *why; /* other words are refused; may be NULL */
};

/* Both end with a row without a name. */
extern const struct definition TOPIC_DEFINITIONS[];
/* What brokers have besides the defaults of topics. */
extern const struct definition BROKER_DEFINITIONS[];

const struct definition *definition_find(const struct definition *table, struct span name);
/* The row for a name that a broker can be given, in either table; or NULL. */
const struct definition *definition_of_broker(struct span name);

/* Set the empty buffer `out` to the result of SET, APPEND or SUBTRACT, written as Kafka shows it.
 * If the value is refused, returns false, and `out` has the reason. */
bool definition_apply(const struct definition *self, struct span old, int64_t operation,
                      struct span value, struct buf *out);
/* The items of `list` are separated by commas. */
bool definition_list_has(struct span list, struct span item);

#endif
