import { groupBy } from '../../foundation/group-by.ts'
import type { KeyValueStore, RangeOptions } from '../../ports/key-value/key-value-store.ts'
import { decodeWaiter, inQueueOrder, namespaceRange, type Waiter } from './waiter.ts'

/** An election is a lock in a namespace of its own. */
export type LockKind = 'lock' | 'election'

export interface LockSummary {
  readonly name: string
  readonly permits: number
  readonly holders: readonly Contender[]
  /** In the order in which they will acquire the lock. */
  readonly waiters: readonly Contender[]
}

/** A call that holds a lock or waits for it. */
export interface Contender {
  /** The name of the process. */
  readonly by: string
  /** In milliseconds since 1970. */
  readonly since: number
  /** The fencing token, if this is a holder. */
  readonly token: number
}

/** The locks or elections that have a holder or a waiter. `options.limit` counts holders and waiters. */
export async function listLocks(
  store: KeyValueStore,
  kind: LockKind,
  options: RangeOptions,
): Promise<LockSummary[]> {
  const all: Waiter[] = []
  for await (const row of store.range(namespaceRange(`+${kind}`), options)) all.push(decodeWaiter(row))
  return [...groupBy(all, ({ name }) => name)].map(([name, unordered]) => {
    const queue = inQueueOrder(unordered)
    const contenders = (state: Waiter['state']): Contender[] =>
      queue
        .filter((waiter) => waiter.state === state)
        .map(({ by, since, version }) => ({ by, since, token: version }))
    return { name, permits: queue[0]!.permits, holders: contenders('holds'), waiters: contenders('waits') }
  })
}
