/* receipt: the results of work that librailgun does in the background. Must never forget a failure
 * that nobody has seen. */
#include "sdk/python/native/native.h"

#include "client/base/client.h"

enum { LOG_PAUSE_US = 10 * 1000 * 1000 };

/* --- outcomes --- */

static void outcome_free(struct outcome *self)
{
    if (self->code < 0 && !self->is_seen) {
        hub_add_loss(self->hub, self->code, self->cause);
    }
    while (self->replies != NULL) {
        struct reply *reply = self->replies;
        self->replies = reply->older;
        mem_free(reply);
    }
    list_remove(&self->of_failed);
    mem_free(self->cause);
    buf_release(&self->answer);
    mem_free(self);
}

void outcomes_to_losses(struct hub *hub)
{
    struct list *node = NULL;
    while ((node = list_pop_front(&hub->failed)) != NULL) {
        struct outcome *outcome = LIST_ENTRY(node, struct outcome, of_failed);
        if (!outcome->is_seen) {
            hub_add_loss(hub, outcome->code, outcome->cause);
        }
        outcome->is_seen = true;
    }
}

void outcome_end(struct outcome *self, int code, uint64_t offset, const char *cause)
{
    struct hub *hub = self->hub;
    hub_lock(hub);
    self->code = code;
    self->offset = offset;
    hub->pending -= !self->is_seen;
    if (code < 0) {
        self->cause = mem_strdup(cause);
        list_push_back(&hub->failed, &self->of_failed);
    }
    flag_raise(hub, &self->flag);
    bool is_last = self->is_call && --hub->busy == 0;
    if ((self->calls != NULL && --*self->calls == 0) || is_last) {
        (void) pthread_cond_broadcast(&hub->changed);
    }
    if (self->is_dropped) {
        outcome_free(self);
    }
    hub_unlock(hub);
}

void outcome_end_stored(struct outcome *self, int code, uint64_t position, bool is_duplicate,
                        const char *cause)
{
    struct rg_place place = rg_place_of(self->client, self->stream, position);
    self->partition = place.partition; /* nobody reads these two before the flag is raised */
    self->is_duplicate = is_duplicate;
    outcome_end(self, code, place.offset, cause);
}

static void on_answered(void *ud, int result, struct span answer)
{
    struct outcome *self = ud;
    if (result == 0) {
        buf_append(&self->answer, answer);
    }
    outcome_end(self, result, 0, result < 0 ? rg_last_error(NULL) : NULL);
}

/* --- the type Receipt --- */

bool losses_log(struct link *link)
{
    if (!link->hub->has_losses || client_now_us() < link->logged_us + LOG_PAUSE_US) {
        return true;
    }
    link->logged_us = client_now_us();
    hub_lock(link->hub);
    struct losses losses = link->hub->losses;
    hub_unlock(link->hub);
    PyObject *result = log_loss(losses.code, losses.cause);
    Py_XDECREF(result);
    return result != NULL;
}

struct receipt *receipt_new(struct link *link, const char *stream)
{
    struct receipt *self = link_is_ours(link) && losses_log(link) && link_is_open(link)
                               ? (struct receipt *) object_new(receipt_type)
                               : NULL;
    if (self != NULL) {
        self->link = (struct link *) Py_NewRef((PyObject *) link);
        self->outcome = MEM_NEW(struct outcome);
        self->outcome->hub = link->hub;
        self->outcome->client = link->client;
        memcpy(self->outcome->stream, stream, strnlen(stream, NAME_SIZE_MAX));
        list_init(&self->outcome->of_failed);
        hub_lock(link->hub);
        link->hub->pending++;
        hub_unlock(link->hub);
    }
    return self;
}

struct receipt *receipt_of_call(struct link *link, const char *stream, decode_fn *decode)
{
    struct receipt *self = receipt_new(link, stream);
    if (self != NULL) {
        (void) receipt_set_seen(self); /* it has no result yet */
        self->outcome->decode = decode;
        self->outcome->is_call = true;
        hub_count_busy(link->hub, 1);
    }
    return self;
}

struct on_answer receipt_on_answer(const struct receipt *self)
{
    return (struct on_answer){on_answered, self->outcome};
}

