import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'

const schemaThatAwaits = (ask: () => unknown): StandardSchema<unknown> => ({
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => Promise.resolve(ask()).then(() => ({ value })),
  },
})

test.each(['work', 'workMany'])('a job whose schema hangs once is retried (%s)', (how) =>
  inVirtualTime(async ({ start, eventually }) => {
    await start().dure.queue('q').add(1)
    const ask = vi.fn().mockImplementationOnce(() => new Promise(() => {}))
    const queue = start().dure.queue('q', { schema: schemaThatAwaits(ask) })
    const attempts: number[] = []
    const handle = ({ attempt }: { attempt: number }): void => void attempts.push(attempt)
    const onError = vi.fn()
    const options = { timeoutMs: 1_000, onError }
    if (how === 'work') await queue.work(handle, options)
    else await queue.workMany((jobs) => jobs.forEach(handle), { ...options, size: 2 })
    await eventually(async () => attempts, [2])
    expect(onError.mock.calls).toMatchObject([[{ code: 'timeout' }, {}]])
  }),
)

test('a slow schema takes no time from the handler', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    await start().dure.queue('q').add(1)
    const queue = start().dure.queue('q', { schema: schemaThatAwaits(() => sleep(5_000)) })
    const aborted: boolean[] = []
    await queue.work(({ signal }) => sleep(900).then(() => void aborted.push(signal.aborted)), {
      timeoutMs: 1_000,
      graceMs: 0,
      attempts: 1,
    })
    await eventually(async () => aborted, [false])
  }))
