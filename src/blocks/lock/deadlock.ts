import { DureError } from '../../foundation/errors.ts'
import { groupBy } from '../../foundation/group-by.ts'
import { inQueueOrder, type Waiter } from './waiter.ts'

interface WaitEdge {
  readonly waiting: Waiter
  /** The holder or earlier waiter that must leave the lock's queue before `waiting` can acquire the lock. */
  readonly blocker: Waiter
}

/**
 * Returns whether `owner` identifies the same `dure.lock` call as `outer`, or a call nested inside it. An outer call
 * cannot release its lock until its nested calls have ended.
 */
export const isWithin = (owner: string, outer: string): boolean =>
  owner === outer || owner.startsWith(`${outer}/`)

/**
 * Searches the wait-for graph for a cycle that starts at `from`, and returns undefined if there is none. A call waits
 * for those ahead of it in its queue, and for all calls nested in its function. A lock with several permits is never
 * part of a cycle, because another holder may release it.
 */
export function findCycle(waiters: readonly Waiter[], from: Waiter): readonly WaitEdge[] | undefined {
  const queues = groupBy(waiters, ({ name }) => name)
  const waits = waiters.filter(({ state }) => state === 'waits')
  const seen = new Set<string>()
  const search = (waiting: Waiter, path: readonly WaitEdge[]): readonly WaitEdge[] | undefined => {
    if (waiting.permits > 1) return undefined
    for (const blocker of inQueueOrder(queues.get(waiting.name) ?? [])) {
      if (blocker.version === waiting.version) return undefined
      const next = [...path, { waiting, blocker }]
      if (isWithin(from.owner, blocker.owner)) return next
      if (seen.has(blocker.owner)) continue
      seen.add(blocker.owner)
      for (const further of waits) {
        if (!isWithin(further.owner, blocker.owner)) continue
        const cycle = search(further, next)
        if (cycle !== undefined) return cycle
      }
    }
    return undefined
  }
  return search(from, [])
}

/** Identifies a cycle, regardless of the edge at which it starts. */
export const cycleId = (cycle: readonly WaitEdge[]): string =>
  cycle
    .map(({ waiting, blocker }) => `${waiting.version} ${blocker.version}`)
    .sort()
    .join()

/**
 * Whether this waiter joined its queue last of all in the cycle. That waiter is the deadlock victim, because it has
 * waited the least.
 */
export const isYoungest = (cycle: readonly WaitEdge[], waiter: Waiter): boolean =>
  cycle.every(({ waiting }) => waiting.version <= waiter.version)

export function deadlockError(cycle: readonly WaitEdge[]): DureError {
  const lines = cycle.map(
    ({ waiting, blocker }) =>
      `  ${waiting.by} waits for "${waiting.name}", which ${blocker.by} ${verb(blocker)}`,
  )
  return new DureError(
    'deadlock',
    `deadlock detected, and this wait was aborted because it is the youngest:\n${lines.join('\n')}\nTake locks in the same order everywhere, or all at once: lock(['a', 'b'], …)`,
    { retryable: true },
  )
}

/** The error for a function that requests a lock under which it is already running. */
export const selfDeadlockError = (name: string): DureError =>
  new DureError(
    'deadlock',
    `the lock "${name}" was requested inside a function that already holds it: it would wait for itself, because locks are not reentrant`,
  )

const verb = ({ state }: Waiter): string => (state === 'holds' ? 'holds' : 'requested earlier')
