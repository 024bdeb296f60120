import { createWriteStream, type WriteStream } from 'node:fs'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import { DureError } from '../../../foundation/errors.ts'
import type { HistoryEvent } from '../../verify/history/event.ts'
import { dureHeader, dureLine } from '../../verify/history/format/write-dure.ts'
import { ednHeader, ednLine } from '../../verify/history/format/write-edn.ts'

/** The flush interval, which bounds how much history a crashed run loses. */
const FLUSH_MS = 200
const FLUSH_CHARACTERS = 1 << 16

/** Writes a run's history as it happens: `history.jsonl` for Dure, and `history.edn` for other tools. */
export class HistoryFiles {
  readonly #files: readonly HistoryFile[]
  readonly #flushing: NodeJS.Timeout
  #closed: Promise<void> | undefined

  constructor(directory: string) {
    this.#files = [
      new HistoryFile(join(directory, 'history.jsonl'), dureHeader('dure'), dureLine),
      new HistoryFile(join(directory, 'history.edn'), ednHeader('dure'), ednLine),
    ]
    this.#flushing = setInterval(() => this.#flush(), FLUSH_MS).unref()
  }

  add(event: HistoryEvent): void {
    for (const file of this.#files) file.add(event)
  }

  /** Resolves once everything is written. Idempotent. Throws `disk`, for example if the disk is full. */
  close(): Promise<void> {
    clearInterval(this.#flushing)
    this.#closed ??= Promise.all(this.#files.map((file) => file.close())).then(() => {})
    return this.#closed
  }

  #flush(): void {
    for (const file of this.#files) file.flush()
  }
}

class HistoryFile {
  readonly #line: (event: HistoryEvent) => string
  readonly #stream: WriteStream
  /**
   * Settles when the file stream has finished. The constructor attaches a rejection handler immediately, because an
   * unhandled rejection would end the process.
   */
  readonly #isWritten: Promise<void>
  #gathered: string

  constructor(path: string, header: string, line: (event: HistoryEvent) => string) {
    this.#line = line
    this.#stream = createWriteStream(path)
    this.#isWritten = finished(this.#stream)
    this.#isWritten.catch(() => {})
    this.#gathered = header
  }

  add(event: HistoryEvent): void {
    this.#gathered += this.#line(event)
    if (this.#gathered.length >= FLUSH_CHARACTERS) this.flush()
  }

  flush(): void {
    if (this.#gathered === '' || this.#stream.destroyed) return
    this.#stream.write(this.#gathered)
    this.#gathered = ''
  }

  async close(): Promise<void> {
    this.flush()
    this.#stream.end()
    try {
      await this.#isWritten
    } catch (cause) {
      const found = (cause as Error).message
      throw new DureError('disk', `the history could not be written: ${found}`, { cause })
    }
  }
}
