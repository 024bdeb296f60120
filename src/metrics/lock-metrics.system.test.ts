import { expect, test } from 'vitest'
import { Dure } from '../app/dure.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { lockMetrics } from './lock-metrics.ts'
import { renderPrometheus } from './prometheus.ts'

const runtime = { ...nodeTime, clock: { ...nodeTime.clock, wallMs: () => Date.now() + 60_000 } }

test('metrics report the holders and waiters of locks and elections, and the longest wait', async () => {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const [one, two] = [new Dure(new ReferenceStore(model)), new Dure(new ReferenceStore(model))]
  const figures = async () => {
    const text = renderPrometheus(await lockMetrics({ store: one!.store, runtime }, {}))
    return text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  }
  expect(await figures()).toContain('dure_lock_longest_wait_seconds 0')
  await using _billing = one!.elect('billing', () => undefined)
  await one!.lock(['a', 'b'], async () => {
    const next = two!.lock('a', () => 1)
    await expect
      .poll(figures)
      .toEqual([
        'dure_locks{state="holds"} 2',
        'dure_locks{state="waits"} 1',
        expect.stringMatching(/^dure_lock_longest_wait_seconds 6\d\./),
        'dure_elections{state="holds"} 1',
        'dure_elections{state="waits"} 0',
      ])
    return { next }
  })
})
