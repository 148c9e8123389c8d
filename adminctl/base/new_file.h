/* new_file: a file that gets its name only when it is complete. Until then, its name is
 * PATH.incomplete-NUMBER with a random number. So a file that a killed command has left does not
 * prevent the next try. Never replaces a file. Only its owner can read it. */
#ifndef ADMINCTL_BASE_NEW_FILE_H
#define ADMINCTL_BASE_NEW_FILE_H

struct new_file {
    const char *path; /* borrowed */
    char *incomplete;
    int fd;
};

/* Returns 0, or -1 with errno. */
int new_file_open(struct new_file *self, const char *path);
/* Everything is written: put the file on stable storage, and give it its name. Returns 0, or an
 * exit code after printing the error. */
int new_file_end(struct new_file *self);
/* Leave the file under its incomplete name, because its part is of use. */
void new_file_keep(struct new_file *self);
/* Call this last. Deletes the file if it did not come to its end. */
void new_file_release(struct new_file *self);

/* If the shell has just made a file for the standard output, let only its owner read it. */
void new_file_protect_output(void);

#endif
