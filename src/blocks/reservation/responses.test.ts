import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { holdHeaders } from './hold-handler.ts'

test.for([
  ['try', 500, 'try try confirm'],
  ['try', 429, 'try try confirm'],
  ['try', 'nothing', 'try try confirm'],
  ['try', 409, 'try cancel'],
  ['try', 'a page', 'try cancel'],
  ['confirm', 'a page', 'try confirm confirm'],
  ['confirm', 500, 'try confirm confirm'],
  ['confirm', 409, 'try confirm confirm'],
  ['confirm', 'nothing', 'try confirm confirm'],
  ['cancel', 500, 'try cancel cancel'],
  ['cancel', 409, 'try cancel cancel'],
  ['cancel', 'nothing', 'try cancel cancel'],
] as const)('a service that answers its first %s with %s is asked: %s', ([phase, answer, expected]) => {
  const asked: string[] = []
  return inVirtualTime(
    async ({ start, sleep }) => {
      const reserved = start().dure.reserve('o-1', async (parts) => {
        await parts.try('http://stock.test/hold')
        if (phase === 'cancel') throw new Error('changed my mind')
      })
      const [{ status }] = await Promise.allSettled([reserved, sleep(5_000)])
      expect(asked.join(' ')).toBe(expected)
      expect(status).toBe(expected.endsWith('confirm') ? 'fulfilled' : 'rejected')
    },
    async (_url, { headers }) => {
      const now = new Headers(headers).get(holdHeaders.phase)!
      const isFaulty = now === phase && !asked.includes(now)
      asked.push(now)
      if (!isFaulty) return new Response(null)
      if (answer === 'a page')
        return new Response('<!doctype html>', { headers: { 'content-type': 'text/html' } })
      if (answer === 'nothing') throw new DOMException('no answer in time', 'TimeoutError')
      return new Response(null, { status: answer })
    },
  )
})

test('no try is sent after the saga has timed out by a clock that is ahead', () => {
  const tried: string[] = []
  let isCancelling = false
  return inVirtualTime(
    async ({ start, sleep, advanceClock, eventually }) => {
      const reserved = start().dure.reserve('o-1', async (parts) => {
        await parts.try('http://stock.test/')
        await sleep(100)
        advanceClock(60_000)
        await eventually(async () => isCancelling, true)
        await parts.try('http://bank.test/')
      })
      const [outcome] = await Promise.allSettled([reserved])
      expect(tried).toEqual(['http://stock.test/'])
      expect(outcome).toMatchObject({ reason: { message: expect.stringContaining('is already decided') } })
    },
    async (url, { headers }) => {
      const isTry = new Headers(headers).get(holdHeaders.phase) === 'try'
      if (isTry) tried.push(url)
      else isCancelling = true
      // Fail every cancel request, so that the coordinating saga keeps running and still accepts messages.
      return new Response(null, { status: isTry ? 200 : 500 })
    },
  )
})

const accept = async (): Promise<Response> => new Response(null)

test('an error after the decision to confirm has an unknown outcome', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const commit = store.commit.bind(store)
    const reserved = dure.reserve('o-1', async (parts) => {
      await parts.try('http://stock.test/')
      store.commit = async (...args) => {
        const result = await commit(...args)
        const isDecision = args[0].operations?.some(
          (put) => 'value' in put && Buffer.from(put.value).includes('"decision"'),
        )
        if (result.committed && isDecision) await store.close()
        return result
      }
    })
    await expect(reserved).rejects.toMatchObject({ code: 'closed', outcome: 'unknown' })
    await expect(start().dure.reserve('o-1', () => {})).resolves.toBeUndefined()
  }, accept))

test('concurrent tries do not conflict with each other', () =>
  inVirtualTime(async ({ start }) => {
    const reserved = start().dure.reserve('o-1', (parts) =>
      Promise.all(Array.from({ length: 120 }, () => parts.try('http://stock.test/'))),
    )
    await expect(reserved).resolves.toBeUndefined()
  }, accept))
