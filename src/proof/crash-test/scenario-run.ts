import { type Around, checkAround } from '../../blocks/core/around.ts'
import { AFTER_OUTAGE_MS, startsReconnectWait } from '../../blocks/core/claim/reconnect-wait.ts'
import { errorText } from '../../blocks/core/error-text.ts'
import { messageOf } from '../../foundation/error-details.ts'
import type { Logger } from '../../foundation/logger.ts'
import type { Interception, Write } from '../test-dure/process-store.ts'
import type { WaitKind } from '../test-dure/running-code.ts'
import { ProcessPool } from '../test-dure/sql/process-pool.ts'
import type { SqlPool } from '../test-dure/sql/sql-types.ts'
import type { TestDatabase } from '../test-dure/sql/test-database.ts'
import { TestDure } from '../test-dure/test-dure.ts'
import { TestProcess } from '../test-dure/test-process.ts'
import { TestWorld, type VirtualTimeOptions } from '../test-dure/test-world.ts'
import { withClock } from '../test-dure/virtual-date.ts'
import { describeHandler, describeSql, describeWrite } from './describe-write.ts'
import {
  type Boundary,
  describeFault,
  type PlannedFault,
  type SagaStep,
  type StepBoundary,
} from './faults.ts'
import { Timeline } from './timeline.ts'

const RESTART_MS = 1_000
/**
 * An injected pause of a process lasts this much longer than its longest lease, so that the replacement process can
 * take over and make progress.
 */
const PAUSE_MARGIN_MS = 20_000
/**
 * The maximum number of store requests without virtual time advancing. The in-memory store has no latency, so a loop of
 * requests that never sleeps would otherwise block the clock and the event loop forever.
 */
const REQUESTS_PER_INSTANT_MAX = 50_000
/** Only this many waits of one handler call get faults, so that a loop that polls does not add runs without end. */
const WAITS_PER_CALL_MAX = 20
const WAIT_VERBS = { sleep: 'sleeps', read: 'reads', begin: 'begins an SQL transaction' } as const

/** Starts one process of the application: its workers, consumers and schedules. It is called again after each crash. */
export type AppProcess<World> = (dure: TestDure, world: World) => unknown

/** A crash test with its defaults filled in. */
export interface Scenario<World, Result> extends VirtualTimeOptions {
  readonly database?: TestDatabase | undefined
  readonly setup: (sql: SqlPool) => World | Promise<World>
  readonly apps: Readonly<Record<string, AppProcess<World>>>
  readonly deploys: Readonly<Record<string, AppProcess<World>>>
  readonly run: (dure: TestDure, world: World) => Result | Promise<Result>
  readonly check: (dure: TestDure, world: World, result: Result) => unknown
  readonly failSteps?: ((step: SagaStep) => unknown) | undefined
  readonly settleMs: number
  readonly timeoutMs: number
}

export interface RunFailure {
  /** What went wrong, phrased to complete a sentence of the failure report. */
  readonly problem: string
  readonly cause?: unknown
  readonly isNondeterministic?: boolean
}

export interface RunRecord {
  /** The writes, and then the waits, that came after this run's last fault. A later run can inject an additional fault at any of them. */
  readonly boundaries: readonly Boundary[]
  /** The steps that have run, if the scenario has `failSteps`. */
  readonly steps: readonly StepBoundary[]
  /** A description of every write of the run, with ids left out so that runs can be compared. */
  readonly shapes: readonly string[]
  readonly timeline: Timeline
  readonly failure: RunFailure | undefined
}

export interface RunPlan {
  readonly faults: readonly PlannedFault[]
  /**
   * Descriptions of the writes that this run is expected to make. The run repeats an earlier run and adds one fault. If
   * its writes differ before that fault, the scenario is not deterministic.
   */
  readonly expected: readonly string[]
  readonly writesMax: number
}

interface ProcessState {
  readonly name: string
  /** The name of the handler that has returned since this process last changed the store, if any. */
  returned: string | undefined
}

/** Runs a scenario once, in a new world, with the planned faults. */
export async function runScenario<World, Result>(
  scenario: Scenario<World, Result>,
  plan: RunPlan,
): Promise<RunRecord> {
  scenario.database?.clean()
  const { around = (_call, next) => next(), failSteps } = scenario
  const failing: Around = (call, next) => {
    if (call.kind === 'step') run.interceptStep({ saga: call.name, step: call.step! })
    return around(call, next)
  }
  checkAround(around)
  const world = new TestWorld(failSteps ? { ...scenario, around: failing } : scenario, scenario.database)
  const run: ScenarioRun<World, Result> = new ScenarioRun(world, scenario, plan)
  try {
    return await withClock(world.clock, () => run.execute())
  } finally {
    run.killAll()
    world.close()
  }
}

