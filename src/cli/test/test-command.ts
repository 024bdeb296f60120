import { resolve } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import { type FaultKind, faultKinds } from '../../proof/chaos/nemesis/cluster-under-test.ts'
import { type EngineName, engineNames } from '../../proof/clusters/engines/tested-engine.ts'
import type { FinishedTest } from '../../proof/runs/run-test.ts'
import { defaultFaultIntervalMs, defaultName, defaults, type TestPlan } from '../../proof/runs/test-plan.ts'
import type { Verdict } from '../../proof/verify/verdict/verdict.ts'
import { wrap } from '../../terminal/wrap.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { Progress } from '../output/progress.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { countOrNames, describeNames } from './node-names.ts'
import { sqlPlanOf } from './sql-plans.ts'
import { workloadNames } from './workload-names.ts'

interface TestOptions extends GlobalOptions {
  readonly workload?: string
  readonly check?: string
  readonly engine: EngineName
  readonly endpoints?: readonly string[]
  /** A count, or the names of the nodes. */
  readonly nodes: number | readonly string[]
  readonly timeLimit: number
  readonly rate: number
  readonly concurrency: number
  readonly testCount: number
  readonly nemesis?: readonly FaultKind[]
  readonly nemesisInterval?: number
  readonly seed?: number
  readonly name?: string
  readonly store: string
}

const SEED_MAX = 999_999_999
const REDRAW_MS = 100
const COLUMNS = 80

export function addTestCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('test'), [
    ['dure test --workload bank --nodes 5 --time-limit 300', 'five processes, with faults'],
    ['dure test --workload all --time-limit 60', 'run every workload'],
    ['dure test --workload register --nemesis pause,partition', ''],
    ['dure test --workload set --nemesis all --seed 4711', 'all kinds of fault'],
    ['dure test --workload cas-register --engine etcd --nodes 3', 'start and test etcd'],
    ['dure test --workload bank --engine etcd --endpoints 127.0.0.1:2379', 'test a running etcd'],
    ['dure test --workload jobs --engine postgres', 'start and test PostgreSQL'],
    ['dure test --workload session --engine postgres-replicas', 'partition and promote replicas'],
    ['dure test --workload bank --certificates ./certificates', 'over TLS'],
    [
      'dure test --workload all --endpoints a.example:7001 --certificates ./certificates',
      'test a running cluster',
    ],
    ['dure test --check store/latest', 'check a recorded run again'],
  ])
    .summary('run a Jepsen-style fault test on real processes')
    .description(
      'run real processes under load and faults, record what clients observe, and check that history',
    )
    .configureHelp({ showGlobalOptions: false })
    .addHelpText('after', () => afterHelp)
    .option('--workload <names>', 'comma-separated workloads (listed below), or all')
    .option('--check <directory>', 'check a recorded run again instead of starting one')
    .addOption(
      new Option('--engine <name>', 'system under test: Dure processes, etcd, PostgreSQL, or SQL replicas')
        .choices(engineNames)
        .default('embedded'),
    )
    .option('--endpoints <host:port,...>', 'test this running cluster instead of starting one', endpointList)
    .option(
      '--nodes <count|names>',
      'number of nodes to start, or their names, such as n1,n2,n3',
      countOrNames,
      defaults.nodes,
    )
    .option(
      '--time-limit <seconds>',
      'duration of the load, excluding healing, final reads and the check',
      wholeNumber(1, 86_400),
      defaults.timeLimitMs / 1_000,
    )
    .option(
      '--rate <calls>',
      'calls per second, across all workers',
      wholeNumber(1, 100_000),
      defaults.ratePerSecond,
    )
    .option(
      '--concurrency <workers>',
      'number of workers, each making one call at a time',
      wholeNumber(1, 500),
      defaults.workers,
    )
    .option(
      '--nemesis <kinds>',
      `comma-separated faults: ${faultKinds.join(', ')}; or all, or none (default: ${defaults.faultKinds.join(',')})`,
      kindsOfFaults,
    )
    .option(
      '--nemesis-interval <seconds>',
      `approximate duration of each fault and of the gap between faults (default: ${defaults.faultIntervalMs / 1_000}, or a fifth of the time limit if that is shorter)`,
      wholeNumber(1, 3_600),
    )
    .option(
      '--test-count <count>',
      'number of runs of each workload, with consecutive seeds',
      wholeNumber(1, 10_000),
      1,
    )
    .option('--seed <number>', 'seed of the load and the faults (default: random)', wholeNumber(0, SEED_MAX))
    .option(
      '--name <name>',
      'name of the run in the results directory (default: <workload>-<engine>)',
      plainName,
    )
    .option('--store <directory>', 'directory for test results', defaults.store)
    .option('--timeout-ms <ms>', 'timeout of one call', wholeNumber(1, 600_000), defaults.timeoutMs)
    .option('--json', 'print one line of JSON per run')
    .action((_own, command: Command) => test(context, command.optsWithGlobals(), command))
}

