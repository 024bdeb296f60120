import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const run = (...args: readonly string[]) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], { store: () => new ReferenceStore(model) })

test('queues are listed and paused, and dead letters are shown, retried and removed', async () => {
  expect((await run('queue', 'list')).stderr).toContain('no queue has jobs')
  const dure = new Dure(new ReferenceStore(model))
  const mails = dure.queue<string>('mails')
  await using _worker = await mails.work(() => Promise.reject(new Error('no such mailbox')), { attempts: 1 })
  const jobs = await mails.addMany(['alice', 'bob'], { idempotencyKey: (name) => `welcome-${name}` })
  for (const job of jobs) await expect(job.result()).rejects.toThrow('no such mailbox')
  await run('queue', 'pause', 'mails')
  await mails.add('carol')
  await mails.add('dave', { delayMs: 60_000 })

  expect((await run('queue', 'list')).stdout).toMatch(/^QUEUE .*\nmails +1 +1 +0 +2 .* paused\n$/)
  expect(JSON.parse((await run('queue', 'list', '--json')).stdout)).toMatchObject({
    name: 'mails',
    waiting: 1,
    delayed: 1,
    failed: 2,
    isPaused: true,
  })
  expect((await run('dead-letter', 'list', 'mails')).stdout).toMatch(
    /welcome-alice +1× .* ago +no such mailbox\n/,
  )
  const [letter = ''] = (await run('dead-letter', 'list', 'mails', '--json')).stdout.split('\n')
  expect(JSON.parse(letter)).toMatchObject({ id: 'welcome-alice', data: 'alice', attempts: 1 })

  expect((await run('dead-letter', 'replay', 'mails', 'welcome-alice')).stderr).toContain('1 replayed')
  expect((await run('dead-letter', 'discard', 'mails', 'welcome-alice')).code).toBe(1)
  expect((await run('dead-letter', 'discard', 'mails', 'welcome-bob')).code).toBe(0)
  expect(await mails.count()).toMatchObject({ waiting: 2, failed: 0 })
  await run('queue', 'resume', 'mails')
  await expect.poll(() => mails.count()).toMatchObject({ waiting: 0, failed: 2, isPaused: false })
})

test('schedules are listed with their last runs', async () => {
  expect((await run('schedule', 'list')).stderr).toContain('nothing is scheduled')
  const dure = new Dure(new ReferenceStore(model), { ...nodeTime, name: 'db-1' })
  let runs = 0
  const schedule = dure.schedule('report', { everyMs: 100, attempts: 1 }, () => {
    if (++runs === 1) throw new Error('no paper')
    return 'printed'
  })
  await expect.poll(() => runs).toBeGreaterThan(2)
  await schedule[Symbol.asyncDispose]()
  expect((await run('schedule', 'list')).stdout).toMatch(
    /^SCHEDULE .*\nreport +every 100 ms +\d{4}-.*Z .* printed\n$/,
  )
  expect((await run('schedule', 'list', 'report')).stdout).toMatch(/ db-1 +no paper\n$/)
  expect(JSON.parse((await run('schedule', 'list', '--json')).stdout)).toMatchObject({
    name: 'report',
    runs: expect.arrayContaining([expect.objectContaining({ error: 'no paper', by: 'db-1' })]),
  })
  expect(await run('schedule', 'remove', 'report', '--yes')).toMatchObject({ code: 0 })
  expect((await run('schedule', 'list')).stderr).toContain('nothing is scheduled')
  expect(await run('schedule', 'remove', 'report', '--yes')).toMatchObject({ code: 1 })
})

test('dead letters are listed with their stack and cause', async () => {
  await using dure = new Dure(new ReferenceStore(model))
  const queue = dure.queue('stacks')
  const fail = () => Promise.reject(new Error('declined', { cause: new Error('no funds') }))
  await using _worker = await queue.work(fail, { attempts: 1 })
  await expect((await queue.add(1, { idempotencyKey: 'a' })).result()).rejects.toThrow('declined')
  expect((await run('dead-letter', 'list', 'stacks', '--stack')).stdout).toMatch(
    /^a: failed at .*, attempt 1\n {2}Error: declined\n +at .*Caused by: Error: no funds/s,
  )
})

test('keyed dead letters are listed in pages by id, and replayed and discarded in bulk', async () => {
  await using dure = new Dure(new ReferenceStore(model))
  const perKey = { concurrency: 2, perSecond: 500 }
  const queue = dure.queue<string>('hooks', { key: () => 'acme', perKey })
  const fail = async () => {
    await using _worker = await queue.work(() => Promise.reject(new Error('gone')), { attempts: 1 })
    await expect.poll(() => queue.count()).toMatchObject({ failed: 3 })
  }
  await queue.addMany(['a', 'b', 'c'], { idempotencyKey: (id) => id })
  await fail()
  expect((await run('queue', 'list')).stdout).toMatch(/^hooks +0 +0 +0 +3 +concurrency 2, 500\/s/m)
  expect((await run('queue', 'list', '--json')).stdout).toContain(`"perKey":${JSON.stringify(perKey)}`)

  const first = await run('dead-letter', 'list', 'hooks', '--limit', '2')
  expect(first.stdout).toMatch(/^ID +KEY .*\na +acme .*\nb +acme .*\n$/)
  expect(first.stderr).toContain('--after "b"')
  const rest = await run('dead-letter', 'list', 'hooks', '--after', 'b', '--json')
  expect([JSON.parse(rest.stdout), rest.stderr]).toMatchObject([{ id: 'c', key: 'acme' }, ''])

  expect((await run('dead-letter', 'replay', 'hooks')).stderr).toContain('3 replayed')
  await fail()
  expect((await run('dead-letter', 'discard-all', 'hooks', '--yes')).stderr).toContain('3 removed')
  expect(await queue.count()).toMatchObject({ waiting: 0, failed: 0 })
})

test('queue activity shows the attempts of the last hour, and the keys', async () => {
  const model = new ReferenceModel()
  const activity = (...args: string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'queue', 'activity', ...args], {
      store: () => new ReferenceStore(model),
    })
  expect((await activity('sms')).stderr).toContain('no attempt of a job of sms has ended')
  expect((await activity('No Name')).code).not.toBe(0)
  await using dure = new Dure(new ReferenceStore(model))
  const sms = dure.queue('sms')
  const worker = await sms.work(() => undefined)
  await (await sms.add(1, { key: 'alice' })).result()
  await worker.close()
  await sms.addMany([2, 3], { key: 'bob' })
  expect((await activity('sms')).stdout).toMatch(/\nlast hour +1 +0 .*\nalice +1 +0\n.*\nbob +2\n$/s)
  expect(JSON.parse((await activity('sms', '--json')).stdout).total).toMatchObject({ done: 1, failed: 0 })
})
