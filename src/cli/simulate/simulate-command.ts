import { availableParallelism } from 'node:os'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import {
  type FaultKind,
  faultKinds,
  HEALING_NODES_MIN,
  HEALING_WORKLOAD,
  OPERATIONS_WORKLOAD,
  scenarioDefaults,
} from '../../proof/simulation/scenario-options.ts'
import { type Tally, TallyKeeper } from '../../proof/simulation/tally.ts'
import { type ProtocolName, protocolNames } from '../../protocols/story/protocol-names.ts'
import { type StoryFault, storyFaults } from '../../protocols/story/story.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { Progress } from '../output/progress.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { workloadNames } from '../test/workload-names.ts'
import { runSeeds } from './seed-pool.ts'

interface SimulateOptions extends GlobalOptions {
  readonly seeds: number
  readonly seed?: number
  readonly from?: number
  readonly nodes: number
  readonly seconds: number
  readonly without?: readonly FaultKind[]
  readonly workload?: string
  readonly nemesis?: readonly FaultKind[]
  readonly jobs?: number
  readonly protocol?: ProtocolName
  readonly liars?: number
  readonly show?: true | StoryFault
}

/** Registers `dure simulate`. Tests pass their own `run` to avoid minutes of simulation. */
export function addSimulateCommand(program: Command, context: CommandContext, run = runSeeds): void {
  withExamples(program.command('simulate'), [
    ['dure simulate --seeds 1000 --nodes 5', '1,000 clusters, each with random faults'],
    ['dure simulate --seed 4711 --nodes 5', 'replay one seed exactly'],
    ['dure simulate --seeds 200 --without crash,disk', ''],
    ['dure simulate --workload list-append --seeds 5000 --nemesis all', 'one workload, with its own checker'],
    ['dure simulate --workload operations --seeds 20', 'drain, remove, restore and recover lose no data'],
    ['dure simulate --workload healing --seeds 20', 'dead nodes and zones are replaced without loss'],
    ['dure simulate --protocol two-phase --seeds 200', 'one protocol on its own'],
    ['dure simulate --protocol raft --show leader-dies', 'one short run, step by step'],
  ])
    .summary('run deterministic fault simulations on virtual time')
    .description(
      'simulate clusters on virtual time: inject seeded faults, heal them, then check safety and liveness',
    )
    .option('--seeds <count>', 'number of seeds to run', wholeNumber(1, 999_999_999), 100)
    .option('--seed <number>', 'run only this seed', wholeNumber(0, SEED_MAX))
    .option('--from <number>', 'the first seed (default: a random one)', wholeNumber(0, SEED_MAX))
    .option(
      '--nodes <count>',
      'number of nodes in each cluster',
      wholeNumber(1, 9),
      scenarioDefaults.nodeCount,
    )
    .option(
      '--seconds <count>',
      'duration of the fault phase, in virtual seconds',
      wholeNumber(1, 86_400),
      scenarioDefaults.faultPhaseMs / 1_000,
    )
    .option('--without <kinds>', `faults to disable: ${faultKinds.join(', ')}`, faultList)
    .option(
      '--nemesis <kinds>',
      `inject only these faults: all, none, or some of ${Object.keys(nemesisKinds).join(', ')}`,
      nemesisList,
    )
    .option(
      '--workload <name>',
      `workload to run: ${workloadNames.join(', ')}; split-NAME runs one of those from register to mixed on a sharded keyspace; ${OPERATIONS_WORKLOAD} for every kind of data under the operator's commands; ${HEALING_WORKLOAD} for every kind of keyspace while nodes and zones die`,
    )
    .option('--jobs <count>', 'threads (default: one per core)', wholeNumber(1, 64))
    .addOption(
      new Option('--protocol <name>', 'simulate one protocol, without a store').choices(protocolNames),
    )
    .option('--liars <count>', 'with --protocol paxos or pbft: number of Byzantine nodes', wholeNumber(0, 9))
    .addOption(
      new Option(
        '--show [fault]',
        'with --protocol: draw the messages of the most instructive seed, or narrate a short run with this fault',
      ).choices(storyFaults),
    )
    .action((_own, command: Command) => {
      const options: SimulateOptions = command.optsWithGlobals()
      if (options.workload === OPERATIONS_WORKLOAD)
        refuseFaultOptions(command, `${OPERATIONS_WORKLOAD} performs three operations per seed`)
      if (options.workload === HEALING_WORKLOAD) checkHealingOptions(command, options)
      return options.protocol === undefined
        ? simulate(context, options, run)
        : simulateAlone(context, options.protocol, options, command)
    })
}

function checkHealingOptions(command: Command, { nodes }: SimulateOptions): void {
  refuseFaultOptions(command, `${HEALING_WORKLOAD} draws its own outages`)
  if (nodes >= HEALING_NODES_MIN) return
  throw new DureError(
    'invalid',
    `--workload ${HEALING_WORKLOAD} kills two nodes, which a cluster of ${nodes} cannot survive: use --nodes ${HEALING_NODES_MIN} or more`,
  )
}

