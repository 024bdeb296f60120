import { expect, test } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { renderPrometheus } from './prometheus.ts'
import { sagaMetrics } from './saga-metrics.ts'

test('sagas that are due, that wait and that are stuck are counted', () =>
  inVirtualTime(async ({ start, eventually, runtime }) => {
    const { dure } = start()
    const undo = () => undefined
    const before = dure.saga('trip', async (steps) => {
      await steps.step('room', () => 1, { undo })
      await steps.receive('approval')
    })
    const after = dure.saga('trip', (steps) => steps.receive('approval'))
    const one = await before.start(undefined, { id: '1' })
    const working = await before.work()
    await eventually(async () => (await one.state())?.waitsFor, ['approval'])
    await working[Symbol.asyncDispose]()
    const two = await after.start(undefined, { id: '2' })
    await one.send('approval')
    await using _working = await after.work()
    await eventually(async () => (await one.state())?.state, 'stuck')
    await eventually(async () => (await two.state())?.waitsFor, ['approval'])
    await dure.saga('trip', () => 1, { version: 2 }).start(undefined, { id: '3' })
    const text = renderPrometheus(await sagaMetrics({ store: dure.store, runtime }, {}))
    expect(text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))).toEqual([
      'dure_sagas{saga="trip",state="due"} 1',
      'dure_sagas{saga="trip",state="running"} 0',
      'dure_sagas{saga="trip",state="waiting"} 1',
      'dure_sagas{saga="trip",state="stuck"} 1',
      expect.stringMatching(/^dure_saga_oldest_wait_seconds\{saga="trip"\} \d/),
    ])
  }))
