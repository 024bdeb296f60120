import { compareBytes, text, utf8 } from '../../foundation/bytes.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { ScanAbortedError } from '../../ports/key-value/scan-aborted-error.ts'
import { scanRange } from '../../ports/key-value/scan-range.ts'
import { listNames } from '../core/rows/list-names.ts'
import { keyspaceEnd, keyspacePrefix } from './key-codec.ts'

const LETTERS = 'abcdefghijklmnopqrstuvwxyz'
/** What may follow the beginning of a keyspace's name in a key, in key order. The zero byte ends the name. */
const FOLLOWERS = `\0-0123456789${LETTERS}`

/** Exclusive bounds of names. */
interface Bounds {
  readonly after: string | undefined
  readonly before: string | undefined
}

/**
 * Lists the keyspaces that have keys, in order. A keyspace with so many deleted or expired keys that the engine aborts
 * its scan is listed too, because it may have live ones.
 */
export async function* keyspaceNames(
  store: KeyValueStore,
  options: ReadOptions,
  { after, before }: Bounds,
): AsyncGenerator<string> {
  for (;;) {
    try {
      // Skip the internal rows of queues, locks and other blocks: unlike keyspace names, their keys do not start with a
      // letter.
      for await (after of listNames(store, '', options, after, before)) if (/^[a-z]/.test(after)) yield after
      return
    } catch (error) {
      if (!(error instanceof ScanAbortedError)) throw error
    }
    after = await spellNextName(store, options, { after, before }, '')
    if (after === undefined) return
    yield after
  }
}

/** Like `keyspaceNames`, for a store with `scanUnordered`. The names are in no order. */
export async function scanKeyspaceNames(store: KeyValueStore, options: ReadOptions): Promise<Set<string>> {
  const names = new Set<string>()
  const ranges = [prefixRange(new Uint8Array(0))]
  for (let range = ranges.pop(); range !== undefined; range = ranges.pop()) {
    try {
      for await (const { key } of scanRange(store, range, { ...options, valueBytesMax: 0 })) {
        const name = text(key.subarray(0, Math.max(0, key.indexOf(0))))
        if (isResourceName(name)) names.add(name)
      }
    } catch (error) {
      const name = error instanceof ScanAbortedError ? error.keyspace : undefined
      if (name === undefined) throw error
      names.add(name)
      ranges.push({ from: range.from, to: keyspacePrefix(name) }, { from: keyspaceEnd(name), to: range.to })
    }
  }
  return names
}

/**
 * Finds the first name that starts with `stem`, with a separate scan for each next character. It costs one aborted scan
 * for each character of the name; a bisection would need fewer scans, but more of the expensive, aborted ones.
 */
async function spellNextName(
  store: KeyValueStore,
  options: ReadOptions,
  bounds: Bounds,
  stem: string,
): Promise<string | undefined> {
  const lowest = utf8(bounds.after === undefined ? '' : `${bounds.after}\x01`)
  for (const character of stem === '' ? LETTERS : FOLLOWERS) {
    const { from: first, to } = prefixRange(utf8(stem + character))
    const from = compareBytes(first, lowest) < 0 ? lowest : first
    if (compareBytes(from, to!) >= 0) continue
    let name: string | undefined
    try {
      for await (const { key } of store.range({ from, to }, { ...options, limit: 1, valueBytesMax: 0 }))
        name = text(key).split('\0')[0]
    } catch (error) {
      if (!(error instanceof ScanAbortedError)) throw error
      name = character === '\0' ? stem : await spellNextName(store, options, bounds, stem + character)
    }
    if (name !== undefined) return bounds.before === undefined || name < bounds.before ? name : undefined
  }
  return undefined
}
