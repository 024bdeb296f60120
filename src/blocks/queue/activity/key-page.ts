import { text } from '../../../foundation/bytes.ts'
import { described } from '../../../foundation/text/described.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { readConcurrently } from '../../core/rows/read-concurrently.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import type { KeyScope } from '../handle/change-key.ts'
import { KeyHandle, type KeyState, readKeyState } from '../handle/key-handle.ts'
import { controlKey, decodeControl, type KeyControl, pausedKey, readControls } from '../keys/control-rows.ts'
import { hashOf } from '../keys/group-rows.ts'

const PAGE_ROWS_MIN = 100

type PageOptions = ReadOptions & { readonly cursor?: string | undefined; readonly limit: number }

export interface KeyReader {
  page(options: PageOptions): ReturnType<typeof readKeyPage>
  one(key: string, options: ReadOptions): Promise<KeyState>
  isPaused(key: string, options: ReadOptions): Promise<boolean>
}

export const keyReaderOf = (scope: KeyScope): KeyReader => ({
  page: (options) => readKeyPage(scope, options),
  one: async (key, options) => readKeyState(scope, new KeyHandle(scope, key).key, options),
  isPaused: async (key, options) =>
    (await readControls(scope.context.store, scope.queue, [hashOf(key)], options))[0]!.isPaused,
})

/** The list has two parts, so that many keys with limits do not hide a paused one. */
type Pass = 'paused' | 'limited'

interface ScanOptions extends ReadOptions {
  /** The hash of the key after which the scan starts, or an empty string. */
  readonly after: string
  readonly limit: number
}

/** Finds up to `limit` keys of one pass. `last` is the hash after which to continue, unless the pass is complete. */
export async function scanControls(
  store: KeyValueStore,
  queue: string,
  pass: Pass,
  { after, limit, ...options }: ScanOptions,
): Promise<{ readonly controls: KeyControl[]; readonly last?: string }> {
  const keyOf = pass === 'paused' ? pausedKey : controlKey
  const range = { ...prefixRange(keyOf(queue, '')), from: Uint8Array.of(...keyOf(queue, after), 0) }
  const controls: KeyControl[] = []
  let last = after
  for await (const page of readPages(store, range, {
    ...options,
    limit: Math.max(limit + 1, PAGE_ROWS_MIN),
  })) {
    for (const row of page) {
      const control = decodeControl(row)
      const matches = control.isPaused === (pass === 'paused')
      if (matches && controls.length === limit) return { controls, last }
      if (matches) controls.push(control)
      last = text(row.key).split('\0')[3]!
    }
  }
  return { controls }
}

/** Reads one page of the keys that are paused or have limits, the paused ones first. */
async function readKeyPage(
  { context: { store }, queue, countBacklog }: KeyScope,
  { cursor = 'paused.', limit, ...options }: PageOptions,
): Promise<{ readonly keys: readonly KeyState[]; readonly next: string | undefined }> {
  const [, first, start] =
    /^(paused|limited)\.([\w-]*)$/.exec(cursor) ??
    refuseArgument(`the cursor is ${described(cursor)}`, 'use the one that the previous page returned')
  const found: KeyControl[] = []
  let next: string | undefined
  for (const pass of first === 'paused' ? (['paused', 'limited'] as const) : (['limited'] as const)) {
    const scan = { ...options, after: pass === first ? start! : '', limit: limit - found.length }
    const { controls, last } = await scanControls(store, queue, pass, scan)
    found.push(...controls)
    if (last === undefined) continue
    next = `${pass}.${last}`
    break
  }
  const keys: KeyState[] = []
  const counted = readConcurrently(found, async (control) => ({
    ...control,
    backlog: await countBacklog(hashOf(control.key), options),
  }))
  for await (const key of counted) keys.push(key)
  return { keys, next }
}
