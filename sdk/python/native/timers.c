/* timers: the calls that set, cancel, get and list timers. */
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

static PyObject *timers_of(struct span answer)
{
    struct rg_timers timers = {0};
    int result = timers_decode(answer, 0, &timers, NULL);
    PyObject *list = result < 0 ? fail(result) : timers_to(timers.items, timers.count);
    rg_timers_free(&timers);
    return list;
}

/* The arguments of the calls that set timers. */
struct new_timers {
    struct link *link;
    const char *stream;
    const struct rg_message *messages;
    const struct rg_when *whens;
    size_t count;
};

static bool new_timers_from(struct keep *keep, PyObject *arguments, struct new_timers *ret)
{
    PyObject *records, *whens;
    return PyArg_ParseTuple(arguments, "O!sOO", link_type, &ret->link, &ret->stream, &records,
                            &whens) &&
           (ret->messages = messages_from(keep, records, &ret->count)) != NULL &&
           (ret->whens = whens_from(keep, whens, ret->count)) != NULL;
}

static PyObject *schedule_few(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct keep keep = {0};
    struct new_timers set = {0};
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (new_timers_from(&keep, arguments, &set) &&
        (receipt = receipt_of_call(set.link, "", timers_of)) != NULL) {
        started = receipt_started(receipt,
                                  schedule_begin(set.link->client, set.stream, set.messages,
                                                 set.whens, set.count, receipt_on_answer(receipt)));
    }
    keep_release(&keep);
    return started;
}

static PyObject *schedule(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct keep keep = {0};
    struct new_timers set = {0};
    PyObject *answer = NULL;
    if (new_timers_from(&keep, arguments, &set) && link_enter(set.link)) {
        struct rg_timer *timers = keep_array(&keep, set.count, sizeof(*timers));
        int result = rg_schedule_all(set.link->client, set.stream, set.messages, set.whens,
                                     set.count, timers);
        link_leave();
        answer = result < 0 ? fail(result) : timers_to(timers, set.count);
        for (size_t i = 0; result == 0 && i < set.count; i++) {
            rg_timer_free(&timers[i]);
        }
    }
    keep_release(&keep);
    return answer;
}

typedef int named_call_fn(struct rg_client *client, const char *stream, const char *name,
                          struct on_answer on_answer);

/* Begin a call about the timer that the arguments name. */
static PyObject *ask_about_timer(PyObject *arguments, named_call_fn *begin, decode_fn *decode)
{
    struct link *link = NULL;
    const char *stream, *name;
    struct receipt *receipt = NULL;
    if (!PyArg_ParseTuple(arguments, "O!ss", link_type, &link, &stream, &name) ||
        (receipt = receipt_of_call(link, "", decode)) == NULL) {
        return NULL;
    }
    return receipt_started(receipt, begin(link->client, stream, name, receipt_on_answer(receipt)));
}

static PyObject *has_run_on_its_way(struct span answer)
{
    struct rg_timers timers = {0};
    bool is_on_its_way = false;
    int result = timers_decode(answer, 1, &timers, &is_on_its_way);
    rg_timers_free(&timers);
    return result < 0 ? fail(result) : PyBool_FromLong(is_on_its_way);
}

static PyObject *cancel_timer(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return ask_about_timer(arguments, timer_cancel_begin, has_run_on_its_way);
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
    return ask_about_timer(arguments, timer_get_begin, timers_of);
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
    {"schedule_few", schedule_few, METH_VARARGS, NULL},
    {"schedule", schedule, METH_VARARGS, NULL},
    {"cancel_timer", cancel_timer, METH_VARARGS, NULL},
    {"revoke_timer", revoke_timer, METH_VARARGS, NULL},
    {"get_timer", get_timer, METH_VARARGS, NULL},
    {"list_timers", list_timers, METH_VARARGS, NULL},
    {0},
};
