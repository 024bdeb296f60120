import { sleep } from '../../../blocks/core/block-context.ts'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type {
  EventLog,
  EventPlace,
  LogExtent,
  LogGuarantees,
  NewEvent,
  Partitioner,
} from '../../../ports/event-log/event-log.ts'
import type { Runtime } from '../../../runtime/runtime.ts'

/** The events of the external log, by topic. All processes of a run publish to the same log. */
export type PublishedEvents = Map<string, NewEvent[]>

const DELAY_MS_MAX = 60
/** An append that takes this long leaves its partition behind the others. */
const STALL_MS_MAX = 1_500
const STALLED = 0.1
const PARTITIONS = 3
const REFUSED = 0.05
const UNANSWERED = 0.05
/** Moves the topic to an election of its own, and from then on to another process. */
const FORBIDDEN = 0.02

/** A model of an external log that delays events, rejects some, and loses some responses. */
export class FlakyLog implements EventLog {
  readonly guarantees: LogGuarantees = { engine: 'elsewhere', durability: 'memory', atomic: true }
  readonly partitioner: Partitioner = {
    countOf: async () => PARTITIONS,
    partitionOf: (key, count) => Number(key) % count,
  }
  readonly #runtime: Runtime
  readonly #told: PublishedEvents

  constructor(runtime: Runtime, told: PublishedEvents) {
    this.#runtime = runtime
    this.#told = told
  }

  async append(topic: string, events: readonly NewEvent[]): Promise<readonly EventPlace[]> {
    const { random } = this.#runtime
    await sleep(this.#runtime, random.integer(0, random.next() < STALLED ? STALL_MS_MAX : DELAY_MS_MAX))
    if (random.next() < REFUSED) throw new Error('refused')
    if (random.next() < FORBIDDEN) throw new DureError('forbidden', 'no permission')
    const log = this.#told.getOrInsert(topic, [])
    const places = events.map((event) => ({ partition: 0, offset: log.push(event) - 1 }))
    if (random.next() < UNANSWERED) throw new Error('no answer')
    return places
  }

  /** The values of the events of each key, deduplicated by event id. */
  valuesOf(topic: string): Map<string, number[]> {
    const found = new Map<string, number[]>()
    const seen = new Set<string>()
    for (const { id, key, data } of this.#told.get(topic) ?? []) {
      if (seen.has(id)) continue
      seen.add(id)
      const list = `told ${key}`
      found.getOrInsert(list, []).push(JSON.parse(text(data)) as number)
    }
    return found
  }

  // Throws, because the workload only publishes to this log and never reads it through the `EventLog` interface.
  read = (): never => {
    throw new Error('this log is write-only')
  }
  extent = (): Promise<LogExtent> => this.read()
  trim = (): Promise<void> => this.read()
}
