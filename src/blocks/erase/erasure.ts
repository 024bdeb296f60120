import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { KeyScope } from '../queue/handle/change-key.ts'

/** The reason with which runs are stopped, and jobs are cancelled. */
export const REASON = 'its key was erased'

/** One call of `dure.erase`. */
export interface Erasure {
  readonly context: BlockContext
  readonly key: string
  readonly call: CallOptions
  readonly counts: { runs: number; jobs: number; schedules: number }
}

export interface Found {
  /** Whether the key had runs, or jobs that had not ended. */
  readonly hasFound: boolean
  /** Describes work that may still be running. */
  readonly waitsFor?: string | undefined
}

/** A saga or a queue from which the key is erased. */
export interface Target {
  readonly kind: 'saga' | 'queue'
  readonly scope: KeyScope
  /** Ends the key's work. Every round calls it, so it must not scan the ended work of other keys. */
  stop(): Promise<Found>
  /** Deletes the rest, once no target has running work. Returns what it still has to wait for, if anything. */
  finish(): Promise<string | undefined>
}
