// Functions that glibc 2.28 lacks, for scripts/link-portable. The program and its static libraries are compiled with newer
// headers, which refer to them.
#include <resolv.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// These functions have no prefix since glibc 2.34. Older versions export only the prefixed names, and newer versions keep
// those for compatibility.
#undef dn_expand
#undef res_nquery

int dn_expand(const unsigned char *message, const unsigned char *end, const unsigned char *name, char *text, int size) {
    return __dn_expand(message, end, name, text, size);
}

int res_nquery(res_state state, const char *name, int class, int type, unsigned char *answer, int size) {
    return __res_nquery(state, name, class, type, answer, size);
}

// The C23 variants of glibc 2.38 differ only in that they accept the prefix "0b" for binary numbers.
long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }
long long __isoc23_strtoll(const char *text, char **end, int base) { return strtoll(text, end, base); }
unsigned long __isoc23_strtoul(const char *text, char **end, int base) { return strtoul(text, end, base); }
unsigned long long __isoc23_strtoull(const char *text, char **end, int base) { return strtoull(text, end, base); }

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    va_end(arguments);
    return count;
}

// Added in glibc 2.38.
size_t strlcpy(char *target, const char *source, size_t size) {
    size_t length = strlen(source);
    if (size == 0) return length;
    size_t copied = length < size ? length : size - 1;
    memcpy(target, source, copied);
    target[copied] = 0;
    return length;
}
