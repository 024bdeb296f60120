import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'

test('a step that follows a wait in memory, and never reads its signal, runs once through an outage', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const outage = withOutages(store)
    void sleep(1_000).then(() => (outage.isDown = true))
    void sleep(13_000).then(() => (outage.isDown = false))
    let calls = 0
    const render = () => sleep(++calls === 1 ? 50_000 : 0)
    const saga = dure.saga('s', async (steps) => {
      await steps.sleep('briefly', 20)
      await steps.step('render', render, { timeoutMs: 60_000 })
    })
    await saga.work()
    await (await saga.start(undefined, { id: 'a' })).result()
    expect(calls).toBe(1)
  }))

test.for(['in memory', 'outside any step'])(
  'a run that waits %s during an outage is recovered soon',
  (where) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure, store } = start({ logger: recordingLogger() })
      const outage = withOutages(store)
      void sleep(1_000).then(() => (outage.isDown = true))
      void sleep(13_000).then(() => (outage.isDown = false))
      let calls = 0
      const saga = dure.saga('s', async (steps) => {
        if (where === 'in memory') await steps.sleep('long', 30_000)
        else if (++calls === 1) await sleep(3_600_000)
      })
      await saga.work()
      const run = await saga.start(undefined, { id: 'a' })
      await sleep(35_000)
      expect((await run.state())?.state).toBe('done')
    }),
)
