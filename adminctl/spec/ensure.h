/* ensure: sends an Ensure and prints the answer, for people and programs. */
#ifndef ADMINCTL_SPEC_ENSURE_H
#define ADMINCTL_SPEC_ENSURE_H

#include "common/show/info.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

#define ENSURE_MODE_WORDS "update|check|warn|create-only"
#define ENSURE_MODE_HELP                                                                           \
    "update (default); check: change nothing; warn: a difference is no error; create-only: "       \
    "never change what exists"
/* The option --mode. `target` points to an unsigned, which gets a Railgun__Ensure__Mode. */
#define ENSURE_MODE_OPTION(target)                                                                 \
    {                                                                                              \
        "mode", 'm', OPTION_CHOICE, (target), ENSURE_MODE_WORDS, ENSURE_MODE_HELP                  \
    }
#define ENSURE_VERSION_OPTION(target)                                                              \
    {                                                                                              \
        "version", 'V', OPTION_NUMBER, (target), "N",                                              \
            "version of this configuration; changes need a higher one (default: the stored one, "  \
            "at first 1)"                                                                          \
    }

/* The object that is ensured, as the output names it. Borrowed. */
struct ensure_object {
    const char *kind;   /* name of the object's field in the output: "stream" */
    const char *stream; /* the stream of a group; otherwise NULL */
    const char *name;
    uint32_t partitions; /* if the result is that of a whole topic; otherwise 0 */
};

/* Send the request and print the result. Returns an exit code: CTL_CONFLICT if the configuration
 * differs, unless the mode is `warn`. */
int ensure_ask(struct ctl *ctl, const struct ensure_object *object, const Railgun__Ensure *request);

/* Print an answer with its differences, as ensure_ask does. */
int ensure_show(struct ctl *ctl, const struct ensure_object *object,
                const Railgun__EnsureOk *answer, bool warn);
/* Print an error, as ensure_ask does. If the server has sent differences, print them first, with
 * the result "differs". Then print "cannot <what>" and the reason. `refusal` may be NULL.
 * `has_version`: the command has the option --version. */
int ensure_explain(struct ctl *ctl, const struct ensure_object *object, int error,
                   const Railgun__Error *refusal, const char *what, bool has_version);
/* For `set`: returns an exit code after printing the error if a locked field differs, or 0. */
int ensure_refuse_locked(const Railgun__EnsureOk *answer);

#endif
