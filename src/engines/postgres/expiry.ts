import { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'
import type { Writes } from './writes.ts'

const POLL_MS = 500
const CALL_MS = 5_000

/** Has what is due removed. Every open store looks; the first one to come does it. */
export class Expiry {
  readonly #connections: Connections
  readonly #writes: Writes
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(connections: Connections, writes: Writes) {
    this.#connections = connections
    this.#writes = writes
    this.#schedulePoll(0)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  #schedulePoll(delayMs: number): void {
    if (this.#isClosed) return
    // It holds no program that has ended otherwise.
    this.#timer = setTimeout(() => void this.#poll(), delayMs).unref()
  }

  async #poll(): Promise<void> {
    let nextMs = POLL_MS
    try {
      const { schema } = this.#connections
      const text = `select 1000 * extract(epoch from least((select min(due) from ${schema}.lease),
        (select min(due) from ${schema}.entry)) - clock_timestamp())::float8 as left_ms`
      const [row] = await this.#connections.query(new Call(CALL_MS), { text })
      const leftMs = row!.left_ms as number | null
      if (leftMs !== null && leftMs <= 0) await this.#writes.expireDue(new Call(CALL_MS))
      else if (leftMs !== null) nextMs = Math.min(leftMs + 1, POLL_MS)
    } catch {
      // The server is away, and its clock decides when it is back.
    }
    this.#schedulePoll(nextMs)
  }
}
