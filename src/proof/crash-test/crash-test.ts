import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import type { OpenPGlite, SqlPool } from '../test-dure/sql/sql-types.ts'
import { TestDatabase } from '../test-dure/sql/test-database.ts'
import type { TestDure } from '../test-dure/test-dure.ts'
import { checkDuration, type VirtualTimeOptions } from '../test-dure/test-world.ts'
import {
  type CrashFault,
  describeFault,
  FAULTS,
  faultByNumber,
  faultNumbers,
  firstStepNumber,
  type PlannedFault,
} from './faults.ts'
import { type AppProcess, type RunRecord, runScenario, type Scenario } from './scenario-run.ts'

const DEFAULTS = { pairs: 20, settleMs: 120_000, timeoutMs: 365 * 86_400_000 } as const
/**
 * The maximum number of writes that a scenario may make in its first, fault-free run. The scenario is rerun several
 * times for each write, so the test's duration is quadratic in the number of writes.
 */
const WRITES_MAX = 1_000
/**
 * Raises the write limit for runs with faults, because recovery needs extra writes. Their limit is `WRITES_MAX +
 * RECOVERY_FACTOR * (writes in the fault-free run)`.
 */
const RECOVERY_FACTOR = 10

/** The application under test: the start function of one process, or those of several processes by name. */
export type AppProcesses<World> = AppProcess<World> | Readonly<Record<string, AppProcess<World>>>

export interface CrashTest<World, Result> extends VirtualTimeOptions {
  /**
   * Creates the outside world, such as fakes of other services. It survives crashes, and is new in each run. The other
   * functions get it as `world`. With the option `sql`, it receives a pool for creating tables, which works until it
   * returns.
   */
  readonly setup?: () => World | Promise<World>
  /**
   * `app(dure, world)` starts the workers of a process, and is called again after each crash. Faults apply only to this
   * code. An object of such functions starts several processes.
   */
  readonly app: AppProcesses<World>
  /**
   * A newer version of `app`, or of some of its processes, for testing upgrades. The scenario is rerun once for each
   * write of the application, and switches to this version right after that write.
   */
  readonly deploy?: AppProcesses<World>
  /** `run(dure, world)` acts as the user: it starts the work, and may wait for it. Virtual time advances automatically. */
  readonly run: (dure: TestDure, world: World) => Result | Promise<Result>
  /**
   * `check(dure, world, result)` throws or returns false if the outcome is wrong. It receives the result of `run`, and is called
   * `settleMs` after `run` has returned and the last fault is over.
   */
  readonly check: (dure: TestDure, world: World, result: Result) => unknown
  /** The faults to inject: some of `crash-before`, `crash-after`, `lose-response`, `pause` and `deploy` (default all). */
  readonly faults?: readonly CrashFault[]
  /**
   * Adds a run for each step of a saga, in which every attempt of that step throws the error that this returns, and the
   * handler is not called. It receives `{ saga, step }`. Return an error of `undoOn` to test the compensations, or
   * undefined to leave a step out.
   *
   * ```ts
   * failSteps: () => new Declined()
   * ```
   */
  readonly failSteps?: (step: { readonly saga: string; readonly step: string }) => unknown
  /**
   * The number of additional runs that inject two faults instead of one (default 20). `seed` determines which pairs are
   * chosen.
   */
  readonly pairs?: number
  /**
   * Virtual time that passes before `check` is called, so that retries and failovers can finish (default two minutes).
   */
  readonly settleMs?: number
  /** Virtual time after which a `run` or `check` that has not finished fails (default a year). */
  readonly timeoutMs?: number
  /** Replays one run, and shows its whole timeline. A failure report gives the value to pass here. */
  readonly only?: number | readonly [number, number]
}

export interface SqlCrashTest<World, Result> extends Omit<CrashTest<World, Result>, 'setup'> {
  readonly sql: OpenPGlite
  /** Creates the tables in the empty database, and the outside world. Its pool works only until it returns. */
  readonly setup?: (sql: SqlPool) => World | Promise<World>
}

type AnyCrashTest<World, Result> = CrashTest<World, Result> | SqlCrashTest<World, Result>

export interface CrashTestResult {
  /** The number of writes and waits of the application at which faults were injected. */
  readonly boundaries: number
  /** The number of runs, including the one without faults. */
  readonly runs: number
}

