import { randomInt } from 'node:crypto'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { VerdictRecord } from '../../server/timeline/verdict-rows.ts'
import { recordVerdict } from '../../server/timeline/verdict-rows.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { type ChaosPlan, expectedFaults, plannedFaults } from './chaos-plan.ts'
import type { ServiceFault } from './fault-rows.ts'
import { type FaultReport, isPassed, Monkey } from './monkey.ts'
import { describeFault, REPORT_LEGEND, renderFaultReport } from './render-fault-report.ts'

const FAULT_MS = 10_000
/**
 * The default duration of a chaos run: `FOR_MS`, or `FOR_INTERVALS` times the interval between faults if that is
 * longer.
 */
const FOR_MS = 600_000
const FOR_INTERVALS = 20

interface ChaosOptions extends GlobalOptions {
  readonly targetServices: readonly string[]
  readonly interval: number
  readonly killProbability: number
  readonly pause?: boolean
  readonly slowMs?: number
  readonly for?: number
  readonly check?: string
  readonly now?: boolean
  readonly seed?: number
}

export function addChaosCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('chaos'), [
    ['dure chaos --target-services user,order --now', 'kill one process now, and others at random intervals'],
    [
      'dure chaos --target-services user --pause --slow-ms 300',
      'also pause or slow down processes for 10 seconds',
    ],
  ])
    .summary('inject random faults into service processes')
    .description('kill, pause and slow down programs that run under dure service run --allow-faults')
    .requiredOption('--target-services <names>', 'comma-separated services whose processes get faults', names)
    .addOption(
      new Option('--interval <duration>', 'how often a fault may be injected')
        .argParser(duration)
        .default(30_000, '30s'),
    )
    .option('--kill-probability <share>', 'probability of a fault in each interval, from 0 to 1', share, 0.3)
    .option('--pause', 'also inject pauses of 10 seconds')
    .option(
      '--slow-ms <number>',
      'also inject slowdowns that delay responses by this many ms for 10 seconds',
      wholeNumber(1, 5_000),
    )
    .option(
      '--for <duration>',
      'length of the run (default: 10m, or 20 intervals if that is longer)',
      duration,
    )
    .option('--check <command>', 'command that checks your data after each fault; exit code 0 means valid')
    .option('--now', 'inject the first fault immediately')
    .option(
      '--seed <number>',
      'random seed, to repeat the faults of an earlier run',
      wholeNumber(0, 999_999_999),
    )
    .action((_own, command) => runChaos(context, command.optsWithGlobals()))
}

async function runChaos(context: CommandContext, options: ChaosOptions): Promise<void> {
  const { interrupted } = context.shell
  const { killProbability: probability, interval: intervalMs, targetServices: services } = options
  const { for: forMs = Math.max(FOR_MS, FOR_INTERVALS * intervalMs), now = false, check } = options
  const seed = options.seed ?? randomInt(1_000_000)
  const faults: ServiceFault[] = [
    { kind: 'kill' },
    ...(options.pause ? [{ kind: 'pause', forMs: FAULT_MS } as const] : []),
    ...(options.slowMs ? [{ kind: 'slow', forMs: FAULT_MS, byMs: options.slowMs } as const] : []),
  ]
  const report: FaultReport[] = []
  await withStore(context, options, 'chaos', async (store) => {
    const plan = { services, intervalMs, probability, faults, forMs, now, seed, check }
    const monkey = new Monkey(new Dure(store), plan)
    const victims = await monkey.victims()
    const missing = services.filter((name) => !victims.some(({ service }) => service === name))
    if (missing.length > 0) {
      const advice = `start them with dure service run ${missing[0]} --allow-faults -- …`
      throw new DureError('invalid', `no process of ${missing.join(' and ')} allows faults: ${advice}`)
    }
    const expected = expectedFaults(plan)
    const processes = `${counted(victims.length, 'process', 'processes')}`
    say(
      context,
      `up to ${counted(expected, 'fault')} in ${formatDuration(forMs)}, on ${processes} of ${services.join(', ')} (seed ${seed})`,
    )
    if (!options.json) for (const line of introduction(plan)) say(context, line)
    for await (const each of monkey.run(interrupted)) {
      report.push(each)
      await recordVerdict(store, verdictOf(each))
      if (options.json) await writeJson(context, { ...each, at: each.at.toISOString() })
      else await writeData(context, renderFaultReport(each, context.styles.stdout))
    }
  })
  const failed = report.find((each) => !isPassed(each))
  const { stderr } = context.styles
  if (failed !== undefined) {
    context.exitCode = 1
    const word = stderr('bad', failed.recoveredMs === undefined ? 'not recovered' : 'invalid')
    return say(context, `${word}  stopped after fault ${report.length}: --seed ${seed} repeats the faults`)
  }
  if (interrupted.aborted) {
    context.exitCode = exitCodes.interrupted
    return say(context, `${stderr('warn', 'interrupted')}  any active fault ends on schedule`)
  }
  const slowestMs = Math.max(0, ...report.map(({ recoveredMs = 0 }) => recoveredMs))
  const sum =
    report.length === 0 ? 'no fault was injected' : `recovered from each within ${formatDuration(slowestMs)}`
  say(
    context,
    `${stderr('good', report[0]?.checked === undefined ? 'healthy' : 'valid')}  ${counted(report.length, 'fault')}: ${sum}`,
  )
}

/** Says what to expect, because the first report can be minutes away. */
function* introduction(plan: ChaosPlan): Generator<string> {
  const [first] = plannedFaults(plan)
  if (first === undefined)
    return yield 'No fault is planned: add --now, or raise --for or --kill-probability.'
  if (!plan.now)
    yield `The first fault comes in ${formatDuration(first.afterMs)}. With --now, it comes at once.`
  if (plan.check === undefined) yield 'No data is checked. To check it after each fault, add --check COMMAND.'
  yield REPORT_LEGEND
}

/** Converts a report into the record that the dashboard shows. */
function verdictOf(report: FaultReport): VerdictRecord {
  const { at, victim, fault, recoveredMs } = report
  const fromMs = at.getTime()
  const what = `${victim.service} ${describeFault(fault)}`
  if (recoveredMs === undefined) return { fromMs, toMs: Date.now(), what, verdict: 'bad' }
  return { fromMs, toMs: fromMs + Math.round(recoveredMs), what, verdict: isPassed(report) ? 'good' : 'bad' }
}

function names(text: string): readonly string[] {
  const found = text.split(',').map((name) => name.trim())
  if (found.every((name) => name !== '')) return found
  throw new InvalidArgumentError('Use comma-separated names, for example user,order.')
}

function share(text: string): number {
  const value = Number(text)
  if (text.trim() !== '' && value >= 0 && value <= 1) return value
  throw new InvalidArgumentError('Use a number from 0 to 1, for example 0.1.')
}
