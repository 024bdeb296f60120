import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../src/blocks/core/block-context.ts'
import { hashOf } from '../../../src/blocks/queue/keys/group-rows.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { show } from '../harness/scenario-run.ts'
import type { Process, World } from '../harness/world.ts'
import {
  type Add,
  type Change,
  jobsSetup,
  KEYS,
  type Operation,
  operation,
  type Setup,
  sagaSetup,
} from './generator.ts'
import { guarantees, timedGuarantees } from './guarantees.ts'
import {
  attemptsOf,
  type Control,
  controlOf,
  type History,
  type Item,
  isDisturbed,
  NO_CONTROL,
} from './history.ts'
import { queueSubject, type Subject, sagaSubject } from './subjects.ts'

const LISTS_CONTROLS = new Guarantee('key-controls', 'keys() lists what was set, until a purge')
const CLOSES_WHEN_PAUSED = new Guarantee(
  'key-controls',
  'a close with whenIdle does not wait for a paused key',
)
const PURGES_ROWS = new Guarantee('key-controls', 'a purge leaves no row of its key')

/** Longer than any handler, and than the period of any quota. */
const SETTLE_MS = 3_500

export const keyControlsOfJobs: Feature<Setup, Operation> = {
  setup: jobsSetup,
  operation,
  checksOutages: true,
  permanentRows:
    /^\+queue\/[^/]+\/(limits|consumer)\b|^\+saga\/billing\/instruction\/control\b|:ended\/job\/09\/0+\/ =/,
  create: (world, setup) => new KeyControlsApplication(world, setup),
}

export const keyControlsOfSagas: Feature<Setup, Operation> = { ...keyControlsOfJobs, setup: sagaSetup }

