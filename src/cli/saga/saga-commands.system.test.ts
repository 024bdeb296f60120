import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { undoAlways } from '../../blocks/saga/testing/undo-always.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const run = (...args: readonly string[]) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], { store: () => new ReferenceStore(model) })

test('sagas are listed, and shown step by step', async () => {
  expect((await run('saga', 'list')).stderr).toContain('no saga')
  const dure = new Dure(new ReferenceStore(model))
  // This file is among Dure's sources, whose frames are not shown.
  const declined = Object.assign(new Error('no\nmoney'), {
    stack: 'Error: no\nmoney\n    at pay (/app/pay.js:1:1)',
  })
  const trip = dure.saga(
    'trip',
    async (steps, price: number) => {
      await steps.step('room', () => 'booked', { undo: () => undefined })
      if (price > 40) await steps.step('pay', () => Promise.reject(declined), { attempts: 1 })
      await steps.sleep('departure', 3_600_000)
    },
    undoAlways,
  )
  await using _working = await trip.work()
  const dear = await trip.start(50, { id: 'o-1', key: 'acme' })
  await expect(dear.result()).rejects.toThrow('no\nmoney')
  const cheap = await trip.start(30, { id: 'o-2' })
  await expect.poll(async () => (await cheap.state())?.state).toBe('waiting')

  const list = await run('saga', 'list')
  expect(list.stdout).toMatch(
    /^SAGA .*\ntrip\/o-1 +undone .* ago +.*no\\nmoney\ntrip\/o-2 +waiting .* for departure, in \d+ (min|h) /,
  )
  expect((await run('saga', 'list', 'trip', '--state', 'stuck')).stderr).toContain('no saga is stuck')
  expect(JSON.parse((await run('saga', 'list', '--state', 'waiting', '--json')).stdout)).toMatchObject({
    id: 'o-2',
    waitsFor: ['departure'],
  })
  expect(JSON.parse((await run('saga', 'list', 'trip', '--after', 'o-1', '--json')).stdout).id).toBe('o-2')
  expect(JSON.parse((await run('saga', 'list', '--key', 'acme', '--json')).stdout)).toMatchObject({
    id: 'o-1',
    key: 'acme',
  })
  expect((await run('saga', 'list', '--after', 'o-1')).stderr).toContain('--after needs the name')
  const shown = await run('saga', 'show', 'trip/o-1')
  expect(shown.stdout).toMatch(/^trip\/o-1 is undone \(the step pay failed: no\\nmoney\)\n/)
  expect(shown.stdout).toMatch(/\nroom +↩ undone .*\npay +✗ failed .* failed 1×: no\\nmoney\n\n/)
  expect(shown.stdout).toMatch(/money\nCaused by: Error: no\nmoney\n +at pay .*\n$/)
  expect((await run('saga', 'show', 'trip/o-3')).code).toBe(1)
  expect((await run('saga', 'show', 'trip')).stderr).toContain('trip/o-17')
})

test('a saga is shown without the stack frames of Dure and Node', async () => {
  const dure = new Dure(new ReferenceStore(model), undefined, { logger: { warn() {}, error() {} } })
  const stack = [
    'Error: declined',
    '    at charge (/app/pay.js:1:1)',
    '    at handle (/app/node_modules/dure/dist/chunks/dure.cjs:1:1)',
    '    at C:\\app\\node_modules\\dure\\dist\\chunks\\dure.cjs:1:1',
    `    at handle (${new URL('../../blocks/core/around.ts', import.meta.url)}:1:1)`,
    `    at ${join(import.meta.dirname, '../../../dist/chunks/dure.cjs')}:1:1`,
    '    at AsyncLocalStorage.run (node:async_hooks:1:1)',
  ].join('\n')
  const refusal = dure.saga(
    'refusal',
    () => Promise.reject(Object.assign(new Error('declined'), { stack })),
    undoAlways,
  )
  await using _working = await refusal.work()
  await expect((await refusal.start(undefined, { id: 'a' })).result()).rejects.toThrow('declined')
  expect((await run('saga', 'show', 'refusal/a')).stdout).toMatch(/declined\n +at charge .*\n$/)
  expect((await run('saga', 'show', 'refusal/a', '--json')).stdout).toContain('node:async_hooks')
})

