import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import { requireProgram } from '../maelstrom/child-launcher.ts'
import type { GlobalOptions } from '../options.ts'
import { formatDuration } from '../output/format.ts'
import { pause } from '../service/pause.ts'
import { withTopics } from '../topic/with-topics.ts'

const POLL_MS = 1_000
/** One more process begins while jobs wait for longer than this, and has so long to show that it helps. */
const WAIT_MS_MAX = 2_000
/** One ends when nothing has waited for so long. */
const CALM_MS = 30_000
const RESTART_MS = 1_000

export interface RunWorkersOptions extends GlobalOptions {
  readonly processes: { readonly least: number; readonly most: number }
}

/** How many processes there should be. Times are since the last change of their number, and since a job last waited. */
export function processesWanted(
  running: number,
  { least, most }: RunWorkersOptions['processes'],
  seen: { readonly oldestWaitMs: number; readonly sinceChangeMs: number; readonly calmMs: number },
): number {
  if (seen.oldestWaitMs > WAIT_MS_MAX && seen.sinceChangeMs > WAIT_MS_MAX) return Math.min(most, running + 1)
  if (seen.calmMs > CALM_MS && seen.sinceChangeMs > CALM_MS) return Math.max(least, running - 1)
  return running
}

/** What the processes work on. */
interface Work {
  readonly name: string
  /** That each process is given in its environment. */
  readonly given: Readonly<Record<string, string>>
  /** For how long the oldest one has waited. Undefined when nothing waits. */
  readonly load: () => Promise<number | undefined>
}

/** `dure queue run`: as many processes of a program as its queue needs, until this command is interrupted. */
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
      const { waiting, oldestWaitMs } = await queue.count({ timeoutMs })
      return waiting > 0 ? oldestWaitMs : undefined
    }
    return runWorkers(context, { name, given: { DURE_QUEUE: name }, load }, argv, options.processes)
  })
}

/** `dure topic run`: the same for a group of readers. */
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
      // Until a process has begun the group there is none, and nothing waits for it.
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
  // One that is not there is an error now, and not of each process.
  requireProgram(argv[0]!)
  const { interrupted } = context.shell
  const over = new AbortController()
  const ending = AbortSignal.any([interrupted, over.signal])
  const running: AbortController[] = []
  /** With those that are ending. */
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
    // What it has begun it may end.
    while (running.length > wanted) running.pop()!.abort()
    changedMs = performance.now()
    const count = `${wanted} ${wanted === 1 ? 'process' : 'processes'}`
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
      if (wanted > running.length) change(wanted, `, because work waits for ${formatDuration(oldestWaitMs)}`)
      else if (wanted < running.length) change(wanted, ', because nothing waits')
    }
  } finally {
    // They end with the command, also when the store refuses to say what waits.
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
    const ending = await runProgram(argv, given, [signal]).then(
      (code) => `a process of ${name} ended with ${code}`,
      // Its file may be away while a new release is put there.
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
