import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Monitor } from '../../../blocks/core/monitor.ts'
import { RemoteConsumers } from '../../../blocks/topic/remote/remote-consumers.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { Topic } from '../../../blocks/topic/topic.ts'
import { DureError } from '../../../foundation/errors.ts'
import { ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkEvents, isBlocked, isPoison } from './check-events.ts'

const KEYS = 16
const GROUP = 'group'
const MEMBER = { attempts: 1_000, backoffMs: 20 }
const LEASE_MS = 1_000
const WAIT_MS = 50
/**
 * The probabilities that the consumer fails a delivery, renews its lease, or acknowledges it just as the lease expires.
 */
const [FAILS, RENEWS, RACES_EXPIRY] = [0.1, 0.2, 0.03]

const keyOf = (value: number): string => `${value % KEYS}`

interface Delivered {
  readonly value: number
  readonly receipt: string
}

/** The state that the workers of one run share, as they would behind a load balancer. */
interface Shared {
  /** Deliveries that one worker has received. The next worker that polls completes them. */
  readonly delivered: Delivered[]
  /** The acknowledgements, in the order in which they were sent. */
  readonly acks: { readonly value: number; outcome: 'ok' | 'failed' | 'unknown' }[]
}

/**
 * Tests the remote consumer API, with each worker acting as a server. An event received through one server may be
 * acknowledged or failed through any other. In the end, every event must have exactly one successful acknowledgement,
 * in order within each key.
 */
export const remoteTopics: Workload = {
  name: 'remote-topics',
  description:
    'receives events on one server and acknowledges them on another; each is acknowledged once, in order',
  plan({ prefix }) {
    let count = 0
    const nextValue = (): number => (isBlocked(++count) ? ++count : count)
    const shared: Shared = { delivered: [], acks: [] }
    const consume = repeat(() => ({ f: 'consume', value: null }))
    const drain = repeat(() => ({ f: 'drain', value: null }))
    return {
      load: mix([repeat(() => ({ f: 'publish', value: nextValue() })), consume, consume]),
      finalReads: retried(limit(1, drain)),
      atLeast: { publish: 10, consume: 10 },
      open(context) {
        const server = new Server(context, `${prefix.replaceAll('/', '-')}events`, shared)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'drain') return ok(await server.drained(timeoutMs))
            await (f === 'publish'
              ? server.topic.publish(value as number, { timeoutMs })
              : server.consume(timeoutMs))
            return ok(value)
          },
          close: () => server.close(),
        }
      },
      check: (history) => checkEvents(history),
    }
  },
}

class Server {
  readonly topic: Topic<number>
  readonly #context: WorkerContext
  readonly #shared: Shared
  readonly #monitor = new Monitor(undefined)
  readonly #session: ClaimSession
  readonly #consumers: RemoteConsumers

  constructor(context: WorkerContext, name: string, shared: Shared) {
    this.#context = context
    this.#shared = shared
    this.#session = new ClaimSession(context)
    const log = new StoredEventLog(context.store)
    const topicContext = { ...context, log, session: this.#session, monitor: this.#monitor }
    this.topic = new Topic<number>(topicContext, name, { key: keyOf })
    this.#consumers = new RemoteConsumers(topicContext)
  }

  /** Acknowledges or fails the deliveries that earlier calls have received, and then polls for more. */
  async consume(timeoutMs: number): Promise<void> {
    await this.#endDelivered(timeoutMs)
    const deadline = new AbortController()
    const timer = this.#context.runtime.timer(timeoutMs, () => deadline.abort())
    const poll = { limit: 8, waitMs: WAIT_MS, leaseMs: LEASE_MS, timeoutMs, signal: deadline.signal }
    const received = await this.#consumers
      .receive(this.topic.name, GROUP, MEMBER, poll)
      .finally(() => timer.cancel())
    for (const { event, receipt } of received)
      this.#shared.delivered.push({ value: event.data as number, receipt })
  }

  /** Returns the final state, once the group has handled all events. */
  async drained(timeoutMs: number): Promise<Map<string, number[]>> {
    const { clock } = this.#context.runtime
    const deadlineMs = clock.monotonicMs() + timeoutMs
    for (;;) {
      await this.consume(timeoutMs)
      // On a slow network, counting takes longer than the lease of a delivery.
      await this.#endDelivered(timeoutMs)
      const [group] = await this.topic.groups()
      if (group?.events === 0) break
      if (clock.monotonicMs() <= deadlineMs) continue
      if (group === undefined) throw new DureError('unavailable', 'the consumer group does not exist yet')
      throw new UnfinishedWork({ events: group.events })
    }
    const found = new Map<string, number[]>()
    const add = (list: string, value: number): void => {
      const name = `${list} ${keyOf(value)}`
      found.getOrInsert(name, []).push(value)
    }
    for await (const { data } of this.topic.read({ follow: false })) add('published', data)
    for await (const { data } of this.topic.deadLetters(GROUP)) add('dead', data)
    // Treat an event as handled once for each successful acknowledgement. If it has none, assume that its first
    // acknowledgement with an unknown outcome succeeded.
    const { acks } = this.#shared
    const counted = new Set(acks.filter(({ outcome }) => outcome === 'ok').map(({ value }) => value))
    for (const { value, outcome } of acks) {
      if (outcome === 'failed' || (outcome === 'unknown' && counted.has(value))) continue
      counted.add(value)
      add('handled', value)
    }
    return found
  }

  async close(): Promise<void> {
    await Promise.all([...this.#monitor.closables].map((member) => member.close({ timeoutMs: 0 })))
    await this.#session.close()
  }

  async #endDelivered(timeoutMs: number): Promise<void> {
    // Errors are ignored, because the final check verifies the results. If a call fails, its event is delivered again.
    await Promise.allSettled(this.#shared.delivered.splice(0).map((each) => this.#end(each, timeoutMs)))
  }

  async #end({ value, receipt }: Delivered, timeoutMs: number): Promise<void> {
    const { runtime } = this.#context
    const receipts = this.#consumers.receipts(this.topic.name, GROUP)
    const call = { timeoutMs }
    if (isPoison(value)) return receipts.fail(receipt, { message: 'poison', action: 'dead-letter' }, call)
    if (runtime.random.next() < FAILS) return receipts.fail(receipt, { message: 'failed' }, call)
    if (runtime.random.next() < RENEWS) await receipts.heartbeat(receipt, undefined, call)
    if (runtime.random.next() < RACES_EXPIRY)
      await sleep(runtime, LEASE_MS * (0.8 + runtime.random.next() / 2))
    const ack: Shared['acks'][number] = { value, outcome: 'unknown' }
    this.#shared.acks.push(ack)
    try {
      await receipts.ack(receipt, call)
      ack.outcome = 'ok'
    } catch (error) {
      if (error instanceof DureError) ack.outcome = error.outcome
      throw error
    }
  }
}
