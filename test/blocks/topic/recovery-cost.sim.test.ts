import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'
import { countReads } from '../../../src/blocks/core/testing/store-traffic.ts'
import { isLong } from '../../support/size.ts'
import { range } from '../../support/virtual-dure.ts'

const MB = 1_000_000
const TEXT = 'x'.repeat(200)

test.for(isLong ? [20_000, 200_000] : [16_000, 40_000])(
  'a consumer with a backlog of %i events reports its lag, and resumes after an outage at the cost of what it has finished',
  (count) =>
    inVirtualTime(async ({ start, sleep, retry }) => {
      const { dure, store } = start({ logger: recordingLogger() })
      const outage = withOutages(store)
      const orders = dure.topic<{ id: number; text: string }>('orders', { key: ({ id }) => `k${id % 50}` })
      for (let from = 0; from < count; from += 2_000)
        await Promise.all(range(2_000).map((i) => orders.publish({ id: from + i, text: TEXT })))
      const handled: number[] = []
      await orders.subscribe('billing', ({ data }) => sleep(20).then(() => handled.push(data.id)), {
        concurrency: 50,
      })
      await sleep(1_500)
      const recorded = handled.length
      const [group] = await orders.groups()
      expect(Math.abs(group!.events - (count - recorded))).toBeLessThan(2_000)
      expect(await dure.health()).toMatchObject({ isHealthy: true })
      outage.isDown = true
      await sleep(13_000)
      const finished = handled.length
      expect(finished - recorded).toBeGreaterThan(1_000)

      const reads = countReads(store)
      outage.isDown = false
      await retry(() => expect(handled.length).toBeGreaterThan(finished + 500), { withinMs: 10_000 })
      // An outage does not arm the crash guard, which would read a row for each of the new events.
      expect(reads.calls).toBeLessThan(300)
      expect(reads.bytes).toBeLessThan(15 * MB)
      expect(new Set(handled).size).toBe(handled.length)
    }),
)
