import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { fail, HOUR, MINUTE, range } from '../../support/virtual-dure.ts'

test('close with whenIdle runs what is due, and the work that this creates, and leaves the rest', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const ran: string[] = []
    const note = (what: string) => sleep(300).then(() => void ran.push(what))
    const invoke = async (prepare?: (blocks: ReturnType<typeof define>) => Promise<unknown>) => {
      const { dure } = start()
      const blocks = define(dure)
      const { mails, rows, order, events } = blocks
      await prepare?.(blocks)
      await mails.work((job) => note(`mail ${job.data}`))
      await rows.work((job) => note(`row ${job.data}`))
      await order.work()
      await events.subscribe('mailer', ({ data }) => mails.add(data), { from: 'start' })
      dure.schedule('hourly', { everyMs: HOUR }, () => order.start(null, { id: 'a' }).then(() => undefined))
      const startMs = runtime.clock.monotonicMs()
      await dure.close({ whenIdle: true })
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(15_000)
      return ran.splice(0).sort()
    }
    const define = (dure: Dure) => {
      const [mails, rows] = [dure.queue<string>('mails'), dure.queue<number>('rows')]
      const events = dure.topic<string>('events')
      const order = dure.saga('order', async (steps) => {
        await steps.jobs('import', rows, [1, 2])
        await steps.step('publish', () => events.publish('imported').then(() => null))
        await steps.sleep('wait', 2 * HOUR)
        await steps.step('remind', () => note('reminder'))
      })
      return { mails, rows, events, order }
    }
    const first = await invoke(async ({ mails }) => {
      await mails.add('now')
      await mails.add('later', { delayMs: 30 * MINUTE })
      await mails.schedules.put('digest', { everyMs: HOUR }, 'digest')
    })
    expect(first).toEqual(['mail now'])
    await sleep(HOUR + MINUTE)
    expect(await invoke()).toEqual(['mail digest', 'mail imported', 'mail later', 'row 1', 'row 2'])
    expect(await invoke()).toEqual([])
    await sleep(2 * HOUR)
    expect(await invoke()).toEqual(['mail digest', 'reminder'])
  }))

test.each([
  ['no limit', {}, {}],
  ['ordered keys', { key: () => 'a', perKey: { concurrency: 1 } }, {}],
  ['a rate limit', {}, { perSecond: 4 }],
  ['a rate limit for each key', { key: () => 'a', perKey: { perSecond: 4 } }, {}],
])('close with whenIdle drains a backlog with %s', (_, queueOptions, workOptions) =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue<number>('tasks', queueOptions)
    await queue.addMany(range(30))
    let done = 0
    await queue.work(() => void done++, { concurrency: 3, ...workOptions })
    await dure.close({ whenIdle: true })
    expect(done).toBe(30)
  }),
)

test.each([undefined, () => 'a'])('close with whenIdle runs a batch that is still filling (key: %s)', (key) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue<number>('tasks', { key })
    let done = 0
    await queue.workMany((jobs) => void (done += jobs.length), { size: 10, waitMs: 3_000 })
    await queue.addMany(range(3))
    await sleep(100)
    await dure.close({ whenIdle: true })
    expect(done).toBe(3)
  }),
)

test('close with whenIdle waits neither for a paused queue nor for retries', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start({ logger: recordingLogger() })
    const [paused, failing] = [dure.queue('paused'), dure.queue('failing')]
    await paused.pause()
    await Promise.all([paused.addMany(range(3)), failing.addMany(range(8))])
    await paused.work(() => fail('it must not run'))
    await failing.work(() => fail())
    await sleep(MINUTE)
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(3_000)
    const { waiting, delayed } = await start().dure.queue('failing').count()
    expect(waiting + delayed).toBe(8)
  }))

test('close with whenIdle runs the job of an invocation that was killed', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const killed = start()
    await killed.dure.queue('tasks').add(1)
    await killed.dure.queue('tasks').work(() => new Promise<void>(() => killed.kill()))
    await sleep(MINUTE)
    const { dure } = start()
    const attempts: number[] = []
    await dure.queue('tasks').work((job) => void attempts.push(job.attempt))
    await dure.close({ whenIdle: true })
    expect(attempts).toEqual([2])
  }))

