/* gateway_state: the state that the gateways keep in a StreamSpec or GroupSpec.
 *
 * The state is written as fields. Catalogues of format 4 and earlier have it as lines of `labels`,
 * and so do old backups and plans. Only this module reads those lines:
 *
 *     field                             line of `labels`
 *     StreamSpec.partitions             kafka.partitions=N
 *     StreamSpec.belongs_to_queue       nats.dead_letters=true
 *     StreamSpec.gateway                kafka.config.*, nats.config
 *     GroupSpec.gateway                 kafka.group.*, nats.config, nats.until
 *     GroupSpec.kept_while_delayed      implied by nats.config
 *
 * All other labels are the user's. The lines amqp.* of `gateway` have never been labels. */
#ifndef COMMON_GATEWAYS_GATEWAY_STATE_H
#define COMMON_GATEWAYS_GATEWAY_STATE_H

#include "common/base/buf.h"

/* The names of the lines of `gateway`. */
#define KAFKA_SETTING_PREFIX "kafka.config."
#define GATEWAY_AMQP_PREFIX  "amqp."
#define JET_SETTING_CONFIG   "nats.config"
/* last_per_subject: below this offset, only the last record of each subject is delivered */
#define JET_SETTING_UNTIL "nats.until"

enum gateway_kind { GATEWAY_STREAM, GATEWAY_GROUP };

/* The state borrows the specification's bytes. A has_ member says whether the specification gives
 * the value, as a field or as a label. */
struct gateway_state {
    enum gateway_kind kind;
    struct span labels;   /* may have gateways' lines among the user's */
    struct span settings; /* with `is_in_labels`: has other lines among the settings */
    uint32_t partitions;  /* 0 is the same as 1 */
    bool belongs_to_queue;
    bool kept_while_delayed;
    bool has_labels;
    bool has_settings;
    bool has_partitions;
    bool has_belongs_to_queue;
    bool has_kept_while_delayed;
    bool is_in_labels;
};

/* Read the state from labels alone. */
struct gateway_state gateway_state_of_labels(enum gateway_kind kind, struct span labels);
/* Read the state from a specification. A field overrides its label. */
struct gateway_state gateway_state_of(enum gateway_kind kind, struct span spec);
/* Return the value of one line of `gateway`; empty if there is no such line. */
struct span gateway_setting(enum gateway_kind kind, struct span spec, const char *name);

/* Does the state give more than the user's labels? */
bool gateway_state_is_given(const struct gateway_state *self);
/* Return the name of the first field that `self` gives with another value than `other`, or NULL. */
const char *gateway_state_difference(const struct gateway_state *self,
                                     const struct gateway_state *other);
/* Return the name of the first field with a value that no gateway writes, or NULL. */
const char *gateway_state_invalid_field(const struct gateway_state *self);

/* Append the text of the field `labels` without the gateways' lines. */
void gateway_state_put_labels(const struct gateway_state *self, struct buf *out);
/* Append the text of the field `gateway`. */
void gateway_state_put_settings(const struct gateway_state *self, struct buf *out);
/* Append `spec` with this state in place of its own. Returns all bytes of `out`. */
struct span gateway_state_write(const struct gateway_state *self, struct span spec,
                                struct buf *out);

/* Return the specification with the gateways' labels moved to their fields: `spec` itself if it has
 * no such labels, else bytes in the empty buffer `room`. */
struct span gateway_spec_in_fields(enum gateway_kind kind, struct span spec, struct buf *room);

/* Append the field `gateway` to a specification: the settings of the specification `old`, with
 * `lines` in place of those that begin with `prefix`. `old` must not point into `spec`. */
void gateway_settings_replace(enum gateway_kind kind, struct span old, const char *prefix,
                              struct span lines, struct buf *spec);

#endif
