import { expect, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const MINUTE_MS = 60_000
const customers = ['globex', 'initech', 'acme']

/** A run without a key bills each customer in a job or a child with that customer's key. */
async function billing(kind: 'jobs' | 'settled jobs' | 'children', failsFirst?: string) {
  const dure = await testDure({ logger: recordingLogger() })
  const billed: string[] = []
  let failing = failsFirst
  const bill = (customer: string) => {
    if (customer === failing) throw new Error('the card was declined')
    billed.push(customer)
    return customer
  }
  const key = (customer: string) => customer
  const bills = dure.queue<string, string>('bills', { key })
  await bills.work(
    async ({ data, signal }) => {
      await dure.sleep(MINUTE_MS)
      signal.throwIfAborted()
      return bill(data)
    },
    { concurrency: 1, attempts: 1 },
  )
  const invoice = dure.saga(
    'invoice',
    async (steps, customer: string) => {
      await steps.sleep('due', MINUTE_MS)
      return steps.step('bill', () => bill(customer), { attempts: 1 })
    },
    { key, onError: () => 'undo' },
  )
  const month = dure.saga('month', async (steps) => {
    await steps.step('open', () => {})
    if (kind === 'children') return Promise.all(customers.map((each) => steps.call(each, invoice, each)))
    if (kind === 'jobs') return steps.jobs('bill', bills, customers)
    return (await steps.jobs('bill', bills, customers, { allSettled: true })).map(({ status }) => status)
  })
  await Promise.all([invoice.work(), month.work()])
  const run = await month.start(undefined, { id: 'may' })
  await dure.advance(failsFirst === undefined ? 1_000 : 10 * MINUTE_MS)
  failing = undefined
  await dure.erase({ key: 'acme' })
  await dure.advance(10 * MINUTE_MS)
  const retry = async () => {
    await run.retry()
    await dure.advance(10 * MINUTE_MS)
  }
  return { run, billed, retry, dure, [Symbol.asyncDispose]: () => dure.close() }
}

test.for([undefined, 'acme', 'globex'])(
  'a fan-out bills the others, and never the erased customer (failed before: %s)',
  async (failsFirst) => {
    await using month = await billing('jobs', failsFirst)
    const { run, billed, retry } = month
    expect((await run.state())?.state).toBe('stuck')
    if (failsFirst === undefined) expect(billed.toSorted()).toEqual(['globex', 'initech'])
    await expect(run.retry({ from: 'bill' })).rejects.toThrow('bill (one of its jobs was erased)')
    await retry()
    await retry()
    expect(billed.toSorted()).toEqual(['globex', 'initech'])
    expect(await run.result({ waitMs: 0 })).toEqual(['globex', 'initech', null])
    await run.cancel()
    await month.dure.advance(MINUTE_MS)
    await expect(run.restart({ repeat: [] })).rejects.toThrow('bill (one of its jobs was erased)')
  },
)

test('with allSettled, only the erased job is rejected', async () => {
  await using month = await billing('settled jobs')
  expect(await month.run.result({ waitMs: 0 })).toEqual(['fulfilled', 'fulfilled', 'rejected'])
})

test.for([undefined, 'acme'])(
  'no retry starts an erased child again (failed before: %s)',
  async (failsFirst) => {
    await using month = await billing('children', failsFirst)
    const { run, billed, retry } = month
    await retry()
    await expect(run.retry({ from: 'acme', keepMessages: false })).rejects.toThrow(
      'acme (its child was removed)',
    )
    expect(await run.skip('acme', 'erased')).toBe(true)
    expect(await run.result()).toEqual(['globex', 'initech', 'erased'])
    expect(billed.toSorted()).toEqual(['globex', 'initech'])
  },
)