const afterHelp = [
  '',
  'Workloads:',
  ...wrap(workloadNames.join(', '), COLUMNS - 2).map((line) => `  ${line}`),
  '  dure test without options describes each of them',
  '',
  'Exit codes:',
  '  0    valid',
  '  1    invalid',
  '  2    undecided, or too few calls succeeded to prove anything',
  '  3    the nodes did not start',
  '  64   usage error',
  '  130  interrupted',
].join('\n')

/** Commander parser for `kill,partition`, `all` or `none`. */
function kindsOfFaults(text: string): readonly FaultKind[] {
  if (text === 'none') return []
  if (text === 'all') return faultKinds
  return Array.from(new Set(text.split(',')), (word) => {
    const kind = faultKinds.find((known) => known === word.trim())
    if (kind !== undefined) return kind
    const known = faultKinds.join(', ')
    throw new InvalidArgumentError(
      `${JSON.stringify(word)} is not a kind of fault. Choose from ${known}; or all, or none.`,
    )
  })
}

/** Commander parser for a run name, which must be a single directory name inside the results directory. */
function plainName(text: string): string {
  if (/^[\w-][\w .-]{0,99}$/.test(text) && text !== 'latest') return text
  throw new InvalidArgumentError(
    'Use letters, digits, dots, dashes and spaces. The name "latest" is reserved.',
  )
}

async function test(context: CommandContext, options: TestOptions, command: Command): Promise<void> {
  if (options.check !== undefined) return checkAgain(context, options.check, command)
  const plans = await plansOf(options, command)
  if (typeof options.nodes !== 'number' && options.endpoints === undefined)
    say(context, describeNames(options.nodes))
  const { recordTest } = await import('../../proof/runs/run-test.ts')
  const { RunDirectory } = await import('../../proof/runs/store/run-directory.ts')
  const { shell, styles } = context
  const finished: FinishedTest[] = []
  try {
    for (const [i, plan] of plans.entries()) {
      if (shell.interrupted.aborted) break
      const directory = RunDirectory.create(plan.store, plan.name, new Date())
      const place = plans.length === 1 ? '' : `${i + 1} of ${plans.length}: `
      say(context, styles.stderr('quiet', `${place}${describePlan(plan)}\n${directory.path}`))
      const run = await withLiveLine(context, plan, (hooks) =>
        recordTest(plan, directory, versionOf(command), {
          ...hooks,
          interrupted: shell.interrupted,
          killed: shell.killed,
          token: shell.env.DURE_USER_TOKEN,
        }),
      )
      finished.push(run)
      await printResult(context, run, options)
      await recordForDashboard(context, plan, run, options)
    }
  } finally {
    // Print the table even if a run failed to start: the earlier runs may have taken hours.
    if (plans.length > 1 && finished.length > 0 && !options.json) {
      const { renderRuns } = await import('./output/render-runs.ts')
      await writeData(context, `\n${renderRuns(finished, styles.stdout)}`)
    }
  }
  context.exitCode = shell.interrupted.aborted ? exitCodes.interrupted : exitCodeOf(finished)
}

async function plansOf(options: TestOptions, command: Command): Promise<readonly TestPlan[]> {
  const { findWorkloads, listWorkloads } = await import('./find-workload.ts')
  if (options.workload === undefined) {
    throw new DureError('invalid', `test needs --workload, with one of these or all:\n${listWorkloads()}`)
  }
  if (options.postgres !== undefined) {
    throw new DureError(
      'invalid',
      'dure test starts its own PostgreSQL: use --engine postgres, without an address',
    )
  }
  const { engine, endpoints, seed = Math.floor(Math.random() * SEED_MAX) } = options
  const nodes = typeof options.nodes === 'number' ? options.nodes : options.nodes.length
  const sql = sqlPlanOf(
    engine,
    options.workload,
    command.getOptionValueSource('nodes') === 'cli' ? nodes : undefined,
  )
  const usual = sql?.usualFaults ?? defaults.faultKinds
  const faultKinds = options.nemesis ?? (endpoints === undefined ? usual : [])
  const timeLimitMs = options.timeLimit * 1_000
  const faultIntervalMs =
    options.nemesisInterval === undefined
      ? defaultFaultIntervalMs(timeLimitMs)
      : options.nemesisInterval * 1_000
  return findWorkloads(sql?.workload ?? options.workload).flatMap((workload) =>
    Array.from({ length: options.testCount }, (_, i) => ({
      name: options.name ?? defaultName(workload, engine),
      workload,
      engine,
      ...(endpoints !== undefined && { endpoints }),
      ...(options.certificates !== undefined && { certificates: resolve(options.certificates) }),
      nodes: sql?.nodes ?? nodes,
      workers: options.concurrency,
      ratePerSecond: options.rate,
      timeLimitMs,
      timeoutMs: options.timeoutMs,
      faultKinds,
      faultIntervalMs,
      seed: seed + i,
      store: options.store,
    })),
  )
}

