/* link: connects and closes a client, and lets threads and tasks wait for its flags. Must never
 * touch the hub in a child process: a thread of the parent may have held its lock. */
#include "sdk/python/native/native.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include "client/base/client.h"

enum {
    SIGNALS_US = 50 * 1000, /* how often a waiting thread looks for Ctrl-C */
    LATE_MS = 2000,         /* every request has ended so long after its timeout */
};

/* --- the hub --- */

void hub_lock(struct hub *self)
{
    (void) pthread_mutex_lock(&self->lock); /* cannot fail */
}

void hub_unlock(struct hub *self)
{
    (void) pthread_mutex_unlock(&self->lock); /* cannot fail */
}

void hub_count_busy(struct hub *self, int change)
{
    hub_lock(self);
    self->busy += (size_t) change;
    if (self->busy == 0) {
        (void) pthread_cond_broadcast(&self->changed);
    }
    hub_unlock(self);
}

void hub_add_loss(struct hub *self, int code, const char *cause)
{
    if (self->losses.count++ == 0) {
        self->losses.code = code;
        (void) snprintf(self->losses.cause, sizeof(self->losses.cause), "%s", cause);
    }
    self->has_losses = true;
}

void hub_note_failure(struct hub *self, int result)
{
    if (result < 0) {
        hub_lock(self);
        hub_add_loss(self, result, rg_last_error(NULL));
        hub_unlock(self);
    }
}

static pthread_cond_t *cond_of(struct hub *hub, const struct flag *flag)
{
    return &hub->flags_raised[(uintptr_t) flag % FLAG_CONDS];
}

void flag_raise(struct hub *hub, struct flag *flag)
{
    flag->is_raised = true;
    if (flag->sleepers != 0) {
        (void) pthread_cond_broadcast(cond_of(hub, flag));
    }
    if (flag->is_watched) {
        flag->is_watched = false;
        MEM_GROW(hub->raised, hub->raised_count, hub->raised_capacity, 16);
        hub->raised[hub->raised_count++] = flag;
        if (hub->raised_count == 1) {
            (void) eventfd_write(hub->event_fd, 1); /* cannot fail: the counter is 0 */
        }
    }
}

PyObject *flag_wait(const struct link *link, struct flag *flag, PyObject *seconds)
{
    double wait = PyFloat_AsDouble(seconds);
    if (PyErr_Occurred() || !link_is_ours(link)) {
        return NULL;
    }
    struct hub *hub = link->hub;
    uint64_t until_us = client_now_us() + (uint64_t) (wait > 0 ? fmin(wait, 1e9) * 1e6 : 0);
    bool is_raised = false;
    do {
        uint64_t pause_us = client_now_us() + SIGNALS_US;
        PyThreadState *thread = PyEval_SaveThread();
        hub_lock(hub);
        flag->sleepers++;
        while (!flag->is_raised && cond_wait_until(cond_of(hub, flag), &hub->lock,
                                                   pause_us < until_us ? pause_us : until_us)) {
        }
        flag->sleepers--;
        is_raised = flag->is_raised;
        hub_unlock(hub);
        PyEval_RestoreThread(thread);
        if (PyErr_CheckSignals() < 0 || !link_is_ours(link)) { /* a signal handler may fork */
            return NULL;
        }
    } while (!is_raised && client_now_us() < until_us);
    return PyBool_FromLong(is_raised);
}

PyObject *flag_watch(const struct link *link, struct flag *flag)
{
    if (!link_is_ours(link)) {
        return NULL;
    }
    hub_lock(link->hub);
    bool is_watched = flag->is_watched = !flag->is_raised;
    hub_unlock(link->hub);
    return PyLong_FromVoidPtr(is_watched ? flag : NULL);
}

/* --- checks and slow calls --- */

bool link_is_ours(const struct link *self)
{
    return self->process == forks ||
           fail_with(RG_ERR_CLOSED, "this was opened before fork(): open it again here", 0);
}

bool link_is_open(const struct link *self)
{
    return link_is_ours(self) &&
           (!self->is_closed || fail_with(RG_ERR_CLOSED, "the client is closed", 0));
}

static _Thread_local struct {
    struct hub *hub;
    PyThreadState *thread;
} slow_call;

bool link_enter(struct link *self)
{
    if (!link_is_open(self)) {
        return false;
    }
    hub_count_busy(self->hub, 1);
    slow_call.hub = self->hub;
    slow_call.thread = PyEval_SaveThread();
    return true;
}

void link_leave(void)
{
    hub_count_busy(slow_call.hub, -1);
    PyEval_RestoreThread(slow_call.thread);
}

/* --- the type Link --- */

