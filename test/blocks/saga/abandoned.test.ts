import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { logRange, rowKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import type { ChildOptions, Dure, Steps } from '../../../src/entries/index.ts'
import { equalBytes, text, utf8 } from '../../../src/foundation/bytes.ts'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

type Kind = 'child' | 'jobs'
const kinds: readonly Kind[] = ['child', 'jobs']

/** Starts the workers of a child and a queue, each of which ships after three hours. */
async function shipping(dure: Dure, kind: Kind) {
  const effects: string[] = []
  const parcels = dure.queue<null>('parcels')
  const shipment = dure.saga('shipment', async (steps) => {
    await steps.sleep('restocking', 3 * HOUR)
    await steps.step('ship', () => void effects.push('ship'), { undo: () => void effects.push('recall') })
  })
  await Promise.all([shipment.work(), parcels.work(() => void effects.push('ship'))])
  const ship = (steps: Steps, options?: ChildOptions): Promise<unknown> =>
    kind === 'child'
      ? steps.call('ship', shipment, undefined, options)
      : steps.jobs('ship', parcels, [null], { ...options, delayMs: 3 * HOUR })
  return { effects, ship }
}

const untilDeadline = (steps: Steps, shipped: () => Promise<unknown>) =>
  steps.race('in time', { shipped, late: () => steps.sleep('deadline', 2 * HOUR) })

test.for(kinds)('an order that is refunded at its deadline is not shipped by its %s', async (kind) => {
  const { dure, deploy, logged } = await releases()
  const { effects, ship } = await shipping(dure, kind)
  const order = await deploy(async (steps) => {
    await untilDeadline(steps, () => ship(steps))
    await steps.step('refund', () => void effects.push('refund'))
    await steps.sleep('archive', DAY)
  })
  await order.start(0, { id: 'a' })
  await dure.advance(2 * DAY)
  expect(effects).toEqual(['refund'])
  expect(logged('work-abandoned')).toMatchObject([{ where: 'saga order', step: 'ship' }])
})

test.for(
  (['loses a race', 'returns', 'continues as new'] as const).flatMap((way) =>
    ([undefined, 'stop', 'continue'] as const).map((ifAbandoned) => ({ way, ifAbandoned })),
  ),
)('a fan-out with ifAbandoned $ifAbandoned whose caller $way', async ({ way, ifAbandoned }) => {
  const { dure, deploy } = await releases()
  const started: number[] = []
  const mails = dure.queue<number>('mails')
  await mails.work(({ data }) => dure.sleep(MINUTE).then(() => void started.push(data)), { concurrency: 1 })
  const campaign = await deploy(async (steps, generation) => {
    const sent = () => steps.jobs('mails', mails, range(120), { ifAbandoned })
    const recalled = () => steps.receive('recall')
    if (generation === 0)
      await (way === 'loses a race'
        ? steps.race('send', { sent, recalled })
        : Promise.race([sent(), recalled()]))
    if (way === 'continues as new' && generation === 0) return steps.continueAsNew(1)
    return way === 'returns' || steps.receive('never')
  })
  const run = await campaign.start(0, { id: 'a' })
  await dure.advance(1.5 * MINUTE)
  await run.send('recall')
  await dure.advance(3 * HOUR)
  expect(started).toEqual(range(ifAbandoned === 'continue' ? 120 : 2))
  expect(await stateOf(run)).toBe(way === 'returns' ? 'done' : 'waiting')
})

test('a fan-out whose branch loses while its jobs are being added leaves none of them', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const mails = dure.queue<number>('mails')
    const commit = store.commit.bind(store)
    store.commit = (...args) => sleep(10).then(() => commit(...args))
    const campaign = dure.saga('campaign', async (steps) => {
      await steps.race('send', {
        sent: () => steps.jobs('mails', mails, range(1_000)),
        recalled: () => steps.step('recall', () => sleep(35)),
      })
      await steps.receive('never')
    })
    await campaign.work()
    await campaign.start(undefined, { id: 'a' })
    await sleep(50)
    expect((await mails.count()).waiting).toBeGreaterThan(0)
    await sleep(MINUTE)
    expect((await mails.count()).waiting).toBe(0)
  }))

test.for(kinds)('a call that is never awaited starts its %s, which may continue', async (kind) => {
  const { dure, deploy, logged } = await releases()
  const { effects, ship } = await shipping(dure, kind)
  const order = await deploy((steps, isDetached) => {
    void ship(steps, isDetached ? { ifAbandoned: 'continue' } : {})
  })
  await order.start(1, { id: 'detached' })
  await dure.advance(DAY)
  expect([effects, logged('step-abandoned')]).toEqual([['ship'], []])
  await order.start(0, { id: 'forgotten' })
  await dure.advance(DAY)
  expect([effects, logged('step-abandoned').length]).toEqual([['ship'], 1])
})

