/* timers: the slow calls that set, cancel, get and list timers. */
#include "sdk/python/native/native.h"

enum { PAGE_TIMERS = 1000 };

static PyObject *timer_to(const struct rg_timer *timer)
{
    return Py_BuildValue(
        "N(KKK)KNNiN", text_to(timer->name), (unsigned long long) timer->due_us[0],
        (unsigned long long) timer->due_us[1], (unsigned long long) timer->due_us[2],
        (unsigned long long) timer->every_ms, text_to(timer->cron), text_to(timer->zone),
        (int) timer->change,
        timer->record != NULL ? record_new(timer->record, (struct rg_place){0}, NULL)
                              : Py_NewRef(Py_None));
}

/* Frees the timer. */
static PyObject *leave_with(int result, struct rg_timer *timer)
{
    link_leave();
    PyObject *answer = result < 0 ? fail(result) : timer_to(timer);
    rg_timer_free(timer);
    return answer;
}

static PyObject *timers_to(const struct rg_timer *timers, size_t count)
{
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < count; i++) {
        PyObject *timer = timer_to(&timers[i]);
        if (timer == NULL || PyList_Append(list, timer) < 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(timer);
    }
    return list;
}

static const struct rg_when *whens_from(struct keep *keep, PyObject *tuple, size_t count)
{
    struct rg_when *whens = keep_array(keep, count, sizeof(*whens));
    for (size_t i = 0; i < count; i++) {
        PyObject *given = PyTuple_GetItem(tuple, (Py_ssize_t) i);
        if (given == NULL || !when_from(given, &whens[i])) {
            return NULL;
        }
    }
    return whens;
}

static PyObject *schedule(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *records, *given;
    PyObject *answer = NULL;
    struct keep keep = {0};
    const struct rg_message *messages = NULL;
    const struct rg_when *whens = NULL;
    size_t count = 0;
    if (PyArg_ParseTuple(arguments, "O!sOO", link_type, &link, &stream, &records, &given) &&
        (messages = messages_from(&keep, records, &count)) != NULL &&
        (whens = whens_from(&keep, given, count)) != NULL && link_enter(link)) {
        struct rg_timer *timers = keep_array(&keep, count, sizeof(*timers));
        int result = rg_schedule_all(link->client, stream, messages, whens, count, timers);
        link_leave();
        answer = result < 0 ? fail(result) : timers_to(timers, count);
        for (size_t i = 0; result == 0 && i < count; i++) {
            rg_timer_free(&timers[i]);
        }
    }
    keep_release(&keep);
    return answer;
}

static PyObject *cancel_timer(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream, *name;
    bool is_on_its_way = false;
    if (!PyArg_ParseTuple(arguments, "O!ss", link_type, &link, &stream, &name) ||
        !link_enter(link)) {
        return NULL;
    }
    int result = rg_timer_cancel(link->client, stream, name, &is_on_its_way);
    link_leave();
    return result < 0 ? fail(result) : PyBool_FromLong(is_on_its_way);
}

static PyObject *revoke_timer(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream, *name;
    uint64_t removed = 0;
    if (!PyArg_ParseTuple(arguments, "O!ss", link_type, &link, &stream, &name) ||
        !link_enter(link)) {
        return NULL;
    }
    int result = rg_timer_revoke(link->client, stream, name, &removed);
    link_leave();
    return result < 0 ? fail(result) : PyLong_FromUnsignedLongLong(removed);
}

static PyObject *get_timer(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream, *name;
    struct rg_timer timer = {0};
    return PyArg_ParseTuple(arguments, "O!ss", link_type, &link, &stream, &name) && link_enter(link)
               ? leave_with(rg_timer_get(link->client, stream, name, &timer), &timer)
               : NULL;
}

static PyObject *list_timers(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *given = NULL;
    struct rg_bytes after;
    struct rg_timers page;
    if (!PyArg_ParseTuple(arguments, "O!sO", link_type, &link, &stream, &given) ||
        !key_from(given, &after) || !link_enter(link)) {
        return NULL;
    }
    int result = rg_timer_list(link->client, stream, after, PAGE_TIMERS, &page);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    PyObject *list = timers_to(page.items, page.count);
    PyObject *answer = list != NULL ? Py_BuildValue("NN", list, bytes_to(page.next)) : NULL;
    rg_timers_free(&page);
    return answer;
}

PyMethodDef timer_functions[] = {
    {"schedule", schedule, METH_VARARGS, NULL},
    {"cancel_timer", cancel_timer, METH_VARARGS, NULL},
    {"revoke_timer", revoke_timer, METH_VARARGS, NULL},
    {"get_timer", get_timer, METH_VARARGS, NULL},
    {"list_timers", list_timers, METH_VARARGS, NULL},
    {0},
};
