import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { SubscribeOptions } from '../../blocks/topic/subscribe-options.ts'
import { deployment, elapse, upTo, within } from './testing/deployment.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] }))
afterEach(() => void vi.useRealTimers())

const CONTINUE = { ifExpired: 'continue' } as const

/** A group whose handler confirms even numbers, which are in partition 0, and dead-letters negative ones. */
function group() {
  const { kafka, start } = deployment()
  const operator = start()
  const handled: number[] = []
  return {
    kafka,
    operator,
    handled,
    async publish(...numbers: number[]): Promise<void> {
      for (const number of numbers) await within(1_000, operator.topic.publish(number))
    },
    async join(options?: SubscribeOptions<number>) {
      const { dure, topic, logger } = start()
      const joining = topic.subscribe(
        'mail',
        async (event) => {
          if (event.data < 0) throw new Error('negative')
          await dure.transact((tx) => tx.confirm(event))
          handled.push(event.data)
        },
        { onError: (_, { data }) => (data < 0 ? 'dead-letter' : 'retry'), ...options },
      )
      const ended = joining.then((member) => member.ended).catch((error: unknown) => error)
      const member = await within(1_000, joining)
      await elapse(2_000)
      return { dure, logger, ended, leave: () => within(5_000, member.close()) }
    },
    deadLetters: () => within(100, Array.fromAsync(operator.topic.deadLetters('mail'))),
  }
}

describe('events that expire before a group handles them', () => {
  async function overtaken() {
    const world = group()
    await world.publish(2, -2, 1)
    await (await world.join()).leave()
    await world.publish(4, 6, 8, 3)
    world.kafka.partitions[0]!.start = 4
    world.handled.length = 0
    return world
  }

  test('are reported and passed with ifExpired', async () => {
    const { join, handled } = await overtaken()
    const { logger } = await join(CONTINUE)
    expect(handled.toSorted()).toEqual([3, 8])
    expect(logger.entries).toMatchObject([{ message: expect.stringContaining('up to 2 events expired') }])
  })

  test('stop the group, and the move that the error names repairs it', async () => {
    const { join, handled, operator, deadLetters } = await overtaken()
    expect(await (await join()).ended).toMatchObject({
      code: 'compacted',
      message: expect.stringContaining('dure topic move orders mail --to retained'),
    })
    const move = (dryRun: boolean) => within(5_000, operator.topic.move('mail', { to: 'retained', dryRun }))
    expect(await move(true)).toMatchObject({ expired: 2 })
    expect(await move(false)).toMatchObject({ expired: 2 })
    expect(await move(false)).toMatchObject({ expired: 0 })
    await join()
    expect(handled.toSorted()).toEqual([3, 8])
    expect(await deadLetters()).toMatchObject([{ data: -2 }])
  })
})

describe.each([
  ['fewer', [-4, 10]],
  ['more', [-4, 10, 12, 14, 16]],
])('a topic that is recreated, and gets %s events than before', (_, events) => {
  test.each(['stopped', 'running', 'moved'])('is read from its start by a %s group', async (state) => {
    const { kafka, publish, join, handled, operator, deadLetters } = group()
    await publish(-2, 2, 4, 6)
    const first = await join(CONTINUE)
    if (state !== 'running') await first.leave()
    kafka.recreate()
    handled.length = 0
    await publish(...events)
    if (state === 'moved') await within(5_000, operator.topic.move('mail', { to: 'retained' }))
    const { logger } = state === 'running' ? first : await join(state === 'moved' ? {} : CONTINUE)
    await elapse(10_000)
    expect(handled).toEqual(events.slice(1))
    expect(logger.events().includes('topic-replaced')).toBe(state !== 'moved')
    expect(await deadLetters()).toMatchObject([{ data: -4 }, { data: -2 }])
  })
})

test.each(['stopped', 'running'])('a recreated topic ends a %s group until it is moved', async (state) => {
  const { kafka, publish, join, handled, operator } = group()
  await publish(2, 4)
  const first = await join()
  if (state === 'stopped') await first.leave()
  kafka.recreate()
  await publish(10, 12, 14)
  const { ended, dure } = state === 'stopped' ? await join() : first
  expect(await within(10_000, ended)).toMatchObject({
    code: 'compacted',
    message: expect.stringContaining('dure topic move orders mail --to'),
  })
  expect(await within(2_000, dure.health())).toMatchObject({ isHealthy: false })
  expect(handled).toEqual([2, 4])
  await within(5_000, operator.topic.move('mail', { to: 'start' }))
  await join()
  expect(handled).toEqual([2, 4, 10, 12, 14])
})

