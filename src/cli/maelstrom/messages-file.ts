import { createWriteStream, type WriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Message } from '../../proof/maelstrom/protocol/message.ts'

/** Events beyond this limit are counted but not written. */
const EVENTS_MAX = 200_000

/** The message log of a test: one line for each message sent or received. */
export class MessagesFile {
  readonly #stream: WriteStream
  readonly #startedMs = performance.now()
  #events = 0
  #isClosed = false

  constructor(path: string) {
    this.#stream = createWriteStream(path)
  }

  add(event: 'sent' | 'received', id: number, { src, dest, body }: Message): void {
    // Messages that are still in flight when the test ends are not recorded.
    if (this.#isClosed || this.#events++ >= EVENTS_MAX) return
    const timeMs = Math.round((performance.now() - this.#startedMs) * 1_000) / 1_000
    // Log a message's content only with its `sent` event. The `received` event has just the message id.
    const reported = event === 'sent' ? { timeMs, event, id, src, dest, body } : { timeMs, event, id }
    this.#stream.write(`${JSON.stringify(reported)}\n`)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#stream.end()
    await finished(this.#stream)
  }
}
