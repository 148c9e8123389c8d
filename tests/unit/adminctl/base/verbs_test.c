/* Tests of adminctl/verbs. */
#include "adminctl/base/verbs.h"

#include "tests/lib/test.h"

static int seen_count;
static const char *seen_argument;

static int first(struct ctl *ctl)
{
    seen_count = ctl->argument_count;
    seen_argument = ctl->arguments[0];
    return CTL_FAILED;
}

static int second(struct ctl *ctl)
{
    (void) ctl;
    return CTL_CONFLICT;
}

static const struct command rows[] = {
    {.usage = "adminctl thing VERB ...", .summary = "", .order = "second"},
    {.usage = "adminctl thing first NAME [MORE]", .summary = "a", .help = "", .run = first},
    {.usage = "adminctl thing second [--flag]", .summary = "b", .help = "", .run = second},
    {0},
};
const struct command *const command_tables[] = {rows, NULL};

static int run(int argc, char **argv)
{
    return verbs_run(verbs_find(NULL, "thing"), &(struct ctl){0}, argc, argv);
}

TEST(a_verb_is_run_with_its_own_arguments)
{
    char *words[] = {(char[]){"thing"}, (char[]){"first"}, (char[]){"name"}};
    ck_assert_int_eq(run(3, words), CTL_FAILED);
    ck_assert_int_eq(seen_count, 1);
    ck_assert_str_eq(seen_argument, "name");
    char *others[] = {(char[]){"thing"}, (char[]){"second"}};
    ck_assert_int_eq(run(2, others), CTL_CONFLICT);
}

TEST(no_verb_and_an_unknown_one_are_wrong_usage)
{
    char *words[] = {(char[]){"thing"}, (char[]){"firs"}};
    ck_assert_int_eq(run(1, words), CTL_USAGE);
    ck_assert_int_eq(run(2, words), CTL_USAGE);
    char *help[] = {(char[]){"thing"}, (char[]){"--help"}};
    ck_assert_int_eq(run(2, help), CTL_OK);
}

TEST(the_usage_says_how_many_arguments_a_verb_takes)
{
    char word[] = "x";
    char *words[] = {(char[]){"thing"}, (char[]){"first"}, word, word, word};
    ck_assert_int_eq(run(2, words), CTL_USAGE);
    ck_assert_int_eq(run(4, words), CTL_FAILED);
    ck_assert_int_eq(run(5, words), CTL_USAGE);
}

TEST(a_verb_that_the_order_does_not_name_is_listed_last)
{
    struct verb verbs[VERBS_MAX];
    ck_assert_uint_eq(verbs_list(&rows[0], verbs), 2);
    ck_assert_str_eq(verbs[0].name, "second");
    ck_assert_str_eq(verbs[1].name, "first");
}