test.for(kinds)('a crash right after the decision of a race does not spare the %s', (kind) =>
  inVirtualTime(async ({ start, sleep }) => {
    const [crashing, other] = [start({ logger: recordingLogger() }), start({ logger: recordingLogger() })]
    const define = async (dure: Dure) => {
      const { effects, ship } = await shipping(dure, kind)
      const order = dure.saga('order', async (steps) => {
        await untilDeadline(steps, () => ship(steps))
        await steps.receive('never')
      })
      await order.work()
      return { order, effects }
    }
    let hasCrashed = false
    const commit = crashing.store.commit.bind(crashing.store)
    crashing.store.commit = async (changes, options) => {
      const result = await commit(changes, options)
      const decision = rowKey('order', 'log', 'a', 'in time')
      hasCrashed ||= changes.operations.some((each) => 'key' in each && equalBytes(each.key, decision))
      if (hasCrashed) crashing.kill()
      return result
    }
    await (await define(crashing.dure)).order.start(undefined, { id: 'a' })
    await sleep(2 * HOUR + MINUTE)
    const { effects } = await define(other.dure)
    await sleep(2 * HOUR)
    expect([hasCrashed, effects]).toEqual([true, []])
  }),
)

test.for(kinds.flatMap((kind) => [1, 2.5, 4].map((hours) => ({ kind, hours }))))(
  'the $kind of a step without a recorded policy continues, after an upgrade at hour $hours',
  async ({ kind, hours }) => {
    const { dure, define, deploy } = await releases()
    const { effects, ship } = await shipping(dure, kind)
    const bodyWith = (options?: ChildOptions) => async (steps: Steps) => {
      await untilDeadline(steps, () => ship(steps, options))
      await steps.sleep('archive', DAY)
    }
    await deploy(bodyWith({ ifAbandoned: 'continue' }))
    const run = await define(() => {}).start(0, { id: 'a' })
    await dure.advance(hours * HOUR)
    // These are the rows of 0.8.0.
    for (const { key, value } of await Array.fromAsync(dure.store.range(logRange('order', 'a'))))
      await dure.store.put(key, utf8(JSON.stringify({ ...JSON.parse(text(value)), ifAbandoned: undefined })))
    await deploy(bodyWith())
    await dure.advance(2 * DAY)
    expect([await stateOf(run), effects]).toEqual(['done', ['ship']])
  },
)

test.for(kinds.flatMap((kind) => [false, true].map((isCaught) => ({ kind, isCaught }))))(
  'a bug in another branch ends the $kind only if it is caught ($isCaught)',
  async ({ kind, isCaught }) => {
    const { dure, deploy } = await releases()
    const { effects, ship } = await shipping(dure, kind)
    const bodyWith = (check: () => void) => async (steps: Steps) => {
      const race = steps.race('first', {
        shipped: () => ship(steps),
        recalled: () =>
          steps
            .sleep('cooling off', HOUR)
            .then(check)
            .then(() => steps.receive('recall')),
      })
      await (isCaught ? race.catch(() => steps.sleep('archive', DAY)) : race)
    }
    const run = await (await deploy(bodyWith(fail))).start(0, { id: 'a' })
    await dure.advance(2 * HOUR)
    if (!isCaught) await deploy(bodyWith(() => {}))
    await dure.advance(2 * DAY)
    expect([await stateOf(run), effects]).toEqual(['done', isCaught ? [] : ['ship']])
  },
)

test('a fan-out with an unknown ifAbandoned adds no job', async () => {
  const { dure, deploy } = await releases()
  const { effects, ship } = await shipping(dure, 'jobs')
  const run = await (await deploy((steps) => ship(steps, { ifAbandoned: 'keep' as never }))).start(0, {
    id: 'a',
  })
  await dure.advance(4 * HOUR)
  expect([(await run.state())?.error, effects]).toEqual([expect.stringContaining('ifAbandoned is'), []])
})

test("the jobs of a fan-out obey the limit and the pause of their run's key", async () => {
  const { dure } = await start()
  const pages = dure.queue<string>('pages', { perKey: { concurrency: 1 } })
  const read: string[] = []
  await pages.key('suspended').pause()
  await pages.work(({ data }) => dure.sleep(MINUTE).then(() => void read.push(data)), { concurrency: 10 })
  const upload = dure.saga(
    'upload',
    (steps) =>
      steps.jobs(
        'read',
        pages,
        range(3).map((page) => `${steps.id} ${page}`),
      ),
    {
      perKey: { concurrency: 1 },
    },
  )
  await upload.work()
  for (const key of ['free', 'suspended']) await upload.start(undefined, { id: key, key })
  await dure.advance(1.5 * MINUTE)
  expect(read).toEqual(['free 0'])
  await dure.advance(HOUR)
  expect([read, await stateOf(upload.get('free'))]).toEqual([['free 0', 'free 1', 'free 2'], 'done'])
})

test("the option key and the queue's key function replace the run's key", async () => {
  const { dure } = await start()
  const plain = dure.queue<string, string>('plain')
  const keyed = dure.queue<string, string>('keyed', { key: (data) => data || undefined })
  for (const queue of [plain, keyed]) await queue.work(({ key = 'none' }) => key)
  const saga = dure.saga('upload', async (steps) => [
    ...(await steps.jobs('inherited', plain, [''])),
    ...(await steps.jobs('option', plain, [''], { key: 'own' })),
    ...(await steps.jobs('function', keyed, ['derived', ''])),
  ])
  await saga.work()
  const run = await saga.start(undefined, { id: 'a', key: 'acme' })
  expect(await run.result()).toEqual(['acme', 'own', 'derived', 'none'])
})
