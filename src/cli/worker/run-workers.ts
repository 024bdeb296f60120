import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatDuration } from '../../terminal/format.ts'
import { requireProgram } from '../child-process/child-launcher.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { pause } from '../pause.ts'
import { withTopics } from '../with-topics.ts'

const POLL_MS = 1_000
/**
 * Start more worker processes when a job has waited longer than this. After scaling up, wait the same time before
 * scaling up again, so that the new process can take effect.
 */
const WAIT_MS_MAX = 2_000
/** Stop a worker process when no job has been waiting for this long. */
const CALM_MS = 30_000
const RESTART_MS = 1_000

export interface RunWorkersOptions extends GlobalOptions {
  readonly processes: { readonly least: number; readonly most: number }
}

/** Decides how many worker processes should run. `calmMs` is how long the backlog has been empty. */
export function processesWanted(
  running: number,
  { least, most }: RunWorkersOptions['processes'],
  seen: { readonly oldestWaitMs: number; readonly sinceChangeMs: number; readonly calmMs: number },
): number {
  if (seen.oldestWaitMs > WAIT_MS_MAX && seen.sinceChangeMs > WAIT_MS_MAX) return Math.min(most, running + 1)
  if (seen.calmMs > CALM_MS && seen.sinceChangeMs > CALM_MS) return Math.max(least, running - 1)
  return running
}

/** The queue or consumer group whose backlog the worker processes handle. */
interface Work {
  readonly name: string
  /** Environment variables for each process. */
  readonly given: Readonly<Record<string, string>>
  /** How long the oldest job or event has waited. Undefined if none is waiting. */
  readonly load: () => Promise<number | undefined>
}

/**
 * `dure queue run`: runs a worker program until interrupted, and scales the number of its processes with the queue's
 * backlog.
 */
export function runQueueWorkers(
  context: CommandContext,
  name: string,
  argv: readonly string[],
  options: RunWorkersOptions,
): Promise<void> {
  const { timeoutMs } = options
  return withStore(context, options, 'queue run', (store) => {
    const queue = new Dure(store).queue(name)
    const load = async () => {
      // More processes cannot start paused work.
      const { oldestWaitMs, isPaused } = await queue.count({ timeoutMs })
      return oldestWaitMs > 0 && !isPaused ? oldestWaitMs : undefined
    }
    return runWorkers(context, { name, given: { DURE_QUEUE: name }, load }, argv, options.processes)
  })
}

/** `dure topic run`: runs a consumer program, and scales the number of its processes with the group's lag. */
export function runGroupMembers(
  context: CommandContext,
  { topic, group }: { readonly topic: string; readonly group: string },
  argv: readonly string[],
  options: RunWorkersOptions,
): Promise<void> {
  checkResourceName('group', group)
  return withTopics(context, options, 'topic run', ({ dure }) => {
    const events = dure.topic(topic)
    const load = async () => {
      // The group does not exist, and so has no lag, until a process has subscribed.
      const found = (await events.groups()).find(({ name }) => name === group)
      return found?.oldestAtMs === undefined ? undefined : Math.max(0, Date.now() - found.oldestAtMs)
    }
    const given = { DURE_TOPIC: topic, DURE_GROUP: group }
    return runWorkers(context, { name: group, given, load }, argv, options.processes)
  })
}

async function runWorkers(
  context: CommandContext,
  { name, given, load }: Work,
  argv: readonly string[],
  processes: RunWorkersOptions['processes'],
): Promise<void> {
  // Report a missing program once, before any process starts.
  requireProgram(argv[0]!)
  const { interrupted } = context.shell
  const over = new AbortController()
  const ending = AbortSignal.any([interrupted, over.signal])
  const running: AbortController[] = []
  /** Every worker process that has not exited yet, including those that are shutting down. */
  const all = new Set<Promise<void>>()
  let changedMs = performance.now()
  let waitedMs = changedMs
  const change = (wanted: number, why: string): void => {
    while (running.length < wanted) {
      const end = new AbortController()
      running.push(end)
      const ended = keepRunning(context, argv, [ending, end.signal], { name, given })
      all.add(ended)
      void ended.then(() => all.delete(ended))
    }
    // The process gets SIGTERM, so it can finish its current work.
    while (running.length > wanted) running.pop()!.abort()
    changedMs = performance.now()
    const count = `${counted(wanted, 'process', 'processes')}`
    say(context, `${context.styles.stderr('good', 'work')}  ${name}: ${count}${why}`)
  }
  change(processes.least, '')
  try {
    while (!interrupted.aborted) {
      await pause(POLL_MS, interrupted)
      const seen = await load().catch(ignoreUnavailable)
      if (seen === 'away' || interrupted.aborted) continue
      const nowMs = performance.now()
      if (seen !== undefined) waitedMs = nowMs
      const oldestWaitMs = seen ?? 0
      const wanted = processesWanted(running.length, processes, {
        oldestWaitMs,
        sinceChangeMs: nowMs - changedMs,
        calmMs: nowMs - waitedMs,
      })
      if (wanted > running.length)
        change(wanted, `, because work has waited for ${formatDuration(oldestWaitMs)}`)
      else if (wanted < running.length) change(wanted, ', because nothing is waiting')
    }
  } finally {
    // Always stop the worker processes, even if the command ends because polling the backlog failed.
    over.abort()
    await Promise.all(all)
  }
  context.exitCode = exitCodes.interrupted
}

async function keepRunning(
  context: CommandContext,
  argv: readonly string[],
  signals: readonly AbortSignal[],
  { name, given }: Pick<Work, 'given' | 'name'>,
): Promise<void> {
  const signal = AbortSignal.any([...signals])
  while (!signal.aborted) {
    const ending = await runProgram(argv, given, { graceful: signal }).then(
      (code) => `a process of ${name} ended with ${code}`,
      // Treat a failure to start like an exit, because the program file may be missing briefly during a deployment.
      (error: Error) => error.message,
    )
    if (signal.aborted) return
    say(context, `${context.styles.stderr('warn', 'ended')}  ${ending}`)
    await pause(RESTART_MS, signal)
  }
}

function ignoreUnavailable(error: unknown): 'away' {
  if (error instanceof DureError && error.retryable) return 'away'
  throw error
}
