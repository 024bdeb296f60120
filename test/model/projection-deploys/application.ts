import type { Dure } from '../../../src/app/dure.ts'
import { sleep } from '../../../src/blocks/core/block-context.ts'
import { hasCode } from '../../../src/blocks/core/classify-error.ts'
import type { Upcasts } from '../../../src/blocks/event-store/event-versions.ts'
import type { Projection } from '../../../src/blocks/projection/projection.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { HOUR_MS, ignore } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, Release, World } from '../harness/world.ts'
import { type Operation, operation, type Setup, STREAMS, setup } from './generator.ts'
import { guarantees, type History, type Row } from './guarantees.ts'

const STOPS_ARE_REPAIRED = new Guarantee('projection-deploys', 'every stop has a repair that works')

export const projectionDeploys: Feature<Setup, Operation> = {
  setup,
  operation,
  // An event store keeps its streams permanently.
  permanentRows: /^\+stream\/orders\/|^\+topic\/.* = \[\]$/,
  create: (world, drawn) => new Orders(world, drawn),
}

/** Longer than a failover, the turns of three processes, and a rebuild. */
const WAIT_MS = 300_000

type Payment =
  { readonly type: 'paid'; readonly amount: number } | { readonly type: 'charged'; readonly cents: number }

/**
 * The deploy of the guide. `original` is its first step, which reads both formats and writes the old one. `changed` writes
 * the new format, and upcasts the old one. `faulty` is a rollback to before the first step, so it rejects the new format.
 */
const UPCASTS: Record<Release, Upcasts> = {
  original: {},
  changed: { 'paid@1': ({ amount }) => ({ type: 'charged', cents: Number(amount) * 100, '@version': 1 }) },
  faulty: {},
}

const amountOf = (payment: Payment, release: Release): number =>
  payment.type === 'paid' && release !== 'changed'
    ? payment.amount
    : (payment as { cents: number }).cents / 100

const ordersOf = (dure: Dure, release: Release) =>
  dure.eventStore('orders', {
    initial: [] as number[],
    evolve: (amounts, payment: Payment) => [...amounts, amountOf(payment, release)],
    snapshot: { every: 2, version: 1 },
    upcast: UPCASTS[release],
    schema: {
      '~standard': {
        version: 1,
        vendor: 'model',
        validate: (value) =>
          release === 'faulty' && (value as Payment).type !== 'paid'
            ? { issues: [{ message: 'unknown type' }] }
            : { value: value as Payment },
      },
    },
  })

/** The amounts are 1, 2, 3 and so on, in the order of the log. */
class Orders implements Application<Operation> {
  readonly waitMsMax = 120_000
  readonly #world: World
  readonly #setup: Setup
  readonly #history: History = { reads: [], waits: [], scrapes: [], states: [] }
  readonly #paid = { a: [] as number[], b: [] as number[] }
  #count = 0
  #hasNewFormat = false
  #finishByMs: number | undefined

  constructor(world: World, drawn: Setup) {
    this.#world = world
    this.#setup = drawn
  }