test('the steps of a reservation are shown with their participants', async () => {
  await using dure = new Dure(new ReferenceStore(model), undefined, { logger: { warn() {}, error() {} } })
  const reserving = dure.reserve('o-1', (parts) =>
    parts.try({ service: 'stock', path: '/hold' }, null, { timeoutMs: 100 }),
  )
  await expect(reserving).rejects.toThrow()
  await expect
    .poll(async () => (await run('saga', 'show', 'dure-reserve/o-1')).stdout)
    .toMatch(
      /the try at \/hold of the service stock\n.*is to cancel\ncancel 1\S* .* at \/hold of the service stock/,
    )
})

test('the events of several topics are shown by key', async () => {
  const dure = new Dure(new ReferenceStore(model))
  const topic = (name: string) => dure.topic<string>(name, { key: (text) => text.split(' ')[0]! })
  await topic('trips').publish('alice asked')
  await topic('rooms').publish('alice has\na room')
  await using _bank = await topic('rooms').subscribe('bank', () => Promise.reject(new Error('no money')), {
    attempts: 1,
  })
  await expect
    .poll(async () => (await run('saga', 'events', 'trips,rooms')).stdout)
    .toMatch(/^KEY .*\nalice +stuck .* 2 +bank gave up rooms: no money\n$/)
  const shown = await run('saga', 'events', 'trips,rooms', 'alice')
  expect(shown.stdout).toMatch(
    /^alice is stuck, .*\n\n.*\n.* trips +alice asked\s*\n.* rooms +alice has\\na room +✗ bank: no money\n$/,
  )
  expect((await run('saga', 'events', 'trips,rooms', 'bob')).code).toBe(1)
  expect((await run('saga', 'events', 'trips,!')).code).toBe(64)
})

test('an operator retries a saga, skips a step, and compensates the saga', async () => {
  const dure = new Dure(new ReferenceStore(model))
  const tour = dure.saga('tour', async (steps) => {
    const undo = () => Promise.reject(new Error('no such ticket'))
    await steps.step('ticket', () => 'A7', { undo })
    await steps.receive('payment')
    await steps.receive('start')
  })
  await using _working = await tour.work()
  const saga = await tour.start(undefined, { id: 'o-1' })
  const waitsFor = async () => (await saga.state())?.waitsFor
  await expect.poll(waitsFor).toEqual(['payment'])
  expect((await run('saga', 'retry', 'tour/o-1')).stderr).toContain('tour/o-1 is not stuck')
  expect((await run('saga', 'skip', 'tour/o-1', 'payment', '--result', 'cash')).code).toBe(64)
  expect((await run('saga', 'skip', 'tour/o-1', 'payment', '--result', '"cash"')).code).toBe(0)
  await expect.poll(waitsFor).toEqual(['start'])
  expect((await run('saga', 'undo', 'tour/o-1', '--reason', 'rain')).code).toBe(0)
  // Poll, because `skip` fails while a worker has claimed the saga to retry the step.
  await expect.poll(async () => (await run('saga', 'skip', 'tour/o-1', 'ticket')).code).toBe(0)
  await expect(saga.result()).rejects.toThrow('the saga tour/o-1 was undone: rain')
  expect((await run('saga', 'undo', 'tour/o-1')).code).toBe(1)
})

