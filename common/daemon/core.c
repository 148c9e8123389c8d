/* core: see the header. By default, core files of this process have no private memory. When the
 * daemon crashes, a signal handler excludes the heap and then allows the rest. It must never
 * allocate memory. */
#include "common/daemon/core.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/run/log.h"
#include "common/store/fs.h"

/* Only areas of at least this size are left out. Smaller ones belong to the dynamic linker:
 * debuggers need them to find the libraries. malloc never makes an area that small. */
static const uintptr_t AREA_MIN = 128 << 10;

/* The kernel's setting for this process: which kinds of memory core files have (core(5)). */
static const char FILTER_PATH[] = "/proc/self/coredump_filter";
static const char FILTER_HEADERS[] = "0x10"; /* only the first page of each program file */
static char filter_usual[16];                /* the setting before core_without_secrets */

/* If this fails, the setting stays. */
static void filter_write(const char *value)
{
    int fd = open(FILTER_PATH, O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t written = write(fd, value, strlen(value));
        (void) written;
        (void) close(fd);
    }
}

/* The kernel shows "00000033", but would read this as an octal number. */
static void filter_read(void)
{
    int fd = open(FILTER_PATH, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && read(fd, filter_usual + 2, sizeof(filter_usual) - 3) > 0) {
        memcpy(filter_usual, "0x", 2);
    }
    fs_close(fd);
}

/* `line` is a line of /proc/self/maps: "BEGIN-END rw-p OFFSET 00:00 0 NAME". The file's device and
 * number are 0 for memory without a file. */
static void leave_out(const char *line)
{
    uintptr_t here = (uintptr_t) __builtin_frame_address(0);
    char *end_text = NULL;
    uintptr_t begin = strtoul(line, &end_text, 16);
    uintptr_t end = strtoul(end_text + 1, NULL, 16);
    bool is_heap = strstr(line, "[heap]") != NULL;
    bool is_nameless = strstr(line, " rw-p ") != NULL && strstr(line, " 00:00 0 ") != NULL &&
                       strchr(line, '[') == NULL;
    bool is_own_stack = begin <= here && here < end;
    if (is_heap || (is_nameless && !is_own_stack && end - begin >= AREA_MIN)) {
        /* if it fails, there is nothing better to do */
        (void) madvise((void *) begin, end - begin, MADV_DONTDUMP);
    }
}

/* log_line must not run in a signal handler. */
static void tell(const char *text)
{
    ssize_t written = write(STDERR_FILENO, text, strlen(text));
    (void) written; /* there is nobody else to tell */
}

/* Many machines keep no core files. The event comes first, because the stack may be damaged. */
static void tell_crash(void)
{
    void *frames[24];
    tell("level=fatal event=\"crashed\" stack=\"");
    int count = backtrace(frames, sizeof(frames) / sizeof(frames[0]));
    for (int i = 0; i < count; i++) {
        char place[64];
        Dl_info file;
        if (dladdr(frames[i], &file) != 0) {
            (void) snprintf(place, sizeof(place), "%s%.32s+%#tx", i != 0 ? " " : "",
                            basename(file.dli_fname), (char *) frames[i] - (char *) file.dli_fbase);
            tell(place);
        }
    }
    tell("\"\n");
}

static void on_crash(int number, siginfo_t *info, void *context)
{
    char line[256];
    size_t size = 0;
    char byte = 0;
    (void) context;
    int fd = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && read(fd, &byte, 1) == 1) {
        if (byte == '\n') {
            line[size] = '\0';
            leave_out(line);
            size = 0;
        } else if (size < sizeof(line) - 1) {
            line[size++] = byte;
        }
    }
    if (fd >= 0) {
        (void) close(fd);
        filter_write(filter_usual);
    }
    if (log_flush() && number != SIGQUIT) {
        tell_crash();
    }
    /* SA_RESETHAND has restored the default action. A fault happens again on return; a signal that
     * was sent has to be sent again. SI_KERNEL can mean a fault or a sent signal, such as Ctrl+\ in
     * a terminal: send it again in both cases. */
    if (info->si_code <= 0 || info->si_code == SI_KERNEL) {
        (void) raise(number);
    }
}

void core_without_secrets(void)
{
    static const int numbers[] = {SIGABRT, SIGBUS,  SIGFPE, SIGILL,
                                  SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP};
    static uint8_t room[64 << 10]; /* for the handler, even if the stack is full */
    stack_t stack = {.ss_sp = room, .ss_size = sizeof(room)};
    struct sigaction action = {.sa_sigaction = on_crash,
                               .sa_flags = (int) (SA_SIGINFO | SA_RESETHAND | SA_ONSTACK)};
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    return; /* sanitizers have their own handlers, and write no core files */
#endif
    void *frame = NULL;
    (void) backtrace(&frame, 1); /* the first call loads a library */
    filter_read();
    filter_write(FILTER_HEADERS);
    /* these cannot fail: all arguments are valid */
    (void) sigaltstack(&stack, NULL);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        (void) sigaction(numbers[i], &action, NULL);
    }
}
