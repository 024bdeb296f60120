import { utf8 } from '../../foundation/bytes.ts'
import type { EventPlace } from '../../ports/event-log/event-log.ts'
import type { KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { Migration, MigrationStep } from '../core/migration.ts'
import { listNames } from '../core/rows/list-names.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import { decodeRow } from './group/storage/checkpoint.ts'
import { type FailedEvent, putFailedEvent } from './group/storage/failed-events.ts'
import { failedEventIn } from './group/storage/failing-events.ts'
import { GroupRows, offsetOfKey, partsOf } from './group/storage/group-rows.ts'

/** The attempts of one event, as the releases up to 0.8.0 stored them. */
interface OldAttempts extends EventPlace {
  readonly tries: { readonly counted: number; readonly spared?: number; readonly failedAt?: number }
  readonly runs?: number
  readonly crashes?: number
  readonly firstError: string
  readonly retryAtMs?: number
  readonly replay?: number
}

/**
 * Merges the three kinds of rows in which earlier releases counted the attempts of events:
 *
 * - `failures/<slot>` listed the failing events of a slot when it was handed over.
 * - `progress/retry/<slot>/<event>` held one event that was retried by time.
 * - `progress/running/<event>` counted the crashes during an event's attempts. It names no slot, so that count restarts.
 *
 * A position is the name of the last topic that is complete.
 */
export const groupsMigration: Migration = {
  name: 'merge the attempt counts of events',
  format: 9,
  async *run(context, position) {
    const { store } = context
    let completed = position ?? ''
    for await (const topic of listNames(store, '+group\0', undefined, position || undefined)) {
      for await (const group of listNames(store, `+group\0${topic}\0`))
        yield* migrateGroup(context, new GroupRows(topic, group), completed)
      completed = topic
      yield { position: completed, rowCount: 0 }
    }
  },
}

async function* migrateGroup(
  context: BlockContext,
  rows: GroupRows,
  position: string,
): AsyncIterable<MigrationStep> {
  const { store } = context
  for (const section of ['progress\0retry', 'failures', 'progress\0running']) {
    const range = prefixRange(utf8(`+group\0${rows.topic}\0${rows.group}\0${section}\0`))
    for await (const row of store.range(range)) {
      let events: readonly FailedEvent[]
      try {
        events = decodeRow(row, 'a count of attempts', (value) => upgrade(row.key, value))
      } catch (error) {
        // The row stays, and its events start their attempts again.
        logMalformed(context, rows.where)(error)
        continue
      }
      const operations: Operation[] = []
      for (const failed of events)
        if (await isLatest(store, rows, failed)) operations.push(putFailedEvent(rows, failed))
      operations.push({ kind: 'delete', key: row.key })
      while (operations.length > 0)
        await store.commit({ comparisons: [], operations: operations.splice(0, limits.commitOperationsMax) })
      yield { position, rowCount: 1 }
    }
  }
}

/** An event may be in two of the old rows. */
async function isLatest(store: KeyValueStore, rows: GroupRows, failed: FailedEvent): Promise<boolean> {
  const key = rows.failed(failed)
  const { value } = await store.get(key)
  const known = value && failedEventIn({ key, value })
  return known === undefined || ((failed.replay ?? 0) - (known.replay ?? 0) || failed.runs - known.runs) > 0
}

/** Throws if the row is malformed. */
function upgrade(key: Uint8Array, value: string): readonly FailedEvent[] {
  const [section, kind, slot] = partsOf(key)
  if (kind === 'running') return []
  const stored: unknown = JSON.parse(value)
  if (section === 'failures') return (stored as OldAttempts[]).map((old) => upgraded(Number(kind), old))
  return [upgraded(Number(slot), { ...(stored as OldAttempts), ...offsetOfKey(key) })]
}

function upgraded(slot: number, old: OldAttempts): FailedEvent {
  const { partition, offset, crashes, firstError, replay } = old
  const { counted, spared = 0, failedAt } = old.tries
  if (![slot, partition, offset, counted].every(Number.isSafeInteger)) throw new Error('no attempts')
  // The due time of a default backoff was not stored, so all the time since the first failure counts as a pause.
  const retryAtMs = old.retryAtMs ?? failedAt
  const runs = old.runs ?? counted + spared
  return {
    partition,
    offset,
    slot,
    counts: { counted, failedAt },
    runs,
    crashes,
    firstError,
    retryAtMs,
    replay,
  }
}
