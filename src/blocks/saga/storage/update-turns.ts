import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'

/** After this long an update continues out of turn, so that an outage does not add up the timeouts of all updates. */
const WAIT_MS_MAX = 10_000

/** For each contended run, a signal that aborts when the last queued update has ended. */
const lastTurns = new WeakMap<KeyValueStore, Map<string, AbortSignal>>()

/**
 * Queues this process's updates of one run. Otherwise only one of them would commit in each round of retries.
 * Returns the function that ends the turn.
 */
export async function awaitUpdateTurn(
  { store, runtime }: Pick<BlockContext, 'runtime' | 'store'>,
  run: string,
  { signal, timeoutMs = WAIT_MS_MAX }: CallOptions,
): Promise<() => void> {
  const turns = lastTurns.get(store) ?? new Map<string, AbortSignal>()
  lastTurns.set(store, turns)
  const previous = turns.get(run)
  const own = new AbortController()
  turns.set(run, own.signal)
  if (previous !== undefined)
    await pause(runtime, timeoutMs, signal === undefined ? previous : AbortSignal.any([previous, signal]))
  return () => {
    if (turns.get(run) === own.signal) turns.delete(run)
    own.abort()
  }
}
