import { isPatch, readPauses, readSaga, type StepState } from '../../blocks/saga/inspect.ts'
import { formatErrorDetails } from '../../foundation/error-details.ts'
import { RESERVATION_SAGA } from '../../foundation/internal-sagas.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { resumeAdvice } from '../queue/control-target.ts'
import {
  describeHold,
  describeStatus,
  formatAgo,
  formatIn,
  formatIso,
  shortened,
  tones,
  withFlags,
} from './format-saga.ts'
import { withoutInternalFrames } from './internal-frames.ts'
import { sagaToJson } from './list-sagas.ts'
import { reservationNotes } from './reservation-notes.ts'
import type { SagaName } from './saga-name.ts'

/** Implements `dure saga show`, which prints the state of each step of one saga run. */
export async function showSaga(
  context: CommandContext,
  { saga, id }: SagaName,
  options: GlobalOptions & { readonly results?: boolean },
): Promise<void> {
  const { timeoutMs, results } = options
  const [found, reservation, pausedBy] = await withStore(context, options, 'saga show', async (store) => {
    const read = (results: boolean | undefined) =>
      readSaga({ store, runtime: nodeTime }, saga, id, { timeoutMs, results })
    const [run, reserved] = await Promise.all([
      read(results),
      saga === RESERVATION_SAGA ? read(true) : undefined,
    ])
    const pauseOf = await readPauses(store, saga, { timeoutMs })
    return [run, reserved, run && (await pauseOf(run))] as const
  })
  if (found === undefined) {
    say(
      context,
      `there is no saga ${printable(`${saga}/${id}`)}: dure saga list ${saga} lists the existing ones`,
    )
    context.exitCode = exitCodes.no
    return
  }
  const { steps, ...summary } = found
  if (options.json)
    return writeJson(context, { ...sagaToJson(summary), pausedBy, steps: steps.map(stepToJson) })
  const style = context.styles.stdout
  const isStuck = summary.state === 'stuck'
  const compensated = summary.isRetrying && steps.find((step) => step.compensationFailures !== undefined)
  const retried = summary.isRetrying && !compensated ? retriedStep(steps) : undefined
  // The run's own time can be that of a timer in another branch.
  const retryAtMs = retried?.dueAtMs ?? summary.retryAtMs
  const note = isStuck ? describeHold({ ...summary, retryAtMs }) : describeStatus(summary)
  const head = [
    style('strong', printable(`${saga}/${id}`)),
    `is ${style(tones[summary.state], summary.state)}${note === '' ? '' : ` ${note.startsWith('for ') ? note : `(${note})`}`}`,
  ].join(' ')
  await writeData(
    context,
    `${head}\nversion ${summary.version}, started ${formatAgo(summary.startedAtMs)}${summary.endedAtMs === undefined ? '' : `, ended ${formatAgo(summary.endedAtMs)}`}\n`,
  )
  const { key, parent, input, result } = summary
  const facts = {
    key,
    paused:
      pausedBy &&
      `with its ${pausedBy}: ${resumeAdvice({ kind: 'saga', name: saga }, pausedBy === 'key' ? key : undefined)}`,
    parent: parent && `${parent.saga}/${parent.id}`,
    input: preview(input),
    progress: preview(summary.progress),
    result: preview(result),
    unread: summary.unreceived && shortened(summary.unreceived.map(({ name }) => name).join(', ')),
    // The end of this message says what to do, so it is not shortened.
    error: isStuck && withFlags(summary.error ?? ''),
  }
  const width = facts.progress ? 'progress'.length : 'result'.length
  for (const [title, value] of Object.entries(facts))
    if (value) await writeData(context, `${style('quiet', title.padEnd(width))}  ${printable(value)}\n`)
  if (summary.trace !== undefined) await writeData(context, `dure trace show ${summary.trace.slice(0, 12)}\n`)
  const columns = ['STEP', '', 'TOOK', ''].map((title) => ({ title, align: 'left' as const }))
  const meanings = reservationNotes(reservation?.steps ?? [])
  const rows = steps.map((step) => rowOf(step, meanings.get(step.name)))
  if (steps.length > 0) await writeData(context, `\n${renderTable(columns, rows, style)}`)
  if (retried) await writeData(context, `\n${retryAdvice(`${saga}/${id}`, retried.name)}`)
  if (compensated) await writeData(context, `\n${compensationAdvice(`${saga}/${id}`, compensated.name)}`)
  const details =
    summary.errorDetails ??
    steps.findLast(({ state, errorDetails }) => errorDetails && state === 'waiting')?.errorDetails
  if (details === undefined) return
  const lines = withoutInternalFrames(formatErrorDetails(details).split('\n'))
  await writeData(context, `\n${lines.map(printable).join('\n')}\n`)
}

