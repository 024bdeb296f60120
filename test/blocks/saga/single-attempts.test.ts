import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { fail, HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { releases } from './releases.ts'

test.for([
  'a step with one attempt',
  'a step with one attempt that another step aborts',
  'a job with one attempt',
  'a job that onError dead-letters',
  'a job that onError skips',
  'a job that fails while its run is stuck',
  'a job that fails together with one that may be retried',
] as const)('only an operator repeats %s', async (kind) => {
  const { dure, deploy } = await releases({ undoOn: [] })
  let isDown = true
  let calls = 0
  const post = () => ++calls && isDown && fail('hang up')
  const quickly = { attempts: 2, backoffMs: 0 }
  const queue = dure.queue<string, unknown>('posts')
  await queue.work(
    async ({ data }) => {
      if (data === 'other') return isDown && fail('503')
      if (data === 'slow') await dure.sleep(5_000)
      return post()
    },
    {
      ...quickly,
      concurrency: 2,
      onError: (_, { data }) => (data === 'dead-letter' || data === 'skip' ? data : 'retry'),
    },
  )
  const upAtMs = Date.now() + 10_000
  const besideOutage = (steps: Steps, first: Promise<unknown>) =>
    Promise.all([first, steps.step('mail', () => Date.now() < upAtMs && fail('503'), quickly)])
  const bodies: Record<typeof kind, (steps: Steps) => unknown> = {
    'a step with one attempt': (steps) => steps.step('post', post, { attempts: 1 }),
    'a step with one attempt that another step aborts': (steps) =>
      besideOutage(
        steps,
        steps.step('post', () => dure.sleep(5_000).then(post), { attempts: 1 }),
      ),
    'a job with one attempt': (steps) => steps.jobs('post', queue, ['plain'], { attempts: 1 }),
    'a job that onError dead-letters': (steps) => steps.jobs('post', queue, ['dead-letter']),
    'a job that onError skips': (steps) => steps.jobs('post', queue, ['skip']),
    'a job that fails while its run is stuck': (steps) =>
      besideOutage(steps, steps.jobs('post', queue, ['slow'], { attempts: 1 })),
    'a job that fails together with one that may be retried': (steps) =>
      steps.jobs('post', queue, ['other', 'dead-letter']),
  }
  const run = await (await deploy(bodies[kind])).start(0, { id: 'a' })
  await dure.advance(HOUR)
  const { state, retryAtMs } = (await run.state())!
  expect([state, retryAtMs, calls]).toEqual(['stuck', undefined, 1])
  isDown = false
  await run.retry()
  await dure.advance(MINUTE)
  expect([(await run.state())?.state, calls]).toEqual(['done', 2])
})
