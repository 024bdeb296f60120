import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'
import { rowKey } from '../../../src/blocks/queue/job-rows.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { DureError } from '../../../src/foundation/errors.ts'

/** Starts a process whose store is down. */
function startInOutage({ start }: Processes) {
  const logger = recordingLogger()
  const { dure, store } = start({ logger })
  const outage = withOutages(store)
  outage.isDown = true
  return { dure, store, outage, logger }
}

const keyed = { key: () => 'alice', perKey: { concurrency: 1 } }

interface Block {
  start(dure: Dure, handle: () => void): AsyncDisposable | Promise<AsyncDisposable>
  feed?(dure: Dure): Promise<unknown>
}

const add = (dure: Dure) => dure.queue('mails', keyed).add(1)
const publish = (dure: Dure) => dure.topic('orders').publish(1)
const order = (dure: Dure, handle = () => {}) =>
  dure.saga('order', (steps) => steps.step('pay', handle), keyed)

const blocks: Record<string, Block> = {
  'a worker with perKey': { start: (dure, handle) => dure.queue('mails', keyed).work(handle), feed: add },
  'a batch worker with perKey': {
    start: (dure, handle) => dure.queue('mails', keyed).workMany(handle, { size: 2 }),
    feed: add,
  },
  'a saga worker with perKey': {
    start: (dure, handle) => order(dure, handle).work(),
    feed: (dure) => order(dure).start(1, { id: 'o1' }),
  },
  'a subscription': {
    start: (dure, handle) => dure.topic('orders').subscribe('bill', handle),
    feed: publish,
  },
  'a projection': {
    start: (dure, handle) =>
      dure.projection('totals', { from: dure.topic('orders'), version: 1, handle }).run(),
    feed: publish,
  },
  'a schedule': { start: (dure, handle) => dure.schedule('report', { everyMs: 1_000 }, handle) },
  'an election': { start: (dure, handle) => dure.elect('leader', handle) },
}

test.for(Object.entries(blocks))('%s starts during an outage, and works once it ends', ([, block]) =>
  inVirtualTime(async (processes) => {
    const { dure, outage, logger } = startInOutage(processes)
    const handle = vi.fn<() => void>()
    await using _worker = await block.start(dure, handle)
    await block.feed?.(processes.start().dure)
    await processes.sleep(30_000)
    expect((await dure.health()).workers).toMatchObject([{ state: 'retrying' }])
    expect(logger.events()).toContain('retrying')
    outage.isDown = false
    await processes.retry(() => expect(handle).toHaveBeenCalled())
    await processes.eventually(async () => (await dure.health()).isHealthy, true)
  }),
)

test.for(Object.entries(blocks))('%s can be closed before the outage ends', ([, block]) =>
  inVirtualTime(async (processes) => {
    const { dure } = startInOutage(processes)
    await (await block.start(dure, () => {}))[Symbol.asyncDispose]()
    expect((await dure.health()).workers).toEqual([])
  }),
)

test('a worker claims no job until its limits have replaced the stored ones', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const earlier = start().dure.queue('mails', { ...keyed, perKey: { concurrency: 5 } })
    await (await earlier.work(() => {})).close()
    await earlier.addMany([1, 2, 3])
    const { dure, store } = start({ logger: recordingLogger() })
    const put = vi.spyOn(store, 'put').mockRejectedValue(new DureError('unavailable', 'no leader'))
    const running: number[] = []
    let count = 0
    const handle = async () => {
      running.push(++count)
      await sleep(100)
      count--
    }
    await using _worker = await dure.queue('mails', keyed).work(handle, { concurrency: 5 })
    await sleep(30_000)
    expect(running).toEqual([])
    put.mockRestore()
    await eventually(async () => running, [1, 1, 1])
  }))

