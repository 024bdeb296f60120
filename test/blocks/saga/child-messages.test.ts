import { expect, test } from 'vitest'
import type { Saga, Steps } from '../../../src/entries/index.ts'
import { DAY, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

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
    expect(await run.retry({ from: 'quote', keepMessages, repeat: ['approval'] })).toBe(true)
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

test('a retry over the messages of descendants needs keepMessages, even if an earlier retry kept them', async () => {
  const { run, retry, dropped } = await stuck({ depth: 1 })
  await retry(true, { isDown: true })
  await expect(run.retry({ from: 'quote' })).rejects.toThrow(/approval\/inner\/vote 0.*keepMessages/)
  expect([await retry(false), dropped()]).toMatchObject([{ state: 'waiting' }, []])
})

test('a retry over children that have received nothing needs no keepMessages', async () => {
  const { run } = await stuck({ depth: 1, votes: [] })
  expect(await run.retry({ from: 'quote' })).toBe(true)
})

test('the kept messages of a child that is not called again are unreceived', async () => {
  const { world, retry } = await stuck({ depth: 1 })
  world.calls = []
  expect(await retry(true)).toMatchObject({ state: 'done', unreceived: [{ name: 'vote' }, { name: 'vote' }] })
})

test('a retry whose children have received more than an inbox takes is not refused, and names those left out', async () => {
  const { retry, dropped } = await stuck({ votes: ['x'.repeat(600_000)], calls: ['first', 'second'] })
  expect(await retry(true)).toMatchObject({ state: 'waiting' })
  expect(dropped()).toMatchObject([{ steps: ['second'] }])
})

test('a retry names a child that has continued as new, whose earlier messages are gone', async () => {
  const { retry, dropped } = await stuck({ continuesAsNew: true })
  expect(await retry(true)).toMatchObject({ state: 'waiting' })
  expect(dropped()).toMatchObject([{ steps: ['approval'] }])
})

interface Purchase {
  /** How many calls lead to the body. With 0, the run itself executes it. */
  readonly depth?: number
  readonly keepMs?: number
}

/** Returns a run that is stuck beside `body`, which may still be waiting. */
async function stuckBeside(body: (steps: Steps) => unknown, { depth = 1, keepMs = DAY }: Purchase = {}) {
  const { dure, logged } = await start()
  const world = { isDown: true, canRefund: true }
  const descend = (steps: Steps, level: number): unknown =>
    level === 0 ? body(steps) : steps.call('inner', approval, level - 1)
  const approval: Saga<number, unknown> = dure.saga('approval', descend, { undoOn: [], keepMs })
  const purchase = dure.saga(
    'purchase',
    async (steps) => {
      await steps.step('quote', () => {}, { undo: () => void expect(world.canRefund).toBe(true) })
      const order = async () => {
        await steps.sleep('wait', HOUR)
        await steps.step('order', () => void expect(world.isDown).toBe(false), { attempts: 1 })
      }
      return (await Promise.all([descend(steps, depth), order()]))[0]
    },
    { undoOn: [] },
  )
  await Promise.all([approval.work(), purchase.work()])
  const run = await purchase.start(undefined, { id: 'a' })
  await dure.advance(MINUTE)
  const receiver = (round = '') => (depth === 0 ? run : approval.get(`a${round}${'/inner'.repeat(depth)}`))
  const retry = async ({ isDown = false } = {}) => {
    world.isDown = isDown
    expect(await run.retry({ from: 'quote', keepMessages: true })).toBe(true)
  }
  const result = async () => {
    await dure.advance(DAY)
    expect(logged('message-dropped')).toEqual([])
    return run.result({ waitMs: 0 })
  }
  return { dure, run, world, receiver, retry, result, logged }
}

const twoVotes = async (steps: Steps) => [
  await steps.receive('first', { sentAs: 'vote' }),
  await steps.receive('second', { sentAs: 'vote' }),
]

test.for([1, 2])('a kept message keeps its idempotency key, %i calls deep', async (depth) => {
  const { dure, receiver, retry, result } = await stuckBeside(twoVotes, { depth })
  await receiver().send('vote', 'alice', { idempotencyKey: 'alice' })
  await dure.advance(2 * HOUR)
  await retry()
  await dure.advance(MINUTE)
  for (const who of ['alice', 'bob']) await receiver('~1').send('vote', who, { idempotencyKey: who })
  expect(await result()).toEqual(['alice', 'bob'])
})

test('a question that is repeated to the new child waits for its reply', async () => {
  const { dure, receiver, retry } = await stuckBeside(async (steps) => {
    await steps.sleep('cool off', 5 * HOUR)
    for await (const { reply } of steps.messages('input', ['price'])) await reply(40)
  })
  const ask = (round: string, waitMs: number) =>
    receiver(round).ask('price', undefined, { idempotencyKey: 'once', waitMs })
  const first = ask('', MINUTE).catch(({ message }) => message)
  await dure.advance(2 * HOUR)
  expect(await first).toContain('has not replied')
  await retry()
  await dure.advance(MINUTE)
  const [reply] = await Promise.all([ask('~1', 6 * HOUR), dure.advance(6 * HOUR)])
  expect(reply).toBe(40)
})

test.for([1, 2])(
  'messages that the old child accepts around the retry are kept, %i calls deep',
  async (depth) => {
    const { dure, receiver, retry, result } = await stuckBeside(twoVotes, { depth })
    await dure.advance(2 * HOUR)
    await receiver().send('vote', 'before')
    await retry()
    await receiver().send('vote', 'after')
    expect(await result()).toEqual(['before', 'after'])
  },
)

test.for([1, 2])('unread messages survive two retries, %i calls deep', async (depth) => {
  const body = async (steps: Steps) => {
    await steps.sleep('cool off', 5 * HOUR)
    return twoVotes(steps)
  }
  const { dure, receiver, retry, result } = await stuckBeside(body, { depth })
  await receiver().send('vote', 'alice')
  await dure.advance(2 * HOUR)
  await retry({ isDown: true })
  await dure.advance(2 * HOUR)
  await receiver('~1').send('vote', 'bob')
  await retry()
  expect(await result()).toEqual(['alice', 'bob'])
})

test('descendants outlive their retention until a slow retry has their messages', async () => {
  const { dure, world, receiver, retry, result } = await stuckBeside(twoVotes, { depth: 2, keepMs: MINUTE })
  for (const who of ['alice', 'bob']) await receiver().send('vote', who)
  await dure.advance(2 * HOUR)
  world.canRefund = false
  await retry()
  await dure.advance(HOUR)
  world.canRefund = true
  expect(await result()).toEqual(['alice', 'bob'])
  expect(await receiver().state()).toBeUndefined()
})

test.for([0, 1])(
  'the results of run.skip are not kept, and a warning names them, %i calls deep',
  async (depth) => {
    const body = async (steps: Steps) => {
      await steps.sleep('cool off', 5 * MINUTE)
      const address = await steps.receive('where to', { sentAs: 'address' })
      for await (const { value } of steps.messages('input', ['item'])) return [address, value]
      return [address]
    }
    const { dure, run, receiver, retry, logged } = await stuckBeside(body, { depth })
    const skips = { 'cool off': 'no message', 'where to': 'Seoul', 'input 1': { name: 'item', value: 'tea' } }
    for (const [step, value] of Object.entries(skips)) {
      expect(await receiver().skip(step, value)).toBe(true)
      await dure.advance(MINUTE)
    }
    await dure.advance(2 * HOUR)
    await retry()
    await dure.advance(10 * MINUTE)
    const steps = ['where to', 'input 1'].map((step) => 'inner/'.repeat(depth) + step)
    expect(logged('message-dropped')).toMatchObject([{ steps }])
    await receiver('~1').send('address', 'Busan')
    await receiver('~1').send('item', 'coffee')
    await dure.advance(DAY)
    expect(await run.result({ waitMs: 0 })).toEqual(['Busan', 'coffee'])
  },
)
