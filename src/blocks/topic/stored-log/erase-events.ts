import { hash } from 'node:crypto'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { numberedKey, numberOfKey } from '../../../ports/key-value/numbered-key.ts'
import { countThatFits } from '../../core/rows/commit-size.ts'
import { readLogRows } from '../../core/rows/read-pages.ts'
import { decodeBatch, encodeBatch, erased, type StoredEvent } from './batch.ts'
import { rangeFrom, sequenceOf } from './log-keys.ts'

/** Stands for an event key that must not be stored any longer. */
export const digestOf = (key: string): string => hash('sha256', key, 'base64url')

/** For the digest of each event key, the offset before which its events are to be erased. */
export type Erasures = ReadonlyMap<string, number>

/** Small, because a row can have a megabyte. */
const PAGE_ROWS = 200

function matchesOf(erasures: Erasures, end: number, events: readonly StoredEvent[]): StoredEvent[] {
  const first = end - events.length
  return events.filter(({ key }, i) => first + i < (erasures.get(digestOf(key)) ?? 0))
}

/** Reads the log once, and returns for each digest the numbers of the rows that hold events to erase. */
export async function findRowsToErase(
  store: KeyValueStore,
  topic: string,
  erasures: Erasures,
  signal?: AbortSignal,
): Promise<ReadonlyMap<string, readonly number[]>> {
  const found = new Map<string, number[]>()
  const end = erasures.values().reduce((left, right) => Math.max(left, right), 0)
  for (let next = 0; next < end;) {
    const pageStart = next
    for await (const row of readLogRows(store, rangeFrom(topic, next), { signal, limit: PAGE_ROWS })) {
      next = numberOfKey(row.key)
      for (const { key } of matchesOf(erasures, next, decodeBatch(row.key, row.value))) {
        const rows = found.getOrInsert(digestOf(key), [])
        if (rows.at(-1) !== next) rows.push(next)
      }
    }
    if (next === pageStart) break
  }
  return found
}

/** Rewrites the rows without the events, in as few commits as possible. All offsets stay as they are. */
export async function eraseEvents(
  store: KeyValueStore,
  topic: string,
  erasures: Erasures,
  rowNumbers: readonly number[],
): Promise<void> {
  const keys = rowNumbers.map((number) => numberedKey(sequenceOf(topic), number))
  const rewrite = async (key: Uint8Array) => {
    const { value, version } = await store.get(key)
    // A trim has deleted the row. The comparison keeps one that does so later from being undone.
    if (value === undefined) return []
    const events = decodeBatch(key, value)
    const matches = new Set(matchesOf(erasures, numberOfKey(key), events))
    if (matches.size === 0) return []
    const rest = encodeBatch(events.map((event) => (matches.has(event) ? erased(event.id) : event)))
    return { comparisons: [{ key, version }], operations: [{ kind: 'put', key, value: rest } as const] }
  }
  const readChanges = async () => (await Promise.all(keys.map(rewrite))).flat()
  for (let changes = await readChanges(); changes.length > 0;) {
    const page = changes.splice(0, countThatFits(changes))
    const { committed } = await store.commit({
      comparisons: page.flatMap(({ comparisons }) => comparisons),
      operations: page.flatMap(({ operations }) => operations),
    })
    if (!committed) changes = await readChanges()
  }
}
