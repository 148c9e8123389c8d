/* The children of pushd. A script plays the copier: it tells its process ID through a FIFO. */
#include "pushd/copiers.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/wire/client.view.h"
#include "common/wire/mirror.h"
#include "tests/lib/test.h"

static void set_version(struct copiers *copiers, uint64_t version)
{
    LOCAL_BUF(page);
    struct mirror_spec_view spec = {.from = span_of("nats://source")};
    VIEW_WRITE(&page, push_page,
               WITH_MESSAGE(mirrors, mirror_entry, .name = span_of("old"), .version = version,
                            .spec_view = &spec));
    copiers_set(copiers, push_page_view(buf_span(&page)).mirrors);
}

static pid_t next_child(FILE *fifo)
{
    char line[32];
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), fifo));
    return (pid_t) strtol(line, NULL, 10);
}

TEST(a_copier_is_replaced_when_it_ends_or_hangs_or_its_mirror_changes)
{
    siginfo_t info;
    uint64_t now_ms = 1;
    ck_assert_int_eq(chdir(test_folder()), 0);
    ck_assert_int_eq(mkfifo("fifo", 0600), 0);
    FILE *fifo = fopen("fifo", "r+e");
    struct copiers *copiers = copiers_new(".", "fifo");
    set_version(copiers, 1);
    copiers_look(copiers, now_ms); /* its package is installed later */
    FILE *script = fopen("railgun-copier-nats", "we");
    ck_assert(fputs("#!/bin/sh\necho; echo $$ > $1; exec cat 3>&1 > entry\n", script) >= 0);
    ck_assert(fclose(script) == 0 && chmod("railgun-copier-nats", 0700) == 0);
    copiers_look(copiers, now_ms);
    pid_t child = next_child(fifo);

    set_version(copiers, 1);
    copiers_look(copiers, now_ms += MIRROR_SILENCE_MS + 1); /* it has written a byte */
    ck_assert_int_eq(kill(child, SIGSTOP), 0);
    copiers_look(copiers, now_ms += MIRROR_SILENCE_MS + 1);
    ck_assert_int_eq(kill(child, 0), -1);

    child = next_child(fifo);
    ck_assert_int_eq(kill(child, SIGTERM), 0);
    ck_assert_int_eq(waitid(P_PID, (id_t) child, &info, WEXITED | WNOWAIT), 0);
    copiers_look(copiers, now_ms);

    child = next_child(fifo);
    set_version(copiers, 2);
    ck_assert_int_eq(kill(child, 0), -1);
    copiers_look(copiers, now_ms);
    child = next_child(fifo);
    copiers_destroy(&copiers);
    ck_assert_int_eq(kill(child, 0), -1);
    ck_assert_int_eq(fclose(fifo), 0);
}
