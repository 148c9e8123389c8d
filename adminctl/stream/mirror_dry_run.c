/* mirror_dry_run: lets a copier on this machine look at the source, and asks the cluster whether it
 * would take the copies. Changes nothing at either site. */
#include <errno.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/store/fs.h"
#include "common/wire/mirror.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/report.h"
#include "adminctl/stream/mirror_remarks.h"
#include "adminctl/stream/mirror_verbs.h"
#include "adminctl/stream/unmatched.h"

enum { READ_BYTES = 64 << 10, ENSURES_MAX = 5000 };

/* Give the program its order, and collect its output. Returns 0 or an errno. */
static int run(const char *path, struct span order, struct buf *out, int *ret_status)
{
    int ends[2];
    pid_t pid;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return errno;
    }
    char *arguments[] = {borrowed(path), borrowed("--dry-run"), NULL};
    posix_spawn_file_actions_t files;
    (void) posix_spawn_file_actions_init(&files); /* these fail only without memory */
    (void) posix_spawn_file_actions_adddup2(&files, ends[1], STDIN_FILENO);
    (void) posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
    int error = posix_spawn(&pid, path, &files, NULL, arguments, environ);
    (void) posix_spawn_file_actions_destroy(&files);
    fs_close(ends[1]);
    if (error == 0) { /* if one of these fails, so does the program */
        uint8_t head[4];
        bytes_put_u32(head, (uint32_t) order.size);
        (void) send(ends[0], head, sizeof(head), MSG_NOSIGNAL);
        (void) send(ends[0], order.data, order.size, MSG_NOSIGNAL);
        (void) shutdown(ends[0], SHUT_WR);
        for (ssize_t size; (size = read(ends[0], buf_reserve(out, READ_BYTES), READ_BYTES)) > 0;) {
            buf_advance(out, (size_t) size);
        }
    }
    fs_close(ends[0]);
    return error == 0 && waitpid(pid, ret_status, 0) < 0 ? errno : error;
}

/* `found` gets a Remarks. Returns an exit code. */
static int ask_copier(struct ctl *ctl, const Railgun__Ensure *request, struct buf *found)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    Railgun__MirrorSpec spec = *request->stream->mirror;
    if (ask_describe(ctl, request->name, NULL, NULL, &stored) == 0 &&
        stored->stream->spec->mirror != NULL) {
        spec.streams = spec.streams != NULL ? spec.streams : stored->stream->spec->mirror->streams;
        spec.exclude = spec.exclude != NULL ? spec.exclude : stored->stream->spec->mirror->exclude;
    }
    Railgun__MirrorEntry entry = {MESSAGE(mirror_entry), .name = borrowed(ctl->arguments[0]),
                                  .spec = &spec};
    char programs[PATH_MAX] = "/usr/bin";
    int status = 0;
    LOCAL_SECRET(order);
    LOCAL_BUF(path);
    (void) fs_program_dir(programs); /* fails only without /proc */
    buf_printf(&path, "%s/%s", programs, or_empty(mirror_copier(span_of(spec.from))));
    scan_pack(&order, &entry.base);
    int error = run(buf_text(&path), buf_span(&order), found, &status);
    if (error != 0) {
        return ctl_refuse(ERR_IO, "a dry run needs %s on this machine: %s", buf_text(&path),
                          strerrordesc_np(error));
    }
    return status == 0
               ? 0
               : ctl_refuse(ERR_IO, "cannot %s: %s%s", ctl->what,
                            WEXITSTATUS(status) == 1 ? buf_text(found) : "the copier has failed",
                            stored != NULL && spec.secret == NULL
                                ? "\nA dry run cannot use a stored secret: add --secret-file."
                                : "");
}

struct trial {
    struct ctl *ctl;
    const Railgun__Ensure *mirror;
    struct hash64 *taken; /* by the hash of its name: why a stream here cannot be the copy */
    struct buf ensures;   /* an EnsureAll with the copies that are not tried yet */
    struct buf remarks;
    struct output *out;
};

static int take_stream(void *ud, const Railgun__ListItem *item)
{
    struct trial *self = ud;
    const char *owner =
        item->copy_of == NULL && item->copy != NULL ? item->copy->mirror : item->copy_of;
    /* A frozen stream may become a copy again. */
    bool is_taken = strcmp(or_empty(owner), self->ctl->arguments[0]) != 0 && item->frozen == 0;
    if (is_taken || (item->copy_of != NULL && item->copy != NULL && item->copy->diverged)) {
        const char *why = is_taken ? MIRROR_NAME_TAKEN : "its copy has diverged: delete the copy";
        (void) hash64_put(self->taken, hash_bytes(span_of(item->name), 0), borrowed(why)); /* new */
    }
    return 0;
}

