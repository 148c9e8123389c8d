/* listing: see the header. Must never shorten a row that a script reads. */
#include "adminctl/base/listing.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/show/arrange.h"

#include "adminctl/base/foreign.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/output.h"

/* A short form loses these columns, one by one, until it fits the terminal. */
static const char SPARE[] =
    "groups keeps last_write replicas in_flight deleted unsent age node arguments flags";

static bool given_all;
static bool given_namespaces;
static const char *given_sort;
static const char *short_form = "";
static bool is_shortened;

size_t listing_all_option(struct option_spec *specs)
{
    specs[0] = (struct option_spec){"all",      'a',  OPTION_FLAG,
                                    &given_all, NULL, "show everything, also at a terminal"};
    return 1;
}

size_t listing_namespaces_option(struct option_spec *specs)
{
    specs[0] = (struct option_spec){"all-namespaces",  'A',  OPTION_FLAG,
                                    &given_namespaces, NULL, "list those of all namespaces"};
    return 1;
}

size_t listing_both_options(struct option_spec *specs)
{
    return listing_all_option(specs) + listing_namespaces_option(specs + 1);
}

size_t listing_sort_option(const struct command *row, struct option_spec *specs)
{
    struct span rest = span_of(row->usage);
    (void) str_take(&rest, ' '); /* the program and the noun */
    (void) str_take(&rest, ' ');
    if (row->page == NULL && !span_is(str_take(&rest, ' '), "ls")) {
        return 0;
    }
    specs[0] = (struct option_spec){"sort",      0,
                                    OPTION_TEXT, &given_sort,
                                    "COLUMN",    "sort by this column; -COLUMN: the largest first"};
    return 1;
}

bool listing_is_short(const struct ctl *ctl)
{
    return ctl_is_for_person(ctl) && !given_all;
}

bool listing_shows(const struct ctl *ctl, const Railgun__ListItem *item)
{
    return item->timers_of == NULL || given_all || ctl_is_for_person(ctl);
}

bool listing_wants_all(void)
{
    return given_all;
}

void listing_set_form(const struct ctl *ctl, const char *form)
{
    short_form = form;
    is_shortened = listing_is_short(ctl);
}

bool listing_needs_rows(const struct ctl *ctl)
{
    return given_sort != NULL || ctl_is_for_person(ctl) || output_is_diverted();
}

int listing_arrange(struct output *out)
{
    LOCAL_BUF(names);
    foreign_show_groups(out);
    if (given_sort != NULL && !output_sort(out, given_sort, short_form, &names)) {
        return ctl_usage("--sort: there is no column '%s'. The list has %s", given_sort,
                         buf_text(&names));
    }
    if (is_shortened) {
        output_choose(out, STR_FORMAT(1024, "namespace %s", short_form), clock_real_us());
        struct winsize size = {0};
        if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col != 0) {
            output_fit(out, size.ws_col, SPARE);
        }
    }
    return 0;
}

int listing_each_namespace(struct ctl *ctl, int (*list)(struct ctl *ctl, void *ud), void *ud)
{
    if (!given_namespaces) {
        return list(ctl, ud);
    }
    if (ctl->argument_count != 0) {
        return ctl_usage("%s %s: use a stream or --all-namespaces, not both", ctl->noun, ctl->verb);
    }
    struct namespaces all = {0};
    int result = namespaces_list(ctl, "list the namespaces", &all);
    if (result == 0 && all.is_only_own) {
        result = ctl_fail(ctl, ERR_DENIED, "this needs the role operator",
                          "cannot list those of all namespaces");
    }
    struct ctl outside = *ctl;
    for (size_t i = 0; result == 0 && i < all.count; i++) {
        result = namespaces_enter(&outside, all.items[i].name, ctl);
        result = result != 0 ? result : list(ctl, ud);
        namespaces_leave(&outside, ctl);
    }
    *ctl = outside;
    namespaces_release(&all);
    return result;
}

void listing_end_row(const struct ctl *ctl, struct output *out)
{
    if (given_namespaces) {
        output_text(out, "namespace", span_of(ctl->namespace_));
    }
    output_end(out);
}
