// Resolver functions under their current names, for scripts/link-portable.
//
// The program is compiled with the host's headers, which name these functions without a prefix since glibc 2.34. Older
// versions of glibc export only the prefixed names, and newer versions keep those for compatibility.
#include <resolv.h>

#undef dn_expand
#undef res_nquery

int dn_expand(const unsigned char *message, const unsigned char *end, const unsigned char *name, char *text, int size) {
    return __dn_expand(message, end, name, text, size);
}

int res_nquery(res_state state, const char *name, int class, int type, unsigned char *answer, int size) {
    return __res_nquery(state, name, class, type, answer, size);
}