class ScenarioRun<World, Result> {
  readonly #world: TestWorld
  readonly #scenario: Scenario<World, Result>
  readonly #plan: RunPlan
  readonly #timeline: Timeline
  readonly #shapes: string[] = []
  readonly #processes = new Map<TestProcess, string>()
  readonly #starts = new Map<string, number>()
  #apps: Scenario<World, Result>['apps']
  #outside!: World
  readonly #boundaries: Boundary[] = []
  readonly #waitBoundaries: Boundary[] = []
  readonly #steps = new Map<string, StepBoundary>()
  #waits = 0
  #injected = 0
  #exits = 0
  /** When the latest fault is over: its process has restarted or resumed, and its leases have expired. */
  #recoveredAtMs = 0
  #requests = { atMs: 0, count: 0 }
  #isChecking = false
  /** The latest error in the log, such as that of a step whose run now waits for an operator. */
  #loggedError: unknown
  #failure: RunFailure | undefined

  constructor(world: TestWorld, scenario: Scenario<World, Result>, plan: RunPlan) {
    this.#world = world
    this.#scenario = scenario
    this.#plan = plan
    this.#apps = scenario.apps
    this.#timeline = new Timeline(() => world.clock.nowMs - world.startMs)
  }

  async execute(): Promise<RunRecord> {
    const { setup, run, check, settleMs } = this.#scenario
    const { clock, sql } = this.#world
    const process = new TestProcess(this.#world, {
      name: 'test',
      logger: this.#loggerOf('test'),
      onRequest: () => this.#countRequest('run or check'),
    })
    const dure = new TestDure(this.#world, process, 'in a crash test')
    this.#processes.set(process, '')
    const setupSql = sql && new ProcessPool(sql, clock, process)
    this.#outside = await setup(setupSql?.pool as SqlPool)
    // On a server, a migration's settings end with its connection. The output of pg_dump empties search_path.
    sql?.database.run('reset all')
    if (setupSql !== undefined)
      setupSql.refusal = 'the pool of setup was used after setup, but it gets no faults: use dure.sql'
    for (const name of Object.keys(this.#apps)) this.#start(name)
    await this.#world.runUntil(clock.nowMs, () => this.#failure !== undefined)
    const result = await this.#complete('run', () => run(dure, this.#outside))
    const ranAtMs = clock.nowMs
    const settledAtMs = (): number => Math.max(ranAtMs, this.#recoveredAtMs) + settleMs
    do await this.#world.runUntil(settledAtMs(), () => this.#failure !== undefined)
    while (clock.nowMs < settledAtMs() && this.#failure === undefined)
    if (this.#injected < this.#plan.faults.length) this.#diverged('it made fewer writes or waits')
    this.#isChecking = true
    // Abort the signals of frozen processes too, now that their handlers can no longer help the recovery.
    for (const each of this.#processes.keys()) if (each.isDead) each.kill()
    await this.#complete('check', async () => {
      if ((await check(dure, this.#outside, result as Result)) === false)
        throw new Error('check returned false')
    })
    if (this.#failure === undefined) sql?.checkNoneBlocked()
    this.#checkSql()
    return {
      boundaries: [...this.#boundaries, ...this.#waitBoundaries],
      steps: [...this.#steps.values()],
      shapes: this.#shapes,
      timeline: this.#timeline,
      failure: this.#failure,
    }
  }

  /** Runs before each attempt of a step, and throws if that step is to fail. */
  interceptStep({ saga, step }: SagaStep): void {
    const name = `${saga}\0${step}`
    const isFirst = !this.#steps.has(name)
    if (isFirst && this.#isChecking) return
    if (isFirst) this.#steps.set(name, { saga, step, index: this.#shapes.length - 1 })
    const [fault] = this.#plan.faults
    if (fault?.kind !== 'fail-step' || fault.boundary.saga !== saga || fault.boundary.step !== step) return
    if (isFirst) {
      this.#injected++
      this.#timeline.add('test', describeFault(fault), true)
    }
    throw this.#scenario.failSteps!({ saga, step })
  }

  killAll(): void {
    for (const process of this.#processes.keys()) process.kill()
  }

  /** Calls the test's `run` or `check` function, and advances the virtual clock until it has finished. */
  async #complete<Value>(
    name: 'run' | 'check',
    call: () => Value | Promise<Value>,
  ): Promise<Value | undefined> {
    if (this.#failure !== undefined) return undefined
    const { timeoutMs } = this.#scenario
    let ended: { readonly value: Value } | undefined
    this.#world.running
      .track(call, () => false)
      .then(
        (value) => (ended = { value }),
        (cause: unknown) =>
          this.#fail({ problem: `${name === 'run' ? 'run threw: ' : ''}${reasonOf(cause)}`, cause }),
      )
    const isOver = (): boolean => ended !== undefined || this.#failure !== undefined
    if (!(await this.#world.runUntil(this.#world.clock.nowMs + timeoutMs, isOver))) {
      const cause = this.#loggedError
      const thrown = cause === undefined ? '' : `. The last logged error was: ${errorText(cause)}`
      this.#fail({
        problem: `${name} did not finish within its timeoutMs of ${timeoutMs} ms of virtual time: it waits for something that never happens; check that app starts a worker for each queue and saga, under the same name${thrown}`,
        cause,
      })
    }
    if (name === 'run' && ended !== undefined) this.#timeline.add('test', 'run has returned')
    return ended?.value
  }

  #start(app: string): void {
    const count = (this.#starts.get(app) ?? 0) + 1
    this.#starts.set(app, count)
    const name = `${app}#${count}`
    const own: ProcessState = { name, returned: undefined }
    const process: TestProcess = new TestProcess(this.#world, {
      name,
      logger: this.#loggerOf(name, () => process.isDead),
      onHandler: (span) => {
        const handler = describeHandler(span)
        this.#timeline.add(name, `runs ${handler}`)
        return () => (own.returned = handler)
      },
      onRequest: () => this.#countRequest(app),
      onWait: (kind) => this.#interceptWait(process, name, kind),
      intercept: (write, statements) => this.#intercept(process, own, write, statements),
    })
    this.#processes.set(process, app)
    if (count > 1) this.#timeline.add(name, 'starts')
    const dure = new TestDure(this.#world, process, 'in a crash test')
    const isStopped = (): boolean => process.stopped !== undefined
    this.#world.running
      .track(() => this.#apps[app]!(dure, this.#outside), isStopped)
      .catch((cause: unknown) => {
        if (process.isDead) return
        // The application's start function threw. Simulate an exit and a restart, as with a real process. One such exit
        // is allowed per injected fault, and any further error fails the test.
        if (++this.#exits > this.#injected)
          return this.#fail({ problem: `${app} threw: ${reasonOf(cause)}`, cause })
        this.#timeline.add(name, `exits: ${reasonOf(cause)}`)
        this.#crash(process)
      })
  }

  #intercept(
    process: TestProcess,
    own: ProcessState,
    write: Write,
    statements?: readonly string[],
  ): Interception {
    if (write.some(startsReconnectWait)) this.#recoverIn(AFTER_OUTAGE_MS)
    const described = statements === undefined ? describeWrite(write) : describeSql(statements, write)
    if (described === undefined || this.#isChecking) return { after: () => false }
    const { faults, expected, writesMax } = this.#plan
    const shape = `${this.#processes.get(process)} ${described.shape}`
    const index = this.#shapes.push(shape) - 1
    const lastFaultIndex = faults.at(-1)?.boundary.index ?? -1
    if (index <= lastFaultIndex && shape !== expected[index])
      this.#diverged(`write ${index + 1} was "${shape}", and before it was "${expected[index]}"`)
    if (index === writesMax)
      this.#fail({
        problem: `the application made more than ${writesMax} writes, and has not finished: end the loop, or make the scenario smaller`,
      })
    const fault = faults.find(({ boundary }) => 'write' in boundary && boundary.index === index)
    const inject = (): void => {
      this.#injected++
      this.#timeline.add(own.name, describeFault(fault!), true)
    }
    const after = statements === undefined ? own.returned : undefined
    const isEarly = fault?.kind === 'crash-before' || fault?.kind === 'pause'
    return {
      before: () => {
        if (!isEarly) return
        inject()
        if (fault.kind === 'pause') this.#pause(process, own.name)
        else this.#crash(process)
      },
      after: (hasChanged) => {
        if (hasChanged) {
          own.returned = undefined
          this.#timeline.add(own.name, described.text)
          // Record this write as a point where a later run can inject another fault. Only writes that began after this
          // run's last fault qualify.
          if (index > lastFaultIndex) this.#boundaries.push({ index, write: described, after })
        }
        if (fault === undefined || isEarly) return false
        inject()
        if (fault.kind === 'crash-after') this.#crash(process)
        if (fault.kind === 'deploy') this.#deploy(process)
        return fault.kind === 'lose-response'
      },
    }
  }

  #interceptWait(process: TestProcess, name: string, kind: WaitKind): void {
    if (this.#isChecking || process.stopped !== undefined) return
    const caller = this.#world.running.countWait(kind)
    if (caller === undefined || caller.waits > WAITS_PER_CALL_MAX) return
    const { faults } = this.#plan
    const wait = this.#waits++
    const who = caller.handler === undefined ? this.#processes.get(process) : describeHandler(caller.handler)
    if (this.#injected === faults.length)
      this.#waitBoundaries.push({ index: this.#shapes.length - 1, wait, text: `${who} ${WAIT_VERBS[kind]}` })
    const fault = faults.find(({ boundary }) => 'wait' in boundary && boundary.wait === wait)
    if (fault === undefined) return
    this.#injected++
    this.#timeline.add(name, describeFault(fault), true)
    if (fault.kind === 'pause') this.#pause(process, name)
    else this.#crash(process, 'freeze')
  }

  #countRequest(caller: string): void {
    const atMs = this.#world.clock.nowMs
    if (this.#requests.atMs !== atMs) this.#requests = { atMs, count: 0 }
    if (++this.#requests.count <= REQUESTS_PER_INSTANT_MAX) return
    this.#fail({
      problem: `the store got more than ${REQUESTS_PER_INSTANT_MAX} requests while no time passed, the last from ${caller}: a loop that polls must await dure.sleep(…)`,
    })
    this.killAll()
  }

  #crash(process: TestProcess, how: 'kill' | 'freeze' = 'kill'): void {
    if (process.isDead) return
    this.#recoverIn(RESTART_MS + process.leaseMs)
    process[how]()
    this.#world.clock.timer(RESTART_MS, () => this.#start(this.#processes.get(process)!))
  }

  #pause(process: TestProcess, name: string): void {
    const { clock } = this.#world
    const pauseMs = process.leaseMs + PAUSE_MARGIN_MS
    this.#recoverIn(pauseMs)
    process.pause()
    clock.timer(RESTART_MS, () => this.#start(this.#processes.get(process)!))
    clock.timer(pauseMs, () => {
      if (!process.isDead) this.#timeline.add(name, 'continues')
      process.resume()
    })
  }

  /**
   * Simulates a deployment: restarts the process that is writing, and every process for which `deploy` has a second
   * version.
   */
  #deploy(writer: TestProcess): void {
    const { apps, deploys } = this.#scenario
    this.#apps = { ...apps, ...deploys }
    for (const [process, app] of [...this.#processes])
      if (!process.isDead && (process === writer || Object.hasOwn(deploys, app))) this.#crash(process)
  }

  #recoverIn(delayMs: number): void {
    this.#recoveredAtMs = Math.max(this.#recoveredAtMs, this.#world.clock.nowMs + delayMs)
  }

  #loggerOf(process: string, isSilent = (): boolean => false): Logger {
    const log = (fields: object, message: string): void => {
      if (isSilent()) return
      if ('err' in fields) this.#loggedError = fields.err
      this.#timeline.add(process, `logs: ${message}`)
    }
    return { warn: log, error: log }
  }

  #diverged(how: string): void {
    this.#fail({ problem: how, isNondeterministic: true })
  }

  #checkSql(): void {
    const cause = this.#world.sql?.takeFailure()
    if (cause !== undefined) this.#failure ??= { problem: cause.message, cause }
  }

  #fail(failure: RunFailure): void {
    // SQL that could not be simulated is the cause of whatever fails after it.
    this.#checkSql()
    this.#failure ??= failure
  }
}

/**
 * Returns the message of a thrown value. The error's class name is left out, because assertion messages are clearer
 * without it.
 */
const reasonOf = (thrown: unknown): string => messageOf(thrown) || errorText(thrown)
