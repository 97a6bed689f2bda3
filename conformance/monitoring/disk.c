// A disk whose speed the test sets, for LD_PRELOAD. A sync takes 1.1 s while the file $SLOW_DISK exists. Otherwise it
// returns at once, so that other work on the machine cannot make a healthy node's disk slow.
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

int fsync(int file) {
    (void)file;
    const char *flag = getenv("SLOW_DISK");
    if (flag && access(flag, F_OK) == 0) {
        nanosleep(&(struct timespec){.tv_sec = 1, .tv_nsec = 100000000}, NULL);
    }
    return 0;
}

int fdatasync(int file) { return fsync(file); }
