import { expect, test } from 'vitest'
import { Dure } from '../app/dure.ts'
import { outboxDeadLetterKey } from '../blocks/topic/outbox-dead-letters.ts'
import { outboxTopic } from '../blocks/topic/stored-log/outbox-topic.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { renderPrometheus } from './prometheus.ts'
import { outboxMetrics, topicMetrics } from './topic-metrics.ts'

const runtime = { ...nodeTime, clock: { ...nodeTime.clock, wallMs: () => Date.now() + 60_000 } }

test('each group has its members, how far it is behind, and its dead letters', async () => {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const dure = new Dure(new ReferenceStore(model))
  const orders = dure.topic<string>('orders')
  const figures = async () => {
    const text = renderPrometheus(await topicMetrics({ store: dure.store, runtime }, {}))
    return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  }
  const payment = await orders.subscribe('payment', () => Promise.reject(new Error('no such card')), {
    onError: () => 'dead-letter',
  })
  await orders.publish('o-1')
  await orders.publish('o-2')
  await expect
    .poll(() => figures())
    .toEqual([
      'dure_group_lag_events{topic="orders",group="payment"} 0',
      'dure_group_lag_seconds{topic="orders",group="payment"} 0',
      'dure_group_dead_letters{topic="orders",group="payment"} 2',
      'dure_group_members{topic="orders",group="payment"} 1',
      expect.stringMatching(/^dure_group_member_share\{.*member=".*\(process \d+\)"\} 16$/),
    ])
  await payment[Symbol.asyncDispose]()
  await orders.publish('o-3')
  expect(await figures()).toEqual([
    'dure_group_lag_events{topic="orders",group="payment"} 1',
    expect.stringMatching(/^dure_group_lag_seconds\{.*\} [56]\d/),
    'dure_group_dead_letters{topic="orders",group="payment"} 2',
    'dure_group_members{topic="orders",group="payment"} 0',
  ])
})

test('the dead letters of the outbox are counted for each topic', async () => {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const store = new ReferenceStore(model)
  const data = Uint8Array.of(49)
  const event = { id: 'o-1', key: 'o-1', timeMs: 0, data }
  await store.commit({ operations: [new StoredEventLog(store).operation(outboxTopic('orders'), [event])] })
  for (const offset of [0, 1]) await store.put(outboxDeadLetterKey('orders', offset), data)
  expect(renderPrometheus(await outboxMetrics({ store, runtime }, {}))).toContain(
    'dure_outbox_dead_letters{topic="orders"} 2',
  )
})
