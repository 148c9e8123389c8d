/* listing: what lists and descriptions share: --sort, --all-namespaces, and the short form that a
 * person gets without --all. */
#ifndef ADMINCTL_BASE_LISTING_H
#define ADMINCTL_BASE_LISTING_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"

/* For `more_options`. */
size_t listing_all_option(struct option_spec *specs);
size_t listing_namespaces_option(struct option_spec *specs);
size_t listing_both_options(struct option_spec *specs);

bool listing_is_short(const struct ctl *ctl);
/* Is --all given? */
bool listing_wants_all(void);
/* A table of timers is backed up, restored and deleted only with its stream. So a script that does
 * that to each listed name gets such tables only with --all. */
bool listing_shows(const struct ctl *ctl, const Railgun__ListItem *item);
/* Set the short form of the command's result (common/show/arrange.h). The text is borrowed. */
void listing_set_form(const struct ctl *ctl, const char *form);

/* Will the result be sorted, shortened or merged? If not, its rows may be rendered early
 * (common/show/output_rows.h). */
bool listing_needs_rows(const struct ctl *ctl);

/* Call `list`; with --all-namespaces, once in each namespace. Returns its first exit code. */
int listing_each_namespace(struct ctl *ctl, int (*list)(struct ctl *ctl, void *ud), void *ud);
/* End a row that `list` has added. */
void listing_end_row(const struct ctl *ctl, struct output *out);

/* --- for command.c and report.c --- */

/* Add --sort, if the command prints a list. */
size_t listing_sort_option(const struct command *row, struct option_spec *specs);
/* Sort and shorten a result. Returns 0, or an exit code after printing the error. */
int listing_arrange(struct output *out);

#endif
