/* auth: shows which user you are and what you may do. */
#include "common/base/invariant.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/request.h"

static const char *given_user;
static const struct option_spec auth_can_specs[] = {
    {"user", 0, OPTION_TEXT, &given_user, "NAME", "ask about this user instead of yourself"},
};

static int auth_can(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {
        MESSAGE(access),
        WITH(op, RAILGUN__ACCESS__OP__CAN),
        .user = borrowed(given_user),
        .verb = borrowed(ctl->arguments[0]),
        .resource = borrowed(ctl->arguments[1]),
    };
    int result = given_user != NULL ? access_connect_root(ctl, NULL) : 0;
    if (result == 0) {
        result = ASK(ctl, &request, "ask what is allowed", &answer);
    }
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* ask returned 0 */
    bool is_allowed = answer->allowed != 0;
    struct output *out = report_object(ctl);
    output_flag(out, "allowed", is_allowed);
    output_text(out, "reason", span_or_empty(answer->reason));
    result = report_end(&out);
    return result != CTL_OK || is_allowed ? result : CTL_DENIED;
}

const struct command auth_commands[] = {
    {.usage = "adminctl auth VERB ...", .summary = "show who you are, and what you may do"},
    {.usage = "adminctl auth whoami",
     .summary = "show which user you are, and your roles",
     .help = "Show which user you are and your roles. Programs on the machine of the node need no "
             "user.",
     .run = access_show_who},
    {.usage = "adminctl whoami",
     .summary = "show which user you are, and your roles",
     .help = "The same as `adminctl auth whoami`.",
     .run = access_show_who},
    {.usage = "adminctl auth can-i VERB TARGET [--user NAME]",
     .summary = "say whether something is allowed, and by which rule",
     .help = "Say whether this is allowed, and which role or rule decides. VERB is pub, sub, "
             "consume, ensure or manage. TARGET is stream:NAME[@GROUP], topic:TOPIC, txn:ID or "
             "subject:SUBJECT. Exit code 6: it is not.",
     OPTIONS(auth_can_specs),
     .run = auth_can},
    {0},
};
