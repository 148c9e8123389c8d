/* module: creates the module, and raises its errors. */
#include "sdk/python/native/native.h"

#include <signal.h>
#include <unistd.h>

#include "common/base/err.h"

PyTypeObject *link_type, *source_type, *receipt_type, *record_type, *message_type;
unsigned forks;

static PyObject *call_errors(const char *function, int code, const char *cause, uint64_t number)
{
    static PyObject *errors; /* kept, because imports fail while the interpreter ends */
    PyObject *text = text_to(cause);
    if (text != NULL && errors == NULL) {
        errors = PyImport_ImportModule("railgun._errors");
    }
    PyObject *result = text == NULL || errors == NULL
                           ? NULL
                           : PyObject_CallMethod(errors, function, "iOK", -code, text,
                                                 (unsigned long long) number);
    Py_XDECREF(text);
    return result;
}

PyObject *fail_by(const char *function, int code, const char *cause, uint64_t number)
{
    PyObject *error = call_errors(function, code, cause, number);
    if (error != NULL) {
        PyErr_SetObject((PyObject *) Py_TYPE(error), error);
        Py_DECREF(error);
    }
    return NULL;
}

PyObject *fail_with(int code, const char *cause, uint64_t next_offset)
{
    return fail_by("error_of", code, cause, next_offset);
}

PyObject *fail(int code)
{
    return fail_with(code, rg_last_error(NULL), 0);
}

PyObject *log_loss(int code, const char *cause)
{
    return call_errors("log_loss", code, cause, 0);
}

PyObject *object_new(PyTypeObject *type)
{
    return PyType_GenericAlloc(type, 0);
}

void object_free(PyObject *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_Free(self);
    Py_DECREF(type);
}

static PyObject *explain(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    int code = 0;
    if (!PyArg_ParseTuple(arguments, "i", &code)) {
        return NULL;
    }
    const struct err_info *info = err_find(code);
    return Py_BuildValue("sssN", rg_error_name(-code), rg_error_text(-code),
                         info != NULL ? info->remedy : "upgrade this library",
                         PyBool_FromLong(rg_error_is_retryable(-code)));
}

static PyObject *code_of(PyObject *Py_UNUSED(module), PyObject *name)
{
    const char *text = text_from(name, "name");
    const struct err_info *info = text != NULL ? err_find_name(text) : NULL;
    return text != NULL ? PyLong_FromLong(info != NULL ? info->number : -RG_ERR_CLOSED) : NULL;
}

bool status_is_orderly(long status)
{
    return status == 0 || status == 128 + SIGHUP || status == 128 + SIGINT ||
           status == 128 + SIGTERM;
}

static PyObject *is_orderly_status(PyObject *Py_UNUSED(module), PyObject *status)
{
    long number = PyLong_AsLong(status);
    PyErr_Clear(); /* a number that is too large gives -1 */
    return PyBool_FromLong(status_is_orderly(number));
}

static void replace_success(int status, void *Py_UNUSED(ud))
{
    if (status == 0) {
        (void) fflush(NULL); /* the status says already that something has failed */
        _exit(1);
    }
}

/* Python's own exit handlers cannot change the status. */
static PyObject *fail_at_exit(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(nothing))
{
    return on_exit(replace_success, NULL) == 0 ? Py_NewRef(Py_None) : PyErr_NoMemory();
}

static void count_fork(void)
{
    forks++;
}

static bool add_type(PyObject *module, PyType_Spec *spec, PyTypeObject *base, PyTypeObject **ret)
{
    *ret = (PyTypeObject *) PyType_FromSpecWithBases(spec, (PyObject *) base);
    return *ret != NULL && PyModule_AddType(module, *ret) == 0;
}

PyMODINIT_FUNC PyInit__native(void);
PyMODINIT_FUNC PyInit__native(void)
{
    static PyMethodDef functions[] = {
        {"explain", explain, METH_VARARGS, NULL},
        {"code_of", code_of, METH_O, NULL},
        {"is_orderly_status", is_orderly_status, METH_O, NULL},
        {"fail_at_exit", fail_at_exit, METH_NOARGS, NULL},
        {0},
    };
    static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "railgun._native",
                                     .m_size = -1, .m_methods = functions};
    if (pthread_atfork(NULL, NULL, count_fork) != 0) {
        return PyErr_NoMemory();
    }
    PyTypeObject *loop_type = NULL;
    PyObject *module = PyModule_Create(&definition);
    if (module != NULL && add_type(module, &link_spec, NULL, &link_type) &&
        add_type(module, &source_spec, NULL, &source_type) &&
        add_type(module, &loop_spec, NULL, &loop_type) &&
        add_type(module, &receipt_spec, NULL, &receipt_type) &&
        add_type(module, &record_spec, NULL, &record_type) &&
        add_type(module, &message_spec, record_type, &message_type) &&
        add_type(module, &offset_spec, &PyLong_Type, &offset_type) &&
        add_type(module, &duplicate_spec, offset_type, &duplicate_type) &&
        PyModule_AddFunctions(module, link_functions) == 0 &&
        PyModule_AddFunctions(module, source_functions) == 0 &&
        PyModule_AddFunctions(module, publish_functions) == 0 &&
        PyModule_AddFunctions(module, admin_functions) == 0 &&
        PyModule_AddFunctions(module, key_functions) == 0 &&
        PyModule_AddFunctions(module, timer_functions) == 0 &&
        PyModule_AddFunctions(module, sigterm_functions) == 0 &&
        PyModule_AddStringConstant(module, "VERSION", RG_VERSION) == 0) {
        return module;
    }
    Py_XDECREF(module);
    return NULL;
}
