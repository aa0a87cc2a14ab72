// A deterministic run queue that replaces Swift's global executor on the calling thread. Jobs that the thread enqueues
// wait until the same thread runs them. Other threads keep the standard executor.
#ifndef CSIMULATION_H
#define CSIMULATION_H

#include <stddef.h>

// Redirects the calling thread's jobs to the run queue.
void csimulation_enter(void);
// Stops the redirection, and passes any remaining jobs to the standard executor.
void csimulation_leave(void);
// Runs queued jobs in FIFO order until none is left. Returns the number of jobs that ran.
size_t csimulation_run(void);

#endif
