/** A statement that has no response after this long stops holding up its bucket, because its node may be down. */
const TURN_MS_MAX = 1_000

type Settled<Response> = { readonly value: Response } | { readonly error: unknown }

export interface PaxosRequest<Response> {
  readonly bucket: number | string
  /** Set for a read. Waiting requests with the same value are sent once, and share the response. */
  readonly identity?: string | undefined
  readonly send: () => Promise<Response>
}

interface Waiter<Response> extends PaxosRequest<Response> {
  readonly settle: (settled: Settled<Response>) => void
}

/**
 * Sends one Paxos statement per bucket at a time, in the order of arrival. Cassandra runs Paxos per partition, also for
 * `SERIAL` reads, and concurrent rounds preempt each other until they time out.
 *
 * A read never joins one that was already sent, whose result may be older than a write that has since finished.
 */
export class PaxosQueue<Response> {
  /** The waiters of each bucket that has a statement in flight. */
  readonly #waiting = new Map<number | string, Set<Waiter<Response>>>()

  /** Returns a function that withdraws the request: unless it was already sent, it never will be. */
  add(request: PaxosRequest<Response>, settle: Waiter<Response>['settle']): () => void {
    const waiter = { ...request, settle }
    const isIdle = !this.#waiting.has(request.bucket)
    const waiters = this.#waiting.get(request.bucket) ?? new Set()
    this.#waiting.set(request.bucket, waiters.add(waiter))
    if (isIdle) void this.#drain(request.bucket, waiters)
    return () => waiters.delete(waiter)
  }

  async #drain(bucket: number | string, waiters: Set<Waiter<Response>>): Promise<void> {
    // The iterator of a Set also visits the waiters that are added meanwhile.
    for (const next of waiters) {
      const { identity } = next
      const sharing =
        identity === undefined ? [next] : [...waiters].filter((each) => each.identity === identity)
      for (const waiter of sharing) waiters.delete(waiter)
      await new Promise<void>((endTurn) => {
        const timer = setTimeout(endTurn, TURN_MS_MAX).unref()
        const settle = (settled: Settled<Response>): void => {
          clearTimeout(timer)
          for (const waiter of sharing) waiter.settle(settled)
          endTurn()
        }
        next.send().then(
          (value) => settle({ value }),
          (error: unknown) => settle({ error }),
        )
      })
    }
    this.#waiting.delete(bucket)
  }
}
