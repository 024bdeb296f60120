import { inspect } from 'node:util'
import type { DureCloseOptions } from '../../../src/app/close-options.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { Guarantee, Violation } from '../../support/guarantee.ts'
import type { Environment } from '../../support/virtual-environment.ts'
import { aroundOf } from './around.ts'
import { DAY_MS, HOUR_MS } from './draw.ts'
import type { Application, Feature } from './feature.ts'
import type { Disturbance, Scenario } from './scenario.ts'
import { type Process, type Release, World } from './world.ts'

const RUNS_INSIDE_AROUND = new Guarantee('harness', 'every handler runs inside around')
const CLOSES_WHEN_IDLE = new Guarantee('harness', 'a close with whenIdle leaves no due work, or warns')
const CLOSE_WAITS = new Guarantee('harness', 'a close waits for running work, by default for 25 seconds')
const WORK_ENDS = new Guarantee('harness', 'all accepted work ends, and every result() settles')
const NO_ROW_REMAINS = new Guarantee('harness', 'after retention, no row remains')

const DEFAULT_CLOSE_MS = 25_000
const OBSERVE_EVERY_MS = 500
/** Longer than all the delays and retention periods that a scenario can add up. */
const LONG_AFTER_MS = 100 * DAY_MS
/** Longer than the recovery from a crash, and the delay of the next retry. */
const RESTART_EVERY_MS = 120_000
const REAL_FINISH_MS_MAX = 150_000

export const show = (value: unknown): string =>
  inspect(value, { depth: null, breakLength: Infinity, compact: true })

/** Applies the operations of a scenario, lets all work end, and checks the guarantees. */
export class ScenarioRun {
  readonly world: World
  readonly #environment: Environment
  readonly #features: Readonly<Record<string, Feature>>
  readonly #applications = new Map<string, Application>()
  #isStopped = false
  #cursor: string | undefined

  constructor(environment: Environment, features: Readonly<Record<string, Feature>>) {
    this.world = new World(environment)
    this.#environment = environment
    this.#features = features
  }

