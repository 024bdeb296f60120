import { PASSPHRASE, readBackup, verifyBackup } from '../../cluster/node/backup/file/read-backup.ts'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted, formatCount } from '../../foundation/text/counted.ts'
import { isCurrentFormat } from '../../ports/key-value/store-format.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import type { StoreAddress } from '../../transfer/copy/addresses.ts'
import { copyStore } from '../../transfer/copy/copy-store.ts'
import { openDirectoryTarget } from '../../transfer/copy/directory-target.ts'
import { openPostgresTarget } from '../../transfer/copy/postgres-target.ts'
import { sealAndCopy } from '../../transfer/copy/sealed-copy.ts'
import type { Sink, Transferred } from '../../transfer/copy/sink.ts'
import { destinationOf } from '../../transfer/copy/source-seal.ts'
import { emptySourceAdvice, openSource, type SourceOptions } from '../../transfer/copy/sources.ts'
import { Survey } from '../../transfer/copy/survey.ts'
import type { PostgresTarget, Target } from '../../transfer/copy/target.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { exitCodeOf } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress } from '../output/progress.ts'
import { openSeal, unsealCommand } from './seal-source.ts'
import { contentsJson, requireComplete, warnOfMissing } from './show-contents.ts'
import { resumables, showPaused } from './show-paused.ts'
import { nextStep } from './target-options.ts'

interface RunOptions extends GlobalOptions, Pick<SourceOptions, 'fromSchema' | 'fromPrefix' | 'allowNested'> {
  readonly waitMs: number
  readonly allowConnected?: boolean
  readonly seal?: boolean
  readonly rehearsal?: boolean
}

export async function runCopy(
  context: CommandContext,
  from: StoreAddress,
  target: Target,
  options: RunOptions,
): Promise<void> {
  if (from.kind === 'postgres' && !options.rehearsal) return runSealedCopy(context, from, target, options)
  const report = new Report(context, target, options)
  const transferred = await transfer(context, from, report, options, copyStore)
  const advice = 'The source still has all its data. Do not use both stores: each would run the same jobs.'
  await report.summary('copied', from.name, transferred, { advice })
}

async function runSealedCopy(
  context: CommandContext,
  from: StoreAddress,
  target: Target,
  options: RunOptions,
): Promise<void> {
  await using seal = await openSeal(from, options)
  const sealNote = (): string => {
    if (seal.state === undefined) return ''
    const { destination, hasMoved } = seal.state
    const next = hasMoved
      ? `The source stays sealed. If the copy to ${destination} has finished, use that store; otherwise repeat its command.`
      : `The source stays sealed. To resume the copy to ${destination}, repeat its command.`
    return `\n${next}\nTo open the source again instead: ${unsealCommand(from, options, hasMoved)}`
  }
  const report = new Report(context, target, options, sealNote)
  const transferred = await transfer(context, from, report, options, (source, sink, copying) =>
    sealAndCopy(source, sink, {
      ...copying,
      seal,
      fencesPrograms: options.seal === true,
      destination: destinationOf(target),
      onSealed: () => report.line('good', 'sealed', `${seal.name}: its programs can no longer read or write`),
      onLeasesLeft: (leftMs) =>
        report.line(
          'warn',
          'waiting',
          `${formatDuration(leftMs)} for the leases of those programs to expire`,
        ),
    }),
  ).catch((cause: unknown) => {
    if (seal.state === undefined) throw cause
    context.reportsInterruption = true
    if (!(cause instanceof DureError)) throw new Error(`${messageOf(cause)}${sealNote()}`, { cause })
    const { code, message, retryable, outcome } = cause
    throw new DureError(code, `${message}${sealNote()}`, { cause, retryable, outcome })
  })
  const advice = [
    'The source keeps its data, and stays sealed. Restart its programs on the target.',
    `To go back instead: ${unsealCommand(from, options, true)}`,
  ].join('\n')
  await report.summary('copied', from.name, transferred, { advice, json: { sealed: true } })
}

/** Opens both stores, and calls `copy` with them. */
function transfer(
  context: CommandContext,
  from: StoreAddress,
  report: Report,
  options: RunOptions,
  copy: typeof copyStore,
): Promise<Transferred> {
  const { env, interrupted: signal } = context.shell
  return report.filling(async (sink) => {
    const onProgress = (sizeBytes: number): void => report.show(() => `reading   ${formatBytes(sizeBytes)}`)
    const source = await openSource(from, { ...options, env, signal, onProgress })
    try {
      return await copy(source, sink, {
        name: from.name,
        emptyAdvice: emptySourceAdvice(from, options),
        waitMs: options.waitMs,
        allowConnected: options.allowConnected === true,
        signal,
        onProgress: report.progress,
        onWaiting: (activity) =>
          report.line(
            'warn',
            'waiting',
            `up to ${formatDuration(options.waitMs)} for the source to become idle (${activity})`,
          ),
      })
    } finally {
      await source.close()
    }
  })
}

