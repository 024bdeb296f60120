import { expect, test } from 'vitest'
import type { Trouble } from '../../foundation/trouble.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

test('onTrouble is called when the failure rate of a service exceeds its baseline', () => {
  let status = 200
  return inVirtualTime(
    async ({ start, sleep }) => {
      const { dure } = start()
      const troubles: Trouble[] = []
      await using _me = await dure.service('payments').register({ url: 'http://payments' })
      const payments = dure.service('payments', { onTrouble: (trouble) => troubles.push(trouble) })
      const call = async (count: number): Promise<void> => {
        for (let i = 0; i < count; i++) {
          await payments.fetch('/')
          await sleep(2_000)
        }
      }
      await call(330)
      status = 500
      await call(30)
      const error = '100% of calls fail (baseline 0%)'
      expect(troubles).toEqual([{ kind: 'unusual', where: 'service payments', error }])
    },
    async () => new Response('', { status }),
  )
})
