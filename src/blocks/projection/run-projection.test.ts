import { expect, test } from 'vitest'
import { internal } from '../../foundation/internal.ts'
import { sleep } from '../core/block-context.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { ProjectionTarget } from './projection-target.ts'
import { runProjection } from './run-projection.ts'
import { stuckKey } from './stuck-rows.ts'

const externalTarget = (isElsewhere: boolean): ProjectionTarget<void> => ({
  live: async () => 1,
  recordedLive: async () => 1,
  checkpointKey: () => Uint8Array.of(1),
  checkpoint: async () => ({ token: 0, position: [0] }),
  apply: (_, { handle }) => handle().then(() => true),
  isBuiltElsewhere: async () => isElsewhere,
  async promote() {},
  discard: async () => true,
  async removeOlder() {},
})

test('a long batch is not reported while its events complete', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure } = start({ logger: recordingLogger() })
    const from = dure.topic('sales')
    for (const sale of [1, 2, 3, 4]) await from.publish(sale)
    const errors: string[] = []
    let handled = 0
    await using _running = await runProjection(dure[internal].topicContext(), 'sold', {
      from,
      version: 1,
      target: externalTarget(false),
      handle: () => sleep(runtime, 20_000).then(() => handled++),
      onTrouble: (trouble) => void errors.push(trouble.error),
    })
    await sleep(runtime, 90_000)
    expect({ handled, errors }).toEqual({ handled: 4, errors: [] })
  }))

test.each([
  { isElsewhere: false, error: 'handle has not returned' },
  { isElsewhere: true, error: 'built in another database' },
])('a target outside the store that stands still is reported: $error', ({ isElsewhere, error }) =>
  inVirtualTime(async ({ start, runtime }) => {
    const { dure } = start({ logger: recordingLogger() })
    const from = dure.topic('sales')
    if (!isElsewhere) await from.publish(1)
    const errors: string[] = []
    await using _running = await runProjection(dure[internal].topicContext(), 'sold', {
      from,
      version: 1,
      target: externalTarget(isElsewhere),
      handle: () => sleep(runtime, 50_000),
      onTrouble: (trouble) => void errors.push(trouble.error),
    })
    await sleep(runtime, 60_000)
    expect(errors).toEqual([expect.stringContaining(error)])
  }),
)

test.for(['the store', 'another database'])(
  'a version whose handler hangs is marked as stuck, with rows in %s',
  (where) =>
    inVirtualTime(async ({ start, runtime }) => {
      const { dure } = start({ logger: recordingLogger() })
      const from = dure.topic('sales')
      await from.publish(1)
      const options = { from, version: 1, handle: () => sleep(runtime, 130_000) }
      await using _running = await (where === 'the store'
        ? dure.projection('sold', options).run()
        : runProjection(dure[internal].topicContext(), 'sold', { ...options, target: externalTarget(false) }))
      await sleep(runtime, 120_000)
      expect((await dure.store.get(stuckKey('sold', 1))).exists).toBe(true)
    }),
)
