/* subjects: the field `subjects` of a stream: matchers of topics, separated by single spaces. */
#ifndef RAFTD_SPEC_SUBJECTS_H
#define RAFTD_SPEC_SUBJECTS_H

#include "common/base/span.h"

enum { SUBJECTS_MAX = 1000 };

/* Returns NULL if the text is valid or empty, otherwise a short reason for people. */
const char *subjects_check(struct span text);

#endif