PyObject *receipt_started(struct receipt *self, int result)
{
    if (result == 0) {
        return (PyObject *) self;
    }
    outcome_end(self->outcome, 0, 0, NULL);
    Py_DECREF(self);
    return result == RG_ERR_AGAIN ? Py_NewRef(Py_None) : fail(result);
}

/* An acknowledgement that is still on its way counts like one in the background. */
static void receipt_end_sync(struct receipt *self, int code)
{
    if (self->syncing != NULL) {
        self->syncing->is_syncing = false;
        self->syncing->is_settled |= code == 0;
        Py_CLEAR(self->syncing);
    }
}

static void receipt_dealloc(PyObject *object)
{
    struct receipt *self = (struct receipt *) object;
    int code = 0;
    if (self->link->process == forks) {
        hub_lock(self->link->hub);
        code = self->outcome->code;
        self->outcome->is_dropped = true;
        if (self->outcome->flag.is_raised) {
            outcome_free(self->outcome);
        }
        hub_unlock(self->link->hub);
    }
    receipt_end_sync(self, code);
    Py_DECREF(self->link);
    object_free(object);
}

bool receipt_set_seen(struct receipt *self)
{
    struct outcome *outcome = self->outcome;
    hub_lock(outcome->hub);
    bool is_done = outcome->flag.is_raised;
    outcome->hub->pending -= !is_done && !outcome->is_seen;
    outcome->is_seen = true;
    hub_unlock(outcome->hub);
    return is_done;
}

static PyObject *receipt_claim(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct receipt *self = (struct receipt *) object;
    if (self->link->process == forks) {
        (void) receipt_set_seen(self);
    }
    Py_RETURN_NONE;
}

static PyObject *receipt_cancel(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct receipt *self = (struct receipt *) object;
    if (self->link->process == forks && self->outcome->request != 0 && !self->link->is_closed) {
        rg_request_cancel(self->link->client, self->outcome->request);
    }
    Py_RETURN_NONE;
}

static PyObject *receipt_result(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct receipt *self = (struct receipt *) object;
    const struct outcome *outcome = self->outcome;
    if (!link_is_ours(self->link)) {
        return NULL;
    }
    if (!receipt_set_seen(self)) {
        return fail_with(RG_ERR_TIMEOUT, "there is no result yet", 0);
    }
    receipt_end_sync(self, outcome->code);
    if (outcome->conflict_of != NULL && outcome->code == RG_ERR_WRONG_OFFSET) {
        return fail_by(outcome->conflict_of, outcome->code, outcome->cause, outcome->failed_at);
    }
    if (outcome->code < 0) {
        return fail_with(outcome->code, outcome->cause, outcome->failed_at);
    }
    return outcome->decode != NULL ? outcome->decode(buf_span(&outcome->answer))
                                   : offset_to(outcome->offset, outcome->is_duplicate);
}

static PyObject *receipt_partition(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    return PyLong_FromUnsignedLong(((struct receipt *) object)->outcome->partition);
}

static PyObject *receipt_replies(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    const struct outcome *outcome = ((struct receipt *) object)->outcome;
    PyObject *list = PyList_New(0);
    for (const struct reply *at = outcome->replies; list != NULL && at != NULL; at = at->older) {
        items_add(&list, delivery_to(&at->delivery));
    }
    return list;
}

static PyObject *receipt_wait(PyObject *object, PyObject *seconds)
{
    struct receipt *self = (struct receipt *) object;
    return flag_wait(self->link, &self->outcome->flag, seconds);
}

static PyObject *receipt_watch(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct receipt *self = (struct receipt *) object;
    return flag_watch(self->link, &self->outcome->flag);
}

static PyMethodDef methods[] = {
    {"result", receipt_result, METH_NOARGS, NULL},
    {"claim", receipt_claim, METH_NOARGS, NULL},
    {"cancel", receipt_cancel, METH_NOARGS, NULL},
    {"wait", receipt_wait, METH_O, NULL},
    {"watch", receipt_watch, METH_NOARGS, NULL},
    {"replies", receipt_replies, METH_NOARGS, NULL},
    {"partition", receipt_partition, METH_NOARGS, NULL},
    {0},
};
static PyType_Slot slots[] = {{Py_tp_dealloc, receipt_dealloc}, {Py_tp_methods, methods}, {0}};
PyType_Spec receipt_spec = {"railgun._native.Receipt", sizeof(struct receipt), 0,
                            Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};
