import { DureError } from '../../foundation/errors.ts'
import { StatementQueue } from '../replicas/statement-queue.ts'
import { MoveWaiters, type ReadSlots } from './move-waiters.ts'
import type { ShardRouter, SlotRoute } from './shard-router.ts'
import type { PoolIds } from './slot-pools.ts'

/** How many writers ask one shard's pool for a connection at once after a move, so that reads can get one too. */
const RESUMING_MAX = 8

/** The timeout that would have ended a wait for the slot's lock on the server, and the error that it raises. */
export interface LockTimeout {
  readonly timeoutMs: number
  readonly error: () => Error
}

/** The result of trying to lock a slot. A `LockTimeout` means that a move holds the lock. */
export type LockAttempt = 'locked' | 'absent' | LockTimeout

export interface SlotWriter {
  /**
   * Begins the transaction on the route's shard, and tries to lock the slot. Unless the result is `locked`, it has
   * rolled back and released its connection.
   */
  readonly tryLock: () => Promise<LockAttempt>
  /** Whether the application has closed the client. If so, `tryLock` throws. */
  readonly isClosed: () => boolean
}

export interface LockingRoute extends Omit<SlotRoute, 'recordWrite'> {
  /** Begins a transaction that holds the slot's lock, on the shard that owns the slot. */
  readonly lock: (writer: SlotWriter) => Promise<void>
}

interface Shard {
  readonly waiters: MoveWaiters
  /** The queues of the writers that resume on this shard, which are used in rotation. */
  readonly resuming: StatementQueue[]
}

/** Locks hash slots for writers. A writer that finds its slot moving waits in the process, without a connection. */
export class SlotLocks {
  readonly #router: ShardRouter
  readonly #readSlots: ReadSlots
  readonly #shards = new Map<string, Shard>()

  constructor(router: ShardRouter, readSlots: ReadSlots) {
    this.#router = router
    this.#readSlots = readSlots
  }

  async follow({ slot, latest, misspelledType }: PoolIds): Promise<LockingRoute> {
    if (misspelledType !== undefined) await this.#router.checkSpelling(latest, misspelledType)
    const current = async () => this.#router.follow(slot, await this.#router.mapFor(slot))
    let route = await current()
    const lock = async ({ tryLock, isClosed }: SlotWriter): Promise<void> => {
      // As on the server, each lock that a writer waits for has its own deadline.
      let deadline: { readonly atMs: number; readonly error: () => Error } | undefined
      const isLate = () => deadline !== undefined && performance.now() >= deadline.atMs
      for (let found = await tryLock(); found !== 'locked'; found = await this.#resume(route, tryLock)) {
        if (found === 'absent') {
          deadline = undefined
          await route.refresh()
          continue
        }
        deadline ??= { atMs: performance.now() + found.timeoutMs, error: found.error }
        if (isLate()) throw deadline.error()
        const hasEnded = await this.#shardOf(route).waiters.wait(slot, () => isClosed() || isLate())
        if (!hasEnded) continue
        deadline = undefined
        route = await current()
      }
      route.recordWrite()
    }
    return {
      shard: () => route.shard(),
      version: () => route.version(),
      refresh: () => route.refresh(),
      lock,
    }
  }

  #resume(route: SlotRoute, tryLock: SlotWriter['tryLock']): Promise<LockAttempt> {
    const { resuming } = this.#shardOf(route)
    const queue = resuming.shift()!
    resuming.push(queue)
    return queue.run(() =>
      tryLock().catch((error: unknown) => {
        // The shard has no primary. Otherwise each queued writer would wait for one in turn.
        if (error instanceof DureError && error.code === 'unavailable') queue.failWaiting(error)
        throw error
      }),
    )
  }

  #shardOf(route: SlotRoute): Shard {
    const name = route.shard()
    let shard = this.#shards.get(name)
    if (shard === undefined) {
      shard = {
        waiters: new MoveWaiters(name, this.#router, this.#readSlots),
        resuming: Array.from({ length: RESUMING_MAX }, () => new StatementQueue()),
      }
      this.#shards.set(name, shard)
    }
    return shard
  }
}

/** The timeout that expires first. */
export const earliestOf = (timeouts: readonly LockTimeout[]): LockTimeout =>
  timeouts.reduce((earliest, next) => (next.timeoutMs < earliest.timeoutMs ? next : earliest))

/** What follows the server's own words in the message of a `LockTimeout`. */
export const WAITED_FOR_MOVE = 'the rows are moving to another shard, so retry later'
