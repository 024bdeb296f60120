import { expect, vi } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import type { BlockRuntime } from '../../../blocks/core/block-context.ts'
import { recordingLogger } from '../../../blocks/core/testing/recording-logger.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { KafkaEventLog } from '../kafka-event-log.ts'
import { FakeKafka } from './fake-kafka.ts'

export const elapse = (durationMs: number) => vi.advanceTimersByTimeAsync(durationMs)
/** Even numbers go to partition 0, and odd ones to partition 1. */
export const keyOf = (number: number): string => ['a', 'o-2'][Math.abs(number % 2)]!
export const upTo = (count: number): number[] => [...Array(count).keys()]

/** Resolves like `work`, which must settle within the given time. */
export async function within<Result>(limitMs: number, work: Promise<Result>): Promise<Result> {
  let isSettled = false
  const settle = (): void => void (isSettled = true)
  work.then(settle, settle)
  for (let ms = 0; ms < limitMs && !isSettled; ms += 10) await elapse(10)
  expect(isSettled, `settled within ${limitMs} ms`).toBe(true)
  return work
}

/** Processes that share a store, and a Kafka topic whose two partitions are on different brokers. */
export function deployment() {
  const kafka = new FakeKafka(1, 2)
  const timer: BlockRuntime['timer'] = (delayMs, fire) => {
    const id = setTimeout(fire, delayMs)
    return { cancel: () => clearTimeout(id) }
  }
  const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() }
  const model = new ReferenceModel({ nowMs: clock.monotonicMs, timer })
  let runtime!: BlockRuntime
  new Simulation({ seed: 1 })
    .spawn('test')
    .startNow(({ random }) => void (runtime = { clock, timer, random }))

  function start() {
    const logger = recordingLogger()
    const store = new ReferenceStore(model)
    const events = new KafkaEventLog(kafka.driver, { brokers: ['fake:3'] })
    const dure = new Dure(store, runtime, { events, logger })
    const topic = dure.topic<number>('orders', { key: keyOf })
    return {
      dure,
      topic,
      events,
      logger,
      commit: (...numbers: number[]) =>
        within(
          100,
          dure.transact((tx) => {
            for (const number of numbers) tx.publish(topic, number)
          }),
        ),
      health: async (kind: string) =>
        (await within(100, dure.health())).workers.find((worker) => worker.kind === kind),
      total: (version = 1) =>
        dure.projection<number, number>('total', {
          from: topic,
          version,
          handle: async ({ data }, view) => view.put('all', ((await view.get('all')).value ?? 0) + data),
        }),
      async kill(): Promise<void> {
        store.abandon()
        await events[Symbol.asyncDispose]()
      },
    }
  }
  const setLeader = (leader: number): void => void (kafka.partitions[0]!.leader = leader)
  return { kafka, start, setLeader, stored: () => kafka.values.map((values) => values.map(Number)) }
}