test('a group cannot keep offsets that a new topic has not reached', async () => {
  const { kafka, publish, join, operator } = group()
  await publish(2, 4)
  await (await join()).leave()
  kafka.recreate()
  await publish(2)
  const moving = operator.topic.move('mail', { to: 'same' }).catch((error: unknown) => error)
  expect(await within(5_000, moving)).toMatchObject({ code: 'invalid' })
})

test('a group keeps its offsets in a mirror, and its dead letters if it is then moved to the start', async () => {
  const { kafka, publish, join, handled, operator, deadLetters } = group()
  await publish(-2)
  await (await join()).leave()
  kafka.recreate()
  await publish(-4, 10)
  expect(await within(5_000, operator.topic.move('mail', { to: 'same' }))).toMatchObject({ lagAfter: 1 })
  await join()
  expect(handled).toEqual([10])
  await within(5_000, operator.topic.move('mail', { to: 'start' }))
  await elapse(2_000)
  expect(handled).toEqual([10, 10])
  const letters = await deadLetters()
  expect(letters).toMatchObject([{ data: -4 }, { data: -2 }])
  await within(100, letters[1]!.replay({ data: 20 }))
  await elapse(2_000)
  expect(handled).toEqual([10, 10, 20])
})

describe('a projection of a recreated topic', () => {
  async function projected() {
    const { kafka, start } = deployment()
    const { topic, total, logger } = start()
    const publish = async (...numbers: number[]) => {
      for (const number of numbers) await within(1_000, topic.publish(number))
      // Like the records of another producer, they have no id.
      for (const record of kafka.partitions[0]!.records)
        Object.assign(record, { headers: [], timestamp: BigInt(Date.now()) })
    }
    await publish(2, 4, 6)
    const running = await within(1_000, total().run())
    await within(5_000, total().upTo('end'))
    await within(5_000, running.close())
    kafka.recreate()
    return { publish, total, logger }
  }

  test("does not reach 'end' with the checkpoint of the old topic", async () => {
    const { publish, total } = await projected()
    await publish(10)
    await expect(within(5_000, total().upTo('end'))).rejects.toMatchObject({ code: 'invalid' })
  })

  test('notices it by the time of its last event, if records have no id', async () => {
    const { publish, total, logger } = await projected()
    await publish(10, 12, 14, 16)
    await within(1_000, total().run())
    await elapse(5_000)
    expect(logger.entries[0]!.message).toContain('an event of another time')
    expect((await within(100, total().get('all'))).value).toBe(12)
  })
})

describe('a new leader', () => {
  test.each([
    ['stopped', [10]],
    ['stopped', [10, 12, 14]],
    ['running', [10]],
    ['running', [10, 12, 14]],
  ])('that has lost events makes a %s group return, and handle %j once', async (state, events) => {
    const { kafka, publish, join, handled, deadLetters } = group()
    await publish(2, 1, 4, -2)
    let members = [await join(), await join()]
    if (state === 'stopped') for (const member of members) await member.leave()
    kafka.elect(0, 1)
    await publish(...events)
    if (state === 'stopped') members = [await join(), await join()]
    await elapse(10_000)
    expect(handled.slice(3)).toEqual(events)
    const logged = members.flatMap(({ logger }) => logger.events())
    expect(logged.filter((event) => event === 'log-truncated')).toHaveLength(1)
    expect(await deadLetters()).toMatchObject([{ data: -2 }])
  })

  test('that has all events is not reported', async () => {
    const { kafka, publish, join, handled } = group()
    await publish(2)
    const first = await join()
    kafka.elect(0)
    await publish(4)
    await elapse(2_000)
    await first.leave()
    kafka.elect(0)
    await publish(6)
    const second = await join()
    expect(handled).toEqual([2, 4, 6])
    expect([...first.logger.events(), ...second.logger.events()]).toEqual([])
  })

  test('that has lost events ends a read which has returned them', async () => {
    const { kafka, publish, operator } = group()
    await publish(2, 4)
    const ended = Array.fromAsync(operator.topic.read()).catch((error: unknown) => error)
    await elapse(1_000)
    kafka.elect(0, 1)
    await publish(6, 8)
    expect(await within(10_000, ended)).toMatchObject({ code: 'compacted' })
  })
})

test('a publish waits out a quota, unless it has its own timeout', async () => {
  const { kafka, operator, publish } = group()
  kafka.throttleMs = 25_000
  await publish(0)
  const impatient = operator.topic.publish(2, { timeoutMs: 1_000 }).catch((error: Error) => error.message)
  await within(60_000, Promise.all(upTo(5).map((number) => operator.topic.publish(2 * number))))
  expect(await impatient).toContain('quota')
})
