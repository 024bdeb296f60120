import { withoutSpans } from '../../tracing/own-io.ts'
import type { ShardRouter, SlotRoute } from './shard-router.ts'

const POLL_MS = 50

/** `moving`: a move has locked the slot. `absent`: the shard no longer owns it. */
export type SlotState = 'owned' | 'moving' | 'absent'

/** Reads the state of hash slots on a shard's primary, without waiting for their locks. */
export type ReadSlots = (shard: string, slots: readonly number[]) => Promise<(slot: number) => SlotState>

interface Waiter {
  readonly slot: number
  readonly givesUp: () => boolean
  readonly resolve: (hasEnded: boolean) => void
  readonly reject: (error: unknown) => void
}

/** The writers of this process that wait for a move away from one shard. They share one polling loop. */
export class MoveWaiters {
  readonly #shard: string
  readonly #router: ShardRouter
  readonly #readSlots: ReadSlots
  readonly #waiters = new Set<Waiter>()
  #timer: NodeJS.Timeout | undefined
  #isPolling = false
  /** Reloads the shard map for all waiters, while it lacks the new owner of a slot that has left. */
  #route: SlotRoute | undefined

  constructor(shard: string, router: ShardRouter, readSlots: ReadSlots) {
    this.#shard = shard
    this.#router = router
    this.#readSlots = readSlots
  }

  /**
   * Returns true once the slot's move has ended, and the router knows its owner. Returns false if `givesUp` does first,
   * or the shard cannot be asked.
   */
  wait(slot: number, givesUp: () => boolean): Promise<boolean> {
    this.#timer ??= setInterval(() => this.#tick(), POLL_MS)
    return new Promise((resolve, reject) => this.#waiters.add({ slot, givesUp, resolve, reject }))
  }

  #tick(): void {
    for (const waiter of this.#waiters) if (waiter.givesUp()) this.#wake(waiter, false)
    if (this.#isPolling) return
    if (this.#waiters.size > 0) return void withoutSpans(() => this.#poll([...this.#waiters]))
    clearInterval(this.#timer)
    this.#timer = undefined
    this.#route = undefined
  }

  async #poll(waiters: readonly Waiter[]): Promise<void> {
    this.#isPolling = true
    try {
      const stateOf = await this.#readSlots(this.#shard, [...new Set(waiters.map(({ slot }) => slot))])
      for (const waiter of waiters) if (stateOf(waiter.slot) === 'owned') this.#wake(waiter, true)
      await this.#follow(waiters.filter(({ slot }) => stateOf(slot) === 'absent'))
    } catch {
      // The shard is down or closed. Each writer retries, and gets the error of its own statement.
      for (const waiter of waiters) this.#wake(waiter, false)
    } finally {
      this.#isPolling = false
    }
  }

  /** Wakes the waiters whose slots have left, once the shard map says where to. The mover stores the map last. */
  async #follow(waiters: readonly Waiter[]): Promise<void> {
    try {
      const [first] = await this.#wakeRerouted(waiters)
      if (first !== undefined) {
        this.#route ??= this.#router.follow(first.slot, await this.#router.mapFor(first.slot))
        await this.#route.refresh()
        if ((await this.#wakeRerouted(waiters)).length === waiters.length) return
      }
    } catch (error) {
      for (const waiter of waiters) if (this.#waiters.delete(waiter)) waiter.reject(error)
    }
    // A route has one deadline, and the next move needs its own.
    this.#route = undefined
  }

  /** Returns the waiters that the shard map still routes to this shard. */
  async #wakeRerouted(waiters: readonly Waiter[]): Promise<readonly Waiter[]> {
    const remaining: Waiter[] = []
    for (const waiter of waiters) {
      const { slots } = await this.#router.mapFor(waiter.slot)
      if (slots[waiter.slot] === this.#shard) remaining.push(waiter)
      else this.#wake(waiter, true)
    }
    return remaining
  }

  #wake(waiter: Waiter, hasEnded: boolean): void {
    this.#waiters.delete(waiter)
    waiter.resolve(hasEnded)
  }
}
