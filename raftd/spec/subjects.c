/* subjects: see the header. Owns nothing. */
#include "raftd/spec/subjects.h"

#include "common/base/str.h"
#include "common/base/topic.h"

const char *subjects_check(struct span text)
{
    static const char spaces[] = "one space must be between two subjects, and nowhere else";
    const char *reason = text.size != 0 && text.data[text.size - 1] == ' ' ? spaces : NULL;
    for (unsigned count = 0; reason == NULL && text.size != 0; count++) {
        struct span matcher = str_take(&text, ' ');
        reason = count == SUBJECTS_MAX ? "more than 1000 subjects"
                 : matcher.size == 0   ? spaces
                                       : topic_check_matcher(matcher);
    }
    return reason;
}
