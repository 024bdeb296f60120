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
    // A message is written in full when it is sent. Its receipt refers to it by id.
    const reported = event === 'sent' ? { timeMs, event, id, src, dest, body } : { timeMs, event, id }
    this.#stream.write(`${JSON.stringify(reported)}\n`)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#stream.end()
    await finished(this.#stream)
  }
}
