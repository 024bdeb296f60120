import type { Connection } from './incarnation.ts'

/** A message that waits for its link, or is being transmitted. */
export interface QueuedMessage {
  /** Undefined for a message between cluster members. */
  readonly connection: Connection | undefined
  /** The time at which its last byte leaves the sender. */
  readonly leavesAtUs: number
  /** Prevents its delivery. */
  readonly discard: () => void
}

/** The messages that have not yet left the sender of a link with limited bandwidth. They leave in order, one at a time. */
export class SendQueue {
  bytesPerSecond: number
  #messages: QueuedMessage[] = []

  constructor(bytesPerSecond: number) {
    this.bytesPerSecond = bytesPerSecond
  }

  /** The time at which the last byte of a message would leave, if it were queued now. */
  leavesAtUs(nowUs: number, sizeBytes: number): number {
    const startUs = Math.max(nowUs, this.#messages.at(-1)?.leavesAtUs ?? 0)
    return startUs + Math.ceil((sizeBytes * 1_000_000) / this.bytesPerSecond)
  }

  push(nowUs: number, message: QueuedMessage): void {
    while (this.#messages.length > 0 && this.#messages[0]!.leavesAtUs <= nowUs) this.#messages.shift()
    this.#messages.push(message)
  }

  /** Discards the unsent messages of one connection, or of all. Returns whether there were any. */
  discard(nowUs: number, connection?: Connection): boolean {
    const unsent = this.#messages.filter(({ leavesAtUs }) => leavesAtUs > nowUs)
    this.#messages = []
    for (const message of unsent) {
      if (connection === undefined || message.connection === connection) message.discard()
      else this.#messages.push(message)
    }
    return this.#messages.length < unsent.length
  }
}
