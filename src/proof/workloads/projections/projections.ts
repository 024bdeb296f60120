import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { listProjections } from '../../../blocks/projection/inspect.ts'
import { Projection } from '../../../blocks/projection/projection.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { Topic } from '../../../blocks/topic/topic.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { DureError } from '../../../foundation/errors.ts'
import { positionToText } from '../../../ports/event-log/position.ts'
import { fail, ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkProjections } from './check-projections.ts'

const KEYS = 8
/**
 * The interval between simulated application releases. Each release rebuilds the projection, and readers see the old
 * rows during the rebuild.
 */
const RELEASE_MS = 2_500

/**
 * The data of an event. It is an object, so that the workload can test that a handler's mutation of it has no effect.
 */
interface Numbered {
  value: number
}

const keyOf = (value: number): string => `${value % KEYS}`

/**
 * Clients publish events, and processes project them into rows. Meanwhile new releases of the program appear, and the
 * processes upgrade one by one. Every read must reflect a prefix of the events, including those that the reader waited
 * for. The final rows must reflect all events.
 */
export const projections: Workload = {
  name: 'projections',
  description:
    'projects events into rows, and rebuilds them with each release of a program; they always reflect a prefix of the events',
  plan({ prefix }) {
    let count = 0
    let release = 1
    const place = prefix.replaceAll('/', '-')
    const publish = repeat(() => ({ f: 'publish', value: count++ }))
    const see = repeat(() => ({ f: 'see', value: null }))
    const read = repeat(({ random }) => ({ f: 'read', value: random.integer(0, KEYS - 1) }))
    return {
      load: releasing(mix([publish, publish, see, read]), () => ++release),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { publish: 10, release: 1 },
      open(context) {
        const program = new Program(context, place)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            // Upgrade this process on request, before the final read, or when it is more than one release behind.
            if (f === 'release' || f === 'drain' || program.release < release - 1) program.become(release)
            switch (f) {
              case 'release':
                return ok(value)
              case 'publish':
                await program.publish(value as number, timeoutMs)
                return ok(value)
              case 'see': {
                const seen = await program.see(timeoutMs)
                return seen === undefined ? fail('this process has published nothing') : ok(seen)
              }
              case 'read':
                return ok([value, await program.read(`${value}`)])
              default:
                return ok(await program.drained(timeoutMs))
            }
          },
          close: () => program.close(),
        }
      },
      check: (history) => checkProjections(history),
    }
  },
}

function releasing(load: Generator, next: () => number): Generator {
  let atMs: number | undefined
  const release = repeat(() => ({ f: 'release', value: next() }))
  return {
    next(asking) {
      atMs ??= asking.nowMs + RELEASE_MS
      if (asking.nowMs < atMs) return load.next(asking)
      atMs = asking.nowMs + RELEASE_MS
      return release.next(asking)
    },
  }
}

/**
 * A simulated application process that publishes events and reads the projection. It also stands for election as the
 * process that updates the projection.
 */
class Program {
  release = 0
  readonly #context: WorkerContext
  readonly #place: string
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #log: StoredEventLog
  readonly #topic: Topic<Numbered>
  #rows!: Projection<Numbered, number[]>
  readonly #running: Promise<AsyncDisposable>[] = []
  #published: { readonly value: number; readonly cursor: string } | undefined

  constructor(context: WorkerContext, place: string) {
    this.#context = context
    this.#place = place
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#log = new StoredEventLog(context.store)
    this.#topic = new Topic(this.#forTopics, `${place}events`, { key: ({ value }: Numbered) => keyOf(value) })
  }

  get #forTopics() {
    return { ...this.#context, session: this.#session, log: this.#log }
  }

  become(release: number): void {
    if (this.release === release) return
    this.release = release
    void this.#running.at(-1)?.then((before) => before[Symbol.asyncDispose]())
    this.#rows = new Projection(this.#forTopics, this.#transactions, `${this.#place}rows`, {
      from: this.#topic,
      version: release,
      handle: async ({ key, data }, view) => {
        const { value = [] } = await view.get(key)
        value.push(data.value)
        view.put(key, value)
        // Mutate the row value and the event data, to test that this affects neither the stored row nor a retry of this
        // batch.
        value.fill(-1)
        data.value = -1
      },
    })
    this.#running.push(this.#rows.run())
  }

  async publish(value: number, timeoutMs: number): Promise<void> {
    const { cursor } = await this.#topic.publish({ value }, { timeoutMs })
    this.#published = { value, cursor }
  }

  /** Waits until the last event of this process is projected. Returns that event and the row that it then reads. */
  async see(waitMs: number): Promise<[number, readonly number[]] | undefined> {
    if (this.#published === undefined) return undefined
    const { value, cursor } = this.#published
    await this.#rows.upTo(cursor, { waitMs })
    return [value, await this.read(keyOf(value))]
  }

  async read(key: string): Promise<readonly number[]> {
    const { value = [] } = await this.#rows.get(key)
    return value
  }

  /** Returns the events of each key, and the row that this release has computed from them. */
  async drained(timeoutMs: number): Promise<Map<string, readonly number[]>> {
    const found = new Map<string, readonly number[]>()
    let last: string | undefined
    for await (const { key, data, cursor } of this.#topic.read({ follow: false })) {
      found.set(`events ${key}`, [...(found.get(`events ${key}`) ?? []), data.value])
      last = cursor
    }
    if (last === undefined) return found
    await this.#rows.upTo(last, { waitMs: timeoutMs }).catch(async (error: unknown) => {
      throw (await this.#unapplied(timeoutMs)) ?? error
    })
    for await (const { key, value } of this.#rows.list({ timeoutMs })) found.set(`row ${key}`, value)
    // Check that the topic has not grown since it was read, because a publish with an unknown outcome can commit late.
    if (positionToText((await this.#log.extent(this.#topic.name)).end) !== last)
      throw new DureError('unavailable', 'the topic has grown while it was read')
    return found
  }

  /** Counts the events that this release has yet to apply. Returns undefined if it has no checkpoint yet. */
  async #unapplied(timeoutMs: number): Promise<UnfinishedWork | undefined> {
    const states = listProjections(this.#context.store, this.#log, { timeoutMs })
    for await (const { name, version, behind } of states)
      if (name === this.#rows.name && version === this.release) return new UnfinishedWork({ events: behind })
    return undefined
  }

  async close(): Promise<void> {
    const ends = this.#running.map(async (running) => (await running)[Symbol.asyncDispose]())
    await Promise.all(ends)
    await this.#session.close()
  }
}