  async start({ dure, release, connection }: Process): Promise<void> {
    const version = this.#versionOf(release)
    const projection = dure.projection<Payment, Row>('revenue', {
      from: ordersOf(dure, this.#codeOf(release)),
      version,
      handle: async ({ data }, view) => {
        const { value } = await view.get('all')
        if (this.#setup.handlerMs > 0) await sleep(connection.runtime, this.#setup.handlerMs)
        view.put('all', { version, amounts: [...(value?.amounts ?? []), amountOf(data, release)] })
      },
    })
    await projection.run()
  }

  async apply(operation: Operation): Promise<unknown> {
    if (operation.kind === 'scrape') return this.#scrape()
    // A client that never crashes runs the code of the worker, so that the outcome is known.
    const { release } = this.#world.workers[operation.worker % this.#world.workers.length]!
    switch (operation.kind) {
      case 'pay':
        return this.#pay(release === 'changed' ? release : 'original', operation.stream, operation.count)
      case 'read':
        return this.#read(release)
      case 'read own writes':
        return this.#readOwnWrites(release)
      default:
        return operation satisfies never
    }
  }

  async finish(): Promise<readonly string[]> {
    const release = this.#world.finalRelease
    const row = await this.#read(release)
    if (
      this.#count === 0 ||
      (row?.version === this.#versionOf(release) && row.amounts.length >= this.#count)
    ) {
      if (this.#hasNewFormat && [...this.#world.releases].some((each) => this.#codeOf(each) === 'faulty'))
        STOPS_ARE_REPAIRED.applied()
      for (const { dure } of this.#world.workers) await dure.close()
      return []
    }
    this.#finishByMs ??= Date.now() + HOUR_MS
    if (Date.now() < this.#finishByMs) return ['the projection']
    verify(guarantees, this.#history)
    throw new Violation(STOPS_ARE_REPAIRED, JSON.stringify(row))
  }

  async check(): Promise<void> {
    for (const release of ['original', 'changed'] as const)
      for (const stream of STREAMS) {
        const reading = ordersOf(this.#world.observer, release).get(stream)
        const found = await reading.then(({ state }) => state, String)
        this.#history.states.push({ paid: this.#paid[stream], found })
      }
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    const { observer } = this.#world
    for (const version of [1, 2]) await observer.deleteKeyspace(`revenue-v${version}`)
    await ordersOf(observer, 'original').trim({ upTo: `${this.#count}` })
  }

  #codeOf(release: Release): Release {
    return release === 'original' && this.#setup.skipsFirstStep ? 'faulty' : release
  }

  #versionOf(release: Release): number {
    return release === 'changed' && this.#setup.raisesVersion ? 2 : 1
  }

  #reader(release: Release): Projection<Payment, Row> {
    const { observer } = this.#world
    const options = { from: ordersOf(observer, release), version: this.#versionOf(release), handle: ignore }
    return observer.projection<Payment, Row>('revenue', options)
  }

  async #pay(release: Release, stream: 'a' | 'b', count: number): Promise<void> {
    const amounts = Array.from({ length: count }, () => ++this.#count)
    this.#paid[stream].push(...amounts)
    this.#hasNewFormat ||= release === 'changed'
    await ordersOf(this.#world.producers[0]!, release).decide(stream, () =>
      amounts.map(
        (amount): Payment =>
          release === 'changed' ? { type: 'charged', cents: amount * 100 } : { type: 'paid', amount },
      ),
    )
  }

  async #readOwnWrites(release: Release): Promise<unknown> {
    const reader = this.#reader(release)
    try {
      await reader.upTo('end', { waitMs: WAIT_MS })
      const row = await this.#read(release, reader, this.#count)
      if (row) this.#history.waits.push({ hasTimedOut: false, ableWorkers: this.#ableWorkers(row.version) })
      return row
    } catch (error) {
      if (!hasCode(error, 'not-acquired')) throw error
      const needed = Math.max(this.#versionOf(release), (await this.#read(release))?.version ?? 0)
      // A version without rows may be live too, and then stops the older one.
      const isOvertaken =
        needed === 1 &&
        (await this.#world.observer.metrics()).includes(
          'live{projection="revenue",version="2",topic="orders"} 1',
        )
      const ableWorkers = isOvertaken ? [] : this.#ableWorkers(needed)
      return this.#history.waits.push({ hasTimedOut: true, ableWorkers })
    }
  }

  /** The workers that can read every event, and have at least the `needed` version. */
  #ableWorkers(needed: number): string[] {
    const isAble = ({ state, release }: Process): boolean =>
      state === 'up' &&
      this.#versionOf(release) >= needed &&
      !(this.#codeOf(release) === 'faulty' && this.#hasNewFormat)
    return this.#world.workers.filter(isAble).map(({ name }) => name)
  }

  async #read(release: Release, reader = this.#reader(release), awaited?: number): Promise<Row | undefined> {
    try {
      const { value: row } = await reader.get('all')
      const declared = this.#versionOf(release)
      const warning = `declares version ${declared}, but reads the rows of version ${row?.version}`
      const hasWarned = this.#world.trace.some((line) => line.includes(warning))
      this.#history.reads.push({ declared, row, hasWarned, awaited })
      return row
    } catch (error) {
      // Neither this version nor a newer one is live yet.
      if (!hasCode(error, 'unavailable')) throw error
      return undefined
    }
  }

  async #scrape(): Promise<void> {
    const before = await this.#read('original')
    const metrics = await this.#world.observer.metrics()
    const after = await this.#read('original')
    if (before === undefined || before.version !== after?.version) return
    const lag = new RegExp(`^dure_projection_lag_events.*version="${before.version}".* (\\d+)$`, 'm').exec(
      metrics,
    )
    this.#history.scrapes.push({
      reported: lag === null ? undefined : Number(lag[1]),
      most: this.#count - before.amounts.length,
      least: this.#count - after.amounts.length,
    })
  }
}
