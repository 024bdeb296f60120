import { expect, test } from 'vitest'
import type { Saga, Steps } from '../../../src/entries/index.ts'
import { HOUR, start } from '../jobs/helpers.ts'

interface Options {
  /** How many children lie between the run and the one that receives. */
  readonly depth?: number
  readonly votes?: readonly string[]
  readonly continuesAsNew?: boolean
  readonly calls?: readonly string[]
}

/** Returns a run that is stuck at its last step, after the child of each of its `calls` has received the `votes`. */
async function stuck({
  depth = 0,
  votes = ['yes', 'no'],
  continuesAsNew,
  calls = ['approval'],
}: Options = {}) {
  const { dure, logged } = await start()
  const world = { isDown: true, calls }
  const approve = async (steps: Steps, level: number): Promise<unknown> => {
    if (level > 0) return steps.call('inner', approval, level - 1)
    if (continuesAsNew && level === 0) return steps.continueAsNew(-1)
    const received: unknown[] = []
    for (const at of votes.keys()) received.push(await steps.receive(`vote ${at}`, { sentAs: 'vote' }))
    return received
  }
  const approval: Saga<number, unknown> = dure.saga('approval', approve, { undoOn: [] })
  const order = () => void expect(world.isDown).toBe(false)
  const purchase = dure.saga(
    'purchase',
    async (steps) => {
      const called = await steps.step('quote', () => world.calls)
      const received = await Promise.all(called.map((name) => steps.call(name, approval, depth)))
      await steps.step('order', order, { attempts: 1 })
      return received
    },
    { undoOn: [] },
  )
  await Promise.all([approval.work(), purchase.work()])
  const run = await purchase.start(undefined, { id: 'a' })
  await dure.advance(HOUR)
  for (const name of calls)
    for (const vote of votes) await approval.get(`a/${name}${'/inner'.repeat(depth)}`).send('vote', vote)
  await dure.advance(HOUR)
  const retry = async (keepMessages: boolean, { isDown = false } = {}) => {
    world.isDown = isDown
    expect(await run.retry({ from: 'quote', keepMessages })).toBe(true)
    await dure.advance(HOUR)
    return (await run.state())!
  }
  return { run, world, retry, dropped: () => logged('message-dropped') }
}

test.for([0, 2])('a new child gets the kept messages in order, below %i other children', async (depth) => {
  const { run, retry, dropped } = await stuck({ depth })
  const { state, unreceived } = await retry(true)
  expect([state, unreceived, dropped()]).toEqual(['done', undefined, []])
  expect(await run.result()).toEqual([['yes', 'no']])
})

test('a second retry keeps the messages of a child again, and only once', async () => {
  const { retry, dropped } = await stuck({ calls: ['first', 'second'] })
  expect(await retry(true, { isDown: true })).toMatchObject({ state: 'stuck' })
  const { state, unreceived } = await retry(true)
  expect([state, unreceived, dropped()]).toEqual(['done', undefined, []])
})

test('a retry without keepMessages names the messages of descendants, even if an earlier retry kept them', async () => {
  const { retry, dropped } = await stuck({ depth: 1 })
  await retry(true, { isDown: true })
  expect(await retry(false)).toMatchObject({ state: 'waiting' })
  expect(dropped()).toMatchObject([{ count: 2, steps: ['approval/inner/vote 0', 'approval/inner/vote 1'] }])
})

test('the kept messages of a child that is not called again are unreceived', async () => {
  const { world, retry } = await stuck({ depth: 1 })
  world.calls = []
  expect(await retry(true)).toMatchObject({ state: 'done', unreceived: [{ name: 'vote' }, { name: 'vote' }] })
})

test('a retry whose children have received more than an inbox takes is not refused, and names the messages', async () => {
  const { retry, dropped } = await stuck({ votes: ['x'.repeat(600_000)], calls: ['first', 'second'] })
  expect(await retry(true)).toMatchObject({ state: 'waiting' })
  expect(dropped()).toMatchObject([{ steps: ['first/vote 0', 'second/vote 0'] }])
})

test('a retry names a child that has continued as new, whose earlier messages are gone', async () => {
  const { retry, dropped } = await stuck({ continuesAsNew: true })
  expect(await retry(true)).toMatchObject({ state: 'waiting' })
  expect(dropped()).toMatchObject([{ steps: ['approval'] }])
})
