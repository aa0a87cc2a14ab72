#include <sqlite3.h>

/* Binds a copy of the text. Swift cannot import SQLITE_TRANSIENT, because the macro is a cast. */
static inline int csqlite_bind_text(sqlite3_stmt *statement, int index, const char *text, int bytes) {
    return sqlite3_bind_text(statement, index, text, bytes, SQLITE_TRANSIENT);
}