const optionNames: Names<CrashTest<unknown, unknown>> = {
  setup: true,
  app: true,
  deploy: true,
  run: true,
  check: true,
  faults: true,
  failSteps: true,
  pairs: true,
  settleMs: true,
  timeoutMs: true,
  only: true,
  now: true,
  seed: true,
  realWaitMs: true,
  around: true,
  sql: true,
}

/** A crash test in which each process has `dure.sql`. Every SQL commit is a crash point, and a crash rolls back what is open. */
export function crashTest<World = undefined, Result = unknown>(
  test: SqlCrashTest<World, Result>,
): Promise<CrashTestResult>
/**
 * Runs a scenario once, and then again for every write and wait of the application with each kind of fault. Rejects at
 * the first run whose `check` or `run` throws, with the fault, a timeline and the option that replays it.
 *
 * ```ts
 * await crashTest({
 *   setup: () => ({ bank: fakeBank() }),
 *   app: (dure, { bank }) => trip(dure, bank).work(),
 *   run: async (dure, { bank }) => (await trip(dure, bank).start(order, { id: 'o-1' })).result(),
 *   check: (dure, { bank }) => expect(bank.charges).toHaveLength(1),
 * })
 * ```
 */
export function crashTest<World = undefined, Result = unknown>(
  test: CrashTest<World, Result>,
): Promise<CrashTestResult>
export async function crashTest<World, Result>(test: AnyCrashTest<World, Result>): Promise<CrashTestResult> {
  const scenario = scenarioOf(test)
  const database = test.sql === undefined ? undefined : await TestDatabase.open(test.sql, 'empty')
  try {
    return await runAll(test, { ...scenario, database })
  } finally {
    await database?.close()
  }
}

async function runAll<World, Result>(
  test: AnyCrashTest<World, Result>,
  scenario: Scenario<World, Result>,
): Promise<CrashTestResult> {
  const { only, pairs = DEFAULTS.pairs, seed = 1 } = test
  const kinds = (test.faults ?? FAULTS).filter((kind) => kind !== 'deploy' || test.deploy !== undefined)
  const baseline = await runScenario(scenario, { faults: [], expected: [], writesMax: WRITES_MAX })
  throwIfFailed(baseline, [], [])
  if (baseline.boundaries.length === 0)
    refuseArgument(
      'app wrote nothing, so there is no point at which to crash it',
      'start the workers in app, and give them work in run',
    )
  const writesMax = WRITES_MAX + RECOVERY_FACTOR * baseline.shapes.length
  const stepFaults = new Map<number, PlannedFault>()
  for (const [at, boundary] of baseline.steps.entries())
    if (test.failSteps?.({ saga: boundary.saga, step: boundary.step }) !== undefined)
      stepFaults.set(firstStepNumber(baseline.boundaries) + at, { kind: 'fail-step', boundary })
  if (test.failSteps !== undefined && stepFaults.size === 0)
    refuseArgument(
      baseline.steps.length === 0 ? 'the scenario ran no step of a saga' : 'failSteps returned no error',
      'remove failSteps, or return an error from it for a step that runs',
    )
  let runs = 1
  /**
   * Reruns the scenario with the faults of an earlier run, plus one more fault at a later write. `number` selects that
   * fault.
   */
  const extend = async (earlier: Run, number: number): Promise<Run> => {
    const fault =
      faultByNumber(earlier.record.boundaries, number) ??
      (earlier === first ? stepFaults.get(number) : undefined) ??
      refuseArgument(
        `only is ${JSON.stringify(only)}, but the scenario has no such run`,
        'remove it, because the scenario has changed',
      )
    if (fault.kind === 'deploy' && test.deploy === undefined)
      refuseArgument(
        `only is ${JSON.stringify(only)}, which is a deploy, but there is no second version`,
        'pass it as the option deploy',
      )
    const faults = [...earlier.faults, fault]
    runs++
    const record = await runScenario(scenario, { faults, expected: earlier.record.shapes, writesMax })
    return { faults, numbers: [...earlier.numbers, number], record }
  }
  const verified = (run: Run): Run => {
    throwIfFailed(run.record, run.faults, run.numbers, only !== undefined)
    return run
  }
  const first: Run = { faults: [], numbers: [], record: baseline }
  if (only !== undefined) {
    let run = first
    for (const number of [only].flat()) run = verified(await extend(run, number))
    return { boundaries: baseline.boundaries.length, runs }
  }
  const singles: Run[] = []
  for (const number of [...stepFaults.keys(), ...faultNumbers(baseline.boundaries, kinds)])
    singles.push(verified(await extend(first, number)))
  const secondKinds = kinds.filter((kind) => kind !== 'deploy')
  const candidates = singles.flatMap((run) =>
    faultNumbers(run.record.boundaries, secondKinds).map((number) => ({ run, number })),
  )
  const random = new SeededRandom(seed)
  for (let count = 0; count < pairs && candidates.length > 0; count++) {
    const [{ run, number }] = candidates.splice(random.integer(0, candidates.length - 1), 1) as [
      (typeof candidates)[number],
    ]
    verified(await extend(run, number))
  }
  return { boundaries: baseline.boundaries.length, runs }
}

