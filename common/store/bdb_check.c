/* bdb_check: finds damaged pages of a table's file. Uses no environment, because opening one would
 * run recovery, which changes the files. Pages of a database that was not closed may contradict
 * each other, which is no damage. So this looks only at the checksum of each page. */
#include "common/store/bdb.h"

#include <errno.h>
#include <stddef.h>

#include <db.h>

#include "common/base/err.h"

/* Without this function, the library prints to standard error. */
static void on_message(const DB_ENV *env, const char *prefix, const char *message)
{
    (void) env;
    (void) prefix;
    (void) message;
}

static int check_pages(DB *db)
{
    DB_MPOOLFILE *file = db->get_mpf(db);
    db_pgno_t last = 0;
    int error = file->get_last_pgno(file, &last);
    for (db_pgno_t i = 0; error == 0 && i <= last; i++) {
        db_pgno_t number = i;
        void *page = NULL;
        error = file->get(file, &number, NULL, 0, (void *) &page);
        if (error == 0) {
            error = file->put(file, page, DB_PRIORITY_VERY_LOW, 0);
        }
    }
    return error;
}

int bdb_check_file(const char *path)
{
    DB *db = NULL;
    int error = db_create(&db, NULL, 0);
    if (error != 0) {
        return ERR_NO_MEMORY;
    }
    db->set_errcall(db, on_message);
    error = db->open(db, NULL, path, NULL, DB_BTREE, DB_RDONLY, 0);
    if (error == 0) {
        error = check_pages(db);
    }
    (void) db->close(db, DB_NOSYNC); /* a failed close loses nothing: the file was only read */
    return error == 0                           ? 0
           : error == DB_PAGE_NOTFOUND          ? ERR_INCOMPLETE
           : error == ENOMEM || error == EACCES ? err_from_errno(error)
                                                : ERR_CORRUPT;
}
