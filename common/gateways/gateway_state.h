/* gateway_state: what the Kafka and NATS gateways keep in a StreamSpec or GroupSpec. It has two
 * forms, and only this module knows the second one:
 *
 *     fields, from level 5 on           lines of `labels`, as version 0.3.0 has them
 *     StreamSpec.partitions             kafka.partitions=N
 *     StreamSpec.belongs_to_queue       nats.dead_letters=true
 *     StreamSpec.gateway                kafka.config.*, nats.config
 *     GroupSpec.gateway                 nats.config, nats.until
 *     GroupSpec.kept_while_delayed      implied by nats.config
 *
 * All other labels are the user's. The second form stays in use: in objects that have not changed
 * since level 4, and in backups and mirrors, whose other side may be an earlier release.
 *
 * The lines amqp.* of `gateway` have no second form, so a state with one always stays in fields. */
#ifndef COMMON_GATEWAYS_GATEWAY_STATE_H
#define COMMON_GATEWAYS_GATEWAY_STATE_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/buf.h"

/* The names of the lines of `gateway`. */
#define KAFKA_SETTING_PREFIX "kafka.config."
#define GATEWAY_AMQP_PREFIX  "amqp."
#define JET_SETTING_CONFIG   "nats.config"
/* last_per_subject: below this offset, only the last record of each subject is delivered */
#define JET_SETTING_UNTIL "nats.until"

enum gateway_kind { GATEWAY_STREAM, GATEWAY_GROUP };
enum gateway_form { GATEWAY_AS_FIELDS, GATEWAY_AS_LABELS };

/* It borrows the specification. A has_ member says whether that gives the value, in either form. */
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

/* The conversion of old labels. Everything that reads them goes through it. */
struct gateway_state gateway_state_of_labels(enum gateway_kind kind, struct span labels);
/* Read either form. A field comes before a label. */
struct gateway_state gateway_state_of(enum gateway_kind kind, struct span spec);
/* The value of one line of `gateway`; empty if there is none. */
struct span gateway_setting(enum gateway_kind kind, struct span spec, const char *name);

/* Does it give more than the user's labels? */
bool gateway_state_is_given(const struct gateway_state *self);
/* Has it a line that labels cannot hold? */
bool gateway_state_needs_fields(const struct gateway_state *self);
/* Take what it does not give from `other`. */
void gateway_state_fill(struct gateway_state *self, const struct gateway_state *other);
/* The first of the gateways' fields that it gives, and that `other` has differently; or NULL. */
const char *gateway_state_difference(const struct gateway_state *self,
                                     const struct gateway_state *other);

/* Append the text of the field `labels`, or of `gateway`. */
void gateway_state_put_labels(const struct gateway_state *self, enum gateway_form form,
                              struct buf *out);
void gateway_state_put_settings(const struct gateway_state *self, struct buf *out);
/* Append `spec` with this state in place of its own. Returns all bytes of `out`. */
struct span gateway_state_write(const struct gateway_state *self, enum gateway_form form,
                                struct span spec, struct buf *out);

/* Returns the specification in this form: `spec` itself, or bytes in the empty buffer `room`. */
struct span gateway_spec_as(enum gateway_kind kind, enum gateway_form form, struct span spec,
                            struct buf *room);
/* Returns a copy of an unpacked specification, with labels in place of its fields; free it with
 * scan_free. NULL: it has no such fields, or is malformed. */
void *gateway_message_as_labels(const ProtobufCMessage *spec);

/* Append the field `gateway` to a specification: the settings of the specification `old`, with
 * `lines` in place of those that begin with `prefix`. `old` must not point into `spec`. */
void gateway_settings_replace(enum gateway_kind kind, struct span old, const char *prefix,
                              struct span lines, struct buf *spec);

#endif
