/* erase_choice: the records that an Erase chooses, as a test of keys and as selectors of Remove. */
#ifndef FRONTD_RGP_ERASE_CHOICE_H
#define FRONTD_RGP_ERASE_CHOICE_H

#include "common/base/buf.h"
#include "common/wire/client.view.h"

/* If the request's selector is not valid, append the reason and return true. */
bool erase_choice_problem(const struct erase_view *ask, struct buf *problem);
/* Does the request choose any records? */
bool erase_choice_is_given(const struct erase_view *ask);

struct erase_choice;
/* The request must have a valid selector, which is copied. */
struct erase_choice *erase_choice_new(const struct erase_view *ask);
void erase_choice_destroy(struct erase_choice **self);

bool erase_choice_is_all(const struct erase_choice *self);
/* False for a choice by offsets. */
bool erase_choice_is_by_content(const struct erase_choice *self);
bool erase_choice_has(const struct erase_choice *self, struct span key);
/* The fields of one of the Removes that together remove the chosen records; empty after the last
 * one. Not for `all`. */
struct span erase_choice_selector(const struct erase_choice *self, uint64_t index);

#endif
