import { expect, test, vi } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Trouble } from '../../../foundation/trouble.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import { jobKey } from '../job-rows.ts'

test('the result of a handler survives tx.confirm', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue<string, string>('payments')
    await using _worker = await queue.work(async (job) => {
      await dure.transact((tx) => tx.confirm(job))
      await sleep(30_000)
      return 'receipt-12'
    })
    const { id } = await queue.add('bill-9')
    expect(await start().dure.queue('payments').result(id)).toBe('receipt-12')
  }))

test('the result also survives a confirmation whose response was lost', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue<string, string>('payments')
    const commit = dure.store.commit.bind(dure.store)
    await using _worker = await queue.work(async (job) => {
      vi.spyOn(dure.store, 'commit').mockImplementationOnce(async (transaction) => {
        await commit(transaction)
        throw new DureError('timeout', 'no response', { outcome: 'unknown' })
      })
      await expect(dure.transact((tx) => tx.confirm(job))).rejects.toThrow('may have happened')
      return 'receipt-12'
    })
    expect(await (await queue.add('bill-9')).result()).toBe('receipt-12')
  }))

test('when a worker dies between tx.confirm and its return, result() reports the result as lost', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, kill } = start()
    await dure.queue('payments').work(async (job) => {
      await dure.transact((tx) => tx.confirm(job))
      kill()
      await new Promise(() => {})
    })
    const job = await start().dure.queue('payments').add('bill-9')
    await expect(job.result({ waitMs: 15_000 })).rejects.toThrow(/is done, .* stopped after tx.confirm/)
  }))

test('an error after tx.confirm is reported, and the job is not retried', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const queue = dure.queue('payments')
    const [onError, onTrouble] = [vi.fn(), vi.fn()]
    await using _worker = await queue.work(
      async (job) => {
        await dure.transact((tx) => tx.confirm(job))
        throw new Error('no printer')
      },
      { onError, onTrouble },
    )
    await queue.add(1)
    await sleep(10_000)
    expect(onError).toHaveBeenCalledOnce()
    expect(onTrouble.mock.calls).toEqual([
      [{ kind: 'handler-error', where: 'queue payments', error: 'no printer' }],
    ])
    expect(logger.events()).toEqual(['handler-error'])
  }))

test('a dead letter and the rejected result keep the stack and the cause', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue('charges')
    function chargeCard(): never {
      throw new TypeError('declined', { cause: new Error('no funds') })
    }
    await using _worker = await queue.work(chargeCard, { attempts: 1, onError() {} })
    const expected = {
      name: 'TypeError',
      stack: expect.stringContaining('chargeCard'),
      cause: { message: 'no funds' },
    }
    await expect((await queue.add(1)).result()).rejects.toMatchObject({ code: 'job-failed', cause: expected })
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ errorDetails: expected }])
  }))

test.each<[string, () => unknown]>([
  ['an object as its message', () => Object.assign(new Error(), { message: { en: 'declined' } })],
  ['undefined', () => undefined],
  ['a symbol', () => Symbol('no')],
  ['an object without a prototype', () => Object.create(null)],
  ['an object whose getters throw', () => new Proxy({}, { get: () => expect.unreachable() })],
  [
    'control characters that JSON expands',
    () => new Error('\0'.repeat(100_000), { cause: new Error('\0'.repeat(9_000)) }),
  ],
])('a handler may throw %s, also for the largest job', (_, thrown) =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue('charges')
    await using _worker = await queue.work(
      () => {
        throw thrown()
      },
      { attempts: 2 },
    )
    await expect((await queue.add('x'.repeat(999_990))).result()).rejects.toMatchObject({
      code: 'job-failed',
    })
    expect((await queue.count()).failed).toBe(1)
  }),
)

