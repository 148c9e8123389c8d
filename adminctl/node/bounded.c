/* bounded: see the header. Owns the names of the folders that hang. */
#include "adminctl/node/bounded.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/str.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_folder.h"

enum { WORK_MS = 10000 };

static struct buf hanging; /* each name stands between two line ends */

pid_t bounded_fork(void)
{
    pid_t pid = fork();
    if (pid == 0) {
        int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
        for (int fd = 0; fd <= STDERR_FILENO; fd++) {
            (void) dup2(null_fd, fd);
        }
        closefrom(STDERR_FILENO + 1);
    }
    return pid;
}

bool bounded_call(const char *folder, void *job, size_t size, void (*work)(void *job))
{
    const char *name = STR_FORMAT(NODE_PATH_MAX + 2, "\n%s\n", folder);
    if (strstr(buf_text(&hanging), name) != NULL) {
        return false;
    }
    /* the byte after the job says that it is done */
    uint8_t *copy = mmap(NULL, size + 1, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (copy == MAP_FAILED) {
        return false;
    }
    memcpy(copy, job, size);
    pid_t pid = bounded_fork();
    if (pid == 0) {
        work(copy);
        copy[size] = 1;
        _exit(0);
    }
    uint64_t until_ms = ctl_now_ms() + WORK_MS;
    while (pid > 0 && waitpid(pid, NULL, WNOHANG) == 0) {
        if (ctl_now_ms() > until_ms) {
            (void) kill(pid, SIGKILL);
            buf_append_text(&hanging, name);
            break;
        }
        (void) poll(NULL, 0, 1);
    }
    bool is_done = copy[size] != 0;
    if (is_done) {
        memcpy(job, copy, size);
    }
    (void) munmap(copy, size + 1);
    return is_done;
}
