/* sigterm: catches SIGTERM for `run`. Python could do that only in the main thread, and only
 * while that is not in a long call. Must never replace the program's own handler. */
#include "sdk/python/native/native.h"

#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

/* Signals within this time count as one: a wrapper passes on what the whole group has got. */
enum { TOGETHER_MS = 500 };

static sem_t caught;
static pid_t process; /* that has made `caught` */
static atomic_bool is_wanted;
static _Atomic int64_t came_ms; /* the time of the first signal; 0: none has come */

static void end_process(void)
{
    (void) signal(SIGTERM, SIG_DFL); /* neither can fail */
    (void) raise(SIGTERM);
    _exit(128 + SIGTERM); /* the first process of a container ignores the signal */
}

static void on_sigterm(int Py_UNUSED(number))
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    int64_t now_ms = (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
    int64_t first_ms = 0;
    if (getpid() != process || (!is_wanted && came_ms == 0)) {
        end_process();
    }
    if (atomic_compare_exchange_strong(&came_ms, &first_ms, now_ms)) {
        (void) sem_post(&caught); /* cannot fail: it is the only post */
    } else if (now_ms > first_ms + TOGETHER_MS) {
        end_process();
    }
}

static PyObject *sigterm_catch(PyObject *Py_UNUSED(module), PyObject *runs)
{
    struct sigaction action;
    bool is_first = process != getpid();
    if (is_first) {
        (void) sem_init(&caught, 0, 0); /* cannot fail */
        came_ms = 0;
        process = getpid();
    }
    is_wanted = PyObject_IsTrue(runs) == 1;
    if (is_wanted && sigaction(SIGTERM, NULL, &action) == 0 && action.sa_handler == SIG_DFL) {
        action = (struct sigaction){.sa_handler = on_sigterm,
                                    .sa_flags = SA_RESTART | SA_NODEFER | SA_ONSTACK};
        (void) sigaction(SIGTERM, &action, NULL); /* cannot fail */
    }
    return PyBool_FromLong(is_first);
}

static PyObject *sigterm_has_come(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(nothing))
{
    return PyBool_FromLong(came_ms != 0 && process == getpid());
}

static PyObject *sigterm_wait(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(nothing))
{
    PyThreadState *thread = PyEval_SaveThread();
    while (sem_wait(&caught) != 0) { /* another signal */
    }
    PyEval_RestoreThread(thread);
    Py_RETURN_NONE;
}

static PyObject *sigterm_obey(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(nothing))
{
    end_process();
    Py_RETURN_NONE;
}

PyMethodDef sigterm_functions[] = {
    {"sigterm_catch", sigterm_catch, METH_O, NULL},
    {"sigterm_has_come", sigterm_has_come, METH_NOARGS, NULL},
    {"sigterm_wait", sigterm_wait, METH_NOARGS, NULL},
    {"sigterm_obey", sigterm_obey, METH_NOARGS, NULL},
    {0},
};
