interface Line {
  readonly permits: number
  free: number
  readonly waiting: Set<() => void>
}

/**
 * Those of this process who want the same lock stand in line here, and only as many as may hold it ask the store: a thousand of them
 * cost the store no more than one.
 */
export class Lines {
  readonly #lines = new Map<string, Line>()

  /** Settles when it may ask, with how to let the next one ask. Rejects with the signal's reason. */
  async enter(name: string, permits: number, signal: AbortSignal | undefined): Promise<() => void> {
    signal?.throwIfAborted()
    const id = `${permits} ${name}`
    let line = this.#lines.get(id)
    if (line === undefined) this.#lines.set(id, (line = { permits, free: permits, waiting: new Set() }))
    if (line.free > 0) line.free--
    else await inLine(line, signal)
    return () => this.#leave(id, line)
  }

  #leave(id: string, line: Line): void {
    const [next] = line.waiting
    if (next !== undefined) {
      line.waiting.delete(next)
      return next()
    }
    line.free++
    if (line.free === line.permits) this.#lines.delete(id)
  }
}

function inLine(line: Line, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      line.waiting.delete(next)
      reject(signal?.reason)
    }
    const next = (): void => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    }
    line.waiting.add(next)
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}
