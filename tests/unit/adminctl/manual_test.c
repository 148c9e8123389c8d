/* Compares all help texts with the tables: they may only mention existing options and commands. */
/* @rooms adminctl/bench adminctl/cluster adminctl/messages adminctl/store adminctl/stream */
#include "adminctl/manual.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/ctl.h"
#include "common/show/fields.h"
#include "tests/lib/test.h"

struct looking {
    const struct verb *command;
    unsigned seen;
};

static bool is_word(char character)
{
    return isalnum((unsigned char) character) || character == '-' || character == '_';
}

/* Check that all "--name" in the text are options of this command or common options. */
static void check_options(const char *text, const char *name, const struct option_spec *specs,
                          size_t spec_count)
{
    for (const char *at = strstr(text, "--"); at != NULL; at = strstr(at, "--")) {
        char word[64] = "";
        size_t size = 0;
        bool has_value = false;
        while (size + 1 < sizeof(word) && is_word(at[size])) {
            word[size] = at[size];
            size++;
        }
        at += size;
        ck_assert_msg(size == 2 || strcmp(word, "--help") == 0 ||
                          options_find(specs, spec_count, word, &has_value) != NULL,
                      "the help of %s speaks of %s", name, word);
    }
}

/* Check that commands such as "adminctl stream ls ..." exist. */
static void check_commands(const char *text)
{
    static const char program[] = "adminctl ";
    for (const char *at = strstr(text, program); at != NULL; at = strstr(at, program)) {
        char word[64] = "";
        at += strlen(program);
        for (size_t size = 0; size + 1 < sizeof(word) && is_word(at[size]); size++) {
            word[size] = at[size];
        }
        ck_assert_msg(word[0] == 0 || word[0] == '-' || verbs_find(NULL, word) != NULL,
                      "no command '%s' in: %s", word, text);
    }
}

/* Check that fields such as "max_age_ms=24h" can be set with this command. */
static void check_settings(const char *text, const char *command)
{
    bool is_group = strcmp(command, "group") == 0;
    for (const char *at = strchr(text, '='); at != NULL; at = strchr(at + 1, '=')) {
        char assignment[64];
        struct buf problem = {0};
        const char *begin = at;
        while (begin > text && (is_word(begin[-1]) || begin[-1] == '.')) {
            begin--;
        }
        if (!islower((unsigned char) *begin) ||
            (begin > text && strchr("?&:", begin[-1]) != NULL)) {
            /* PATH=VALUE, a part of a URL, or an identity such as claim:groups=ops */
            continue;
        }
        size_t size = (size_t) (at - begin) + 1;
        size += strspn(at + 1, "0123456789hms");
        (void) snprintf(assignment, sizeof(assignment), "%.*s", (int) size, begin);
        ProtobufCMessage *message = setting_new(is_group ? &railgun__group_spec__descriptor
                                                         : &railgun__stream_spec__descriptor);
        ck_assert_msg(setting_assign(message, assignment, &problem) == 0, "%s: %s", command,
                      buf_text(&problem));
        scan_free(&message);
        buf_release(&problem);
    }
}

static void look(struct looking *self, const char *name, const struct command *row)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    size_t spec_count = command_options(row, specs);
    ck_assert_msg((row->run == NULL) != (row->request == NULL), "%s: give `run` or `request`",
                  row->usage);
    char usage[64];
    bool is_verb = strcmp(name, self->command->name) != 0;
    (void) snprintf(usage, sizeof(usage), "adminctl %s%s%s", self->command->name,
                    is_verb ? " " : "", is_verb ? name : "");
    ck_assert_msg(strncmp(row->usage, usage, strlen(usage)) == 0, "'%s' does not begin with '%s'",
                  row->usage, usage);
    self->seen++;
    if (strstr(row->help, "adminctl ") == NULL) { /* the text mentions only this command */
        check_options(row->help, usage, specs, spec_count);
    }
    check_options(row->usage, usage, specs, spec_count);
    check_commands(row->help);
    check_settings(row->help, self->command->name);
    for (size_t i = 0; i < spec_count; i++) {
        ck_assert_msg((specs[i].type == OPTION_FLAG) == (specs[i].value_name == NULL),
                      "%s --%s: its value has no name", usage, specs[i].name);
        for (size_t j = 0; j < i; j++) {
            ck_assert_msg(strcmp(specs[i].name, specs[j].name) != 0 &&
                              (specs[i].letter == 0 || specs[i].letter != specs[j].letter),
                          "%s: --%s and --%s", usage, specs[i].name, specs[j].name);
        }
        check_commands(specs[i].help);
        check_settings(specs[i].help, self->command->name);
    }
}

TEST(help_texts_mention_only_existing_commands_and_options)
{
    /* those of main that the texts mention */
    static const struct option_spec common[] = {{.name = "server"}, {.name = "namespace"}};
    options_set_common(common, OPTIONS_COUNT(common));
    struct verb verbs[VERBS_MAX];
    struct verb commands[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(NULL, commands); i < count; i++) {
        struct looking self = {.command = &commands[i]};
        ck_assert_ptr_nonnull(commands[i].row);
        for (size_t j = 0, verb_count = verbs_list(commands[i].row, verbs); j < verb_count; j++) {
            look(&self, verbs[j].name, verbs[j].row);
        }
        ck_assert_msg(self.seen > 0, "%s shows no help", self.command->name);
    }
}
