import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { Done } from './call.ts'

/** Wraps a callback-based call in a promise, applying the port's call options. */
export type RunCall = <Value>(
  options: CallOptions,
  changes: boolean,
  start: (timeoutMs: number, done: Done<Value>) => void,
) => Promise<Value>
