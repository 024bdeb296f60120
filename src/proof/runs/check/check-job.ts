import type { ErrorCode } from '../../../foundation/errors.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'

/** A request to check a history against a workload. */
export interface CheckJob {
  /** The path of the run's `history.jsonl`. */
  readonly path: string
  readonly workload: string
  readonly memoryBytes: number
  /** The deadline of the check, in Unix milliseconds. It uses the wall clock because it is passed between threads. */
  readonly deadlineMs: number
}

export type CheckJobResult =
  | { readonly kind: 'judged'; readonly result: CheckResult }
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly message: string }
