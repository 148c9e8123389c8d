/* debug: collects what is needed to find the cause of a node's problem. Most of it is the output of
 * system commands and of other adminctl commands. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/err.h"

#include "adminctl/backup/archive.h"
#include "adminctl/base/command.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/diagnose/bundle.h"
#include "adminctl/node/locate.h"
#include "adminctl/records/exec.h"
#include "common/base/str.h"
#include "common/store/fs.h"

enum { PART_BYTES_MAX = 64 << 20, CONFIG_BYTES_MAX = 1 << 20 };

#define FOLDER "railgun-debug/"
#define CTL                                                                                        \
    "\"$PROGRAMS/adminctl\" ${DIR:+-d \"$DIR\"} ${SERVER:+-s \"$SERVER\"} --timeout 5s -o json "

static const struct part {
    const char *name;
    const char *about;
    const char *command; /* a command line for the shell */
    enum { ONCE, EACH_NODE } scope;
} parts[] = {
    {"status.json", "state and counters of the daemons", CTL "status --counters", EACH_NODE},
    {"namespaces.json", "names of the namespaces", CTL "namespace ls", ONCE},
    {"streams.json", "names, sizes and rates of all streams and groups", CTL "top --once", ONCE},
    {"cluster.json", "nodes of the cluster", CTL "cluster status", ONCE},
    {"doctor.json", "what adminctl doctor finds", CTL "doctor", ONCE},
    {"versions.txt", "versions of programs and system",
     "for name in adminctl raftd tierd logd routerd frontd pushd; do "
     "\"$PROGRAMS/$name\" --version; done; "
     "uname -srvm; cat /etc/os-release",
     ONCE},
    {"limits.txt", "limits of the daemons",
     "for lock in \"$RUN\"/*.lock; do echo \"== $lock\"; cat \"/proc/$(cat \"$lock\")/limits\"; "
     "done; echo '== adminctl'; cat /proc/self/limits",
     EACH_NODE},
    {"machine.txt", "load, memory and disks",
     "cat /proc/loadavg /proc/meminfo; timeout 10 df -hT; timeout 10 df -i", ONCE},
    {"log.txt", "last 1,000 lines of each log",
     "if [ -n \"$DIR\" ]; then tail -n 1000 \"$DIR\"/log/*.log; "
     "else journalctl --no-pager -n 4000 -u 'railgun-*'; fi",
     EACH_NODE},
};
enum { PARTS = sizeof(parts) / sizeof(parts[0]) };
static const char config_name[] = "configuration.txt";
static const char config_about[] = "settings, without the values of secret ones";

/* `below` is "", or the folder in the archive for another node of the machine. */
static void add_commands(const struct ctl *ctl, const struct place *place, const char *below,
                         uint64_t now_s, struct buf *tar)
{
    char programs[NODE_PATH_MAX] = "/usr/bin";
    (void) fs_program_dir(programs); /* fails only without /proc */
    const struct exec_variable variables[] = {
        {"PROGRAMS", programs},
        {"DIR", access(place->dir, F_OK) == 0 ? place->dir : ""},
        {"SERVER", ctl->server != NULL && below[0] == '\0' ? ctl->server : ""},
        {"RUN", place->run},
    };
    for (size_t i = 0; i < PARTS; i++) {
        if (below[0] != '\0' && parts[i].scope == ONCE) {
            continue;
        }
        LOCAL_BUF(command);
        LOCAL_BUF(text);
        buf_printf(&command, "exec 2>&1; %s", parts[i].command);
        /* if the command fails, its output says why */
        (void) exec_run(buf_text(&command), (struct rg_bytes){0}, variables,
                        sizeof(variables) / sizeof(variables[0]), &text, PART_BYTES_MAX);
        bundle_add(tar, STR_FORMAT(100, FOLDER "%s%s", below, parts[i].name), buf_span(&text),
                   now_s);
    }
}