/* Try the mirror and `ensures`. Each copy becomes a row or a remark. Returns an exit code. */
static int try_ensures(struct trial *self)
{
    LOCAL_MESSAGE(Railgun__EnsureAll, request);
    LOCAL_MESSAGE(Railgun__EnsureAllOk, answer);
    LOCAL_SECRET(body);
    size_t begin = pb_begin(&body, ENSURE_ALL__ENSURES);
    scan_pack(&body, &self->mirror->base);
    pb_end(&body, begin);
    buf_append(&body, VIEW_WRITE(&self->ensures, ensure_all, .dry_run = true));
    buf_reset(&self->ensures);
    if (SCAN_UNPACK(buf_span(&body), railgun__ensure_all, &request) != 0) {
        return ctl_refuse(ERR_PROTOCOL, "cannot %s: some settings are malformed", self->ctl->what);
    }
    int result = ASK(self->ctl, request, self->ctl->what, &answer);
    for (size_t i = 0; result == 0 && i < answer->n_outcomes && i < request->n_ensures; i++) {
        const Railgun__Error *refusal = answer->outcomes[i]->refusal;
        if (refusal != NULL && -(int) refusal->code == ERR_VERSION_CONFLICT) {
            refusal = NULL; /* it exists, with other settings */
        }
        struct span name = span_of(or_empty(request->ensures[i]->name));
        const char *taken = hash64_get(self->taken, hash_bytes(name, 0));
        if (i == 0) {
            result = refusal != NULL ? ctl_refuse(-(int) refusal->code, "cannot %s: %s",
                                                  self->ctl->what, or_empty(refusal->detail))
                                     : 0;
        } else if (refusal != NULL || taken != NULL) {
            remarks_add(&self->remarks, RAILGUN__REMARK__KIND__MISSING, name,
                        span_of(refusal != NULL ? or_empty(refusal->detail) : taken));
        } else {
            output_object(self->out, NULL);
            output_text(self->out, "stream", name);
            output_end(self->out);
        }
    }
    return result;
}

static int try_all(struct trial *self)
{
    LOCAL_BUF(found);
    LOCAL_BUF(names);
    Railgun__List list = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, WITH(counts, true)};
    size_t count = 0;
    int result = try_ensures(self);
    if (result != 0) {
        return result;
    }
    result = namespaces_walk(self->ctl, &list, self->ctl->what, take_stream, self);
    if (result != 0) {
        return result;
    }
    result = ask_copier(self->ctl, self->mirror, &found);
    if (result != 0) {
        return result;
    }
    VIEW_EACH (remark, remark, remarks_view(buf_span(&found)).items) {
        unmatched_add(&names, remark.stream);
        if (!REMARK_IS(remark, PLANNED)) {
            remarks_add(&self->remarks, remark.kind, remark.stream, remark.text);
            continue;
        }
        VIEW_WRITE(&self->ensures, ensure_all,
                   WITH_MESSAGE(ensures, ensure, .kind = RAILGUN__KIND__KIND_STREAM,
                                .as_stored = true, .name = remark.stream, .stream = remark.spec,
                                .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY));
        result = ++count % ENSURES_MAX == 0 ? try_ensures(self) : 0;
        if (result != 0) {
            return result;
        }
    }
    /* only a warning, because such a stream may come later */
    (void) unmatched_warn(span_or_empty(self->mirror->stream->mirror->streams), buf_span(&names),
                          "stream");
    return try_ensures(self);
}

int mirror_dry_run(struct ctl *ctl, const Railgun__Ensure *request)
{
    struct trial self = {
        .ctl = ctl, .mirror = request, .taken = hash64_new(), .out = report_object(ctl)};
    size_t missing = 0;
    report_text(self.out, "mirror", ctl->arguments[0]);
    output_list(self.out, "copies");
    int result = try_all(&self);
    output_end(self.out);
    remarks_show(self.out, buf_span(&self.remarks));
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self.remarks)).items) {
        missing += REMARK_IS(remark, MISSING);
    }
    hash64_destroy(&self.taken);
    buf_release(&self.ensures);
    buf_release(&self.remarks);
    if (result != 0) {
        output_discard(&self.out);
        return result;
    }
    result = report_end(&self.out);
    ctl_note("this was a dry run: nothing was changed");
    return result != 0 || missing == 0
               ? result
               : ctl_refuse(
                     ERR_IO,
                     "streams that would get no copy: %zu. Remove the causes, or use --exclude",
                     missing);
}
