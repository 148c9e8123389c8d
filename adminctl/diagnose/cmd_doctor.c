/* doctor: finds the node of this machine and checks what it needs. Works without a running node. */
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/request.h"
#include "adminctl/base/scale.h"
#include "adminctl/diagnose/doctor.h"
#include "adminctl/diagnose/doctor_machines.h"
#include "adminctl/node/child.h"
#include "adminctl/node/locate.h"
#include "adminctl/node/removed.h"

enum {
    PORT_DEFAULT = 7470,
    START_SECONDS = 60, /* the daemons of a node start within this time */
    RECENT_SECONDS = 300,
};

/* --- daemons --- */

/* Nodes that were set up by hand may have no tierd and no pushd. */
static bool is_left_out(const struct place *place, const char *daemon)
{
    return (strcmp(daemon, "tierd") == 0 || strcmp(daemon, "pushd") == 0) &&
           access(STR_FORMAT(NODE_PATH_MAX + 64, "%s/%s-0.lock", place->run, daemon), F_OK) != 0;
}

static void add_stopped(struct doctor *doctor, const struct place *place, const char *daemon,
                        unsigned instance)
{
    const struct child_place logs = {.dir = place->dir, .to_files = place->dir[0] != '\0'};
    struct child child;
    char why[CHILD_ERROR_SIZE];
    child_init(&child, daemon, instance);
    child_last_error(&child, &logs, why);
    doctor_add(doctor, "daemon",
               logs.to_files ? "read its log; it is started again every few seconds"
                             : "systemctl status 'railgun-*', journalctl -u 'railgun-*'",
               "%s is down%s%s", instance == 0 ? daemon : child.name,
               why[0] != '\0' ? "; its last error: " : "", why);
    child_release(&child);
}

/* Find daemons that were restarted recently: they started much later than the node's first one. */
static void check_restarted(struct doctor *doctor, const struct place *place)
{
    time_t now_s = time(NULL);
    time_t first_s = now_s;
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        if (place->started_s[i] != 0 && place->started_s[i] < first_s) {
            first_s = place->started_s[i];
        }
    }
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        time_t started_s = place->started_s[i];
        if (started_s > first_s + START_SECONDS && started_s + RECENT_SECONDS > now_s) {
            doctor_add(doctor, "daemon", "if nobody stopped it, look for errors in its log",
                       "%s was started again %lld s ago", node_daemons[i],
                       (long long) (now_s > started_s ? now_s - started_s : 0));
        }
    }
}

/* Does a daemon of this kind run? `name` is "logd-0". */
static bool is_running(const struct place *place, const char *name)
{
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        if (strncmp(name, node_daemons[i], strlen(node_daemons[i])) == 0) {
            return place->is_running[i];
        }
    }
    return false;
}

static void add_hung(struct doctor *doctor, const struct place *place, const char *name)
{
    LOCAL_BUF(pids);
    place_put_pids(place, name, &pids);
    doctor_add(doctor, "daemon",
               "read its log, and check its disk; if it hangs, kill -9 makes it start again",
               "%s runs, but does not answer%s", name, buf_text(&pids));
}

/* --- the cluster --- */

static bool has_finding(const struct doctor *doctor, const char *check)
{
    for (unsigned i = 0; i < doctor->count; i++) {
        if (strcmp(doctor->findings[i].check, check) == 0) {
            return true;
        }
    }
    return false;
}

/* Has a check of this node found the same, in more detail? */
static bool is_found(const struct doctor *doctor, const Railgun__HealthReason *reason, uint64_t own)
{
    const char *kind = or_empty(reason->kind);
    return reason->node == own &&
           ((strncmp(kind, "daemon_", strlen("daemon_")) == 0 && has_finding(doctor, "daemon")) ||
            (strcmp(kind, "records_damaged") == 0 && has_finding(doctor, "records")) ||
            (strcmp(kind, "removed") == 0 && has_finding(doctor, "cluster")));
}

/* The findings borrow their remedies from `status`. */
static void check_health(struct doctor *doctor, const Railgun__ClusterOk *status, uint64_t own)
{
    for (size_t i = 0; status->health != NULL && i < status->health->n_reasons; i++) {
        const Railgun__HealthReason *reason = status->health->reasons[i];
        LOCAL_BUF(problem);
        health_put_problem(reason, &problem);
        if (!is_found(doctor, reason, own)) {
            doctor_add(doctor, "cluster", or_empty(reason->remedy), "%s: %s",
                       or_empty(reason->state), buf_text(&problem));
        }
    }
}

