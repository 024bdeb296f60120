import { expect, test } from 'vitest'
import { Dure } from '../app/dure.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { renderPrometheus } from './prometheus.ts'
import { queueMetrics } from './queue-metrics.ts'

test('the jobs and dead letters of each queue are counted in full', async () => {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const dure = new Dure(new ReferenceStore(model))
  const [bills, mails] = [dure.queue<number>('bills'), dure.queue<string>('mails')]
  await bills.addMany(Array.from({ length: 1_200 }, (_, i) => i))
  const bad = await mails.add('bad')
  const worker = await mails.work(() => Promise.reject(new Error('no such address')), { attempts: 1 })
  await expect(bad.result()).rejects.toThrow('no such address')
  await worker[Symbol.asyncDispose]()
  await mails.add('later', { delayMs: 60_000 })
  const text = renderPrometheus(await queueMetrics({ store: dure.store, runtime: nodeTime }, {}))
  expect(text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))).toEqual([
    'dure_queue_jobs{queue="bills",state="waiting"} 1200',
    'dure_queue_jobs{queue="bills",state="delayed"} 0',
    'dure_queue_jobs{queue="bills",state="running"} 0',
    'dure_queue_jobs{queue="mails",state="waiting"} 0',
    'dure_queue_jobs{queue="mails",state="delayed"} 1',
    'dure_queue_jobs{queue="mails",state="running"} 0',
    'dure_queue_retrying_jobs{queue="bills"} 0',
    'dure_queue_retrying_jobs{queue="mails"} 0',
    'dure_queue_dead_letters{queue="bills"} 0',
    'dure_queue_dead_letters{queue="mails"} 1',
    expect.stringMatching(/^dure_queue_oldest_wait_seconds\{queue="bills"\} \d/),
    'dure_queue_oldest_wait_seconds{queue="mails"} 0',
  ])
})
