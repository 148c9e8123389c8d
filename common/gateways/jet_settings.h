/* jet_settings: the settings that streams and consumers have in JetStream, as JSON. No I/O. */
#ifndef COMMON_GATEWAYS_JET_SETTINGS_H
#define COMMON_GATEWAYS_JET_SETTINGS_H

#include "common/gateways/gateway_state.h"
#include "common/gateways/jet_object.h"

#define JET_UNSUPPORTED " is not supported by Railgun"

/* Does this value ask for nothing? It may be nested, but has only empty and default values. */
bool jet_is_unused(struct span json);
/* Returns false, and appends the reason, if a member is used that is not in the list of words. */
bool jet_object_has_only(const struct jet_object *self, const char *names, struct buf *problem);

/* The texts of an array; or of an object, each name followed by its value. */
struct jet_texts {
    struct buf bytes;
    struct span *items;
    size_t count;
    bool is_object;
};
void jet_texts_release(struct jet_texts *self);
#define LOCAL_TEXTS(name) __attribute__((cleanup(jet_texts_release))) struct jet_texts name = {0}
/* An absent value has none. Returns false if it is malformed. */
bool jet_texts_read(struct jet_texts *self, struct span json, bool is_object);
void jet_texts_sort(struct jet_texts *self); /* an object by its names */

enum jet_validity { JET_IS_VALID, JET_IS_MALFORMED, JET_IS_UNSUPPORTED };
/* Append the *normal form* of a configuration: its valid settings and the defaults, in a fixed
 * order. Also appends the first problem, if there is one. */
enum jet_validity jet_settings_append(struct buf *out, enum gateway_kind kind, struct span json,
                                      struct buf *problem);
/* Has this setting any effect, beside the others? If not, it gets no default. */
bool jet_setting_applies(const struct jet_object *config, struct span name);
/* Does -1 mean "no limit" for this setting? */
bool jet_setting_is_limit(enum gateway_kind kind, const char *name);
/* The name of a negative setting that the normal form has differently; or NULL. */
const char *jet_settings_corrected(enum gateway_kind kind, const struct jet_object *given);

/* The wait for an attempt (from 1 on) by the setting `backoff`; 0 if the array is empty. */
uint64_t jet_backoff_ms(struct span array, uint64_t attempt);
/* The first number of that array. */
uint64_t jet_backoff_first_ns(struct span array);

#endif
