// The only system test in `npm test`: a job and a saga on a real disk, and on real node processes.
import { type Dure, open } from 'dure'
import { testCluster } from 'dure/testing'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const WAIT = { waitMs: 120_000 }

function application(dure: Dure) {
  const squares = dure.queue<number, number>('squares')
  const order = dure.saga('order', async (steps, price: number) => {
    const tax = await steps.step('tax', () => price / 10)
    return steps.step('total', () => price + tax)
  })
  return {
    async enqueue() {
      const { id } = await squares.add(7)
      await order.start(50, { id: 'o-1' })
      return id
    },
    async finish(jobId: string) {
      await using _jobs = await squares.work(({ data }) => data * data)
      await using _sagas = await order.work()
      return { job: await squares.get(jobId).result(WAIT), saga: await order.get('o-1').result(WAIT) }
    },
  }
}

test('a job and a saga in a directory complete after it is reopened', async () => {
  const directory = temporaryDirectory('smoke')
  const first = await open({ directory })
  const jobId = await application(first).enqueue()
  await first.close()

  await using second = await open({ directory })
  expect(await application(second).finish(jobId)).toEqual({ job: 49, saga: 55 })
})

test('a job and a saga on three nodes complete after the leader is killed', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, onTestFailed })
  const app = application(await cluster.open())
  const jobId = await app.enqueue()
  await cluster.kill(await cluster.leader())
  await cluster.leader()
  expect(await app.finish(jobId)).toEqual({ job: 49, saga: 55 })
})
