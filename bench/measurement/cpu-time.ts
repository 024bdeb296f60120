import { readdirSync, readFileSync } from 'node:fs'

/** Linux reports the times of `/proc/PID/stat` in hundredths of a second on every machine that Node runs on. */
const TICK_MS = 10

/**
 * The user and system CPU time of these processes so far, in milliseconds. Undefined without `/proc`, or if one of
 * them has exited.
 */
export function cpuTimeMs(pids: readonly number[]): number | undefined {
  let ticks = 0
  for (const pid of pids) {
    const used = ticksOf(pid)
    if (used === undefined) return undefined
    ticks += used
  }
  return ticks * TICK_MS
}

/**
 * The CPU time of a process's current threads, in milliseconds at the scheduler's resolution. It suits short periods
 * in which no thread exits. Undefined if the operating system does not report it.
 */
export function threadsCpuTimeMs(pid: number): number | undefined {
  try {
    const ranNs = (thread: string): number =>
      Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1'), 10)
    return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + ranNs(thread), 0) / 1e6
  } catch {
    return undefined
  }
}

/** Like `threadsCpuTimeMs`, with the children of the process, running or ended. PostgreSQL has one for each connection. */
export function treeCpuTimeMs(pid: number): number | undefined {
  for (;;) {
    const [endedTicks, children] = [ticksOf(pid, 'ended children'), childrenOf(pid)]
    const ownMs = threadsCpuTimeMs(pid)
    if (ownMs === undefined || endedTicks === undefined || children === undefined) return undefined
    const runningMs = children.reduce((sum, child) => sum + (treeCpuTimeMs(child) ?? 0), 0)
    // A child that ended during these reads may be missing from both sums.
    if (ticksOf(pid, 'ended children') === endedTicks) return ownMs + runningMs + endedTicks * TICK_MS
  }
}

function childrenOf(pid: number): number[] | undefined {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean).map(Number)
  } catch {
    // The process has ended, or the system has no `/proc`.
    return undefined
  }
}

function ticksOf(pid: number, whose: 'own' | 'ended children' = 'own'): number | undefined {
  let stat: string
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
  } catch {
    return undefined
  }
  // The second field is the program's name in parentheses and may hold spaces; utime and stime are fields 14 and 15,
  // and those of ended children follow.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const at = whose === 'own' ? 11 : 13
  return Number(fields[at]) + Number(fields[at + 1])
}
