// A product that exits at once with status 0. It passes the options that packaging requires to the program REAL_PROGRAM.
#include <string.h>
#include <unistd.h>

int main(int count, char *arguments[]) {
    const char *options[] = {"--version", "--experimental-dump-help", "--generate-completion-script", NULL};
    for (const char **option = options; count > 1 && *option; option++)
        if (strcmp(arguments[1], *option) == 0) execv(REAL_PROGRAM, arguments);
    return 0;
}
