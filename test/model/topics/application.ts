import type { Dure } from '../../../src/app/dure.ts'
import type { PublishOptions } from '../../../src/blocks/topic/publisher.ts'
import type { Topic } from '../../../src/blocks/topic/topic.ts'
import { verify } from '../../support/guarantee.ts'
import { DAY_MS } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { addEffect, handle, hasSucceeded, readEffects } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { type Operation, operation, recent, type Setup, setup } from './generator.ts'
import { type Delivery, guarantees } from './guarantees.ts'

export const topics: Feature<Setup, Operation> = {
  setup,
  operation,
  recent,
  prefersDefaults: true,
  checksOutages: true,
  permanentRows:
    /^\+group\/events\/[^/]+\/(members\/(member|owner|used)|progress\/position)\b|^\+published\/events =|^\+topic\/.* = \[\]$/,
  create: (world, drawn) => new TopicsApplication(world, drawn),
}

/** Uses one topic with its consumer groups. The data of an event is its number. */
class TopicsApplication implements Application<Operation> {
  readonly #world: World
  readonly #setup: Setup
  readonly #topic: Topic<number>
  readonly #groups: (Setup['groups'][number] & { readonly name: string; readonly deliveries: Delivery[] })[]
  /** When each idempotency key last published an event. */
  readonly #usedMs = new Map<string, number>()
  #published = 0

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#setup = setup
    this.#topic = this.#topicOf(world.observer)
    this.#groups = setup.groups.map((group, at) => ({ ...group, name: `group-${at}`, deliveries: [] }))
  }

  async start(process: Process): Promise<void> {
    const { dure } = process
    const topic = dure.topic('events', this.#setup.topic)
    for (const { name, deliveries, confirms, options } of this.#groups) {
      await topic.subscribe(
        name,
        (event) =>
          handle(this.#world, process, deliveries[event.data]!, event, async (attempt) => {
            if (!confirms) return
            await dure.transact(async (tx) => {
              await addEffect(dure, tx, attempt.name)
              tx.confirm(event)
            })
          }),
        options,
      )
    }
  }

  async apply(operation: Operation): Promise<void> {
    if (operation.kind === 'publish') {
      for (let count = 0; count < operation.count; count++) await this.#publish(operation)
      return
    }
    for (const { name, deliveries } of this.#groups) {
      for (const letter of await Array.fromAsync(this.#topic.deadLetters(name))) {
        deliveries[letter.data]!.replays.push(this.#world.log(`${deliveries[letter.data]!.name} is replayed`))
        await letter.replay()
      }
    }
  }

  async dueWork(): Promise<string[]> {
    // A member does not wait for the partitions of other members.
    if (this.#world.workers.length > 1) return []
    const backlogs = await this.finish()
    return this.#groups.flatMap(({ name, deliveries }) => {
      const failing = deliveries.filter(
        ({ attempts }) => attempts.length > 0 && !hasSucceeded(attempts.at(-1)!),
      )
      if (failing.length === 0) return backlogs.includes(name) ? [name] : []
      // Nor does it wait for a retry, or for the later events of that key.
      const isHeld = ({ key }: Delivery): boolean =>
        key !== undefined && failing.some((each) => each.key === key)
      const unstarted = deliveries.filter(
        ({ attempts, isDuplicate }) => attempts.length === 0 && !isDuplicate,
      )
      return unstarted.filter((each) => !isHeld(each)).map((each) => each.name)
    })
  }

  async finish(): Promise<string[]> {
    return (await this.#topic.groups()).filter(({ events }) => events > 0).map(({ name }) => name)
  }

  async check(): Promise<void> {
    const effects = await readEffects(this.#world.observer)
    for (const group of this.#groups) {
      for await (const { data, runs } of this.#topic.deadLetters(group.name))
        Object.assign(group.deliveries[data]!, { isDeadLetter: true, runs })
      verify(guarantees, { ...group, effects, world: this.#world })
    }
  }

  async cleanUp(): Promise<void> {
    for (const { name } of this.#groups)
      for await (const letter of this.#topic.deadLetters(name)) await letter.discard()
    if (this.#setup.topic.keepMs === undefined) await this.#topic.trim({ olderThanMs: 0 })
  }

  #topicOf(dure: Dure): Topic<number> {
    return dure.topic('events', this.#setup.topic)
  }

  async #publish({
    producer,
    isInTransaction,
    options,
    behaviour,
  }: Extract<Operation, { kind: 'publish' }>): Promise<void> {
    const number = this.#published++
    const { idempotencyKey = `none ${number}` } = options
    const isDuplicate = Date.now() < (this.#usedMs.get(idempotencyKey) ?? 0) + DAY_MS
    if (!isDuplicate) this.#usedMs.set(idempotencyKey, Date.now())
    const key = this.#setup.topic.key?.(number)
    for (const { name, deliveries } of this.#groups)
      deliveries.push({
        name: `event ${number} in ${name}`,
        key,
        isDuplicate,
        behaviour,
        attempts: [],
        replays: [],
      })
    const dure = this.#world.producers[producer]!
    if (isInTransaction) await dure.transact((tx) => this.#topicOf(dure).publish(number, { ...options, tx }))
    else if (number % 5 === 4) await this.#publishAndExit(number, options)
    else await this.#topicOf(dure).publish(number, options)
  }

  /** A script closes its client while the call is in flight. */
  async #publishAndExit(number: number, options: PublishOptions): Promise<void> {
    const { dure, connection } = await this.#world.spawn(`script-${number}`)
    await Promise.all([this.#topicOf(dure).publish(number, options), dure.close({ timeoutMs: 30_000 })])
    connection.kill()
  }
}