/** Pauses the keys of a queue or a saga and changes their limits, while their work runs. */
class KeyControlsApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History
  readonly #subject: Subject
  /** Its timers space the calls of one operation. */
  #timekeeper: Process | undefined

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#history = { world, setup, items: [], calls: [], uptimes: new Map() }
    this.#subject = (setup.subject === 'saga' ? sagaSubject : queueSubject)(this.#history)
  }

  async start(process: Process): Promise<void> {
    await this.#subject.work(process)
    this.#history.uptimes.set(process, { fromMs: Date.now(), toMs: 0 })
  }

  async apply(operation: Operation): Promise<void> {
    if (operation.kind === 'change') return this.#change(operation.change, operation.producer)
    if (operation.kind === 'close when idle') return this.#closeWhenIdle()
    if (operation.kind === 'add') await this.#add(operation)
    else await this.#send(operation.run, operation.count)
    if (operation.sequel === undefined) return
    await this.#sleep(operation.sequel.afterMs)
    await this.#change(operation.sequel.change)
    if (operation.kind !== 'add' || operation.sendAfterMs === undefined || !this.#subject.send) return
    if (operation.waits.messages === undefined) return
    await this.#sleep(this.#world.shortened(operation.sendAfterMs))
    await this.#send(-1, 1)
  }

  async observe(): Promise<void> {
    for (const [{ state }, uptime] of this.#history.uptimes) if (state === 'up') uptime.toMs = Date.now()
  }

  async finish(): Promise<string[]> {
    const history = this.#history
    if (controlOf(history, undefined).isPaused) await this.#change({ kind: 'resume all' })
    for (const key of KEYS) {
      const { isPaused, limits } = controlOf(history, key)
      if (isPaused) await this.#change({ kind: 'resume', key })
      if (limits.perSecond !== undefined && !this.#world.environment.isVirtual)
        await this.#change({ kind: 'setLimits', key, limits: {} })
    }
    return this.#unfinished.map(({ name }) => name)
  }

  async check(): Promise<void> {
    verify(guarantees, this.#history)
    if (this.#world.environment.isVirtual) verify(timedGuarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    for (const key of KEYS) await this.#change({ kind: 'purge', key })
    await this.#sleep(SETTLE_MS)
    if (this.#history.calls.some(({ limits }) => limits.concurrency !== undefined)) PURGES_ROWS.applied()
    for await (const row of this.#world.observer.store.range(prefixRange(utf8('+')))) {
      const parts = text(row.key).split('\0')
      if (KEYS.some((key) => parts.includes(hashOf(key)))) throw new Violation(PURGES_ROWS, parts.join('/'))
    }
  }

  get #unfinished(): Item[] {
    return this.#history.items.filter(({ isDone }) => !isDone)
  }

  async #sleep(durationMs: number): Promise<void> {
    this.#timekeeper ??= await this.#world.spawn('timekeeper')
    await sleep(this.#timekeeper.connection.runtime, durationMs)
    await this.observe()
  }

  async #add(add: Add): Promise<void> {
    const { world, setup, items } = this.#history
    const isSaga = setup.subject === 'saga'
    const { key, limits } = add
    if (key !== undefined && limits !== undefined) await this.#change({ kind: 'setLimits', key, limits })
    for (let count = 0; count < add.count; count++) {
      const name = `${isSaga ? 'run' : 'job'}-${items.length}`
      const version = isSaga && world.releases.has('changed') ? 2 : 1
      const item: Item = { name, add, version, tasks: [], sentMs: [], received: [], isDone: false }
      const dueMs = Date.now() + (isSaga ? 0 : (add.waits.delayMs ?? 0))
      item.tasks.push({
        name,
        item,
        behaviour: add.behaviour,
        attempts: [],
        added: world.trace.length,
        dueMs,
      })
      await this.#subject.add(world.producers[add.producer]!, items.push(item) - 1)
    }
  }

  /** Sends only to a run that has yet to pass its last receive, and so cannot have ended. */
  async #send(index: number, count: number): Promise<void> {
    const listens = ({ add, tasks }: Item): boolean => tasks.length <= (add.waits.messages ?? 0)
    const listening = this.#unfinished.filter(listens)
    const item = listening.at(index % listening.length)
    for (let sent = 0; item !== undefined && listens(item) && sent < count; sent++) {
      await this.#subject.send?.(this.#world.producers[0]!, item)
      await this.#sleep(50)
    }
  }

  async #change(change: Change, producer = 0): Promise<void> {
    const world = this.#world
    const key = 'key' in change ? change.key : undefined
    const { limits, isPaused } = controlOf(this.#history, key)
    const [called, calledMs] = [world.trace.length, Date.now()]
    const after = { limits, isPaused, ...(await this.#call(change, producer)) }
    const resolved = world.log(`${show(change)} has resolved`)
    this.#history.calls.push({ key, ...after, called, calledMs, resolved, resolvedMs: Date.now() })
    await this.#checkList()
  }

  async #call(change: Change, producer: number): Promise<Partial<Control>> {
    const controls = this.#subject.controls(this.#world.producers[producer]!)
    switch (change.kind) {
      case 'setLimits':
        await controls.key(change.key).setLimits(change.limits)
        return { limits: change.limits }
      case 'pause':
      case 'resume':
        await controls.key(change.key)[change.kind]()
        return { isPaused: change.kind === 'pause' }
      case 'pause all':
      case 'resume all':
        await (change.kind === 'pause all' ? controls.pause() : controls.resume())
        return { isPaused: change.kind === 'pause all' }
      case 'purge':
        return (await controls.purge({ key: change.key })).kept.length === 0 ? NO_CONTROL : {}
    }
  }

  async #checkList(): Promise<void> {
    const expected = KEYS.map((key) => {
      const { limits, isPaused } = controlOf(this.#history, key)
      return { key, limits, isPaused }
    }).filter(({ limits, isPaused }) => isPaused || Object.keys(limits).length > 0)
    const listed = await Array.fromAsync(this.#subject.controls(this.#world.observer).keys())
    listed.sort((left, right) => left.key.localeCompare(right.key))
    if (expected.length > 0) LISTS_CONTROLS.applied()
    if (!isDeepStrictEqual(listed, expected)) throw new Violation(LISTS_CONTROLS, show({ listed, expected }))
  }

  /** Pauses the keys that have work, and starts and closes a further worker. */
  async #closeWhenIdle(): Promise<void> {
    const world = this.#world
    const keys = [...new Set(this.#unfinished.map(({ add }) => add.key))]
    if (!world.environment.isVirtual || keys.length === 0 || keys.includes(undefined)) return
    for (const key of keys) await this.#change({ kind: 'pause', key: key! })
    await this.#sleep(SETTLE_MS)
    const isRunning = this.#history.items.flatMap(attemptsOf).some(({ end }) => end === Infinity)
    if (isRunning || this.#unfinished.length === 0) return
    const process = await world.spawn('closing worker', world.finalRelease)
    await this.#subject.work(process)
    const fromMs = Date.now()
    await process.dure.close({ whenIdle: true, timeoutMs: 20_000 })
    world.exit(process)
    if (isDisturbed(this.#history, fromMs, Date.now())) return
    CLOSES_WHEN_PAUSED.applied()
    if (Date.now() - fromMs > 1_000)
      throw new Violation(CLOSES_WHEN_PAUSED, `it took ${Date.now() - fromMs} ms`)
  }
}
