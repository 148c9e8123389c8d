/* explain: prints one entry of the error list, or all, or a reason of the health. Needs no server. */
#include <ctype.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/span.h"
#include "common/base/str.h"
#include "common/show/suggest.h"
#include "common/wire/reason_kinds.h"

#include "adminctl/base/command.h"

static const char *class_text(enum err_class class_)
{
    switch (class_) {
    case ERR_CLASS_INFO:
        return "not needed: this is information, not a failure";
    case ERR_CLASS_REJECT:
        return "no: the same request gets the same answer";
    case ERR_CLASS_RETRY:
        return "yes, after a short wait: nothing was done";
    case ERR_CLASS_UNSURE:
        return "only with message IDs or an expected offset: the outcome is unknown";
    case ERR_CLASS_LOCAL:
        return "local: never sent over the network";
    default:
        return "";
    }
}

static void put(struct output *out, const struct err_info *info)
{
    output_object(out, NULL);
    output_number(out, "code", (uint64_t) info->number);
    output_text(out, "name", span_of(info->name));
    output_text(out, "meaning", span_of(info->meaning));
    output_text(out, "retry", span_of(class_text(info->class_)));
    output_text(out, "remedy", span_of(info->remedy));
    output_end(out);
}

/* Returns NULL if no name is similar. */
static const char *nearest_name(const char *typed)
{
    char *name = STR_FORMAT(32, "%s", typed);
    size_t count = 0;
    const struct err_info *list = err_list(&count);
    struct suggest suggest;
    for (char *at = name; *at != 0; at++) {
        *at = (char) toupper((unsigned char) *at);
    }
    suggest_start(&suggest, span_of(name));
    for (size_t i = 0; i < count; i++) {
        suggest_try(&suggest, list[i].name);
    }
    return suggest.best;
}

static int explain_reason(struct ctl *ctl, const struct reason_info *reason)
{
    LOCAL_BUF(remedy);
    for (const char *at = reason->remedy; *at != '\0'; at++) {
        buf_append_byte(&remedy, *at == '#' ? 'N' : (uint8_t) *at);
    }
    struct output *out = report_object(ctl);
    output_text(out, "name", span_of(reason->name));
    output_text(out, "meaning",
                span_of("the cluster is not healthy: adminctl cluster status has the details"));
    output_text(out, "remedy", buf_span(&remedy));
    return report_end(&out);
}

static int cmd_explain(struct ctl *ctl)
{
    uint64_t number = 0;
    size_t count = 0;

    if (ctl->argument_count == 0) {
        const struct err_info *list = err_list(&count);
        struct output *all = report_list(ctl);
        for (size_t i = 0; i < count; i++) {
            put(all, &list[i]);
        }
        return report_end(&all);
    }
    const char *word = ctl->arguments[0];
    word += word[0] == '-'; /* accept negative codes, too, as the library returns them */
    const struct err_info *info = NULL;
    if (str_to_u64(span_of(word), &number) == 0) {
        info = number < 100000 ? err_find((int) number) : NULL;
    } else {
        info = err_find_name(strncasecmp(word, "ERR_", 4) == 0 ? word + 4 : word);
    }
    for (size_t i = 0; info == NULL && i < REASON_KINDS; i++) {
        if (strcasecmp(word, reason_kinds[i].name) == 0) {
            return explain_reason(ctl, &reason_kinds[i]);
        }
    }
    const char *near = info == NULL ? nearest_name(word) : NULL;
    if (near != NULL) {
        return ctl_refuse(ERR_NOT_FOUND, "unknown error '%s': did you mean %s?", word, near);
    }
    if (info == NULL) {
        return ctl_refuse(ERR_NOT_FOUND, "unknown error '%s': adminctl explain lists all", word);
    }
    struct output *out = output_new(ctl->format);
    put(out, info);
    return report_end(&out);
}

const struct command explain_commands[] = {
    {.usage = "adminctl explain [CODE|NAME]",
     .summary = "explain an error code and what to do",
     .help = "Show what an error means, whether to retry, and what to do. Without an argument: "
             "list all errors. NAME may also be a reason of `cluster status`, such as seal_behind.",
     .run = cmd_explain},
    {0},
};
