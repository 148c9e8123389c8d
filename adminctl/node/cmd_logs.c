/* logs: shows the logs of this machine's node, through tail or journalctl. */
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/message.h"

#include "adminctl/base/command.h"
#include "adminctl/node/locate.h"

#define DAEMONS "frontd gateway logd pushd raftd routerd tierd"

enum { TAIL_WORDS = 4 };

static bool given_follow;
static uint64_t given_lines = 20;
static const struct option_spec logs_specs[] = {
    {"follow", 'f', OPTION_FLAG, &given_follow, NULL, "go on with new lines, until Ctrl-C"},
    {"lines", 'n', OPTION_NUMBER, &given_lines, "N", "begin with the last N lines (default 20)"},
};

/* Replace this process. Returns an exit code only if the program cannot start. */
static int become(char *const *words)
{
    (void) signal(SIGPIPE, SIG_DFL); /* cannot fail */
    (void) execvp(words[0], words);
    return ctl_refuse(ERR_IO, "cannot run %s: %s", words[0], strerror(errno));
}

static int show_journal(const char *daemon)
{
    char *const words[] = {borrowed("journalctl"),
                           borrowed("--no-pager"),
                           borrowed(STR_FORMAT(48, "--lines=%" PRIu64, given_lines)),
                           borrowed(STR_FORMAT(48, "--unit=railgun-%s*", daemon)),
                           borrowed(given_follow ? "--follow" : NULL),
                           NULL};
    return become(words);
}

static int show_files(const char *dir, const char *daemon)
{
    glob_t files = {.gl_offs = TAIL_WORDS};
    const char *pattern = STR_FORMAT(32, "%s*.log", daemon);
    int error = chdir(STR_FORMAT(NODE_PATH_MAX + 8, "%s/log", dir)) == 0 ? 0 : errno;
    if (error != 0 && error != ENOENT) {
        return ctl_refuse(ERR_IO, "cannot read %s/log: %s", dir, strerror(error));
    }
    if (error != 0 || glob(pattern, GLOB_DOOFFS, NULL, &files) != 0) {
        return ctl_refuse(ERR_NOT_FOUND,
                          "there is no %s/log/%s: give the node's --dir. A node that runs without "
                          "--detach logs to its standard error",
                          dir, pattern);
    }
    const char *words[TAIL_WORDS] = {"tail", "-v", STR_FORMAT(48, "-n%" PRIu64, given_lines),
                                     given_follow ? "-F" : "--"};
    memcpy(files.gl_pathv, words, sizeof(words));
    int result = become(files.gl_pathv);
    globfree(&files);
    return result;
}

static int cmd_logs(struct ctl *ctl)
{
    static struct place place;
    const char *daemon = or_empty(ctl->arguments[0]);
    if (daemon[0] != '\0' && !text_is_among(span_of(daemon), DAEMONS)) {
        return ctl_usage("logs: DAEMON is one of: " DAEMONS);
    }
    if (ctl->server != NULL || ctl->format == OUTPUT_JSON) {
        return ctl_usage("logs: this shows the lines of this machine's node, so it takes neither "
                         "--server nor -o json");
    }
    int result = place_find(ctl, &place);
    if (result < 0) {
        return ctl_fail(ctl, result, NULL, "cannot find the folders of the node");
    }
    return place.dir[0] != '\0' ? show_files(place.dir, daemon) : show_journal(daemon);
}

const struct command logs_commands[] = {
    {.usage = "adminctl logs [DAEMON] [--follow] [--lines N]",
     .summary = "show the logs of this machine's node",
     .help = "Show the last lines of each log of the node on this machine: from the files of "
             "`adminctl up --detach`, or from the journal of the package's services. DAEMON is one "
             "of: " DAEMONS ".",
     OPTIONS(logs_specs),
     .run = cmd_logs},
    {0},
};
