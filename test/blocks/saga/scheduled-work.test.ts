import { expect, onTestFinished, test, vi } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

test('a run that is late for its computed delay continues at once', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const saga = await deploy(async (steps, dueAtMs) => {
    await steps.sleep('due', dueAtMs - Date.now())
    const waitMs = dueAtMs - Date.now()
    const first = await steps.receive('first', { waitMs })
    return [first, await steps.receive('second', { waitMs }).catch(({ code }) => code)]
  })
  await dure.transact(async (tx) => {
    await saga.start(Date.now() - HOUR, { id: 'a', tx })
    await saga.get('a').send('first', 'sent', { tx })
  })
  await dure.advance(1_000)
  expect(await saga.get('a').result({ waitMs: 0 })).toEqual(['sent', 'not-acquired'])
})

test.for([
  ['stop', false],
  ['stop', true],
  ['cancel', false],
  ['cancel', true],
] as const)(
  'a start after %s warns that it does not replace the run (in a transaction: %s)',
  async ([end, isInTx]) => {
    const { dure, deploy, logged } = await releases({ undoOn: [] })
    const saga = await deploy((steps) => steps.sleep('due', HOUR))
    const replace = async (old: string, id: string) => {
      if (isInTx)
        return dure.transact(async (tx) => {
          await saga.get(old)[end]('edited', { tx })
          await saga.start(0, { id, tx })
        })
      await saga.get(old)[end]('edited')
      await saga.start(0, { id })
    }
    await saga.start(0, { id: 'a' })
    await saga.start(0, { id: 'a' })
    await replace('a', 'b')
    expect(logged('start-ignored')).toHaveLength(0)
    await replace('b', 'b')
    expect(logged('start-ignored')).toHaveLength(1)
  },
)

test.for([
  ['step', 'jobs', 'url', 'stuck'],
  ['jobs', 'step', 'url', 'stuck'],
  ['step', 'jobs', undefined, 'done'],
] as const)(
  'after a change from %s to %s, a run with the result %s is %s',
  async ([from, to, result, state]) => {
    const { dure, define, deploy } = await releases({ undoOn: [] })
    const queue = dure.queue<number, unknown>('publish')
    await queue.work(() => result)
    const body = (kind: 'jobs' | 'step') => async (steps: Steps) => {
      await (kind === 'jobs' ? steps.jobs('publish', queue, [1]) : steps.step('publish', () => result))
      await steps.sleep('later', 2 * MINUTE)
    }
    const run = await (await deploy(body(from))).start(0, { id: 'a' })
    await dure.advance(MINUTE)
    expect((await define(body(to)).checkReplay()).affected).toBe(Number(state === 'stuck'))
    await deploy(body(to))
    await dure.advance(3 * MINUTE)
    expect(await stateOf(run)).toBe(state)
    await deploy(body(from))
    await dure.advance(3 * MINUTE)
    expect(await stateOf(run)).toBe('done')
  },
)

test('a run that branches on the clock is stuck with advice that needs no deploy', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const saga = await deploy(async (steps, dueAtMs) => {
    if (Date.now() < dueAtMs) await steps.sleepUntil('due', dueAtMs)
  })
  const run = await saga.start(Date.now() + HOUR, { id: 'a' })
  await dure.advance(HOUR + 1_000)
  expect((await run.state())?.error).toContain('such as Date.now(), read that value in a step')
})

test('a sleep that a cancellation interrupted does not become done when its time passes', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const saga = await deploy((steps) => steps.sleep('first', MINUTE).then(() => steps.sleep('second', HOUR)))
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(2 * MINUTE)
  await run.cancel()
  await dure.advance(2 * HOUR)
  expect((await run.state())?.steps.map(({ state }) => state)).toEqual(['done', 'undone'])
})

test('a worker that collects jobs from many queues causes no warning about listeners', async () => {
  const emitWarning = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => emitWarning.mockRestore())
  const { dure } = await start()
  const queues = range(12).map((index) => dure.queue<number>(`provider-${index}`))
  const body = (steps: Steps) => Promise.all(queues.map((queue) => steps.jobs(queue.name, queue, [1])))
  const saga = dure.saga('post', body, { undoOn: [] })
  await saga.work()
  await saga.start(undefined, { id: 'a' })
  await dure.drain()
  expect(emitWarning).not.toHaveBeenCalled()
})
