import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { RelayCandidate } from '../../../blocks/outbox/relay-candidate.ts'
import { RelayProgress } from '../../../blocks/outbox/relay-progress.ts'
import { relayedLog } from '../../../blocks/outbox/relayed-log.ts'
import { outboxTopic } from '../../../blocks/topic/stored-log/outbox-topic.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { Topic } from '../../../blocks/topic/topic.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { ok } from '../client.ts'
import { limit, repeat, retried } from '../generator/combinators.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkPublished } from './check-published.ts'
import { FlakyLog, type PublishedEvents } from './flaky-log.ts'

const KEYS = 8
const keyOf = (value: number): string => `${value % KEYS}`

/**
 * Transactions make a change and publish an event to an external log, which is slow, rejects some events and loses some
 * responses. In the end, the log must have an event for each change and no others, and those of a key must be in the
 * order of the changes. Duplicates with the same id are allowed.
 */
export const outbox: Workload = {
  name: 'outbox',
  description:
    'publishes events to an external log through the transactional outbox; each is delivered, in order',
  plan({ prefix }) {
    let count = 0
    const place = prefix.replaceAll('/', '-')
    const told: PublishedEvents = new Map()
    return {
      load: repeat(() => ({ f: 'change', value: count++ })),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { change: 10 },
      open(context) {
        const teller = new Teller(context, place, told)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'drain') return ok(await teller.drained(timeoutMs))
            await teller.change(value as number, timeoutMs)
            return ok(value)
          },
          close: () => teller.close(),
        }
      },
      check: (history) => checkPublished(history),
    }
  },
}

/**
 * A simulated application process that makes changes. It also stands for election as the outbox relay, which forwards
 * the changes' events to the external log.
 */
class Teller {
  readonly #context: WorkerContext
  readonly #waiting: StoredEventLog
  readonly #elsewhere: FlakyLog
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #changed: Keyspace<number>
  readonly #topic: Topic<number>
  readonly #relay: RelayCandidate

  constructor(context: WorkerContext, place: string, told: PublishedEvents) {
    const { store, runtime } = context
    this.#context = context
    this.#waiting = new StoredEventLog(store)
    this.#elsewhere = new FlakyLog(runtime, told)
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#changed = new Keyspace(store, `${place}changed`)
    const log = relayedLog(this.#elsewhere, this.#waiting)
    this.#topic = new Topic({ ...context, log, session: this.#session }, `${place}events`, { key: keyOf })
    this.#relay = new RelayCandidate(context, this.#session, this.#elsewhere)
  }

  async change(value: number, timeoutMs: number): Promise<void> {
    await this.#transactions.run(
      async (tx) => {
        const key = keyOf(value)
        const { value: before = 0 } = await tx.get(this.#changed, key)
        tx.put(this.#changed, key, before + 1)
        tx.put(this.#changed, `${key}/${`${before}`.padStart(6, '0')}`, value)
        tx.publish(this.#topic, value)
      },
      { timeoutMs },
    )
  }

  /** Returns the final state, once the outbox is empty. */
  async drained(timeoutMs: number): Promise<Map<string, number[]>> {
    const { name } = this.#topic
    const { end } = await this.#waiting.extent(outboxTopic(name), { timeoutMs })
    const { position } = await RelayProgress.read(this.#context.store, name, 0, { timeoutMs })
    if (position < end[0]!) throw new UnfinishedWork({ events: end[0]! - position })
    const found = this.#elsewhere.valuesOf(name)
    for await (const { key, value } of this.#changed.list({ timeoutMs })) {
      if (!key.includes('/')) continue
      const list = `changed ${key.split('/')[0]}`
      found.getOrInsert(list, []).push(value)
    }
    return found
  }

  async close(): Promise<void> {
    await this.#relay.close()
    await this.#session.close()
  }
}
