interface LocalQueue {
  readonly permits: number
  free: number
  readonly waiting: Set<(wasBusy: boolean) => void>
}

/** Permission for a lock call to leave this process's in-memory queue and request the lock from the store. */
export interface Admission {
  /** Whether this call waited behind another call of this process that held the lock or found it taken. */
  readonly wasBusy: boolean
  /**
   * Lets the next waiting call proceed, and tells it whether the lock is known to be taken (`wasBusy`). Pass false if
   * the store did not respond.
   */
  leave(wasBusy: boolean): void
}

/**
 * In-memory queues for the calls of this process that want the same lock. Only as many calls as the lock has permits go
 * on to the store, so a thousand local waiters put no more load on it than one.
 */
export class LocalWaitQueues {
  readonly #queues = new Map<string, LocalQueue>()

  /** Waits until it is the caller's turn to request the lock from the store. Rejects if the signal fires. */
  async enter(name: string, permits: number, signal: AbortSignal | undefined): Promise<Admission> {
    signal?.throwIfAborted()
    const id = `${permits} ${name}`
    let queue = this.#queues.get(id)
    if (queue === undefined) this.#queues.set(id, (queue = { permits, free: permits, waiting: new Set() }))
    let wasBusy = false
    if (queue.free > 0) queue.free--
    else wasBusy = await waitIn(queue, signal)
    return { wasBusy, leave: (isBusy) => this.#leave(id, queue, isBusy) }
  }

  #leave(id: string, queue: LocalQueue, wasBusy: boolean): void {
    const [next] = queue.waiting
    if (next !== undefined) {
      queue.waiting.delete(next)
      return next(wasBusy)
    }
    queue.free++
    if (queue.free === queue.permits) this.#queues.delete(id)
  }
}

function waitIn(queue: LocalQueue, signal: AbortSignal | undefined): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      queue.waiting.delete(next)
      reject(signal?.reason)
    }
    const next = (wasBusy: boolean): void => {
      signal?.removeEventListener('abort', onAbort)
      resolve(wasBusy)
    }
    queue.waiting.add(next)
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}
