import { createHash } from 'node:crypto'
import type { Change, KeyValueStore } from '../../../src/entries/index.ts'

/** Keys that expire soon after the directory is opened, so whether a reader finds them depends on timing. */
export const PASSING = 'passing'

/**
 * All rows of a store, of every keyspace, as text: `accounts/alice @12 {"balance":90}`.
 *
 * What is in keyspace `passing` is left out.
 */
export async function describeRows(store: KeyValueStore): Promise<string[]> {
  const lines: string[] = []
  for await (const row of store.range({ from: new Uint8Array() })) lines.push(describeRow(row))
  return lines.filter((line) => !line.startsWith(PASSING))
}

/** `put accounts/alice @12 {"balance":90} cursor 1z141z3-c-1` */
export const describeChange = (change: Change): string =>
  [change.kind, describeRow({ value: new Uint8Array(), ...change }), 'cursor', change.cursor].join(' ')

/** The key begins with the name of its keyspace and a zero byte. */
function describeRow({
  key,
  value,
  version,
}: {
  key: Uint8Array
  value: Uint8Array
  version: number
}): string {
  return `${textOf(key).replace('\0', '/')} @${version} ${textOf(value)}`.trimEnd()
}

function textOf(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString()
  if (bytes.length < 200 && Buffer.from(text).equals(bytes)) return text
  return `${bytes.length} bytes, SHA-256 ${createHash('sha256').update(bytes).digest('hex').slice(0, 16)}`
}