static void add_configuration(const struct place *place, const char *below, uint64_t now_s,
                              struct buf *tar)
{
    LOCAL_BUF(out);
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        LOCAL_BUF(text);
        const char *path =
            STR_FORMAT(NODE_PATH_MAX + 64, "%s/%s.conf", place->etc, node_daemons[i]);
        buf_printf(&out, "== %s\n", path);
        if (node_conf_load(path, CONFIG_BYTES_MAX, &text) != 0) {
            buf_append_text(&out, "cannot be read\n");
        } else {
            bundle_settings(buf_span(&text), &out);
        }
    }
    bundle_add(tar, STR_FORMAT(100, FOLDER "%s%s", below, config_name), buf_span(&out), now_s);
}

/* Create the file; an existing one stays as it is. Returns 0 or an errno. */
static int write_file(const char *path, const struct buf *content)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int error = fd < 0 || output_write_to(fd, buf_span(content)) != 0 ? errno : 0;
    if (fd >= 0 && close(fd) < 0 && error == 0) {
        error = errno;
    }
    if (fd >= 0 && error != 0) {
        (void) unlink(path); /* an incomplete archive is useless */
    }
    return error;
}

static int print(const struct ctl *ctl, const char *path, const struct buf *archive)
{
    struct output *out = report_object(ctl);
    output_text(out, "file", span_of(path));
    output_number_as(out, "bytes", archive->size, BYTES_TEXT(archive->size));
    output_list(out, "contents");
    for (size_t i = 0; i <= PARTS; i++) {
        output_object(out, NULL);
        output_text(out, "name", span_of(i < PARTS ? parts[i].name : config_name));
        output_text(out, "about", span_of(i < PARTS ? parts[i].about : config_about));
        output_end(out);
    }
    return report_end(&out);
}

static int debug_bundle(struct ctl *ctl)
{
    struct place place = {0};
    LOCAL_BUF(tar);
    LOCAL_BUF(archive);
    char path[NODE_PATH_MAX];
    time_t now_s = time(NULL);
    struct tm parts_of_now;
    (void) strftime(path, sizeof(path), "railgun-debug-%Y%m%dT%H%M%SZ.tar.gz",
                    gmtime_r(&now_s, &parts_of_now));
    const char *file = ctl->argument_count > 0 ? ctl->arguments[0] : path;
    static struct disks disks; /* ctl->dir may point into it */
    place_find_disks(ctl, false, &disks);
    int result = place_find(ctl, &place);
    if (result < 0) {
        return ctl_fail(ctl, result, NULL, "cannot find the folders of the node");
    }
    add_commands(ctl, &place, "", (uint64_t) now_s, &tar);
    add_configuration(&place, "", (uint64_t) now_s, &tar);
    for (size_t i = 0; i < disks.count; i++) {
        if (i != disks.own && disks.items[i].state.fault[0] == '\0') {
            const char *below = STR_FORMAT(32, "disk-%zu/", i + 1);
            place_of_disk(&disks, &disks.items[i], &place);
            add_commands(ctl, &place, below, (uint64_t) now_s, &tar);
            add_configuration(&place, below, (uint64_t) now_s, &tar);
        }
    }
    archive_append_end(&tar);
    if (!exec_run("gzip -c", (struct rg_bytes){tar.data, tar.size}, NULL, 0, &archive,
                  PART_BYTES_MAX)) {
        result = ctl_fail_with(ERR_IO, "the program gzip fails", "install gzip",
                               "cannot compress the archive");
    } else {
        int error = write_file(file, &archive);
        result = error == 0 ? print(ctl, file, &archive)
                            : ctl_fail_with(ERR_IO, strerror(error), "give another FILE",
                                            "cannot write '%s'", file);
    }
    return result;
}

const struct command debug_commands[] = {
    {.usage = "adminctl debug VERB ...",
     .summary = "collect status, configuration and logs for others who help"},
    {.usage = "adminctl debug bundle [FILE]",
     .summary = "collect state, configuration and logs in one file, for others",
     .help = "Write what others need to help you into one file, FILE or railgun-debug-TIME.tar.gz: "
             "status, counters, names of streams and groups, configuration, the last lines of the "
             "logs, versions, limits. The nodes on other disks of the machine get a folder "
             "each.\nIt contains no payloads, keys or tokens. It works without a "
             "running node, too.",
     .run = debug_bundle},
    {0},
};
