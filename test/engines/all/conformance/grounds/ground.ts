import { setTimeout as pause } from 'node:timers/promises'
import type { ConformanceClock } from '../../../../../src/ports/key-value/conformance/conformance-case.ts'
import type { CaseResult, RunOptions } from '../../../../../src/ports/key-value/conformance/run-cases.ts'
import type { Guarantees } from '../../../../../src/ports/key-value/guarantees.ts'

/** An engine under test, with the operations and faults that the conformance cases may apply to it. */
export interface Ground {
  readonly engine: string
  readonly guarantees: Guarantees
  /** A human-readable description of the setup. */
  readonly description: string
  run(options?: RunOptions): Promise<readonly CaseResult[]>
  close(): Promise<void>
}

export const realClock: ConformanceClock = {
  nowMs: () => performance.now(),
  sleep: (ms) => pause(ms),
}