/* This may be intended, so it is only a note. */
static void note_closed_nodes(const Railgun__ClusterOk *status)
{
    LOCAL_BUF(closed);
    bool has_open = false;
    for (size_t i = 0; i < status->n_nodes; i++) {
        const char *client = status->nodes[i]->client;
        if (client == NULL) {
            continue;
        }
        if (strncmp(client, "127.", strlen("127.")) == 0 ||
            strncmp(client, "[::1]:", strlen("[::1]:")) == 0) {
            buf_printf(&closed, "%snode %u", closed.size != 0 ? ", " : "", status->nodes[i]->node);
        } else {
            has_open = true;
        }
    }
    if (has_open && closed.size != 0) {
        ctl_note("warning: other nodes are open to clients, but these listen only on loopback: %s. "
                 "Clients on other machines cannot fail over to them: set listen.address in their "
                 "frontd.conf",
                 buf_text(&closed));
    }
}

/* Ask frontd which daemons are not ready, and for the state of the cluster. */
static void check_states(struct doctor *doctor, struct ctl *ctl, const struct place *place,
                         Railgun__ClusterOk **ret_status)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    const char *dir = ctl->dir;
    ctl->is_quiet = true;
    ctl->dir = place->dir[0] != '\0' ? place->dir : NULL;
    int result = ask_describe(ctl, NULL, NULL, NULL, &answer);
    bool has_status = result == 0 && health_ask_daemons(ctl, NULL, ret_status) == 0;
    uint32_t refusing = removed_by(*ret_status);
    ctl->is_quiet = false;
    ctl->dir = dir;
    if (result != 0) {
        add_hung(doctor, place, "frontd");
        return;
    }
    for (size_t i = 0; i < answer->node->n_daemons; i++) {
        const Railgun__DaemonInfo *daemon = answer->node->daemons[i];
        const char *name = or_empty(daemon->daemon);
        const char *state = daemon->state != NULL ? daemon->state : "unknown";
        if (strcmp(state, "down") == 0 && strcmp(name, PRESENCE_GATEWAY_NAME) == 0 &&
            daemon->pid == 0) {
            add_stopped(doctor, place, "frontd", PRESENCE_GATEWAY);
        } else if (strcmp(state, "down") == 0 && is_running(place, name)) {
            add_hung(doctor, place, name);
        } else if (strcmp(state, "waiting") == 0) {
            doctor_add(doctor, "daemon",
                       has_status && health_is_old_level(*ret_status)
                           ? "raise the level, as the check `cluster` says"
                           : "start what it waits for, or correct cluster.seeds",
                       "%s: %s", name, or_empty(daemon->detail));
        } else if (strcmp(state, "ready") != 0 && strcmp(state, "down") != 0) {
            doctor_add(doctor, "daemon", "wait a moment; then look for errors in its log",
                       "%s is not ready: %s %s", name, state, or_empty(daemon->detail));
        }
    }
    uint64_t lost = 0;
    if (ask_find_counter(answer->node, "railgun_lost_records", &lost) && lost != 0) {
        doctor_add(doctor, "records",
                   "check the disk; `adminctl stream verify --all` names the records",
                   "%llu records are damaged, and no other copy exists", (unsigned long long) lost);
    }
    if (refusing != 0) {
        doctor_add(doctor, "cluster", removed_remedy(place->dir),
                   "node %u refuses this node, which was removed from the cluster",
                   (unsigned) refusing);
    }
    if (has_status) {
        check_health(doctor, *ret_status, answer->node->node);
        note_closed_nodes(*ret_status);
        doctor_check_room(doctor, *ret_status);
        doctor_note_hosts(*ret_status);
        doctor_note_names(*ret_status);
    } else if (doctor->count == 0) {
        doctor_add(doctor, "cluster", "adminctl cluster status",
                   "the state of the cluster cannot be read");
    }
}

/* --- the machine --- */

static void check_port(struct doctor *doctor, const struct place *place)
{
    struct scale scale = {0};
    LOCAL_BUF(port);
    LOCAL_BUF(address);
    LOCAL_BUF(problem); /* not printed here: `up` reports the problem */
    uint64_t number = PORT_DEFAULT;
    if (place->dir[0] != '\0') {
        node_conf_read(place->dir, "frontd", "listen.port", &port);
        node_conf_read(place->dir, "frontd", "listen.address", &address);
        /* `up` selects the port in the same way */
        if (scale_read(place->dir, &scale, &problem) == 0 && scale.port[0] != '\0' &&
            strcmp(scale.replaced_port, buf_text(&port)) == 0) {
            buf_set(&port, span_of(scale.port));
        }
    }
    if (port.size != 0 && (str_to_u64(buf_span(&port), &number) < 0 || number > UINT16_MAX)) {
        number = 0;
    }
    if (number != 0) {
        doctor_check_port(doctor, address.size != 0 ? buf_text(&address) : "127.0.0.1",
                          (uint16_t) number);
    }
}

/* A frontd that runs reports this itself, in the health. */
static void check_certificate(struct doctor *doctor, const struct place *place)
{
    LOCAL_BUF(problem);
    if (place->dir[0] != '\0') {
        certificate_check(place->dir, &problem);
    }
    if (problem.size != 0) {
        doctor_add(doctor, "certificate", "correct the files, or their paths in frontd.conf", "%s",
                   buf_text(&problem));
    }
}

/* --- the command --- */