function refuseFaultOptions(command: Command, reason: string): void {
  const given = ['seconds', 'without', 'nemesis'].find((name) => command.getOptionValueSource(name) === 'cli')
  if (given === undefined) return
  throw new DureError('invalid', `--workload ${reason} and injects no other faults: omit --${given}`)
}

async function simulateAlone(
  context: CommandContext,
  protocol: ProtocolName,
  options: SimulateOptions,
  command: Command,
): Promise<void> {
  const isGiven = (name: string) => command.getOptionValueSource(name) === 'cli'
  const foreign = ['workload', 'seconds', 'jobs'].find(isGiven)
  if (foreign !== undefined) {
    throw new DureError('invalid', `--${foreign} applies only to whole clusters: omit it, or omit --protocol`)
  }
  const nodes = isGiven('nodes') ? options.nodes : undefined
  const json = options.json ?? false
  if (typeof options.show === 'string') {
    const unused = ['seeds', 'from', 'liars', 'without', 'nemesis'].find(isGiven)
    if (unused !== undefined) {
      throw new DureError('invalid', `--show ${options.show} is one short run: omit --${unused}`)
    }
    const { showStory } = await import('./show-story.ts')
    return showStory(context, { protocol, fault: options.show, seed: options.seed, nodes, json })
  }
  const count = options.seed === undefined ? options.seeds : 1
  const { simulateProtocol } = await import('./simulate-protocol.ts')
  await simulateProtocol(context, {
    protocol,
    firstSeed: options.seed ?? options.from ?? Math.floor(Math.random() * SEED_MAX),
    seeds: count,
    nodes,
    liars: options.liars ?? 0,
    without: leftOut(options),
    isShown: options.show ?? false,
    json,
  })
}

async function simulate(
  context: CommandContext,
  options: SimulateOptions,
  run: typeof runSeeds,
): Promise<void> {
  const { shell, styles } = context
  const alone = options.show ? 'show' : options.liars === undefined ? undefined : 'liars'
  if (alone !== undefined) throw new DureError('invalid', `--${alone} needs --protocol`)
  const isOne = options.seed !== undefined
  const count = isOne ? 1 : options.seeds
  // The first seed is random by default, so that each run explores new cases. It is printed, so that the run can be
  // repeated.
  const first = options.seed ?? options.from ?? Math.floor(Math.random() * SEED_MAX)
  const without = leftOut(options)
  const scenario = {
    ...scenarioDefaults,
    nodeCount: options.nodes,
    faultPhaseMs: options.seconds * 1_000,
    ...(without.length > 0 && { without }),
    ...(options.workload !== undefined && { workload: await known(options.workload) }),
  }
  say(context, styles.stderr('quiet', isOne ? `seed ${first}` : `seeds ${first} … ${first + count - 1}`))
  const keeper = new TallyKeeper()
  const progress = new Progress(shell.stderr)
  const startedMs = performance.now()
  await run(sequence(first, count), scenario, {
    jobs: Math.min(count, options.jobs ?? availableParallelism()),
    signal: shell.interrupted,
    onReport: (report) => {
      keeper.add(report)
      const { seeds, failures } = keeper.tally
      // Print failures immediately, so that they can be investigated while a long run continues.
      if (report.failure !== undefined && failures.length <= FAILURES_SHOWN_MAX)
        say(context, `\n${report.failure}\n`)
      progress.update(() => `${seeds} of ${count} seeds, ${failures.length} failed`)
    },
  })
  const seconds = (performance.now() - startedMs) / 1_000
  const { tally } = keeper
  progress.finish(`${tally.seeds} of ${count} seeds, ${tally.failures.length} failed`)
  context.exitCode = exitCodeFor(tally, shell.interrupted.aborted)
  if (options.json) {
    return writeJson(context, { first_seed: first, seconds, ...tally })
  }
  await writeData(context, `\n${render(context, tally, seconds, missedPaths(tally, options))}`)
}

const FAILURES_SHOWN_MAX = 3
const MISSED_SEEDS_MIN = 40
const SEED_MAX = 999_999_999

/** Validates a workload name. The catalogue is imported only when a workload is requested. */
async function known(workload: string): Promise<string> {
  if (workload === OPERATIONS_WORKLOAD || workload === HEALING_WORKLOAD) return workload
  const { workloadNamed } = await import('../../proof/workloads/catalogue.ts')
  return workloadNamed(workload).name
}

/** Maps each fault name that `--nemesis` accepts (the same names as in `dure test`) to the simulator's fault kinds. */
const nemesisKinds: Readonly<Record<string, readonly FaultKind[]>> = {
  kill: ['crash', 'wipe'],
  pause: ['pause', 'hang'],
  partition: ['partition'],
  packet: ['loss', 'duplicate', 'reorder'],
  member: ['membership', 'transfer'],
  clock: ['clock'],
  disk: ['disk', 'rot'],
}

