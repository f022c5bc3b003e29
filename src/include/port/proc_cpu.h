/*
 * proc_cpu.h - the CPU time of other processes, split as monitoring tools want it.
 *
 * A node consists of many processes, so INFO and /metrics report the sum of their user and system times. getrusage()
 * cannot ask about another running process, so this reads /proc.
 */
#ifndef PORT_PROC_CPU_H
#define PORT_PROC_CPU_H

#include <stdbool.h>
#include <stdint.h>

typedef struct ProcCpu {
	uint64_t user_ms, system_ms;
} ProcCpu;

/*
 * Adds to *sum the CPU time of a process and of its reaped children. Returns false if the process is gone, or the
 * system does not tell.
 */
bool proc_add_cpu(long pid, ProcCpu *sum);

#endif