static int print(const struct ctl *ctl, const struct doctor *doctor)
{
    if (doctor->count == 0 && ctl->format == OUTPUT_TABLE) {
        return output_write(span_of("nothing is wrong\n"));
    }
    struct output *out = report_list(ctl);
    for (unsigned i = 0; i < doctor->count; i++) {
        const struct doctor_finding *finding = &doctor->findings[i];
        output_object(out, NULL);
        output_text(out, "check", span_of(finding->check));
        output_text(out, "problem", buf_span(&finding->problem));
        output_text(out, "remedy", span_of(finding->remedy));
        output_end(out);
    }
    return output_finish(&out);
}

static void check_folders(struct doctor *doctor, const struct place *place)
{
    doctor_check_disk(doctor, place->data[0]);
    for (size_t i = 0; i < 2; i++) {
        doctor_check_permission(doctor, place->data[i]);
    }
    doctor_check_permission(doctor, place->run);
}

static void check_running(struct doctor *doctor, const struct place *place)
{
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        if (!place->is_running[i] && !is_left_out(place, node_daemons[i])) {
            add_stopped(doctor, place, node_daemons[i], 0);
        }
    }
    check_restarted(doctor, place);
}

static void check_failing(struct doctor *doctor, const struct place *place)
{
    LOCAL_BUF(failing);
    if (place_put_failing(place, &failing)) {
        doctor_add(doctor, "daemon", "read its log; it is started again every few seconds", "%s",
                   buf_text(&failing));
    }
}

/* The node that was asked for, and through it the cluster. */
static int check_own(struct doctor *doctor, struct ctl *ctl, bool is_further,
                     Railgun__ClusterOk **ret_status)
{
    struct place place = {0};
    int result = place_find(ctl, &place);
    if (result < 0) {
        return ctl_fail(ctl, result, NULL, "cannot find the folders of the node");
    }
    doctor_check_limits(doctor, place.pid);
    doctor_check_clock(doctor);
    check_folders(doctor, &place);
    if (place.running != 0) {
        check_running(doctor, &place);
    } else {
        ctl_note("no node runs%s%s: only the machine is checked",
                 place.dir[0] != '\0' ? " in " : "", place.dir);
    }
    if (place.running == 0 && !is_further) {
        check_port(doctor, &place);
    }
    if (place.is_running[NODE_FRONTD_AT]) {
        check_states(doctor, ctl, &place, ret_status);
    } else {
        check_certificate(doctor, &place);
    }
    if (!has_finding(doctor, "daemon")) {
        check_failing(doctor, &place);
    }
    return 0;
}

static void check_sibling(struct doctor *doctor, const struct disks *disks, const struct disk *disk)
{
    struct place place;
    place_of_disk(disks, disk, &place);
    check_folders(doctor, &place);
    unsigned first = doctor->count;
    if (place.running != 0) {
        check_running(doctor, &place);
        check_failing(doctor, &place);
    } else if (disks->items[disks->own].state.is_running) {
        doctor_add(doctor, "daemon", "adminctl up starts it, or says why it cannot",
                   "a node does not run");
    }
    if (place.running == 0 && disk->port != 0) {
        doctor_check_port(doctor, "127.0.0.1", disk->port);
    }
    for (unsigned i = first; i < doctor->count; i++) {
        buf_printf(&doctor->findings[i].problem, " (in %s)", disk->path);
    }
}

static int cmd_doctor(struct ctl *ctl)
{
    static struct disks disks; /* ctl->dir may point into it */
    struct doctor doctor = {0};
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    place_find_disks(ctl, true, &disks);
    const struct disk_state *own = &disks.items[disks.own].state;
    int result = own->fault[0] == '\0' || own->is_hidden
                     ? check_own(&doctor, ctl, disks.own != 0, &status)
                     : 0;
    if (result != 0) {
        return result;
    }
    doctor_check_folders(&doctor, &disks);
    for (size_t i = 0; i < disks.count; i++) {
        if (i != disks.own && disks.items[i].state.fault[0] == '\0') {
            check_sibling(&doctor, &disks, &disks.items[i]);
        }
    }
    for (unsigned i = 0; i < doctor.count; i++) {
        health_name_gateway(ctl, &doctor.findings[i].problem);
    }
    int exit_code = doctor.count == 0 ? CTL_OK : CTL_FAILED;
    result = print(ctl, &doctor);
    doctor_release(&doctor);
    return result == 0 ? exit_code : CTL_FAILED;
}

const struct command doctor_commands[] = {
    {.usage = "adminctl doctor",
     .summary = "show what is wrong on this machine, and what to do",
     .help = "Show what is wrong on this machine, and what to do: limits, clock, disks, "
             "permissions, port, daemons, and the health of its cluster. It needs no running node. "
             "Exit code 0 if nothing is wrong, else 1.\n`adminctl -d DIR doctor` checks the node "
             "in DIR, and those on its other disks. Without -d it is the one in the folder 'run', "
             "or the installed services.",
     .run = cmd_doctor},
    {0},
};