test('raised limits apply to a blocked key, also if the response to their write was lost', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const started: unknown[] = []
    const handle = ({ data }: { readonly data: unknown }) => {
      started.push(data)
      return sleep(3_600_000)
    }
    const earlier = start({ logger: recordingLogger() }).dure.queue('mails', keyed)
    await earlier.work(handle, { concurrency: 2 })
    await earlier.addMany([1, 2])
    await sleep(5_000)
    const { dure, store } = start({ logger: recordingLogger() })
    const put = store.put.bind(store)
    vi.spyOn(store, 'put').mockImplementationOnce(async (...write) => {
      await put(...write)
      throw new DureError('timeout', 'no response', { outcome: 'unknown' })
    })
    await dure.queue('mails', { ...keyed, perKey: { concurrency: 2 } }).work(handle)
    await eventually(async () => started, [1, 2])
    expect(text((await store.get(rowKey('mails', 'limits'))).value!)).toBe('{"concurrency":2}')
  }))

test('invalid options are rejected during an outage too', () =>
  inVirtualTime(async (processes) => {
    const { dure } = startInOutage(processes)
    const options = { concurrency: 0 }
    for (const start of [
      () => dure.queue('mails', keyed).work(() => {}, options),
      () => order(dure).work(options),
      () => dure.topic('orders').subscribe('bill', () => {}, options),
    ])
      await expect(start()).rejects.toMatchObject({ code: 'invalid' })
    expect((await dure.health()).workers).toEqual([])
  }))

test('a subscription from now rejects during an outage, because it would miss events', () =>
  inVirtualTime(async (processes) => {
    const topic = startInOutage(processes).dure.topic('orders')
    await expect(topic.subscribe('bill', () => {}, { from: 'now' })).rejects.toMatchObject({
      code: 'unavailable',
    })
  }))

test('subscribe waits for a slow store that responds, and not for one that is silent', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const topic = dure.topic('orders')
    const groups = async () => (await topic.groups()).length
    const commit = store.commit.bind(store)
    vi.spyOn(store, 'commit').mockImplementation((...write) => sleep(4_000).then(() => commit(...write)))
    await topic.subscribe('bill', () => {})
    expect(await groups()).toBe(1)
    vi.spyOn(store, 'get').mockRejectedValueOnce(new DureError('timeout', 'no response'))
    await topic.subscribe('ship', () => {})
    expect(await groups()).toBe(1)
    await eventually(groups, 2)
  }))

test('a subscription reports a permanent error that it finds after the outage', () =>
  inVirtualTime(async (processes) => {
    const { dure, store, outage } = startInOutage(processes)
    const onTrouble = vi.fn()
    await using _member = await dure.topic('orders').subscribe('bill', () => {}, { onTrouble })
    vi.spyOn(store, 'commit').mockRejectedValue(new DureError('forbidden', 'no role'))
    outage.isDown = false
    await processes.retry(() =>
      expect(onTrouble).toHaveBeenCalledWith(expect.objectContaining({ kind: 'failed' })),
    )
    expect((await dure.health()).workers).toMatchObject([{ state: 'failed' }])
  }))

test('a service instance is registered once the outage ends', () =>
  inVirtualTime(async (processes) => {
    const { dure, outage } = startInOutage(processes)
    void processes.sleep(30_000).then(() => (outage.isDown = false))
    await using _instance = await dure.service('payments').register({ url: 'http://127.0.0.1:1' })
    expect(await dure.service('payments').instances()).toHaveLength(1)
  }))

test('a worker with perKey rejects a refusal that arrives after its access check has timed out', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    vi.spyOn(store, 'commit').mockRejectedValueOnce(new DureError('timeout', 'no response'))
    vi.spyOn(store, 'get').mockRejectedValueOnce(new DureError('invalid', 'wrong password'))
    const queue = dure.queue('mails', { key: String, perKey: { concurrency: 1 } })
    await expect(queue.work(() => {})).rejects.toThrow('wrong password')
  }))

test('a process that declared a schedule during an outage does not revive it after its removal', () =>
  inVirtualTime(async (processes) => {
    let runs = 0
    const declare = (dure: Dure) => dure.schedule('report', { everyMs: 1_000 }, () => void runs++)
    const leader = declare(processes.start({ logger: recordingLogger() }).dure)
    await processes.sleep(2_000)
    const { dure, outage } = startInOutage(processes)
    declare(dure)
    await processes.sleep(2_000)
    outage.isDown = false
    await processes.sleep(5_000)
    await leader.remove()
    runs = 0
    await processes.sleep(20_000)
    expect(runs).toBe(0)
  }))
