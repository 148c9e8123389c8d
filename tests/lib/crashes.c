/* crashes: see the header. */
#include "tests/lib/crashes.h"

#include <regex.h>
#include <stdio.h>
#include <string.h>

#include "common/base/invariant.h"

enum { LINES_SHOWN = 40 };

static const char pattern[] = "level=fatal |(ERROR|WARNING): [A-Za-z]+Sanitizer:|: runtime error: |"
                              " signal=(4|6|7|8|11)[ \n]";

bool crashes_print(const char *log_path)
{
    char line[1024];
    char before[sizeof(line)] = ""; /* a library says there why it aborts */
    int shown = 0;
    regex_t crash;
    FILE *file = fopen(log_path, "re");
    if (file == NULL) {
        return false;
    }
    int error = regcomp(&crash, pattern, REG_EXTENDED | REG_NOSUB);
    INVARIANT(error == 0);
    while (shown < LINES_SHOWN && fgets(line, sizeof(line), file) != NULL) {
        if (shown == 0 && regexec(&crash, line, 0, NULL, 0) != 0) {
            memcpy(before, line, sizeof(line));
            continue;
        }
        if (shown++ == 0) {
            (void) printf("CRASH in %s: ", log_path);
        }
        (void) fputs(line, stdout);
    }
    if (shown > 0) {
        (void) printf("\nthe line before: %s\n", before);
    }
    regfree(&crash);
    (void) fclose(file);
    return shown > 0;
}
