import { Dure } from '../../app/dure.ts'
import { hasEnded, type JobState } from '../../blocks/queue/handle/job-state.ts'
import { formatErrorDetails } from '../../foundation/error-details.ts'
import { printable, type Style } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { formatRelative, formatValue, jobToJson, noSuchJob, oneLine, tones } from './format-job.ts'

/** Maximum characters shown of one of the job's values. Longer values are truncated, except with `--json`. */
const VALUE_CHARACTERS_MAX = 1_000
const LINE_CHARACTERS_MAX = 80
const LABEL_WIDTH = 12

const FAILURE_COLUMNS: readonly Column[] = [
  { title: 'ATTEMPT', align: 'right' },
  { title: 'FAILED', align: 'left' },
  { title: 'ERROR', align: 'left' },
]

/** Implements `dure job show`. With `--watch`, the exit code says whether the job completed successfully. */
export async function showJob(
  context: CommandContext,
  queue: string,
  id: string,
  options: GlobalOptions & { readonly watch?: boolean },
): Promise<void> {
  const style = context.styles.stdout
  const print = (job: JobState, render: typeof renderJob): Promise<void> =>
    options.json ? writeJson(context, jobToJson(job)) : writeData(context, render(job, style))
  await withStore(context, options, 'job show', async (store) => {
    const handle = new Dure(store).queue(queue).get(id)
    let job: JobState | undefined = await handle.state({ timeoutMs: options.timeoutMs })
    if (job === undefined) {
      context.exitCode = exitCodes.no
      return say(context, noSuchJob(queue, id))
    }
    if (options.watch && !hasEnded(job.state)) {
      for await (job of handle.watch({ signal: context.shell.interrupted }))
        if (!hasEnded(job.state)) await print(job, renderChange)
      if (!options.json) await writeData(context, '\n')
    }
    await print(job, renderJob)
    if (options.watch && job.state !== 'done') context.exitCode = exitCodes.no
  })
}

/** One line for each change that `--watch` sees. */
function renderChange({ state, attempts, progress, error, dueAtMs }: JobState, style: Style): string {
  const notes =
    state === 'running'
      ? [`attempt ${attempts}`, formatValue(progress, LINE_CHARACTERS_MAX)]
      : [
          state === 'delayed' ? `due ${formatRelative(dueAtMs!)}` : '',
          error === undefined ? '' : style('bad', oneLine(error, LINE_CHARACTERS_MAX)),
        ]
  const time = style('quiet', new Date().toTimeString().slice(0, 8))
  return `${[time, style(tones[state], state), ...notes].filter((part) => part !== '').join('  ')}\n`
}

function renderJob(job: JobState, style: Style): string {
  const { id, state, failures, error, errorDetails } = job
  const time = (atMs: number | undefined): string =>
    atMs === undefined ? '' : `${formatRelative(atMs)}  ${style('quiet', new Date(atMs).toISOString())}`
  const hasOwnError = error !== undefined && errorDetails === undefined && state !== 'expired'
  const fields = {
    name: printable(job.name ?? ''),
    key: printable(job.key ?? ''),
    'unique key': printable(job.uniqueKey ?? ''),
    priority: job.priority ? String(job.priority) : '',
    attempts: `${job.attempts}${job.settings?.attempts === undefined ? '' : ` of ${job.settings.attempts}`}`,
    runs: job.runs === job.attempts ? '' : String(job.runs),
    added: time(job.addedAtMs),
    due: state === 'delayed' ? time(job.dueAtMs) : '',
    started: time(job.startedAtMs),
    ended: time(job.endedAtMs),
    data: job.isDataLost
      ? style('warn', 'lost, because its worker stopped after tx.confirm')
      : formatValue(job.data, VALUE_CHARACTERS_MAX),
    progress: formatValue(job.progress, VALUE_CHARACTERS_MAX),
    result: formatValue(job.result, VALUE_CHARACTERS_MAX),
    [state === 'cancelled' ? 'reason' : 'error']: hasOwnError ? printable(error) : '',
  }
  const lines = Object.entries(fields).flatMap(([label, value]) =>
    value === '' ? [] : [`${style('quiet', label.padEnd(LABEL_WIDTH))}${value}\n`],
  )
  const rows = failures.map((failure): Cell[] => [
    { text: String(failure.attempt) },
    { text: formatRelative(failure.failedAtMs) },
    { text: printable(failure.error), tone: 'bad' },
  ])
  const stack = errorDetails && formatErrorDetails(errorDetails).split('\n').map(printable)
  return [
    `${style('strong', printable(id))} ${state === 'failed' || state === 'expired' ? 'has' : 'is'} ${style(tones[state], state)}\n`,
    lines.join(''),
    ...(rows.length > 0 ? [renderTable(FAILURE_COLUMNS, rows, style)] : []),
    ...(stack ? [`${stack.join('\n')}\n`] : []),
  ].join('\n')
}
