// Records the processor time of each test file for the reporter. Unlike elapsed time, it hardly depends on what else runs.
import { readFileSync } from 'node:fs'
import { afterAll, TestRunner } from 'vitest'

declare module 'vitest' {
  interface TaskMeta {
    processorMs?: number
  }
}

/** The unit of the times in `/proc`. */
const TICK_MS = 10
const isLinux = process.platform === 'linux'

const { file } = TestRunner.getCurrentSuite()
const startMs = usedMs()
afterAll(() => {
  file.meta.processorMs = usedMs() - startMs
})

/** On Linux, this includes the child processes that have ended. */
function usedMs(): number {
  if (!isLinux) {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000
  }
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ')
  // utime, stime, cutime and cstime: see proc_pid_stat(5).
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * TICK_MS, 0)
}
