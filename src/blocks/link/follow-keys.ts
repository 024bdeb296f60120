import { utf8 } from '../../foundation/bytes.ts'
import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { pause } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { type KeyHandlerOptions, KeyHandlers } from './key-handlers.ts'

interface FollowOptions extends KeyHandlerOptions {
  /** The prefix of the keys to watch. It is stripped from each key before `handle` is called. */
  readonly prefix: Uint8Array
  /** The row that stores the checkpoint, a position in the change feed. */
  readonly positionKey: Uint8Array
  /** Yields the keys that may have been deleted, which a scan of `prefix` cannot find. */
  readonly deletedKeys?: () => AsyncIterable<Uint8Array>
  /** Handles only the keys that exist, and ends once that is recorded in `positionKey`. */
  readonly isScanOnly?: boolean
}

/**
 * Number of changes between two checkpoints of the change feed position. Changes after the last stored checkpoint are
 * handled again after a crash.
 */
const CHECKPOINT_CHANGES = 256
const STORE_INTERVAL_MS = 250
const UNSTORED_POSITIONS_MAX = 16

/**
 * Calls `handle` for every key under a prefix, and again whenever a key changes, until the signal aborts. Delivery is
 * at least once: errors are retried, and no key is skipped.
 */
export async function followKeys(options: FollowOptions): Promise<void> {
  const { context, name, prefix, positionKey } = options
  const { store } = context
  const range = prefixRange(prefix)
  const stop = new AbortController()
  const signal = AbortSignal.any([options.signal, stop.signal])
  const keys = new KeyHandlers({ ...options, signal })
  const worker = { kind: 'link', name } as const
  const task = new BackgroundTask(context, { where: `link ${name}`, action: 'follow changes', worker })
  // Checkpoints that are not stored yet. Each is stored only once all keys before it are handled, because pending keys
  // are kept only in memory and a crash would lose them.
  const unstored: { readonly cursor: Cursor; readonly isHandled: () => boolean }[] = []
  const checkpoint = (cursor: Cursor): Cursor => {
    unstored[Math.min(unstored.length, UNSTORED_POSITIONS_MAX - 1)] = { cursor, isHandled: keys.mark() }
    return cursor
  }
  const storeHandled = async (): Promise<void> => {
    const handled = unstored.findLast(({ isHandled }) => isHandled())
    if (handled === undefined) return
    await store.put(positionKey, utf8(handled.cursor), { signal })
    unstored.splice(0, unstored.indexOf(handled) + 1)
  }
  const writes = new BackgroundTask(context, { where: `link ${name}`, action: 'store its position' })
  const storing = writes.loop(signal, async () => {
    await pause(context.runtime, STORE_INTERVAL_MS, signal)
    await storeHandled()
  })
  let position: Cursor | undefined
  let isLoaded = false
  await task.loop(signal, async () => {
    if (!isLoaded) {
      const stored = await store.get(positionKey, { signal })
      if (stored.exists) position = cursorFromText(new TextDecoder().decode(stored.value))
      isLoaded = true
    }
    if (position === undefined) {
      const now = await store.cursor({ signal })
      for await (const { key } of store.range(range, { signal }))
        await keys.start(key.subarray(prefix.length))
      for await (const key of options.deletedKeys?.() ?? []) await keys.start(key)
      position = checkpoint(now)
    }
    task.succeeded()
    if (options.isScanOnly)
      return unstored.length > 0 ? pause(context.runtime, STORE_INTERVAL_MS, signal) : stop.abort()
    let changes = 0
    try {
      for await (const { key, cursor } of store.watch(range, { from: position, signal })) {
        await keys.start(key.subarray(prefix.length))
        if (++changes % CHECKPOINT_CHANGES === 0) position = checkpoint(cursor)
      }
    } catch (error) {
      // The change feed was compacted, or the stored position is malformed, so all keys are scanned again.
      if (hasCode(error, 'compacted') || hasCode(error, 'invalid')) position = undefined
      throw error
    }
  })
  // Abort the background work here, because closing the store ends the loop above without firing the signal.
  stop.abort()
  await Promise.all([keys.close(), storing])
}