  async run(scenario: Scenario): Promise<void> {
    const { world } = this
    await this.#play(scenario)
    if (world.around && world.calls.length > 0) RUNS_INSIDE_AROUND.applied()
    if (world.unwrapped.length > 0) throw new Violation(RUNS_INSIDE_AROUND, world.unwrapped.join(', '))
    await this.#each((application) => application.check())
    if (this.#environment.isVirtual) await this.#checkRetention()
  }

  /** Applies the operations, and lets all work end. */
  async #play({ workers, setups, operations, around }: Scenario): Promise<void> {
    const { world } = this
    world.around = around && aroundOf(around)
    world.hasRarePolls = Object.values(this.#features).every(({ hasRarePolls }) => hasRarePolls)
    world.observer = (await world.spawn('observer')).dure
    for (const name of ['producer 0', 'producer 1']) world.producers.push((await world.spawn(name)).dure)
    for (const [name, feature] of Object.entries(this.#features))
      this.#applications.set(name, feature.create(world, setups[name]))
    for (let index = 0; index < workers; index++) await this.#start(index, 'original')
    for (const operation of operations) {
      world.logOperation(show(operation))
      this.#isStopped = false
      if ('kind' in operation) await this.#disturb(operation)
      else await this.#environment.complete(this.#applications.get(operation[0])!.apply(operation[1]))
      await this.#advance(0)
    }
    await this.#finish()
  }

  get #waitMsMax(): number {
    return Math.min(...[...this.#applications.values()].map(({ waitMsMax = Infinity }) => waitMsMax))
  }

  async #disturb(disturbance: Disturbance): Promise<void> {
    const { world } = this
    const index = 'worker' in disturbance ? (disturbance.worker ?? 0) % world.workers.length : 0
    const worker = world.workers[index]!
    switch (disturbance.kind) {
      case 'wait':
        return this.#wait(disturbance.durationMs)
      case 'skew':
        return world.skew(disturbance.process, disturbance.offsetMs)
      case 'crash':
        if (disturbance.afterRequests === 0) world.crash(worker)
        else worker.requestsUntilCrash = disturbance.afterRequests
        return
      case 'outage':
        return this.#cutOff(
          disturbance.worker === undefined ? world.workers : [worker],
          disturbance.durationMs,
        )
      case 'service outage':
        return world.failService(disturbance.durationMs)
      case 'stall':
        for (const each of disturbance.worker === undefined ? world.workers : [worker])
          world.stall(each, disturbance.durationMs, disturbance.isLost)
        return
      case 'deploy':
        await this.#stop(worker, disturbance.close)
        return this.#start(index, disturbance.release)
      case 'stop all workers':
        for (const each of world.workers) await this.#stop(each, { timeoutMs: 1_000 })
        this.#isStopped = true
        await this.#wait(disturbance.durationMs)
        // The next operation is applied before the workers return.
        return
      default:
        return disturbance satisfies never
    }
  }

  async #cutOff(workers: readonly Process[], durationMs: number): Promise<void> {
    const reconnect = this.world.cutOff(workers, durationMs)
    await this.#wait(durationMs)
    reconnect()
  }

  async #start(index: number, release: Release): Promise<void> {
    const process = await this.world.spawn(`worker ${index}`, release)
    this.world.workers[index] = process
    for (const application of this.#applications.values())
      await this.#callIn(process, () => application.start(process))
    if (process.state === 'starting') process.state = 'up'
  }

  async #stop(process: Process, options: DureCloseOptions): Promise<void> {
    const { world } = this
    const [sinceMs, line] = [Date.now(), world.trace.length]
    await this.#callIn(process, () => {
      process.state = 'closing'
      return process.dure.close(options)
    })
    const hasCrashed = process.state === 'gone'
    process.hasClosed = !hasCrashed
    if (!hasCrashed && this.#environment.isVirtual) this.#checkClose(process, sinceMs, options)
    world.exit(process)
    if (!options.whenIdle || hasCrashed || !this.#environment.isVirtual) return
    if (world.trace.slice(line).some((each) => each.includes('close ran out of time'))) return
    const left = (
      await this.#each(async (application) => (await application.dueWork?.(sinceMs)) ?? [])
    ).flat()
    const hasWorked = world.calls.some(({ start }) => start > line)
    if (hasWorked && [...this.#applications.values()].every((each) => each.dueWork))
      CLOSES_WHEN_IDLE.applied()
    if (left.length > 0) throw new Violation(CLOSES_WHEN_IDLE, left.join(', '))
  }

  /** Called when `close` has resolved. A handler that was aborted for another reason has only its grace period. */
  #checkClose(process: Process, sinceMs: number, { timeoutMs = DEFAULT_CLOSE_MS }: DureCloseOptions): void {
    for (const { name, process: own, endMs, abortMs, abortCode } of this.world.calls) {
      const isAbortedOtherwise = abortMs < Infinity && abortCode !== 'closed'
      if (own !== process || isAbortedOtherwise || Math.min(endMs, abortMs) < sinceMs) continue
      if (endMs > sinceMs && timeoutMs === DEFAULT_CLOSE_MS) CLOSE_WAITS.applied()
      const leftMs = Math.min(abortMs, Date.now())
      if (leftMs < sinceMs + timeoutMs && (abortMs < Infinity || endMs === Infinity))
        throw new Violation(CLOSE_WAITS, `${name} was abandoned after ${leftMs - sinceMs} ms`)
    }
  }

  /** Waits for a call, or until a handler crashes the process that makes it. */
  async #callIn(process: Process, call: () => Promise<void>): Promise<void> {
    if (process.state === 'gone') return
    const exited = new Promise<void>((resolve) => process.onExit.add(resolve))
    await this.#environment.complete(Promise.race([call(), exited]))
  }

  async #wait(durationMs: number): Promise<void> {
    const startMs = Date.now()
    for (const stepMs of this.#stepsOf(this.world.shortened(durationMs))) {
      const leftMs = startMs + this.#waitMsMax - Date.now()
      if (leftMs <= 0) return
      await this.#advance(Math.min(stepMs, leftMs))
    }
  }

  /** Divides a duration into the intervals between observations. They grow, so that skipping days is cheap. */
  *#stepsOf(durationMs: number): Generator<number> {
    for (let passedMs = 0; passedMs < durationMs;) {
      const isEarly = passedMs < 30_000 || !this.#environment.isVirtual
      const stepMs = Math.min(durationMs - passedMs, isEarly ? OBSERVE_EVERY_MS : passedMs)
      passedMs += stepMs
      yield stepMs
    }
  }

  async #advance(durationMs: number): Promise<void> {
    for (const [index, { state, release }] of this.world.workers.entries())
      if (state === 'gone' && !this.#isStopped) await this.#start(index, release)
    await this.#environment.advance(durationMs)
    const before = this.#cursor
    this.#cursor = await this.world.observer.cursor()
    for (const application of this.#applications.values())
      await application.observe?.(this.#cursor !== before || !this.#environment.isVirtual)
  }

  async #finish(): Promise<void> {
    const { world } = this
    this.#isStopped = false
    world.failService(0)
    const release = world.finalRelease
    world.logOperation(`the faults end, and all workers get the ${release} release`)
    for (const [worker, process] of world.workers.entries()) {
      process.requestsUntilCrash = Infinity
      if (process.release !== release) await this.#disturb({ kind: 'deploy', worker, release, close: {} })
    }
    let unfinished: string[] = []
    for (const stepMs of this.#stepsOf(this.#environment.isVirtual ? LONG_AFTER_MS : REAL_FINISH_MS_MAX)) {
      await this.#advance(stepMs)
      // There are few long steps, and jobs may crash their workers more often than that.
      while (stepMs > RESTART_EVERY_MS && world.workers.some(({ state }) => state === 'gone'))
        await this.#advance(RESTART_EVERY_MS)
      unfinished = (await this.#each((application) => application.finish())).flat()
      // A handler that was abandoned may still have its effect.
      if (unfinished.length === 0) return this.#advance(this.#environment.isVirtual ? HOUR_MS : 1_500)
      WORK_ENDS.applied()
    }
    throw new Violation(WORK_ENDS, `unfinished: ${unfinished.join(', ')}`)
  }

  async #checkRetention(): Promise<void> {
    await this.#each((application) => application.cleanUp())
    await this.#advance(LONG_AFTER_MS)
    if (this.world.calls.length > 0) NO_ROW_REMAINS.applied()
    const permanent = [/^\+session\//, ...Object.values(this.#features).map((each) => each.permanentRows)]
    for await (const { key, value } of this.world.observer.store.range(prefixRange(utf8('+')))) {
      const row = `${text(key).replaceAll('\0', '/')} = ${text(value).trim()}`
      if (!permanent.some((pattern) => pattern.test(row))) throw new Violation(NO_ROW_REMAINS, show(row))
    }
  }

  #each<Result>(call: (application: Application) => Promise<Result>): Promise<Result[]> {
    return this.#environment.complete(Promise.all([...this.#applications.values()].map(call)))
  }
}
