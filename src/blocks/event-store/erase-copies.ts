import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { inFlight, logOf } from '../core/monitor.ts'
import { SWEEP_INTERVAL_MS, startSweeps } from '../core/sweeps.ts'
import { type Erasures, eraseEvents, findRowsToErase } from '../topic/stored-log/erase-events.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { handledByAll, handledByGroups } from '../topic/trim.ts'
import { eventStoreNames } from './inspect.ts'
import { erasingKey, type Removal, readRemoval, removalsOf } from './removal-records.ts'

// Erases the copies of the events of removed streams from their topic. See "Erasure" in DESIGN.md.

const DAY_MS = 24 * 60 * 60_000
/** Callers of `read` store no position, so they get this long to read a stream's last events. */
const KEEP_MS = DAY_MS
/** An erasure reads the whole topic, so it waits until it can take a day's removals at once. */
const DUE_AFTER_MS = KEEP_MS + DAY_MS
/** Bounds the memory of one erasure. The next sweep takes the rest. */
const REMOVALS_MAX = 200_000
/** The number of rows that are read at once, and of removals that are deleted in one commit. */
const GROUP_SIZE = 100

const sweptStores = new WeakSet<KeyValueStore>()

/** Starts the sweeps of a client, unless they have started. On a cluster the leader sweeps, because a user may lack the roles. */
export function startErasing(context: BlockContext): void {
  if (context.store.guarantees.engine === 'remote' || sweptStores.has(context.store)) return
  sweptStores.add(context.store)
  startSweeps(context, {
    where: 'event stores',
    action: 'erase the events of removed streams',
    run: (signal) => eraseRemovedStreams(context, signal),
  })
}

/**
 * Erases what is due in all event stores, and returns the time at which more is. An error of one event store is thrown
 * after the others were swept.
 */
export async function eraseRemovedStreams(context: BlockContext, signal?: AbortSignal): Promise<number> {
  const errors: unknown[] = []
  let nextMs = Number.POSITIVE_INFINITY
  for await (const name of eventStoreNames(context.store, { signal })) {
    await sweep(context, name, signal).then(
      (dueMs) => (nextMs = Math.min(nextMs, dueMs)),
      (error: unknown) => errors.push(error),
    )
  }
  if (errors.length > 0) throw errors[0]
  return nextMs
}

async function sweep(context: BlockContext, name: string, signal?: AbortSignal): Promise<number> {
  const { store, runtime } = context
  const read = (limit: number): Promise<Removal[]> =>
    Array.fromAsync(store.range(removalsOf(name), { signal, limit }), readRemoval)
  const nowMs = runtime.clock.wallMs()
  const [oldest] = await read(1)
  if (oldest === undefined) return Number.POSITIVE_INFINITY
  const dueMs = oldest.removedAtMs + DUE_AFTER_MS
  if (dueMs > nowMs) return dueMs
  const handled = await handledOffset(store, name)
  if (oldest.end > handled) await warnOfDelay(context, name, oldest)
  if (oldest.end > handled || !(await takeTurn(store, name))) return dueMs
  const removals = (await read(REMOVALS_MAX)).filter(
    ({ end, removedAtMs }) => end <= handled && removedAtMs + KEEP_MS <= nowMs,
  )
  const rows = await findRowsToErase(store, name, erasuresOf(removals), signal)
  for (const group of groupsOf(removals, rows)) {
    // A reader that has started meanwhile may have seen the first events of a stream, so it needs the others too.
    if (signal?.aborted || group.removals.at(-1)!.end > (await handledOffset(store, name))) break
    await inFlight(context, 'the erasure of removed streams', erase(store, name, group))
  }
  return dueMs
}

/** Returns the offset before which every consumer group and projection has handled all events. */
async function handledOffset(store: KeyValueStore, name: string): Promise<number> {
  const { start, end } = await new StoredEventLog(store).extent(name)
  return (await handledByAll(store, name, end, start))[0] ?? 0
}

async function warnOfDelay(context: BlockContext, name: string, { end }: Removal): Promise<void> {
  const groups = await Array.fromAsync(handledByGroups(context.store, name, [end]))
  const group = groups.find(({ before }) => (before[0] ?? 0) < end)?.group
  const reader =
    group === undefined
      ? 'a projection that dure projection list shows as behind. Run it, or remove it'
      : `the consumer group ${group}. Run it, or remove it with dure topic forget ${name} ${group}`
  const where = `event store ${name}`
  logOf(context).warn(
    { event: 'erasure-delayed', where },
    `${where}: the events of a stream that was removed over two days ago are still readable, because their erasure waits for ${reader}`,
  )
}

/** Lets one process read the topic per interval. It only saves work: concurrent erasures are safe. */
async function takeTurn(store: KeyValueStore, name: string): Promise<boolean> {
  const key = erasingKey(name)
  const put = { kind: 'put', key, value: new Uint8Array(0), ttlMs: SWEEP_INTERVAL_MS / 2 } as const
  return (await store.commit({ comparisons: [{ key, version: absent }], operations: [put] })).committed
}

/** If a name was removed twice, the later removal covers the earlier one. */
const erasuresOf = (oldestFirst: readonly Removal[]): Erasures =>
  new Map(oldestFirst.map(({ stream, end }) => [stream, end]))

/** Removals that are erased together, with the numbers of the topic's rows that hold their events. */
interface Group {
  readonly removals: Removal[]
  readonly rows: Set<number>
}

/** A stream is never divided among groups, so that a new reader sees all its events or none. */
function* groupsOf(
  removals: readonly Removal[],
  rowsByStream: ReadonlyMap<string, readonly number[]>,
): Generator<Group> {
  let group: Group = { removals: [], rows: new Set() }
  for (const removal of removals) {
    const rows = rowsByStream.get(removal.stream) ?? []
    const isFull = group.removals.length === GROUP_SIZE || group.rows.size + rows.length > GROUP_SIZE
    if (isFull && group.removals.length > 0) {
      yield group
      group = { removals: [], rows: new Set() }
    }
    group.removals.push(removal)
    for (const row of rows) group.rows.add(row)
  }
  if (group.removals.length > 0) yield group
}

async function erase(store: KeyValueStore, name: string, { removals, rows }: Group): Promise<void> {
  const [erasures, numbers] = [erasuresOf(removals), [...rows]]
  for (let at = 0; at < numbers.length; at += GROUP_SIZE)
    await eraseEvents(store, name, erasures, numbers.slice(at, at + GROUP_SIZE))
  await store.commit({ operations: removals.map(({ key }) => ({ kind: 'delete', key })) })
}