/** The step that keeps a retrying run stuck. */
const retriedStep = (steps: readonly StepState[]): StepState | undefined =>
  steps
    .filter(({ state, failures }) => failures > 0 && (state === 'waiting' || state === 'running'))
    .sort((left, right) => right.failures - left.failures)[0]

function retryAdvice(runName: string, stepName: string): string {
  const [run, step] = [runName, stepName].map((name) => printable(shellQuote(name)))
  return `The run continues when a retry succeeds, and still handles its messages and timers.
To retry now:          dure saga retry ${run}
To complete the step:  dure saga skip ${run} ${step} --result JSON
`
}

function compensationAdvice(runName: string, stepName: string): string {
  const [run, step] = [runName, stepName].map((name) => printable(shellQuote(name)))
  return `The compensation continues when a retry succeeds.
To retry now:           dure saga retry ${run}
If you did it by hand:  dure saga skip ${run} ${step}
`
}

const preview = (value: unknown): string => shortened(JSON.stringify(value))

function rowOf(step: StepState, meaning = ''): Cell[] {
  if (isPatch(step))
    return [printable(step.name), '· patch', '', 'uses the new code from here on'].map((text) => ({
      text,
      tone: 'quiet',
    }))
  const { name, state, beganAtMs, endedAtMs, failures, error, dueAtMs, jobs, child, result } = step
  const notes = [
    meaning,
    skipNotes[state] ?? '',
    child === undefined ? '' : `child ${child.saga}/${child.id}`,
    jobs === undefined
      ? ''
      : `jobs in ${jobs.queue}: ${jobs.ended === undefined ? jobs.count : `${jobs.ended} of ${jobs.count} ended`}`,
    failures > 0 ? `failed ${failures}×: ${shortened(error)}` : shortened(error),
    dueAtMs === undefined ? '' : `${failures > 0 ? 'retry ' : ''}${formatIn(dueAtMs)}`,
  ]
  const returned = result === undefined ? '' : ` → ${preview(result)}`
  return [
    { text: printable(name) },
    { text: `${signs[state]} ${state}`, tone: tones[state] },
    { text: endedAtMs === undefined ? '' : formatDuration(endedAtMs - beganAtMs) },
    { text: printable(notes.filter((note) => note !== '').join('; ') + returned).trimStart() },
  ]
}

const skipNotes: Partial<Record<StepState['state'], string>> = {
  skipped: 'skipped by an operator',
  'undo-skipped': 'compensation skipped by an operator',
}

const signs: Readonly<Record<StepState['state'], string>> = {
  done: '✓',
  failed: '✗',
  running: '▸',
  skipped: '»',
  stopped: '■',
  'undo-skipped': '»',
  undone: '↩',
  waiting: '…',
}

const stepToJson = ({ beganAtMs, endedAtMs, dueAtMs, ...rest }: StepState) => ({
  ...rest,
  beganAt: formatIso(beganAtMs),
  ...(endedAtMs !== undefined && { endedAt: formatIso(endedAtMs) }),
  ...(dueAtMs !== undefined && { dueAt: formatIso(dueAtMs) }),
})