/**
 * Restores a backup into PostgreSQL. It reuses the code that writes the target of `dure copy`, with the backup file as
 * a source that cannot change.
 */
export async function runPostgresRestore(
  context: CommandContext,
  file: string,
  target: PostgresTarget,
  options: GlobalOptions & { readonly allowIncomplete: boolean | undefined },
): Promise<void> {
  const { env, interrupted: signal } = context.shell
  const report = new Report(context, target, options)
  const { header, contents } = await verifyBackup(file, signal, env[PASSPHRASE])
  requireComplete(contents, options.allowIncomplete)
  const chunks = () => readBackup(file, signal, env[PASSPHRASE])
  const transferred = await report.filling(async (sink) => {
    const survey = await Survey.of(chunks(), (rows) => report.progress('reading', rows))
    sink.check(survey)
    return sink.fill({
      purpose: 'restore',
      survey,
      signal,
      snapshot: { header, chunks, isConverted: false, activity: [], leftBehind: [] },
      onProgress: (step, rows) => report.progress(step, rows, survey.rows),
      beforeFinish: async () => {},
    })
  })
  if (!options.json) warnOfMissing(context, contents)
  await report.summary('restored', file, transferred, { json: contentsJson(contents) })
  if (header.store === undefined || !isCurrentFormat(header.store))
    report.line('warn', 'first', 'run dure migrate on it, because the backup has an older format')
}

/** The output of one copy or restore. With `--json`, it is only the summary. */
class Report {
  readonly #context: CommandContext
  readonly #target: Target
  readonly #isJson: boolean
  readonly #progress: Progress
  readonly #exitNote: () => string
  readonly #beganMs = performance.now()

  /** `exitNote` is appended to an error that ends the process at once. */
  constructor(context: CommandContext, target: Target, { json }: GlobalOptions, exitNote = () => '') {
    this.#exitNote = exitNote
    this.#context = context
    this.#target = target
    this.#isJson = json === true
    this.#progress = new Progress(context.shell.stderr)
  }

  /** Opens the target, calls `run` with it, and closes it. */
  async filling(run: (sink: Sink) => Promise<Transferred>): Promise<Transferred> {
    const target = this.#target
    const onDiskFailure = (error: Error): void => {
      say(
        this.#context,
        `${this.#context.styles.stderr('bad', 'error')}  ${error.message}; nothing was left in ${target.name}${this.#exitNote()}`,
      )
      process.exit(exitCodeOf(error))
    }
    const sink =
      target.kind === 'postgres'
        ? await openPostgresTarget(target)
        : openDirectoryTarget(target, onDiskFailure)
    try {
      return await run(sink)
    } catch (error) {
      this.#progress.abandon()
      throw error
    } finally {
      await sink.close()
    }
  }

  readonly progress = (step: string, rows: number, total = 0): void =>
    this.show(
      () => `${step.padEnd(9)} ${formatCount(rows)}${total >= rows ? ` of ${formatCount(total)}` : ''} rows`,
    )

  show(line: () => string): void {
    if (!this.#isJson) this.#progress.update(line)
  }

  line(tone: 'good' | 'warn' | 'quiet', label: string, text: string): void {
    if (!this.#isJson) this.#progress.finish(`${this.#context.styles.stderr(tone, label.padEnd(9))} ${text}`)
  }

  async summary(
    verb: 'copied' | 'restored',
    from: string,
    { verified, resumedRows, counter, leftBehind, ...rest }: Transferred,
    { advice, json }: { readonly advice?: string; readonly json?: object },
  ): Promise<void> {
    const [context, target] = [this.#context, this.#target]
    const { rows, sizeBytes, sha256 } = verified
    const tookMs = performance.now() - this.#beganMs
    const paused = resumables(
      rest.paused,
      target.name,
      target.kind === 'postgres' ? target.schema : undefined,
    )
    const next = nextStep(target)
    if (this.#isJson) {
      return writeJson(context, {
        from,
        to: target.name,
        rows,
        row_bytes: sizeBytes,
        sha256,
        resumed_rows: resumedRows,
        versions_above: counter,
        left_behind: leftBehind,
        paused,
        next,
        ...json,
        took_ms: Math.round(tookMs),
      })
    }
    if (resumedRows > 0)
      this.line('good', 'resumed', `after the ${formatCount(resumedRows)} rows of an interrupted attempt`)
    this.line('good', 'verified', `${counted(rows, 'row')}, ${formatBytes(sizeBytes)}, SHA-256 ${sha256}`)
    for (const what of leftBehind) this.line('warn', 'omitted', what)
    this.line('good', verb, `${from} to ${target.name}, in ${formatDuration(tookMs)}`)
    this.line('quiet', 'next', next)
    if (advice !== undefined) say(context, `\n${advice}`)
    showPaused(context, paused, verb === 'copied' ? 'Stop the source, and then resume these:' : undefined)
  }
}
