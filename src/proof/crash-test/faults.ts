import type { Described } from './describe-write.ts'

/**
 * What happens to a process at a write:
 * - `crash-before`: it dies, and the write is not applied.
 * - `crash-after`: the write is applied, and the process dies before it learns that.
 * - `lose-response`: the write is applied, and the call fails with the outcome `unknown`.
 * - `pause`: it stops for longer than its lease while a replacement starts, and then sends the write and continues.
 * - `deploy`: like `crash-after`, but the processes restart with the second version of the code.
 *
 * `crash-before` and `pause` also happen while the process waits for `dure.sleep`, or a handler waits for a read.
 */
export type CrashFault = 'crash-before' | 'crash-after' | 'lose-response' | 'pause' | 'deploy'

export const FAULTS: readonly CrashFault[] = [
  'crash-before',
  'crash-after',
  'lose-response',
  'pause',
  'deploy',
]

/** The faults that also apply while the application waits between two writes. */
const WAIT_FAULTS: readonly CrashFault[] = ['crash-before', 'pause']

/** A point at which a crash test can inject a fault. */
export type Boundary = WriteBoundary | WaitBoundary

/** A write of the application that changed the store. */
interface WriteBoundary {
  /** The write's index among all writes of the run, including those that changed nothing. */
  readonly index: number
  readonly write: Described
  /** The name of the handler that returned between this process's previous write and this one, if any. */
  readonly after: string | undefined
}

/** A sleep or a read of the application. */
interface WaitBoundary {
  /** The index of the last write before the wait. */
  readonly index: number
  /** The wait's index among all waits of the run. */
  readonly wait: number
  /** Who waits for what, such as `step "pay" sleeps`. */
  readonly text: string
}

/** A step of a saga, in all runs of that saga. */
export interface SagaStep {
  readonly saga: string
  readonly step: string
}

/** The first attempt of a step. */
export interface StepBoundary extends SagaStep {
  /** The index of the last write before the attempt. */
  readonly index: number
}

export type PlannedFault =
  | { readonly kind: CrashFault; readonly boundary: Boundary }
  | { readonly kind: 'fail-step'; readonly boundary: StepBoundary }

/** The failures of steps are numbered after all other faults. */
export const firstStepNumber = (boundaries: readonly Boundary[]): number =>
  boundaries.length * FAULTS.length + 1

/**
 * Returns the fault with this number. Every pair of a boundary and a fault kind has a number, starting at 1, even if the
 * test does not use that kind.
 */
export function faultByNumber(boundaries: readonly Boundary[], number: number): PlannedFault | undefined {
  const boundary = boundaries[Math.floor((number - 1) / FAULTS.length)]
  const kind = FAULTS[(number - 1) % FAULTS.length]!
  return boundary && ('write' in boundary || WAIT_FAULTS.includes(kind)) ? { boundary, kind } : undefined
}

export function faultNumbers(boundaries: readonly Boundary[], kinds: readonly CrashFault[]): number[] {
  const all = Array.from({ length: boundaries.length * FAULTS.length }, (_, at) => at + 1)
  return all.filter((number) => kinds.some((kind) => kind === faultByNumber(boundaries, number)?.kind))
}

export function describeFault({ kind, boundary }: PlannedFault): string {
  if (kind === 'fail-step') return `permanent failure of the step "${boundary.step}" of ${boundary.saga}`
  if ('wait' in boundary)
    return `${kind === 'pause' ? 'pause past the lease' : 'crash'} while ${boundary.text}`
  const { write, after } = boundary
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