test('a malformed row becomes a dead letter, and the jobs behind it run', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    for (const [id, value] of Object.entries({ a: 'garbage', b: 'null\n1' })) {
      await dure.store.put(jobKey('mails', { id, priority: 0, dueAt: 0 }), utf8(value))
    }
    const job = await queue.add(1)
    expect((await queue.count()).waiting).toBe(3)
    const troubles: Trouble[] = []
    await using _worker = await queue.work(() => {}, { onTrouble: (trouble) => troubles.push(trouble) })
    await job.result({ waitMs: 1_000 })
    await sleep(10)
    expect(troubles).toMatchObject(
      Array(2).fill({ kind: 'dead-letter', error: expect.stringContaining('is not a job') }),
    )
    expect((await Array.fromAsync(queue.deadLetters())).map(({ data }) => data)).toEqual([
      'garbage',
      'null\n1',
    ])
  }))

test('work() rejects when the role is missing, and starts during an outage', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    vi.spyOn(dure.store, 'commit')
      .mockRejectedValueOnce(new DureError('forbidden', 'no role'))
      .mockRejectedValueOnce(new DureError('unavailable', 'no connection'))
    await expect(queue.work(() => {})).rejects.toMatchObject({ code: 'forbidden' })
    expect((await dure.health()).workers).toEqual([])
    await using _worker = await queue.work(() => {})
    await (await queue.add(1)).result()
  }))

test('each option of another queue library is refused with an error that names the equivalent in Dure', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    await expect(queue.add(1, { retryDelay: 3 } as object)).rejects.toThrow('pass "backoffMs" to queue.add')
    const adding = dure.transact((tx) => tx.add(queue, 1, { singletonKey: 'a' } as object))
    await expect(adding).rejects.toThrow('tx.add: use "uniqueKey"')
  }))

test('add joins the tx of dure.transact, and refuses an SQL transaction that the store cannot join', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    const rolledBack = dure.transact(async (tx) => {
      await queue.add(1, { tx })
      throw new Error('roll back')
    })
    await expect(rolledBack).rejects.toThrow('roll back')
    await dure.transact((tx) => queue.addMany([2, 3], { tx }))
    const tx = { query: async () => ({ rows: [] }) }
    await expect(queue.add(4, { tx })).rejects.toMatchObject({ code: 'unsupported' })
    await expect(dure.keyspace('a').put('a', 1, { tx } as object)).rejects.toMatchObject({
      code: 'unsupported',
    })
    expect((await queue.count()).waiting).toBe(2)
  }))

test('a job whose worker stopped responding names a blocked event loop among the causes', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const first = start({ livenessTimeoutMs: 2_000 })
    const startMs = runtime.clock.monotonicMs()
    const job = await start().dure.queue('renders').add(1)
    await new Promise<void>(
      (killed) => void first.dure.queue('renders').work(() => new Promise(() => killed(first.kill()))),
    )
    await using _worker = await start()
      .dure.queue('renders')
      .work(() => {}, { attempts: 1 })
    await expect(job.result()).rejects.toThrow('blocked its event loop for longer than livenessTimeoutMs')
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(4_000)
  }))

test('one idempotency key twice in a transaction adds one job', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    await dure.transact((tx) => queue.addMany([1, 2], { tx, idempotencyKey: () => 'a' }))
    expect((await queue.count()).waiting).toBe(1)
    await expect(queue.addMany([1], { idempotencyKey: 'a' as never })).rejects.toMatchObject({
      code: 'invalid',
    })
  }))

test('a worker that cannot store outcomes is unhealthy, though reads work', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue('mails')
    const timeout = new DureError('timeout', 'no response')
    await using _worker = await queue.work(
      () => void vi.spyOn(dure.store, 'commit').mockRejectedValue(timeout),
    )
    const job = await queue.add(1)
    await sleep(3_000)
    expect(await dure.health()).toMatchObject({ isHealthy: false, workers: [{ state: 'retrying' }] })
    vi.mocked(dure.store.commit).mockRestore()
    await job.result()
    expect((await dure.health()).isHealthy).toBe(true)
  }))
