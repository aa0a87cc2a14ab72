// Runs Swift's tasks on two threads, and alarms with them. Dispatch, which the runtime asks otherwise, takes several system
// calls for every timer and keeps making threads; see swift/Runtime/Concurrency.h for the hook.
//
// Idle threads wait on one epoll set for the next timer and for the bell. Both are edge-triggered, so an event wakes one thread,
// and the other goes on waiting: timers ring whatever a task does, and a quiet turn of the agent stays on one thread.
#define _GNU_SOURCE
#include "CPlatform.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SWIFT_CALL __attribute__((swiftcall))

typedef SWIFT_CALL void (*enqueue_function)(void *job);

extern SWIFT_CALL void (*swift_task_enqueueGlobal_hook)(void *job, enqueue_function original);
// The executor's reference is two words; both zero mean the generic executor.
extern SWIFT_CALL void swift_job_run(void *job, void *identity, void *implementation);

static const int64_t second = 1000000000;
// So many jobs may wait for a busy thread before the other one is woken: a wake-up costs more than they take.
static const size_t backlog = 3;

// A task's job, or an alarm that rings.
struct work {
    void *context;
    void (*ring)(void *context);
};

struct timer {
    int64_t due;
    uint64_t number;
    struct work work;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
// What is to be done, in a ring.
static struct work *jobs;
static size_t capacity, head, count;
// What is to be done later, as a heap: the earliest first, and equal times in the order in which they were set.
static struct timer *timers;
static size_t timer_capacity, timer_count;
static uint64_t last_number;
// How many threads wait for `events`.
static int idle;
static int events = -1, alarm_clock = -1, bell = -1;
// When `alarm_clock` rings; never: INT64_MAX.
static int64_t alarm_due = INT64_MAX;
static _Thread_local int is_ours;
// Set before there is a second thread that could ask.
static int is_running;

// Goes on while the machine sleeps: a deadline that passes meanwhile rings at once.
static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_BOOTTIME, &time);
    return time.tv_sec * second + time.tv_nsec;
}

// Without memory for a task nothing can go on.
static void *bigger(void *old, size_t size) {
    void *new = realloc(old, size);
    if (!new) abort();
    return new;
}

// MARK: all of these are called under the lock

static void push(struct work work) {
    if (count == capacity) {
        size_t more = capacity ? capacity * 2 : 64;
        jobs = bigger(jobs, more * sizeof *jobs);
        // What had gone round the end comes behind it now.
        for (size_t i = 0; i < head; i++) jobs[capacity + i] = jobs[i];
        capacity = more;
    }
    jobs[(head + count++) % capacity] = work;
}

static int is_before(const struct timer *a, const struct timer *b) {
    return a->due < b->due || (a->due == b->due && a->number < b->number);
}

// Puts a timer into the heap, from a free place on: up or down to where it belongs.
static void settle(size_t place, struct timer timer) {
    while (place > 0 && is_before(&timer, &timers[(place - 1) / 2])) {
        timers[place] = timers[(place - 1) / 2];
        place = (place - 1) / 2;
    }
    for (;;) {
        size_t child = place * 2 + 1;
        if (child + 1 < timer_count && is_before(&timers[child + 1], &timers[child])) child++;
        if (child >= timer_count || !is_before(&timers[child], &timer)) break;
        timers[place] = timers[child];
        place = child;
    }
    timers[place] = timer;
}

static struct work remove_timer(size_t place) {
    struct work work = timers[place].work;
    struct timer last = timers[--timer_count];
    if (place < timer_count) settle(place, last);
    return work;
}

static void set_alarm(void) {
    int64_t due = timer_count ? timers[0].due : INT64_MAX;
    if (alarm_due == due) return;
    alarm_due = due;
    // Zeros stop the clock.
    struct itimerspec time = {0};
    if (due != INT64_MAX) time.it_value = (struct timespec){due / second, due % second};
    timerfd_settime(alarm_clock, TFD_TIMER_ABSTIME, &time, NULL);
}

// The bell rings when the lock is free: a thread woken earlier would run into it.
static void unlock_and_wake(int needs_thread) {
    int rings = needs_thread && idle > 0;
    pthread_mutex_unlock(&lock);
    if (rings) eventfd_write(bell, 1);
}

// Frees the lock.
static struct work next(void) {
    for (;;) {
        int64_t moment = now();
        while (timer_count > 0 && timers[0].due <= moment) push(remove_timer(0));
        // A clock that has rung is set again before any job runs, for the other thread. One that was set for an alarm which has
        // been called off can wait until this thread rests.
        if (alarm_due <= moment || count == 0) set_alarm();
        if (count > 0) {
            struct work work = jobs[head];
            head = (head + 1) % capacity;
            count--;
            unlock_and_wake(count > backlog);
            return work;
        }
        idle++;
        pthread_mutex_unlock(&lock);
        struct epoll_event event;
        epoll_wait(events, &event, 1, -1);
        pthread_mutex_lock(&lock);
        idle--;
    }
}

// MARK: from outside

static SWIFT_CALL void enqueue(void *job, enqueue_function original) {
    (void)original;
    pthread_mutex_lock(&lock);
    push((struct work){job, NULL});
    // One of the two threads takes the job itself, as soon as it is done with its own.
    unlock_and_wake(!is_ours || count > backlog);
}

uint64_t cplatform_alarm_set(int64_t due, void (*ring)(void *context), void *context) {
    if (!is_running) return 0;
    if (due < 1) due = 1;
    pthread_mutex_lock(&lock);
    if (timer_count == timer_capacity) {
        timer_capacity = timer_capacity ? timer_capacity * 2 : 64;
        timers = bigger(timers, timer_capacity * sizeof *timers);
    }
    uint64_t number = ++last_number;
    settle(timer_count++, (struct timer){due, number, {context, ring}});
    if (due < alarm_due) set_alarm();
    pthread_mutex_unlock(&lock);
    return number;
}

int cplatform_alarm_call_off(uint64_t number) {
    int is_found = 0;
    pthread_mutex_lock(&lock);
    // There are a few dozen at most.
    for (size_t i = 0; i < timer_count && !is_found; i++) {
        if (timers[i].number != number) continue;
        remove_timer(i);
        is_found = 1;
    }
    pthread_mutex_unlock(&lock);
    return is_found;
}

static void serve(void *ignored) {
    (void)ignored;
    is_ours = 1;
    for (;;) {
        pthread_mutex_lock(&lock);
        struct work work = next();
        if (work.ring) work.ring(work.context);
        else swift_job_run(work.context, NULL, NULL);
    }
}

// Every write of an eventfd and every expiry of a timerfd is a new edge, so neither has to be read.
static int wakes_on(int descriptor) {
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    return epoll_ctl(events, EPOLL_CTL_ADD, descriptor, &event) == 0;
}

// The hook comes last: a task that was enqueued before stays with Dispatch.
int cplatform_tasks_take_over(void) {
    alarm_clock = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    events = epoll_create1(EPOLL_CLOEXEC);
    if (!wakes_on(alarm_clock) || !wakes_on(bell)) return 0;
    if (cplatform_thread_start("tasks", 8 << 20, serve, NULL) != 0) return 0;
    is_running = 1;
    swift_task_enqueueGlobal_hook = enqueue;
    return 1;
}

void cplatform_tasks_serve(void) {
    serve(NULL);
    abort();
}