function describePlan({
  workload,
  engine,
  endpoints,
  nodes,
  timeLimitMs,
  faultKinds,
  seed,
}: TestPlan): string {
  const count = nodes === 1 ? '1 node' : `${nodes} nodes`
  const started = engine === 'embedded' ? count : `${count} of ${engine}`
  const where = endpoints === undefined ? started : endpoints.join(',')
  const faults = faultKinds.length === 0 ? 'no faults' : faultKinds.join(' ')
  return `${workload.name} on ${where}, ${timeLimitMs / 1_000} s, ${faults}, seed ${seed}`
}

async function checkAgain(context: CommandContext, path: string, command: Command): Promise<void> {
  const said = ['workload', 'seed', 'nemesis'].find((name) => command.getOptionValueSource(name) === 'cli')
  if (said !== undefined)
    throw new DureError('invalid', `--check checks a recorded run and starts no new one: omit --${said}`)
  const { recheckRun: checkAgain } = await import('../../proof/runs/recheck-run.ts')
  const { RunDirectory } = await import('../../proof/runs/store/run-directory.ts')
  const run = await checkAgain(new RunDirectory(path), context.shell.interrupted)
  await printResult(context, run, command.optsWithGlobals())
  context.exitCode = exitCodeOf([run])
}

async function printResult(
  context: CommandContext,
  run: FinishedTest,
  { json }: GlobalOptions,
): Promise<void> {
  const { setup, results } = run.record
  if (json) return writeJson(context, { directory: run.directory.path, ...setup, ...results })
  const { renderTest } = await import('../../proof/output/render-test.ts')
  await writeData(context, renderTest(run, context.styles.stdout))
}

const verdicts = { valid: 'good', invalid: 'bad', unknown: 'unknown' } as const

/**
 * If the test ran against an existing cluster, writes the verdict to that cluster, so that its dashboard shows the
 * test.
 */
async function recordForDashboard(
  context: CommandContext,
  { engine, endpoints, workload }: TestPlan,
  { record: { setup, results } }: FinishedTest,
  options: GlobalOptions,
): Promise<void> {
  if (engine !== 'embedded' || endpoints === undefined) return
  const fromMs = Date.parse(setup.startedAt ?? '') || Date.now() - results.durationMs
  const note = {
    fromMs,
    toMs: fromMs + results.durationMs,
    what: workload.name,
    verdict: verdicts[results.verdict],
  }
  const { recordVerdict: noteVerdict } = await import('../../server/timeline/verdict-rows.ts')
  const cluster = { ...options, connect: [...endpoints] }
  // Best effort: the verdict has already been printed.
  await withStore(context, cluster, 'test', (store) => noteVerdict(store, note)).catch(() => undefined)
}

type LiveHooks = Pick<
  Parameters<typeof import('../../proof/runs/run-test.ts').recordTest>[3],
  'onPhase' | 'onEvent'
>

/** Shows live progress, but only on a terminal. */
async function withLiveLine<Result>(
  { shell }: CommandContext,
  plan: TestPlan,
  run: (hooks: LiveHooks) => Promise<Result>,
): Promise<Result> {
  if (!shell.stderr.isTTY) return run({})
  const { LiveLine } = await import('./output/live-line.ts')
  const progress = new Progress(shell.stderr)
  const line = new LiveLine(plan.timeLimitMs)
  const show = (): void => progress.update(() => line.text((shell.stderr.columns ?? COLUMNS) - 1))
  const drawing = setInterval(show, REDRAW_MS)
  try {
    return await run({ onPhase: (phase) => line.phase(phase), onEvent: (event) => line.event(event) })
  } finally {
    clearInterval(drawing)
    progress.abandon()
  }
}

const codes: Readonly<Record<Verdict, number>> = {
  invalid: exitCodes.no,
  unknown: exitCodes.undecided,
  valid: exitCodes.fine,
}

/** The exit code for the worst verdict. */
function exitCodeOf(runs: readonly FinishedTest[]): number {
  const verdicts = new Set(runs.map(({ record }) => record.results.verdict))
  const worst = (['invalid', 'unknown', 'valid'] as const).find((verdict) => verdicts.has(verdict))
  return worst === undefined ? exitCodes.undecided : codes[worst]
}

const versionOf = (command: Command): string => command.parent!.version() ?? ''

/** Refuses credentials before anything is written, because the results of a run hold its endpoints, and are not private. */
function endpointList(text: string): string[] {
  if (text.includes('@')) throw new InvalidArgumentError('Use host:port, without a user name and a password.')
  return text.split(',').map((endpoint) => endpoint.trim())
}
