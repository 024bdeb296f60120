import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { Done } from './call.ts'

/** Wraps a callback-based client call in a promise, and applies the timeout and abort signal of `options`. */
export type RunCall = <Value>(
  options: CallOptions,
  changes: boolean,
  start: (timeoutMs: number, done: Done<Value>) => void,
) => Promise<Value>
