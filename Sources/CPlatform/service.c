// Resolves DNS SRV records with the C library's resolver.

#include "CPlatform.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdio.h>

int cplatform_service_records(const char *name, uint16_t port, char *text, int size) {
    struct __res_state state = {0};
    if (res_ninit(&state) != 0) return -1;
    if (port != 0) {
        state.nscount = 1;
        state.nsaddr_list[0].sin_family = AF_INET;
        state.nsaddr_list[0].sin_port = htons(port);
        state.nsaddr_list[0].sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    }
    unsigned char answer[NS_MAXMSG];
    int length = res_nquery(&state, name, ns_c_in, ns_t_srv, answer, sizeof answer);
    res_nclose(&state);
    ns_msg message;
    if (length < 0 || ns_initparse(answer, length, &message) != 0) return -1;
    int used = 0;
    for (int number = 0; number < ns_msg_count(message, ns_s_an); number++) {
        ns_rr record;
        char host[NS_MAXDNAME];
        if (ns_parserr(&message, ns_s_an, number, &record) != 0) return -1;
        if (ns_rr_type(record) != ns_t_srv || ns_rr_rdlen(record) < 7) continue;
        const unsigned char *data = ns_rr_rdata(record);
        if (dn_expand(ns_msg_base(message), ns_msg_end(message), data + 6, host, sizeof host) < 0) return -1;
        int more = snprintf(text + used, size - used, "%u %u %s\n", ns_get16(data), ns_get16(data + 4), host);
        if (more < 0 || more >= size - used) return -1;
        used += more;
    }
    return used;
}
