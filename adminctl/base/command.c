/* command: see the header. Knows no particular command. */
#include "adminctl/base/command.h"

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/fields.h"

#include "adminctl/base/combinations.h"
#include "adminctl/base/context.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { PAGE_ITEMS = 1000 };

/* --- rows with a request --- */

/* Make the request of a row. A field whose argument was not given stays absent. */
static int request_make(const struct ctl *ctl, const char *text, ProtobufCMessage **ret_request)
{
    struct span rest = span_of(text);
    LOCAL_BUF(problem);
    *ret_request =
        setting_new(field_named(&railgun__frame__descriptor, str_take(&rest, ' '))->descriptor);
    while (rest.size != 0) {
        char word[64];
        struct span assignment = str_take(&rest, ' ');
        const ProtobufCFieldDescriptor *field =
            field_named((*ret_request)->descriptor, str_take(&assignment, '='));
        (void) str_copy(word, sizeof(word), assignment); /* it fits */
        const char *value = word[0] == '$' ? ctl->arguments[word[1] - '1'] : word;
        if (value != NULL && setting_put(*ret_request, field->name, value, &problem) != 0) {
            return ctl_usage("%s", buf_text(&problem));
        }
    }
    return 0;
}

/* Set an optional field that is no string. */
static void request_set(ProtobufCMessage *request, const char *name, const void *value, size_t size)
{
    const ProtobufCFieldDescriptor *field = field_named(request->descriptor, span_of(name));
    memcpy((char *) request + field->offset, value, size);
    memcpy((char *) request + field->quantifier_offset, &(int){true}, sizeof(int));
}

static void put_item(const struct command *self, struct output *out, const ProtobufCMessage *item,
                     const ProtobufCMessage *answer)
{
    if (self->put != NULL) {
        self->put(out, item, answer);
        return;
    }
    output_object(out, NULL);
    report_columns(out, item, self->columns != NULL ? self->columns : "");
    output_end(out);
}

static int ask_pages(const struct command *self, struct ctl *ctl, ProtobufCMessage *request)
{
    struct command_page page = *self->page;
    struct uuid id;
    int result = ask_stream_id(ctl, ctl->arguments[0], ctl->what, &id);
    if (result != 0) {
        return result;
    }
    ProtobufCBinaryData bytes = {sizeof(id), memcpy(mem_new(sizeof(id)), &id, sizeof(id))};
    request_set(request, "stream_id", &bytes, sizeof(bytes)); /* the request owns them */
    struct output *out = report_list(ctl);
    for (bool more = true; more && page.limit > 0;) {
        LOCAL_MESSAGE(ProtobufCMessage, answer);
        uint32_t limit = (uint32_t) min_u64(page.limit, PAGE_ITEMS);
        request_set(request, "after", &page.after, sizeof(page.after));
        request_set(request, "limit", &limit, sizeof(limit));
        result = ask(ctl, request, ctl->what, &answer);
        if (result != 0) {
            output_discard(&out);
            return result;
        }
        const ProtobufCFieldDescriptor *list = field_named(answer->descriptor, span_of(self->part));
        size_t count = MEMBER_AT(size_t, answer, list->quantifier_offset);
        for (size_t i = 0; i < count && page.limit > 0; i++, page.limit--) {
            const ProtobufCMessage *item = MEMBER_AT(ProtobufCMessage **, answer, list->offset)[i];
            put_item(self, out, item, answer);
            page.after = field_number(item, span_of(page.cursor));
        }
        more = field_number(answer, span_of("more")) != 0 && count > 0;
    }
    return report_end(&out);
}

