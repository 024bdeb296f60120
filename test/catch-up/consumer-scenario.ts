import type { Topic } from '../../src/blocks/topic/topic.ts'
import { Backlog, bytesOf, type Write } from './backlog.ts'
import { seconds } from './findings.ts'
import { checkLag } from './report-oracle.ts'
import type { Application, SlowWorld } from './slow-world.ts'

interface Order {
  readonly id: number
  readonly text: string
}

const NODE = 1
const KEYS = 50
const PUBLISHED_AT_ONCE = 1_000
/** What an event may cost apart from its data: its envelope, and its share of the group's commits. */
const EVENT_BYTES = 200
const IDLE_BYTES_PER_SECOND = 5_000
/** The longest that a consumer with a backlog may handle nothing while it reports that it is healthy. */
const STALL_MS_MAX = 10_000
const REPORT_EVERY_MS = 1_000

/** A consumer group works off a backlog over a slow path. The store is unreachable for a while in the middle of that. */
export class ConsumerScenario {
  readonly #world: SlowWorld
  readonly #published: Write[] = []
  readonly #handled = new Set<number>()
  readonly #backlog = new Backlog(this.#published, ({ id }) => this.#handled.has(id))
  #lastHandledAtMs = 0
  #nextId = 0
  readonly plan

  constructor(world: SlowWorld) {
    this.#world = world
    // The backlog exceeds the feed, so the consumer has to read it from the topic's rows.
    const backlogBytes = world.limits.stateMachine.feed.bytesMax * world.random.between(1.2, 2.5)
    const dataBytes = world.draw(200, 1_000)
    this.plan = {
      ...world.drawPath(),
      dataBytes,
      events: Math.round(backlogBytes / dataBytes),
      concurrency: world.draw(10, 50),
      handlerMs: world.draw(10, 50),
      outageMs: world.draw(5_000, 30_000),
    }
  }

  async play(): Promise<void> {
    const world = this.#world
    const { events, concurrency, handlerMs, outageMs, bytesPerSecond } = this.plan
    await world.cluster([NODE]).startAll('initialize')
    const node = world.machine(NODE)
    const producer = world.connect([NODE])
    const topic = ordersOf(producer)
    while (this.#nextId < events)
      await this.#publish(topic, Math.min(PUBLISHED_AT_ONCE, events - this.#nextId))

    const consumer = world.connect([NODE], (process) => world.separate(process, node, this.plan))
    world.limit(consumer.process, node, bytesPerSecond)
    const handle = async ({ data }: { readonly data: Order }): Promise<void> => {
      await world.sleep(handlerMs)
      this.#handled.add(data.id)
      this.#lastHandledAtMs = world.nowMs
    }
    await ordersOf(consumer).subscribe('billing', handle, { concurrency })
    const end = new AbortController()
    const checks = Promise.all([
      this.#repeat(end.signal, () => this.#checkLag(producer)),
      this.#repeat(end.signal, () => this.#checkHealth(consumer)),
      this.#repeat(end.signal, () => this.#publish(topic, 5)),
    ])
    await world.expectWithin(60_000, 'the consumer starts', () => this.#handled.size > events / 10)

    world.simulation.network.cut(consumer.process, node)
    await world.sleep(outageMs)
    world.simulation.network.heal()
    const startMs = world.nowMs
    const transferredBytes = world.meter(consumer.process, [node])
    const handlingMs = (events * handlerMs) / concurrency
    const catchUpMsMax = 30_000 + 4 * (handlingMs + (1_000 * bytesOf(this.#published)) / bytesPerSecond)
    await world.expectWithin(catchUpMsMax, 'the consumer catches up', () => this.#backlog.sinceMs > startMs)

    // The backlog includes the events that were handled during the outage, because they are not recorded yet.
    const neededBytes = bytesOf(this.#published) + EVENT_BYTES * this.#published.length
    const idleBytes = (IDLE_BYTES_PER_SECOND * (world.nowMs - startMs)) / 1_000
    world.findings.atMost(
      'bill',
      'a consumer transfers its backlog',
      transferredBytes(),
      3 * neededBytes + idleBytes,
    )
    end.abort()
    await checks
    await this.#checkSettled(producer, consumer)
  }

  /** A group's lag may include events that are handled but not recorded yet. It must not omit an unhandled one. */
  async #checkLag(observer: Application): Promise<void> {
    const world = this.#world
    const askedAtMs = world.nowMs
    const [group] = await ordersOf(observer).groups()
    const unhandled = this.#backlog.missing.filter(({ acknowledgedAtMs }) => acknowledgedAtMs < askedAtMs)
    if (group!.events < unhandled.length) {
      const observed = `at ${seconds(askedAtMs)} there were ${unhandled.length}, and ${group!.events} were reported`
      world.findings.add('report', "a group's lag counts every unhandled event", observed)
    }
    const wallOffsetMs = observer.runtime.clock.wallMs() - world.nowMs
    const { oldestAtMs } = group!
    checkLag(
      world,
      "a group's lag covers its oldest event",
      oldestAtMs && oldestAtMs - wallOffsetMs,
      this.#backlog.sinceMs,
    )
  }

  async #checkHealth({ dure }: Application): Promise<void> {
    const world = this.#world
    if (!(await dure.health()).isHealthy) return
    const healthyAtMs = world.nowMs
    if (this.#backlog.sinceMs > healthyAtMs) return
    world.simulation.after(STALL_MS_MAX, () => {
      if (this.#lastHandledAtMs >= healthyAtMs) return
      const observed = `healthy at ${seconds(healthyAtMs)}, and nothing was handled in the next ${seconds(STALL_MS_MAX)}`
      world.findings.add('report', 'a healthy consumer makes progress', observed)
    })
  }

  async #checkSettled(observer: Application, consumer: Application): Promise<void> {
    const world = this.#world
    await world.sleep(STALL_MS_MAX)
    if (this.#backlog.missing.length > 0) return
    const [group] = await ordersOf(observer).groups()
    world.findings.atMost('report', 'a group that has caught up reports no lag', group!.events, 0)
    const health = await consumer.dure.health()
    if (!health.isHealthy)
      world.findings.add('report', 'a consumer that has caught up is healthy', JSON.stringify(health))
  }

  async #publish(topic: Topic<Order>, count: number): Promise<void> {
    const { dataBytes } = this.plan
    const publishOne = async (): Promise<void> => {
      const id = this.#nextId++
      await topic.publish({ id, text: '.'.repeat(dataBytes) }, { timeoutMs: 60_000 })
      this.#published.push({
        id,
        key: keyOf({ id }),
        sizeBytes: dataBytes,
        acknowledgedAtMs: this.#world.nowMs,
      })
    }
    await Promise.all(Array.from({ length: count }, publishOne))
  }

  async #repeat(signal: AbortSignal, step: () => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      await step()
      await this.#world.sleep(REPORT_EVERY_MS)
    }
  }
}

const keyOf = ({ id }: Pick<Order, 'id'>): string => `customer-${id % KEYS}`

const ordersOf = ({ dure }: Application): Topic<Order> => dure.topic<Order>('orders', { key: keyOf })
