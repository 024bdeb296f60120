import type { Dure } from '../../../src/app/dure.ts'
import { sleep } from '../../../src/blocks/core/block-context.ts'
import { hasCode } from '../../../src/blocks/core/classify-error.ts'
import type { EventStore } from '../../../src/blocks/event-store/event-store.ts'
import type { Projection } from '../../../src/blocks/projection/projection.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { uncheckedStore } from '../../../src/ports/key-value/checked-store.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { HOUR_MS, ignore } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, World } from '../harness/world.ts'
import { type Operation, operation, type Setup, STREAMS, setup } from './generator.ts'
import { guarantees, type History, isLarge, type Row } from './guarantees.ts'

const CATCHES_UP = new Guarantee('projections', 'a projection catches up, or asks for consent')

export const projections: Feature<Setup, Operation> = {
  setup,
  operation,
  // An event store keeps its streams permanently.
  permanentRows: /^\+stream\/ledger\/|^\+topic\/.* = \[\]$/,
  create: (world, drawn) => new Ledger(world, drawn),
}

const COPIES = 130

/** Marks the reads of a replay. It is never aborted. */
const REPLAY = new AbortController().signal

/** Makes each page of a replay lose its snapshot after one row, as if etcd were compacted meanwhile. */
function expireReplays(dure: Dure): void {
  const store = uncheckedStore(dure.store)
  const range = store.range.bind(store)
  store.range = async function* (keys, options) {
    const expires = options?.signal === REPLAY
    for await (const row of range(keys, options)) {
      yield row
      if (expires) throw new DureError('snapshot-expired', 'the history was compacted')
    }
  }
}

/** An event store with a projection. The `changed` release raises its version, and the `faulty` one throws. */
class Ledger implements Application<Operation> {
  readonly waitMsMax = 120_000
  readonly #world: World
  readonly #setup: Setup
  readonly #reader: Projection<number, Row>
  readonly #history: History = { log: [], decided: [], states: new Map(), origins: new Set([0]), reads: [] }
  #trimmed = 0
  #finishByMs: number | undefined

  constructor(world: World, drawn: Setup) {
    this.#world = world
    this.#setup = drawn
    expireReplays(world.observer)
    const from = this.#ledger(world.observer)
    this.#reader = world.observer.projection('applied', { from, version: 1, handle: ignore })
  }

  async start({ dure, release, connection }: Process): Promise<void> {
    const { options, handlerMs } = this.#setup
    const version = release === 'changed' ? 2 : 1
    const projection = dure.projection<number, Row>('applied', {
      ...options,
      from: this.#ledger(dure),
      version,
      async handle({ data }, view) {
        const { value } = await view.get('all')
        if (handlerMs > 0) await sleep(connection.runtime, handlerMs)
        const copies = await view.list({ prefix: 'copy/' })
        if (isLarge(data))
          for (let i = 0; i < COPIES; i++)
            view.put(`copy/${`${i}`.padStart(3, '0')}`, {
              version,
              ids: [...(copies[i]?.value.ids ?? []), data],
            })
        const found = [...new Set(copies.map((copy) => `${copy.value.ids}`))]
        view.put('all', { version, ids: [...(value?.ids ?? []), data], found })
        if (release === 'faulty' && data % 3 === 0) throw new Error('a bug')
      },
    })
    await projection.run()
  }

  async apply(operation: Operation): Promise<unknown> {
    const { log, decided } = this.#history
    switch (operation.kind) {
      case 'decide': {
        const decisions = operation.decisions.map(({ producer, stream, count }) => {
          const ids = Array.from({ length: count }, () => decided.push(decided.length + 1))
          return this.#ledger(this.#world.producers[producer]!).decide(stream, () => ids)
        })
        await Promise.all(decisions)
        const events = this.#ledger(this.#world.observer).read({
          from: `${log.length}`,
          follow: false,
          signal: REPLAY,
        })
        for await (const { key, data } of events) log.push({ stream: key, id: data })
        return
      }
      case 'read':
        return this.#read()
      case 'trim':
        return this.#trim()
      default:
        return operation satisfies never
    }
  }

  async finish(): Promise<readonly string[]> {
    if (this.#history.log.length > 0) CATCHES_UP.applied()
    if (await this.#isCurrentOrRefused()) {
      for (const { dure } of this.#world.workers) await dure.close()
      return []
    }
    this.#finishByMs ??= Date.now() + HOUR_MS
    if (Date.now() < this.#finishByMs) return ['the projection']
    throw new Violation(CATCHES_UP, JSON.stringify(await this.#read()))
  }

  async check(): Promise<void> {
    for (const stream of STREAMS)
      this.#history.states.set(stream, (await this.#ledger(this.#world.observer).get(stream)).state)
    if (this.#trimmed > 0) this.#history.isLateOneLive = await this.#startsLate()
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    for (const version of [1, 2]) await this.#world.observer.deleteKeyspace(`applied-v${version}`)
    await this.#trim()
  }

  #ledger(dure: Dure): EventStore<number[], number> {
    const every = this.#setup.snapshotEvery
    return dure.eventStore('ledger', {
      initial: [] as number[],
      evolve: (ids, id: number) => [...ids, id],
      ...(every !== undefined && { snapshot: { every, version: 1 } }),
    })
  }

  /** Runs a new projection without `allowTrimmed`, and returns whether it goes live. */
  async #startsLate(): Promise<boolean> {
    const { observer } = this.#world
    const late = observer.projection('late', {
      from: this.#ledger(observer),
      version: 1,
      handle: ignore,
      onTrouble: ignore,
    })
    await using _running = await late.run()
    try {
      await late.upTo('end', { waitMs: 2_000 })
      return true
    } catch (error) {
      if (!hasCode(error, 'not-acquired')) throw error
      return false
    }
  }

  async #isCurrentOrRefused(): Promise<boolean> {
    const { log, origins } = this.#history
    const row = await this.#read()
    const healths = await Promise.all(this.#world.workers.map(({ dure }) => dure.health()))
    if (healths.some(({ workers }) => workers[0]?.error?.includes('if the retained events are enough')))
      return !origins.has(this.#trimmed)
    if (row === undefined) return origins.has(log.length)
    return (
      row.version === (this.#world.finalRelease === 'changed' ? 2 : 1) && row.ids.at(-1) === log.at(-1)?.id
    )
  }

  async #trim(): Promise<void> {
    this.#trimmed += await this.#ledger(this.#world.observer).trim({ upTo: `${this.#history.log.length}` })
    if (this.#setup.options.allowTrimmed) this.#history.origins.add(this.#trimmed)
  }

  async #read(): Promise<Row | undefined> {
    try {
      const { value } = await this.#reader.get('all')
      if (value !== undefined) this.#history.reads.push(value)
      return value
    } catch (error) {
      // No version is live yet.
      if (!hasCode(error, 'unavailable')) throw error
      return undefined
    }
  }
}