/** Commander parser for `--nemesis`. */
function nemesisList(text: string): FaultKind[] {
  if (text === 'all') return Object.values(nemesisKinds).flat()
  if (text === 'none') return []
  return text.split(',').flatMap((word) => {
    const kinds = nemesisKinds[word.trim()]
    if (kinds !== undefined) return kinds
    throw new InvalidArgumentError(
      `${JSON.stringify(word)} is not a kind of fault. Use all, none, or some of ${Object.keys(nemesisKinds).join(', ')}.`,
    )
  })
}

/**
 * Returns the fault kinds to disable: those listed in `--without` and, if `--nemesis` is given, those that it does not
 * select. `FaultKind` also includes client activity (watches and leases), which `--nemesis` never disables.
 */
function leftOut({ without = [], nemesis }: SimulateOptions): readonly FaultKind[] {
  if (nemesis === undefined) return without
  const faults = Object.values(nemesisKinds).flat()
  return [...new Set([...without, ...faults.filter((kind) => !nemesis.includes(kind))])]
}

/** Commander parser for a comma-separated list of fault kinds. */
function faultList(text: string): FaultKind[] {
  return text.split(',').map((word) => {
    const kind = faultKinds.find((known) => known === word.trim())
    if (kind !== undefined) return kind
    throw new InvalidArgumentError(
      `${JSON.stringify(word)} is not a kind of fault. Choose from ${faultKinds.join(', ')}.`,
    )
  })
}

/**
 * Returns the rare code paths that no seed reached. The list is empty if the run was too small, or too restricted by
 * options, to expect full coverage. Missed paths are not correctness failures, so they do not affect the exit code;
 * `standing-check.slow.system.test.ts` enforces them.
 */
function missedPaths(tally: Tally, options: SimulateOptions): readonly string[] {
  const { nodes, seconds, workload } = options
  const isUsual =
    nodes >= scenarioDefaults.nodeCount &&
    seconds * 1_000 >= scenarioDefaults.faultPhaseMs &&
    workload === undefined &&
    leftOut(options).length === 0
  return isUsual && tally.seeds >= MISSED_SEEDS_MIN ? tally.unreached : []
}

function exitCodeFor(tally: Tally, isInterrupted: boolean): number {
  if (tally.failures.some(({ verdict }) => verdict === 'invalid')) return exitCodes.no
  if (isInterrupted) return exitCodes.interrupted
  return tally.failures.length > 0 ? exitCodes.undecided : exitCodes.fine
}

function* sequence(first: number, count: number): Iterable<number> {
  for (let i = 0; i < count; i++) yield first + i
}

function render(
  { styles }: CommandContext,
  tally: Tally,
  seconds: number,
  missed: readonly string[],
): string {
  const number = (value: number) => Math.round(value).toLocaleString('en')
  const hits = Object.values(tally.marks)
  const rows: [string, string][] = [
    ['operations', `${number(tally.operations)}, ${number(tally.acknowledged)} acknowledged`],
    ['crashes, pauses', `${number(tally.faults.crashes)}, ${number(tally.faults.pauses)}`],
    ['partitions, clogged links', `${number(tally.faults.partitions)}, ${number(tally.faults.clogs)}`],
    ['disk faults, clock jumps', `${number(tally.faults.diskFaults)}, ${number(tally.faults.clockJumps)}`],
    [
      'watches reopened, compacted',
      `${number(tally.faults.watchesReopened)}, ${number(tally.faults.watchesCompacted)}`,
    ],
    [
      'leases granted, expired',
      `${number(tally.faults.leasesGranted)}, ${number(tally.faults.leasesExpired)}`,
    ],
    [
      'rare code paths reached',
      `${hits.filter((count) => count > 0).length} of ${hits.length} (--json lists them)`,
    ],
    ['events', `${number(tally.events)}, ${number(tally.events / seconds)} per second`],
    [
      'virtual time',
      `${number(tally.virtualMs / 1_000)} s, ${number(tally.virtualMs / 1_000 / seconds)} × real time`,
    ],
  ]
  const columns = [
    { title: 'MEASURE', align: 'left' },
    { title: 'TOTAL', align: 'left' },
  ] as const
  const table = renderTable(
    columns,
    rows.map((row) => row.map((text) => ({ text }))),
    styles.stdout,
  )
  const verdict =
    tally.failures.length === 0
      ? styles.stdout('good', `valid: ${number(tally.valid)} of ${number(tally.seeds)} seeds`)
      : styles.stdout(
          'bad',
          `failed: ${tally.failures.map(({ seed, verdict }) => `${seed} (${verdict})`).join(', ')}`,
        )
  const untested =
    missed.length > 0
      ? `no seed reached these rare paths, so they were not tested: ${missed.join(', ')}\n`
      : ''
  return `${table}\n${untested}${verdict}\n`
}
