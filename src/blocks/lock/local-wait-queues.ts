interface LocalQueue {
  readonly permits: number
  free: number
  readonly waiting: Set<() => void>
}

/**
 * In-memory queues for the calls of this process that want the same lock. Only as many calls as the lock has permits go
 * on to the store, so a thousand local waiters put no more load on it than one.
 */
export class LocalWaitQueues {
  readonly #queues = new Map<string, LocalQueue>()

  /** Resolves when the caller may go to the store, with a function that admits the next one. Rejects on abort. */
  async enter(name: string, permits: number, signal: AbortSignal | undefined): Promise<() => void> {
    signal?.throwIfAborted()
    const id = `${permits} ${name}`
    let queue = this.#queues.get(id)
    if (queue === undefined) this.#queues.set(id, (queue = { permits, free: permits, waiting: new Set() }))
    if (queue.free > 0) queue.free--
    else await waitIn(queue, signal)
    return () => this.#leave(id, queue)
  }

  #leave(id: string, queue: LocalQueue): void {
    const [next] = queue.waiting
    if (next !== undefined) {
      queue.waiting.delete(next)
      return next()
    }
    queue.free++
    if (queue.free === queue.permits) this.#queues.delete(id)
  }
}

function waitIn(queue: LocalQueue, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      queue.waiting.delete(next)
      reject(signal?.reason)
    }
    const next = (): void => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    }
    queue.waiting.add(next)
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}