static int ask_once(const struct command *self, struct ctl *ctl, const ProtobufCMessage *request)
{
    LOCAL_MESSAGE(ProtobufCMessage, answer);
    int result = ask(ctl, request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    const ProtobufCFieldDescriptor *part =
        self->part != NULL ? field_named(answer->descriptor, span_of(self->part)) : NULL;
    if (part != NULL && part->label == PROTOBUF_C_LABEL_REPEATED) {
        struct output *list = report_list(ctl);
        for (size_t i = 0; i < MEMBER_AT(size_t, answer, part->quantifier_offset); i++) {
            put_item(self, list, MEMBER_AT(ProtobufCMessage **, answer, part->offset)[i], answer);
        }
        return report_end(&list);
    }
    const ProtobufCMessage *item =
        part != NULL ? MEMBER_AT(ProtobufCMessage *, answer, part->offset) : answer;
    if (item == NULL) {
        return ctl_fail(ctl, ERR_PROTOCOL, "the answer is incomplete", "cannot %s", ctl->what);
    }
    struct output *out = output_new(ctl->format);
    put_item(self, out, item, answer);
    return report_end(&out);
}

/* --- all rows --- */

static const char *given_confirm;

size_t command_options(const struct command *self, struct option_spec specs[COMMAND_OPTIONS_MAX])
{
    static char placeholder[16];
    size_t count = 0;
    if (self->confirm != NULL) {
        struct span rest = span_of(strstr(self->usage, "--yes ") + strlen("--yes "));
        (void) str_copy(placeholder, sizeof(placeholder), str_take(&rest, ' ')); /* it fits */
        specs[count++] = (struct option_spec){"yes",          'y',         OPTION_TEXT,
                                              &given_confirm, placeholder, self->confirm};
    }
    for (size_t i = 0; i < self->option_count; i++) {
        specs[count++] = self->options[i];
    }
    count += listing_sort_option(self, specs + count);
    count += self->partitions != NULL ? partitions_options(specs + count) : 0;
    return count + (self->more_options != NULL ? self->more_options(specs + count) : 0);
}

/* Count the words of a usage between the name and the first option. "[NAME]" and "NAME|--all" may
 * be left out, and "NAME..." may be repeated. */
static void count_arguments(struct span usage, int name_words, int limits[2])
{
    for (int i = 0; usage.size != 0; i++) {
        struct span word = str_take(&usage, ' ');
        if (word.data[0] == '-' || span_begins_with(word, span_of("[-")) ||
            span_is(word, "[options]")) {
            return;
        }
        if (i > name_words) {
            limits[0] += word.data[0] != '[' && memmem(word.data, word.size, "|-", 2) == NULL;
            limits[1] = memmem(word.data, word.size, "...", 3) != NULL ? OPTIONS_ARGUMENTS_MAX
                                                                       : limits[1] + 1;
        }
    }
}

static int run_row(const struct command *self, struct ctl *ctl)
{
    LOCAL_MESSAGE(ProtobufCMessage, request);
    int result = self->request != NULL ? request_make(ctl, self->request, &request) : 0;
    result = result == 0 && self->connect != NULL ? self->connect(ctl) : result;
    if (result == 0) {
        result = request == NULL      ? self->run(ctl)
                 : self->page != NULL ? ask_pages(self, ctl, request)
                                      : ask_once(self, ctl, request);
    }
    return result;
}

static int run_in_partition(struct ctl *ctl)
{
    return run_row(ctl->partitions->row, ctl);
}

int command_run(const struct command *self, struct ctl *ctl, int argc, char **argv)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    struct options_result args;
    int limits[2] = {self->arguments[0], self->arguments[1]};
    LOCAL_BUF(what);
    if (limits[1] == 0) {
        count_arguments(span_of(self->usage), ctl->verb != NULL ? 2 : 1, limits);
    }
    if (!options_read(&(struct command_help){self->usage, self->help}, specs,
                      command_options(self, specs), argc, argv, limits[0], limits[1], &args)) {
        return args.exit_code;
    }
    if (context_check(ctl) != 0 || combinations_check(self, ctl, &args) != 0) {
        return CTL_USAGE;
    }
    const char *name = self->confirm != NULL ? args.arguments[args.count - 1] : NULL;
    if (name != NULL && !options_has(span_of("dry-run")) &&
        (given_confirm == NULL || strcmp(given_confirm, name) != 0)) {
        return ctl_usage("%s %s: repeat the name to confirm: %s", ctl->noun, or_empty(ctl->verb),
                         HINT("--yes %s", name));
    }
    foreign_translate(self, ctl, &args);
    partitions_expand(&what, self->what, args.arguments);
    ctl->arguments = args.arguments;
    ctl->argument_count = args.count;
    ctl->what = buf_text(&what);
    int result =
        self->partitions != NULL ? partitions_run(self, ctl, run_in_partition) : run_row(self, ctl);
    ctl->arguments = NULL; /* both end with this function */
    ctl->what = NULL;
    return result;
}
