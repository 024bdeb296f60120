import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { countRows } from '../../../ports/key-value/count-rows.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
  Comparison,
  KeyRange,
  KeyValueStore,
  Operation,
  ReadOptions,
} from '../../../ports/key-value/key-value-store.ts'
import { partRange, rowKey } from '../job-rows.ts'
import { hashOf } from './group-rows.ts'
import { checkPerKey, type PerKey } from './key-limits.ts'

/** What an operator has set for one key. */
export interface KeyControl {
  readonly key: string
  /** The key's own limits, which replace `perKey`. If this is empty, `perKey` applies. */
  readonly limits: PerKey
  readonly isPaused: boolean
}

/** The control of a key as it was read. Commits that rely on it are conditional on `row`. */
export interface StoredControl extends Omit<KeyControl, 'key'> {
  readonly row: Comparison
}

export const NO_CONTROL: Omit<KeyControl, 'key'> = { limits: {}, isPaused: false }

/**
 * Returns the queue that holds the pause and the key controls of `queue`. The versions of a saga share one, so that a
 * deploy keeps them. `controlPrefixSql` has the same rule.
 */
const controlQueueOf = (queue: string): string =>
  queue.startsWith('+') ? `${queue.slice(0, queue.indexOf(':'))}:ended:control` : queue

/** The row that exists while the whole queue is paused. */
export const haltKey = (queue: string): Uint8Array => rowKey(controlQueueOf(queue), 'halt')

export const controlKey = (queue: string, hash: string): Uint8Array =>
  rowKey(controlQueueOf(queue), 'control', hash)

export const controlRange = (queue: string): KeyRange => partRange(controlQueueOf(queue), 'control')

/** A copy of a paused key's control, so that listing those keys does not read the others. */
export const pausedKey = (queue: string, hash: string): Uint8Array =>
  rowKey(controlQueueOf(queue), 'control-paused', hash)

/** Returns the hashes of the paused keys, in ascending order. */
export async function readPausedHashes(
  store: Pick<KeyValueStore, 'range' | 'count'>,
  queue: string,
  options?: ReadOptions,
): Promise<string[]> {
  const { from, to } = partRange(controlQueueOf(queue), 'control-paused')
  const [paused] = await countRows(store, [{ from, to: to!, filters: [{ listedBytes: 0 }] }], options)
  return paused![0]!.rows.map(({ key }) => text(key).split('\0').at(-1)!)
}

export const hasLimits = ({ concurrency, perSecond }: PerKey): boolean =>
  concurrency !== undefined || perSecond !== undefined

/** Returns the limits that apply to a key. */
export const limitsOf = ({ limits }: Pick<KeyControl, 'limits'>, perKey: PerKey): PerKey =>
  hasLimits(limits) ? limits : perKey

/** Stores a key's control. A key without limits of its own that is not paused has no row. */
export function writeControl(queue: string, { key, limits, isPaused }: KeyControl): Operation[] {
  const value = utf8(JSON.stringify({ key, limits, isPaused }))
  const write = (row: Uint8Array, exists: boolean): Operation =>
    exists ? { kind: 'put', key: row, value } : { kind: 'delete', key: row }
  const hash = hashOf(key)
  return [
    write(controlKey(queue, hash), isPaused || hasLimits(limits)),
    write(pausedKey(queue, hash), isPaused),
  ]
}

export function decodeControl(row: { readonly key: Uint8Array; readonly value: Uint8Array }): KeyControl {
  try {
    const { key, limits, isPaused } = JSON.parse(text(row.value)) as KeyControl
    return { key, limits: checkPerKey('limits', limits), isPaused: isPaused === true }
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(row.key))} does not hold the limits of a key: something other than Dure wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}

/** Reads the controls of at most 128 keys, by their hashes. */
export async function readControls(
  store: KeyValueStore,
  queue: string,
  hashes: readonly string[],
  options?: ReadOptions,
): Promise<StoredControl[]> {
  const keys = hashes.map((hash) => controlKey(queue, hash))
  return (await getMany(store, keys, options)).map((stored, at) => storedControl(keys[at]!, stored))
}

export function storedControl(
  key: Uint8Array,
  { value, version }: Pick<Comparison, 'version'> & { readonly value?: Uint8Array | undefined },
): StoredControl {
  const { limits, isPaused } = value === undefined ? NO_CONTROL : decodeControl({ key, value })
  return { limits, isPaused, row: { key, version } }
}
