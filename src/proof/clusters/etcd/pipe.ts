import type { Socket } from 'node:net'

/** The simulated faults that currently apply to one direction of a connection. */
export interface LinkState {
  isCut(): boolean
  /** The delay of the bytes that are sent now. */
  delayMs(): number
}

/** The maximum number of bytes held back on a delayed or cut link. Beyond it, backpressure is applied to the sender. */
const WAITING_BYTES_MAX = 8 << 20

interface Waiting {
  readonly dueMs: number
  readonly deliver: () => void
  readonly sizeBytes: number
}

/**
 * Forwards one socket's bytes to another in order, applying the link's delay and holding them during a cut.
 * The end of the connection is forwarded in the same way.
 */
export class Pipe {
  readonly #source: Socket
  readonly #target: Socket
  readonly #way: LinkState
  readonly #waiting: Waiting[] = []
  #waitingBytes = 0
  #lastDueMs = 0
  #timer: NodeJS.Timeout | undefined
  #hasEnded = false

  constructor(source: Socket, target: Socket, way: LinkState) {
    this.#source = source
    this.#target = target
    this.#way = way
    source.on('end', () => {
      this.#hasEnded = true
      this.#add(0, () => target.end())
    })
    // If the source socket closes without an `end` event, its connection was reset, so reset the target too.
    source.on('close', () => {
      if (!this.#hasEnded) this.#add(0, () => target.resetAndDestroy())
    })
  }

  push(chunk: Buffer): void {
    this.#add(chunk.length, () => void this.#target.write(chunk))
    if (this.#waitingBytes > WAITING_BYTES_MAX) this.#source.pause()
  }

  /** Called when a network partition starts or ends. */
  changed(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#way.isCut()) return
    const nowMs = performance.now()
    while (this.#waiting.length > 0 && this.#waiting[0]!.dueMs <= nowMs) {
      const { deliver, sizeBytes } = this.#waiting.shift()!
      this.#waitingBytes -= sizeBytes
      deliver()
    }
    if (this.#source.isPaused() && this.#waitingBytes <= WAITING_BYTES_MAX) this.#source.resume()
    const next = this.#waiting[0]
    if (next !== undefined) this.#timer = setTimeout(() => this.changed(), next.dueMs - nowMs + 1)
  }

  /** Stops forwarding. Bytes that are still held back are never delivered. */
  close(): void {
    clearTimeout(this.#timer)
    this.#waiting.length = 0
  }

  #add(sizeBytes: number, deliver: () => void): void {
    const nowMs = performance.now()
    const dueMs = Math.max(this.#lastDueMs, nowMs + this.#way.delayMs())
    if (this.#waiting.length === 0 && dueMs <= nowMs && !this.#way.isCut()) return deliver()
    this.#lastDueMs = dueMs
    this.#waitingBytes += sizeBytes
    this.#waiting.push({ dueMs, deliver, sizeBytes })
    if (this.#timer === undefined) this.changed()
  }
}
