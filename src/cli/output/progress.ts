import type { Writable } from 'node:stream'
import type { CommandContext } from '../command-context.ts'

/** The minimum time between progress updates on a terminal. `LINE_INTERVAL_MS` applies to other outputs. */
const REDRAW_INTERVAL_MS = 100
const LINE_INTERVAL_MS = 5_000

/** A progress line. It is redrawn in place on a terminal, and printed periodically elsewhere. */
export class Progress {
  readonly #stream: Writable & { readonly isTTY?: boolean }
  readonly #nowMs: () => number
  #shownAtMs = Number.NEGATIVE_INFINITY
  #isDrawn = false

  constructor(
    stream: Writable & { readonly isTTY?: boolean },
    nowMs: () => number = () => performance.now(),
  ) {
    this.#stream = stream
    this.#nowMs = nowMs
  }

  /** Shows the line, unless the last update was too recent. A terminal always shows a new step, which may have no updates. */
  update(line: () => string, { isNewStep = false } = {}): void {
    const nowMs = this.#nowMs()
    const redrawMs = isNewStep ? 0 : REDRAW_INTERVAL_MS
    if (nowMs - this.#shownAtMs < (this.#stream.isTTY ? redrawMs : LINE_INTERVAL_MS)) return
    // If the output is not a terminal, skip the first update, which would only say that nothing has happened yet.
    if (!this.#stream.isTTY && this.#shownAtMs === Number.NEGATIVE_INFINITY) {
      this.#shownAtMs = nowMs
      return
    }
    this.#shownAtMs = nowMs
    this.#stream.write(this.#stream.isTTY ? `\r${line()}\u001b[K` : `${line()}\n`)
    this.#isDrawn = this.#stream.isTTY === true
  }

  /** Replaces the progress line with a final one. */
  finish(line: string): void {
    this.#stream.write(this.#isDrawn ? `\r${line}\u001b[K\n` : `${line}\n`)
    this.#isDrawn = false
  }

  /** Leaves the progress line as it is, so that other output starts on a new line. */
  abandon(): void {
    if (this.#isDrawn) this.#stream.write('\n')
    this.#isDrawn = false
  }
}

const BAR_COLUMNS = 24

/** A percentage, after a bar if stderr is a terminal. */
export function progressBar({ styles, shell }: CommandContext, share: number): string {
  const filled = Math.round(Math.min(1, share) * BAR_COLUMNS)
  const percent = `${Math.floor(Math.min(1, share) * 100)}`.padStart(3)
  if (!shell.stderr.isTTY) return `${percent} %`
  return `${styles.stderr('good', '━'.repeat(filled))}${styles.stderr('quiet', '─'.repeat(BAR_COLUMNS - filled))} ${percent} %`
}