test('close with whenIdle stops claiming before its timeout, finishes its handlers, and reports what is left', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await dure.queue('tasks').addMany(range(100))
    const counts = { started: 0, done: 0 }
    await dure.queue('tasks').work(async () => {
      counts.started++
      await sleep(1_300)
      counts.done++
    })
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true, timeoutMs: 10_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThanOrEqual(10_000)
    expect(counts).toEqual({ started: 7, done: 7 })
    expect(logger.entries).toMatchObject([{ event: 'close-not-idle', where: 'queue tasks' }])
  }))

test('close with whenIdle finishes a saga that waits for its child', () =>
  inVirtualTime(async ({ start }) => {
    const define = (dure: Dure) => {
      const child = dure.saga('child', (steps) => steps.step('book', () => 7))
      return { child, parent: dure.saga('parent', (steps) => steps.call('child', child, null)) }
    }
    for (const id of ['a', 'b', 'c']) {
      const { dure } = start()
      const { child, parent } = define(dure)
      await parent.start(null, { id })
      await Promise.all([parent.work(), child.work()])
      await dure.close({ whenIdle: true })
      expect(await define(start().dure).parent.get(id).state()).toMatchObject({ state: 'done' })
    }
  }))

test('close with whenIdle brings a projection up to date', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const from = dure.topic<number>('sales')
    for (const n of range(120)) await from.publish(n)
    let applied = 0
    await dure.projection<number, number>('totals', { from, version: 1, handle: () => void applied++ }).run()
    await dure.close({ whenIdle: true })
    expect(applied).toBe(120)
  }))

test('close with whenIdle is refused in a handler, which it would wait for', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start({ logger: recordingLogger() })
    const queue = dure.queue('tasks')
    await using _worker = await queue.work(() => dure.close({ whenIdle: true }), { attempts: 1 })
    await expect((await queue.add(1)).result()).rejects.toThrow('would wait for that handler')
  }))

test('jobs survive an outage that spans the calls of a cron job', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const mails = start().dure.queue<number>('mails')
    await mails.addMany(range(10))
    for (const minute of range(26)) {
      const { dure } = start({ logger: recordingLogger() })
      await dure
        .queue<number, unknown>('mails')
        .work(() => minute < 20 && fail('SMTP is down'), { concurrency: 10 })
      await dure.close({ whenIdle: true, timeoutMs: 50_000 })
      await sleep(MINUTE)
    }
    expect(await mails.count()).toMatchObject({ waiting: 0, delayed: 0, failed: 0 })
  }))

test('close with whenIdle runs all missed occurrences of a schedule that does not overlap', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const reports = dure.queue<null, unknown>('reports')
    await reports.schedules.put('each', { everyMs: 5 * MINUTE }, null, { catchUp: 'all', overlap: 'skip' })
    await sleep(HOUR)
    let runs = 0
    await reports.work(() => sleep(100).then(() => runs++))
    await dure.close({ whenIdle: true })
    expect(runs).toBe(12)
  }))

test('close with whenIdle runs a debounced job that waited for its predecessor', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const indexing = dure.queue<number>('indexing')
    const add = (version: number) => indexing.add(version, { debounce: { key: 'a', delayMs: 10 } })
    const ran: number[] = []
    await add(1)
    await sleep(100)
    await indexing.work(
      async ({ data }) => {
        if (data === 1) await add(2).then(() => sleep(2_000))
        ran.push(data)
      },
      { concurrency: 10 },
    )
    await dure.close({ whenIdle: true })
    expect(ran).toEqual([1, 2])
  }))

test('the close of a worker refuses whenIdle', () =>
  inVirtualTime(async ({ start }) => {
    const worker = await start()
      .dure.queue('mails')
      .work(() => {})
    await expect(worker.close({ whenIdle: true } as never)).rejects.toThrow(
      'call dure.close({ whenIdle: true })',
    )
  }))

test('close with whenIdle ends after a few attempts of each job that fails slowly', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    const hooks = dure.queue('hooks')
    await hooks.addMany(range(40))
    let attempts = 0
    await hooks.work(() => sleep(10_000).then(() => fail(`attempt ${++attempts}`)))
    await dure.close({ whenIdle: true })
    expect(attempts).toBeLessThanOrEqual(3 * 40)
  }))
