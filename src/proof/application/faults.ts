import type { Described } from './describe-write.ts'

/**
 * What happens to a process at a write:
 * - `crash-before`: it dies, and the write is not applied.
 * - `crash-after`: the write is applied, and the process dies before it learns that.
 * - `lose-response`: the write is applied, and the call fails with the outcome `unknown`.
 * - `pause`: it stops for longer than its lease while a replacement starts, and then sends the write and continues.
 * - `deploy`: like `crash-after`, but the processes restart with the second version of the code.
 */
export type CrashFault = 'crash-before' | 'crash-after' | 'lose-response' | 'pause' | 'deploy'

export const FAULTS: readonly CrashFault[] = [
  'crash-before',
  'crash-after',
  'lose-response',
  'pause',
  'deploy',
]

/** A point at which a crash test can inject a fault: a write of the application that changed the store. */
export interface Boundary {
  /** The write's index among all writes of the run, including those that changed nothing. */
  readonly index: number
  readonly write: Described
  /** The name of the handler that returned between this process's previous write and this one, if any. */
  readonly after: string | undefined
}

export interface PlannedFault {
  readonly kind: CrashFault
  readonly boundary: Boundary
}

/**
 * Returns the fault with this number. Every pair of a write and a fault kind has a number, starting at 1, even if the
 * test does not use that kind.
 */
export function faultByNumber(boundaries: readonly Boundary[], number: number): PlannedFault | undefined {
  const boundary = boundaries[Math.floor((number - 1) / FAULTS.length)]
  return boundary && { boundary, kind: FAULTS[(number - 1) % FAULTS.length]! }
}

export function faultNumbers(boundaries: readonly Boundary[], kinds: readonly CrashFault[]): number[] {
  const all = Array.from({ length: boundaries.length * FAULTS.length }, (_, at) => at + 1)
  return all.filter((number) => kinds.includes(faultByNumber(boundaries, number)!.kind))
}

export function describeFault({ kind, boundary: { write, after } }: PlannedFault): string {
  const commit = `the commit that ${write.text}`
  const before =
    after === undefined ? `before ${commit}` : `after ${after} ran and before its result was stored`
  switch (kind) {
    case 'crash-before':
      return `crash ${before}`
    case 'crash-after':
      return `crash after ${commit}`
    case 'lose-response':
      return `lost response to ${commit}`
    case 'pause':
      return `pause past the lease ${before}`
    case 'deploy':
      return `deploy after ${commit}`
  }
}
