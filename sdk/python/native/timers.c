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

static PyObject *schedule(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *records, *given;
    PyObject *answer = NULL;
    struct keep keep = {0};
    struct rg_when when = {0};
    struct rg_timer timer = {0};
    const struct rg_message *message = NULL;
    size_t count = 0;
    if (PyArg_ParseTuple(arguments, "O!sOO", link_type, &link, &stream, &records, &given) &&
        when_from(given, &when) && (message = messages_from(&keep, records, &count)) != NULL &&
        link_enter(link)) {
        int result = rg_schedule(link->client, stream, count == 1 ? message : NULL, &when, &timer);
        answer = leave_with(result, &timer);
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
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < page.count; i++) {
        PyObject *timer = timer_to(&page.items[i]);
        if (timer == NULL || PyList_Append(list, timer) < 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(timer);
    }
    PyObject *answer = list != NULL ? Py_BuildValue("NN", list, bytes_to(page.next)) : NULL;
    rg_timers_free(&page);
    return answer;
}

PyMethodDef timer_functions[] = {
    {"schedule", schedule, METH_VARARGS, NULL},
    {"cancel_timer", cancel_timer, METH_VARARGS, NULL},
    {"get_timer", get_timer, METH_VARARGS, NULL},
    {"list_timers", list_timers, METH_VARARGS, NULL},
    {0},
};
