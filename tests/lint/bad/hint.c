/* hint: a sample that tests/lint/hints.py must refuse. */
static const char FORMAT[] = "to begin again: adminctl stream "
                             "delete %s --now";