test('an operator reads results, retries from a step and in bulk, restarts and purges', async () => {
  const dure = new Dure(new ReferenceStore(model))
  let release = 1
  const ingest = dure.saga(
    'ingest',
    async (steps) => {
      const parsedBy = await steps.step('parse', () => release)
      return steps.step('index', () => (release === 1 ? Promise.reject(new Error('bug')) : parsedBy), {
        attempts: 1,
      })
    },
    { onError: () => 'stuck' },
  )
  await using _working = await ingest.work()
  const state = (id: string) => expect.poll(async () => (await ingest.get(id).state())?.state)
  for (const id of ['a', 'b', 'c']) {
    await ingest.start(undefined, { id, key: 'acme' })
    await state(id).toBe('stuck')
  }
  const page = (...args: string[]) => run('saga', 'list', 'ingest', '--newest-first', '--limit', '2', ...args)
  const [, cursor] = /--after '?([^'\n]+)/.exec((await page()).stderr)!
  expect(JSON.parse((await page('--after', cursor!, '--json')).stdout).id).toBe('a')
  expect((await run('saga', 'show', 'ingest/a', '--results')).stdout).toMatch(/\nparse +✓ done .* → 1\s/)
  expect((await run('saga', 'purge', 'ingest', '--key', 'acme')).stderr).toContain('add --yes')
  const purge = () => run('saga', 'purge', 'ingest', '--key', 'acme', '--yes')
  expect(await purge()).toMatchObject({ code: 1, stderr: expect.stringContaining('kept 3 runs') })

  release = 2
  await run('saga', 'undo', 'ingest/c')
  await state('c').toBe('undone')
  expect((await run('saga', 'restart', 'ingest/a')).code).toBe(1)
  await run('saga', 'restart', 'ingest/c')
  await run('saga', 'retry', 'ingest/a', '--from', 'parse')
  expect((await run('saga', 'retry-all', 'ingest')).stderr).toContain('resumed 1 run of ingest')
  expect(await Promise.all(['a', 'b', 'c'].map((id) => ingest.get(id).result()))).toEqual([2, 1, 2])
  expect(await purge()).toMatchObject({ code: 0, stderr: 'deleted 3 runs and 0 jobs\n' })
})

test('a key is erased only after a confirmation', async () => {
  const dure = new Dure(new ReferenceStore(model))
  await dure.saga('plan', () => {}).start(undefined, { id: 'a', key: 'initech' })
  await dure.queue('invoices').add(1, { key: 'initech' })
  expect((await run('erase', '--key', 'initech')).stderr).toContain('add --yes')
  expect((await run('erase', '--key', '', '--yes')).code).toBe(64)
  const erased = await run('erase', '--key', 'initech', '--yes', '--wait', '5s')
  expect(erased).toMatchObject({ code: 0, stderr: 'deleted 1 run, 1 job and 0 schedules\n' })
})

test("a queue's ended jobs are purged by key", async () => {
  const mails = new Dure(new ReferenceStore(model)).queue<string, string>('mails', { key: (to) => to })
  await using _working = await mails.work(() => 'sent')
  await (await mails.add('acme')).result()
  const { id } = await mails.add('acme', { delayMs: 3_600_000 })
  const { code, stdout } = await run('queue', 'purge', 'mails', '--key', 'acme', '--yes', '--json')
  expect([code, JSON.parse(stdout)]).toMatchObject([1, { jobs: 1, kept: [{ id }] }])
})

test('an operator sees what each stuck saga needs, accepts changed code, and stops a saga', async () => {
  const dure = new Dure(new ReferenceStore(model), undefined, { logger: { warn() {}, error() {} } })
  let isChanged = false
  const order = dure.saga('order', async (steps) => {
    await steps.patched('gift wrap')
    if (steps.id === 'changed') return isChanged ? 'early' : steps.receive('go')
    try {
      return await steps.step('mail', () => Promise.reject(new Error('down')), {
        attempts: steps.id === 'held' ? undefined : 2,
        backoffMs: (attempt) => (attempt < 5 ? 0 : 600_000),
      })
    } finally {
      if (steps.id === 'caught') await steps.step('release', () => {})
    }
  })
  await using _working = await order.work()
  for (const id of ['caught', 'changed', 'held']) await order.start(undefined, { id })
  await expect.poll(async () => (await order.get('changed').state())?.state).toBe('waiting')
  isChanged = true
  await order.get('changed').send('go')
  await expect
    .poll(async () => (await run('saga', 'list', 'order', '--state', 'stuck')).stdout)
    .toMatch(
      /caught .* needs an operator; .*\n.*changed .* needs other code; .*\n.*held .* retries by itself in /,
    )
  expect((await run('saga', 'retry', 'order/caught')).stderr).toContain('retry with --from STEP')
  expect((await run('saga', 'show', 'order/changed')).stdout).toMatch(
    /dure saga retry --accept-changes\n.*patched: gift wrap +· patch/s,
  )
  await run('saga', 'retry', 'order/changed', '--accept-changes')
  expect(await order.get('changed').result()).toBe('early')
  expect((await run('saga', 'stop', 'order/held', '--reason', 'account deleted')).code).toBe(0)
  expect((await run('saga', 'show', 'order/held')).stdout).toMatch(
    /^order\/held is stopped \(account deleted\)/,
  )
  expect((await run('saga', 'stop', 'order/held')).code).toBe(1)
})
