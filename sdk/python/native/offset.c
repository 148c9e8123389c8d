/* offset: the type Offset, an int that also says whether its record was a duplicate. A duplicate
 * has a subtype, so that an Offset is as small and almost as fast as an int. */
#include "sdk/python/native/native.h"

PyTypeObject *offset_type, *duplicate_type;

PyObject *offset_to(uint64_t offset, bool is_duplicate)
{
    return PyObject_CallFunction((PyObject *) (is_duplicate ? duplicate_type : offset_type), "K",
                                 (unsigned long long) offset);
}

static PyObject *offset_is_duplicate(PyObject *self, void *Py_UNUSED(closure))
{
    return PyBool_FromLong(Py_IS_TYPE(self, duplicate_type));
}

static PyGetSetDef properties[] = {
    {"is_duplicate", offset_is_duplicate, NULL,
     "The stream had the message ID already, so nothing was stored.", NULL},
    {0},
};
static PyType_Slot offset_slots[] = {{Py_tp_getset, properties}, {0}};
static PyType_Slot duplicate_slots[] = {{0}};
PyType_Spec offset_spec = {"railgun.Offset", 0, 0, Py_TPFLAGS_BASETYPE, offset_slots};
PyType_Spec duplicate_spec = {"railgun._native.DuplicateOffset", 0, 0, 0, duplicate_slots};
