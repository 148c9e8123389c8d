/* loop: tells how a `for` loop over a consumer has ended. Python tells an iterator nothing, but it
 * releases it while the exception is set, which only C can see. Must never change the exception. */
#include "sdk/python/native/native.h"

struct loop {
    PyObject ob_base;
    PyObject *on_end, *take, *wait;
    struct record *last; /* the message at work; NULL: none yet */
    bool is_batch;       /* the loop has gone on while a message was not settled */
};

static PyObject *loop_new(PyTypeObject *type, PyObject *arguments, PyObject *Py_UNUSED(keywords))
{
    PyObject *on_end, *take, *wait;
    struct loop *self = PyArg_ParseTuple(arguments, "OOO", &on_end, &take, &wait)
                            ? (struct loop *) object_new(type)
                            : NULL;
    if (self != NULL) {
        self->on_end = Py_NewRef(on_end);
        self->take = Py_NewRef(take);
        self->wait = Py_NewRef(wait);
    }
    return (PyObject *) self;
}

static PyObject *loop_note(PyObject *object, PyObject *message)
{
    struct loop *self = (struct loop *) object;
    struct record *previous = self->last;
    if (!Py_IS_TYPE(message, message_type)) {
        return PyErr_Format(PyExc_TypeError, "not a message");
    }
    self->is_batch = self->is_batch || (previous != NULL && !previous->is_settled);
    self->last = (struct record *) Py_NewRef(message);
    Py_XDECREF((PyObject *) previous);
    return Py_NewRef(message);
}

static PyObject *loop_next(PyObject *object)
{
    struct loop *self = (struct loop *) object;
    PyObject *item = PyObject_CallNoArgs(self->take);
    if (item == Py_None || (item == NULL && !PyErr_ExceptionMatches(PyExc_MemoryError))) {
        Py_XDECREF(item);
        PyErr_Clear(); /* the consumer has ended: `wait` gets the same error */
        item = PyObject_CallNoArgs(self->wait);
    }
    PyObject *message = item != NULL ? loop_note(object, item) : NULL;
    Py_XDECREF(item);
    return message;
}

static void loop_dealloc(PyObject *object)
{
    struct loop *self = (struct loop *) object;
    PyObject *type, *error, *traceback;
    bool has_taken = self->last != NULL;
    PyErr_Fetch(&type, &error, &traceback);
    PyErr_NormalizeException(&type, &error, &traceback);
    Py_XDECREF(PyObject_CallFunctionObjArgs(self->on_end, error != NULL ? error : Py_None,
                                            has_taken && !self->is_batch ? (PyObject *) self->last
                                                                         : Py_None,
                                            has_taken ? Py_True : Py_False, NULL));
    if (PyErr_Occurred()) {
        PyErr_WriteUnraisable(self->on_end);
    }
    PyErr_Restore(type, error, traceback);
    Py_XDECREF((PyObject *) self->last);
    Py_DECREF(self->on_end);
    Py_DECREF(self->take);
    Py_DECREF(self->wait);
    object_free(object);
}

static PyMethodDef methods[] = {{"note", loop_note, METH_O, NULL}, {0}};
static PyType_Slot slots[] = {
    {Py_tp_new, loop_new},       {Py_tp_dealloc, loop_dealloc}, {Py_tp_iter, PyObject_SelfIter},
    {Py_tp_iternext, loop_next}, {Py_tp_methods, methods},      {0},
};
PyType_Spec loop_spec = {"railgun._native.Loop", sizeof(struct loop), 0, 0, slots};
