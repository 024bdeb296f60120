import type { PlannedMove } from '../../engines/postgres/stores/balance.ts'
import type { MoveOptions, MoveProgress, StoreMove } from '../../engines/postgres/stores/move-store.ts'
import type { Warn } from '../../engines/postgres/warnings.ts'
import { counted } from '../../foundation/text/counted.ts'
import { redactPasswords } from '../../foundation/text/redact.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import { printable, type Tone } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress } from '../output/progress.ts'

const LABEL_COLUMNS = 9
/** These go to stderr, because scripts parse the output of a successful move as one JSON value. */
const ROUTINE_WARNINGS: ReadonlySet<string> = new Set(['store-move-differs', 'store-copy-kept'])

/** The output of the commands that change stores. With `--json`, it is one line for each move or warning. */
export class MoveReport implements Disposable {
  readonly #context: CommandContext
  readonly #isJson: boolean
  readonly #acceptDifferences: boolean | undefined
  readonly #progress: Progress
  readonly #differences = new Set<string>()

  constructor(
    context: CommandContext,
    { json, acceptDifferences }: GlobalOptions & Pick<MoveOptions, 'acceptDifferences'>,
  ) {
    this.#acceptDifferences = acceptDifferences
    this.#context = context
    this.#isJson = json === true
    this.#progress = new Progress(context.shell.stderr)
    // The error of an interrupted move says where the store is now.
    context.reportsInterruption = true
  }

  readonly warn: Warn = ({ event }, message) => {
    const warning = redactPasswords(message)
    if (this.#isJson && ROUTINE_WARNINGS.has(event)) say(this.#context, JSON.stringify({ warning }))
    else if (this.#isJson) void writeJson(this.#context, { warning })
    else if (event === 'store-move-differs') this.differs(warning.slice(warning.indexOf(': ') + 2))
    else this.line('warn', 'warning', warning)
  }

  /** A difference between two servers concerns each store that moves between them, and is printed once. */
  differs(difference: string, { needsAcceptance = false } = {}): void {
    if (this.#differences.has(difference)) return
    if (needsAcceptance && !this.#acceptDifferences)
      this.line('bad', 'refused', `without --accept-differences: ${difference}`)
    else this.line('warn', 'warning', difference)
    this.#differences.add(difference)
  }

  /** The options of a move that shows its progress, and that Ctrl-C undoes. */
  moveOptions(position = ''): MoveOptions {
    let shownStep: MoveProgress['step'] | undefined
    const onProgress = ({ store, from, to, step, copiedBytes }: MoveProgress): void => {
      if (this.#isJson) return
      const line = (): string =>
        `${step.padEnd(LABEL_COLUMNS)} store ${store} from ${from} to ${to}${position}${copiedBytes > 0 ? `: ${formatBytes(copiedBytes)}` : ''}`
      this.#progress.update(line, { isNewStep: step !== shownStep })
      shownStep = step
    }
    return { acceptDifferences: this.#acceptDifferences, onProgress, signal: this.#context.shell.interrupted }
  }

  async moved(move: StoreMove): Promise<void> {
    if (this.#isJson) return writeJson(this.#context, { ...move, moved: true })
    const { store, from, to, rows, copiedBytes, pausedMs } = move
    const details = `${counted(rows, 'row')}, ${formatBytes(copiedBytes)}, paused for ${formatDuration(pausedMs)}`
    this.line('good', 'moved', `store ${store} from ${from} to ${to}: ${details}`)
    this.line(
      'quiet',
      'kept',
      `its sealed copy on ${from}: run dure stores prune after the next backup of ${to}`,
    )
  }

  async unchanged(store: number, server: string): Promise<void> {
    if (this.#isJson) return writeJson(this.#context, { store, from: server, to: server, moved: false })
    this.line('good', 'unchanged', `store ${store} is open on ${server}`)
  }

  reopened(store: number, server: string): void {
    this.line('good', 'reopened', `store ${store} on ${server}, after an interrupted move`)
  }

  balanced(text: string): void {
    this.line('good', 'balanced', text)
  }

  async planned(moves: readonly PlannedMove[]): Promise<void> {
    const context = this.#context
    if (this.#isJson) {
      for (const move of moves) await writeJson(context, { ...move, moved: false })
      return
    }
    const columns = ['STORE', 'FROM', 'TO'].map((title) => ({ title, align: 'left' as const }))
    const rows = moves.map(({ store, from, to }) => [String(store), from, to].map((text) => ({ text })))
    await writeData(context, renderTable(columns, rows, context.styles.stdout))
    const summary = `${counted(moves.length, 'store')} would move; nothing was changed`
    say(context, `\n${context.styles.stderr('quiet', summary)}`)
  }

  [Symbol.dispose](): void {
    this.#progress.abandon()
  }

  line(tone: Tone, label: string, text: string): void {
    if (!this.#isJson)
      this.#progress.finish(
        `${this.#context.styles.stderr(tone, label.padEnd(LABEL_COLUMNS))} ${printable(text)}`,
      )
  }
}
