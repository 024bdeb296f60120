import { expect, test } from 'vitest'
import type { Dure, JobTicket } from '../../../src/entries/index.ts'
import { callApi } from '../../../src/server/api/blocks/testing/call-api.ts'
import { waitMs } from '../waiting.ts'
import { EMPTY } from './queue-suite.ts'

const ticket = ({ id, token }: JobTicket): JobTicket => ({ id, token })

/** Workers that use the HTTP API. The first client serves their claims, and the second all their other requests. */
export function remoteWorkerSuite(clients: () => readonly [Dure, Dure]): void {
  const open = <Data, Result = void>(name: string) => {
    const [first, second] = clients()
    const post = async (dure: Dure, action: string, body: object) => {
      const response = await callApi(dure)(`POST /v1/queues/${name}/${action}`, body)
      expect(response).toMatchObject({ status: 200 })
      return response.body
    }
    return {
      queue: second.queue<Data, Result>(name),
      claim: async (body: object = {}) => (await post(first, 'claim', body)).jobs,
      send: async (action: string, ...jobs: object[]) => (await post(second, action, { jobs })).results,
    }
  }

  test('a batch is claimed, renewed and completed, and the completion can be repeated', async () => {
    const { queue, claim, send } = open<number, number>('remote-batch')
    expect(await claim()).toEqual([])
    const added = [await queue.add(1), await queue.add(2, { idempotencyKey: 'two', priority: 1 })]
    const jobs = await claim({ max: 10 })
    expect(jobs).toMatchObject([
      { id: 'two', data: 2, attempt: 1 },
      { id: added[0]!.id, data: 1 },
    ])
    expect(await send('heartbeat', { ...ticket(jobs[0]), progress: 50 })).toEqual([{ id: 'two', ok: true }])
    expect(await queue.get('two').state()).toMatchObject({ state: 'running', progress: 50 })
    const done = jobs.map((job: JobTicket & { data: number }) => ({ ...ticket(job), result: 10 * job.data }))
    for (const _ of [1, 2])
      expect(await send('complete', ...done)).toMatchObject([{ ok: true }, { ok: true }])
    expect(await Promise.all(added.map((job) => job.result({ waitMs })))).toEqual([10, 20])
    expect(await queue.count()).toMatchObject(EMPTY)
  })

  test('a job whose lease ends runs again, and the late completion is refused', async () => {
    const { queue, claim, send } = open<number, string>('remote-late')
    const added = await queue.add(1)
    const [late] = await claim({ lease_ms: 100 })
    const [second] = await claim({ wait_ms: 30_000 })
    expect(second).toMatchObject({ id: added.id, attempt: 2 })
    expect(second.token).toBeGreaterThan(late.token)
    for (const action of ['heartbeat', 'complete'])
      expect(await send(action, ticket(late))).toMatchObject([{ ok: false, code: 'lease-lost' }])
    await send('complete', { ...ticket(second), result: 'second' })
    expect(await added.result({ waitMs })).toBe('second')
  })

  test('a failed job is retried, snoozed and dead-lettered with its stack', async () => {
    const { queue, claim, send } = open<number>('remote-failures')
    const { id } = await queue.add(1)
    const error = { name: 'KeyError', message: 'to', stack: 'Traceback (most recent call last):' }
    const attempts: number[] = []
    for (const how of [{ error }, { snooze_ms: 0 }, { error, retry_in_ms: 0 }, { error }]) {
      const [job] = await claim({ wait_ms: 30_000, attempts: 3, backoff_ms: 0 })
      attempts.push(job.attempt)
      expect(await send('fail', { ...ticket(job), ...how })).toEqual([{ id, ok: true }])
    }
    expect(attempts).toEqual([1, 2, 2, 3])
    expect(await queue.get(id).state()).toMatchObject({ state: 'failed', attempts: 3, errorDetails: error })
  })

  test('a commit completes a job together with its writes, once', async () => {
    const { queue, claim } = open<number, string>('remote-confirm')
    const added = await queue.add(1)
    const [job] = await claim()
    const dure = clients()[1]
    const confirm = [{ queue: queue.name, ...ticket(job), result: 'paid' }]
    const commit = (value: number, key: string) =>
      callApi(dure)(
        'POST /v1/commit',
        { confirm, puts: [{ keyspace: 'remote-confirm', key: 'k', value }] },
        { headers: { 'idempotency-key': `remote-confirm-${key}` } },
      )
    for (const _ of [1, 2]) expect(await commit(1, 'first')).toMatchObject({ status: 200 })
    expect(await commit(2, 'second')).toMatchObject({ status: 409, body: { code: 'lease-lost' } })
    expect(await added.result({ waitMs })).toBe('paid')
    expect(await dure.keyspace('remote-confirm').get('k')).toMatchObject({ value: 1 })
  })

  test('the limit of a key holds, and a heartbeat reports a cancellation', async () => {
    const { queue, claim, send } = open<string>('remote-keys')
    for (const data of ['a1', 'a2', 'a3']) await queue.add(data, { key: 'a' })
    const [first, ...others] = await claim({ max: 10, per_key: { concurrency: 1 } })
    expect([first, others, await claim()]).toMatchObject([{ data: 'a1', key: 'a' }, [], []])
    await send('complete', ticket(first))
    const [second] = await claim({ max: 10 })
    await queue.get(second.id).cancel()
    expect(await send('heartbeat', ticket(second))).toMatchObject([{ ok: false, code: 'job-cancelled' }])
    expect(await claim({ max: 10 })).toEqual([])
    await send('complete', ticket(second))
    expect(await claim({ max: 10 })).toMatchObject([{ data: 'a3' }])
  })
}