interface Run {
  readonly faults: readonly PlannedFault[]
  /** The numbers of the run's faults. Passing them as the option `only` replays the run. */
  readonly numbers: readonly number[]
  readonly record: RunRecord
}

function throwIfFailed(
  { failure, timeline: entries }: RunRecord,
  faults: readonly PlannedFault[],
  numbers: readonly number[],
  isReplay = false,
): void {
  if (failure === undefined) return
  const timeline = entries.format(isReplay)
  const { problem, cause, isNondeterministic } = failure
  const options = cause === undefined ? undefined : { cause }
  if (isNondeterministic) {
    throw new Error(
      `the scenario is not deterministic: in a repeat without any new fault, ${problem}. ` +
        'Create all state in setup, and replace Math.random(), real timers and real I/O of varying duration by fakes' +
        `\n\n${timeline}`,
    )
  }
  if (faults.length === 0)
    throw new Error(`the scenario fails without any fault: ${problem}\n\n${timeline}`, options)
  const only = numbers.length === 1 ? numbers[0] : `[${numbers.join(', ')}]`
  throw new Error(
    `${faults.map(describeFault).join(', and then ')}: ${problem}\n\n${timeline}\n\nReplay with { only: ${only} }`,
    options,
  )
}

function scenarioOf<World, Result>(test: AnyCrashTest<World, Result>): Scenario<World, Result> {
  checkNames('the options of crashTest', test as CrashTest<unknown, unknown>, optionNames)
  const { setup = () => undefined as World, run, check, faults = FAULTS, pairs = 0, only = 1 } = test
  const { settleMs = DEFAULTS.settleMs, timeoutMs = DEFAULTS.timeoutMs } = test
  for (const [name, value] of Object.entries({ setup, run, check }))
    if (typeof value !== 'function') refuseArgument(`${name} is ${described(value)}`, 'pass a function')
  if (test.failSteps !== undefined && typeof test.failSteps !== 'function')
    refuseArgument(
      `failSteps is ${described(test.failSteps)}`,
      'pass a function, such as () => new Declined()',
    )
  if (!Array.isArray(faults) || faults.length === 0 || faults.some((kind) => !FAULTS.includes(kind)))
    refuseArgument(`faults is ${JSON.stringify(faults)}`, `list some of ${FAULTS.join(', ')}`)
  if (!(Number.isInteger(pairs) && pairs >= 0))
    refuseArgument(`pairs is ${described(pairs)}`, 'use an integer from 0')
  const replayed = [only].flat()
  if (replayed.length === 0 || !replayed.every((number) => Number.isInteger(number) && number > 0))
    refuseArgument(`only is ${JSON.stringify(only)}`, 'use the value that the failure named')
  checkDuration('settleMs', settleMs)
  checkDuration('timeoutMs', timeoutMs)
  const apps = processesOf('app', test.app)
  const deploys = test.deploy === undefined ? {} : processesOf('deploy', test.deploy)
  const stranger = Object.keys(deploys).find((name) => !Object.hasOwn(apps, name))
  if (stranger !== undefined)
    refuseArgument(
      `deploy replaces the process "${stranger}", which app does not have`,
      `use the names of app: ${Object.keys(apps).join(', ')}`,
    )
  if (test.faults?.includes('deploy') && test.deploy === undefined)
    refuseArgument('faults includes "deploy", but there is no second version', 'pass it as the option deploy')
  return { ...test, setup, apps, deploys, settleMs, timeoutMs }
}

function processesOf<World>(
  option: string,
  given: AppProcesses<World>,
): Readonly<Record<string, AppProcess<World>>> {
  const processes = typeof given === 'function' ? { app: given } : { ...given }
  const all = Object.values(processes)
  if (all.length > 0 && all.every((each) => typeof each === 'function')) return processes
  return refuseArgument(
    `${option} is ${described(given)}`,
    'pass a function that starts the workers, or an object with one for each process',
  )
}
