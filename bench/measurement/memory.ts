import { readFileSync } from 'node:fs'

/** The resident memory of these processes in bytes, or undefined if the operating system does not report it. */
export function residentBytes(pids: readonly number[]): number | undefined {
  let bytes = 0
  for (const pid of pids) {
    const own = statusBytes(pid, 'VmRSS')
    if (own === undefined) return undefined
    bytes += own
  }
  return bytes
}

/** The most resident memory that a process has had, including the pages of mapped files. */
export const peakResidentBytes = (pid: number): number | undefined => statusBytes(pid, 'VmHWM')

/** The memory of a process that the kernel cannot evict. It excludes the pages of mapped files. */
export const anonymousBytes = (pid: number): number | undefined => statusBytes(pid, 'RssAnon')

function statusBytes(pid: number, field: string): number | undefined {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'latin1')
    const kibibytes = new RegExp(`^${field}:\\s*(\\d+) kB$`, 'm').exec(status)?.[1]
    return kibibytes === undefined ? undefined : Number(kibibytes) * 1_024
  } catch {
    return undefined
  }
}
