/*
 * proc.h - processes, memory and the machine.
 */
#ifndef PORT_PROC_H
#define PORT_PROC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/status.h"

/*
 * Map `bytes` of fresh zeroed memory that children share. A page takes memory from its first touch on. What the system
 * does not promise is an error here (NO_SPACE, OUT_OF_MEMORY) and never a SIGBUS later.
 */
KV_CHECK Status proc_shm_map(size_t bytes, void **out);
/* Make these pages exist now, so that their first use costs less. They may be in use. */
KV_CHECK Status proc_shm_touch(void *p, size_t bytes);
/* Give these whole pages back to the system, for all processes. Afterwards they read as zeros, or are unchanged. */
KV_CHECK Status proc_shm_give_back(void *p, size_t bytes);
void proc_shm_unmap(void *p, size_t bytes);

/* Bytes of a large page: 2 MiB on most machines. */
size_t proc_large_page(void);
typedef struct ProcLarge {
	size_t bytes; /* in large pages */
	bool fixed;   /* trying again changes nothing: all of it is, or the system gives none */
} ProcLarge;
/*
 * As proc_shm_map(), for large pages. Reserved ones are all taken at once. Else the first page is made large, or with
 * `all` as many from the start on as can be had. REQUIRES: bytes a multiple of proc_large_page().
 */
KV_CHECK Status proc_shm_map_large(size_t bytes, bool all, void **out, ProcLarge *large);
/*
 * Make one large page, of small ones or of none, in any process that has the mapping, while all use it. The others map
 * it at their next touch. OUT_OF_MEMORY: no memory is free in one piece now; BUSY: refused for another reason.
 */
KV_CHECK Status proc_shm_join(void *large_page);

/* Die (SIGKILL) when the parent dies, where the system can. False: not supported, or `parent` is gone already. */
bool proc_die_with_parent(pid_t parent);
/* The same, and the process exits at once if `parent` is gone already. */
void proc_never_outlive(pid_t parent);
/* Throughput scheduling for this process (SCHED_BATCH) where the system has it. */
void proc_sched_batch(void);
/*
 * The same until proc_sched_batch_end(), which may follow only after true. False: nothing changed, because the system
 * does not have it or allow it, or because an operator chose another scheduling for this process.
 */
bool proc_sched_batch_begin(void);
void proc_sched_batch_end(void);
/* Others who want the processor get it before this process and its children (nice). For work that can wait. */
void proc_let_others_first(void);
/*
 * How long this process was ready to run since it began, while others had the processors; 0 where the system does not
 * tell.
 */
uint64_t proc_queued_ns(void);
/* Processors that this process may use, also by its control group; 1 where the system does not tell. */
int proc_cpu_count(void);
/* Cryptographically random bytes from the system. */
KV_CHECK Status proc_random(void *out, size_t len);
/*
 * Text of a file of the kernel's (/proc, /sys), whose size is read as 0 or as a page; at most size - 1 bytes. False: it
 * can't be read.
 */
bool proc_read_text(const char *path, char *out, size_t size);
/* The system's name, release and machine, such as "Linux 6.1.0 x86_64"; "unknown" if it does not tell. */
void proc_system_name(char *out, size_t size);
/* Physical memory in bytes; 0 when unknown. */
uint64_t proc_memory_bytes(void);
/* Memory that a process alone has (pid 0: this one), in bytes; 0 when unknown. */
uint64_t proc_private_bytes(long pid);
/* Give freed memory back to the system, where the C library does not do that by itself. */
void proc_trim_memory(void);
/* Has the C library keep up to this many freed bytes for reuse, where it would give them back to the system at once. */
void proc_keep_memory(size_t bytes);
/* Most address space this process may have (RLIMIT_AS); 0: no bound. */
uint64_t proc_address_limit(void);
/* Is somebody looking at what is written to this descriptor? */
bool proc_is_terminal(int fd);

/* ---- what ps shows, where the system can change it (proc_title.c) */
#define PROC_TITLE_BYTES 192
/* Early in main(). Use the arguments that it returns: titles overwrite the others. */
char **proc_title_begin(int argc, char **argv);
/* The kind of this process, a static string. After proc_title_begin() its command line becomes "kvd: TITLE". */
void proc_title(const char *title);
/* The command line becomes "kvd: TITLE DETAIL". Only printable ASCII is shown. */
void proc_title_detail(const char *detail);

/* ---- what a program is started with (proc_begin.c) */
/*
 * First thing in every main(). Puts /dev/null where one of the descriptors 0 to 2 is closed, so that no file or socket
 * gets its number; reading and writing there fails, as it did. If that cannot be done, the process ends with
 * EXIT_NO_STANDARD_FDS. If it crashes, it leaves a report (crash.h) and no core (core.h). Ignores SIGXFSZ. Makes
 * process 1 of a container end when it is told to.
 */
void proc_begin(void);
#define EXIT_NO_STANDARD_FDS 2
/* Is this process 1 of its container? Signals that it does not handle are dropped; it gets everybody's orphans. */
bool proc_is_first(void);
/* TERM, INT and QUIT end this process, also process 1. */
void proc_default_stops(void);
/*
 * For a library, whose program may have closed them: the new descriptor `fd` under a number above 2, with CLOEXEC. -1
 * with errno, also when fd is -1; then nothing is open.
 */
int proc_above_standard(int fd);
/* Last thing of a program that prints results: `code`, or `lost` with a message if standard output did not take all. */
int proc_output_end(const char *program, int code, int lost);
/* How many descriptors this process may have. Raises the soft limit to the hard one; children inherit that. */
int proc_most_fds(void);

/*
 * Linux, when memory runs out: a service manager may protect a server (oom_score_adj below 0, proc(5)), and children
 * inherit that. The caller gives its protection up, so that it is ended before those whose end costs more.
 */
void proc_give_up_protection(const char *file);
#define PROC_OOM_FILE "/proc/self/oom_score_adj"

typedef void (*ProcSigHandler)(int signo);
/* sigaction without SA_RESTART; SIG_IGN and SIG_DFL allowed. */
void proc_signal(int signo, ProcSigHandler handler);

#endif