static PyObject *link_connect(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_options, name),
        FIELD(rg_options, namespace_),
        FIELD(rg_options, connect_timeout_ms),
        FIELD(rg_options, request_timeout_ms),
        FIELD(rg_options, repeat_with_ids),
        {0},
    };
    struct rg_options options = {0};
    const char *server = NULL;
    PyObject *given = NULL;
    struct link *self = NULL;
    if (!PyArg_ParseTuple(arguments, "sO!", &server, &PyDict_Type, &given) ||
        !fields_from(given, fields, &options) ||
        (self = (struct link *) object_new(link_type)) == NULL) {
        return NULL;
    }
    struct hub *hub = self->hub = MEM_NEW(struct hub);
    (void) pthread_mutex_init(&hub->lock, NULL); /* cannot fail */
    cond_init(&hub->changed);
    for (size_t i = 0; i < FLAG_CONDS; i++) {
        cond_init(&hub->flags_raised[i]);
    }
    list_init(&hub->failed);
    list_init(&self->sources);
    self->process = forks;
    self->timeout_ms = options.request_timeout_ms;
    hub->event_fd = descriptor_lift(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (hub->event_fd == -1) {
        (void) PyErr_SetFromErrno(PyExc_OSError);
        Py_DECREF(self);
        return NULL;
    }
    PyThreadState *thread = PyEval_SaveThread();
    int result = rg_connect(server, &options, &self->client);
    PyEval_RestoreThread(thread);
    if (result < 0) {
        Py_DECREF(self);
        return fail(result);
    }
    client_never_wait_for_room(self->client);
    return (PyObject *) self;
}

static void link_dealloc(PyObject *object)
{
    struct link *self = (struct link *) object;
    if (self->process == forks && self->client == NULL) { /* else callbacks may still come */
        sources_free(self);
        if (self->hub->event_fd != -1) {
            (void) close(self->hub->event_fd); /* no data is lost: it is not a file */
        }
        mem_free(self->hub->raised);
        mem_free(self->hub);
    }
    object_free(object);
}

/* Without the GIL. */
static void link_send_all(struct link *self)
{
    (void) rg_flush(self->client, self->timeout_ms + LATE_MS); /* the outcomes have the errors */
    hub_note_failure(self->hub, rg_es_flush(self->client, self->timeout_ms));
}

static PyObject *link_flush(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    if (!link_enter((struct link *) object)) {
        return NULL;
    }
    link_send_all((struct link *) object);
    link_leave();
    Py_RETURN_NONE;
}

/* Python's exit handlers do not get the exit status. This one runs after the interpreter's end. */
static void link_close_at_exit(int status, void *ud)
{
    struct link *self = ud;
    if (self->process == forks) {
        sources_close(self, !status_is_orderly(status));
        (void) rg_close(&self->client); /* link_send_all has noted the failures */
    }
}

static PyObject *link_close(PyObject *object, PyObject *has_crashed)
{
    struct link *self = (struct link *) object;
    if (self->process != forks || self->is_closed) {
        Py_RETURN_NONE;
    }
    self->is_closed = true;
    sources_wake(self);
    PyThreadState *thread = PyEval_SaveThread();
    link_send_all(self); /* rg_close would not send anything again after a lost connection */
    hub_lock(self->hub);
    while (self->hub->busy != 0) {
        (void) pthread_cond_wait(&self->hub->changed, &self->hub->lock);
    }
    hub_unlock(self->hub);
    bool awaits_status = has_crashed == Py_None && sources_have_in_hand(self) &&
                         on_exit(link_close_at_exit, self) == 0;
    if (!awaits_status) {
        sources_close(self, has_crashed == Py_True);
        (void) rg_close(&self->client); /* link_send_all has noted the failures */
    }
    PyEval_RestoreThread(thread);
    if (awaits_status) {
        Py_INCREF(object); /* for ever */
    }
    Py_RETURN_NONE;
}

static PyObject *link_take_losses(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct link *self = (struct link *) object;
    struct hub *hub = self->hub;
    if (!link_is_ours(self)) {
        return NULL;
    }
    hub_lock(hub);
    outcomes_to_losses(hub);
    struct losses losses = hub->losses;
    unsigned long long pending = hub->pending;
    hub->losses = (struct losses){0};
    hub->has_losses = false;
    hub_unlock(hub);
    return Py_BuildValue("KiNK", (unsigned long long) losses.count, -losses.code,
                         text_to(losses.cause), pending);
}

static PyObject *link_take_raised(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct link *self = (struct link *) object;
    struct hub *hub = self->hub;
    eventfd_t value = 0;
    if (!link_is_ours(self)) {
        return NULL;
    }
    hub_lock(hub);
    const struct flag **raised = hub->raised;
    size_t size = hub->raised_count * sizeof(void *);
    (void) eventfd_read(hub->event_fd, &value); /* fails if no flag is raised */
    hub->raised = NULL;
    hub->raised_count = hub->raised_capacity = 0;
    hub_unlock(hub);
    PyObject *addresses = bytes_to((struct rg_bytes){raised, size});
    mem_free(raised);
    return addresses;
}

static PyObject *link_fileno(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    return PyLong_FromLong(((struct link *) object)->hub->event_fd);
}

static PyObject *link_address(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct link *self = (struct link *) object;
    return text_to(self->is_closed ? "" : rg_server_address(self->client));
}

PyMethodDef link_functions[] = {{"connect", link_connect, METH_VARARGS, NULL}, {0}};

static PyMethodDef methods[] = {
    {"flush", link_flush, METH_NOARGS, NULL},
    {"close", link_close, METH_O, NULL},
    {"take_losses", link_take_losses, METH_NOARGS, NULL},
    {"take_raised", link_take_raised, METH_NOARGS, NULL},
    {"fileno", link_fileno, METH_NOARGS, NULL},
    {"address", link_address, METH_NOARGS, NULL},
    {0},
};
static PyType_Slot slots[] = {{Py_tp_dealloc, link_dealloc}, {Py_tp_methods, methods}, {0}};
PyType_Spec link_spec = {"railgun._native.Link", sizeof(struct link), 0,
                         Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};
