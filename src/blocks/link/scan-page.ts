import { concatBytes } from '../../foundation/bytes.ts'
import type { CallOptions, KeyRange, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { readPage } from '../core/rows/read-pages.ts'
import type { Scan } from './checkpoint.ts'
import { keyFromText, keyToText } from './key-text.ts'

const PAGE_ROWS = 1_000

type TextRange = Pick<Scan, 'from' | 'to'>

export interface ScanPage {
  /** The keys that the scan has to handle. */
  readonly keys: readonly string[]
  /** All keys that exist in the page. */
  readonly existing: ReadonlySet<string>
  /** Where the next page starts. Undefined at the end of the scan. */
  readonly next: string | undefined
}

export const rangeUnder = (prefix: Uint8Array, { from, to }: TextRange): KeyRange => ({
  from: concatBytes([prefix, keyFromText(from)]),
  to: to === undefined ? prefixRange(prefix).to : concatBytes([prefix, keyFromText(to)]),
})

/** Reads the first page of a scan, without its values. */
export async function readScanPage(
  store: KeyValueStore,
  prefix: Uint8Array,
  scan: Scan,
  options: CallOptions,
): Promise<ScanPage> {
  const { afterVersion, lastVersion = Number.POSITIVE_INFINITY } = scan
  const rows = await readPage(store, rangeUnder(prefix, scan), {
    ...options,
    limit: PAGE_ROWS,
    valueBytesMax: 0,
  })
  const existing = rows.map(({ key }) => keyToText(key.subarray(prefix.length)))
  const keys = existing.filter(
    (_, at) => rows[at]!.version > afterVersion && rows[at]!.version <= lastVersion,
  )
  const next = rows.length === PAGE_ROWS ? `${existing.at(-1)}\0` : undefined
  return { keys, existing: new Set(existing), next: next === scan.to ? undefined : next }
}
