import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'
import { processesWanted } from './run-workers.ts'

test.each([
  ['jobs wait for long', 1, { oldestWaitMs: 3_000, sinceChangeMs: 9_000, calmMs: 0 }, 2],
  ['one has just begun', 2, { oldestWaitMs: 3_000, sinceChangeMs: 1_000, calmMs: 0 }, 2],
  ['there are as many as may be', 4, { oldestWaitMs: 9_000, sinceChangeMs: 9_000, calmMs: 0 }, 4],
  ['nothing waits', 3, { oldestWaitMs: 0, sinceChangeMs: 60_000, calmMs: 31_000 }, 2],
  ['nothing waits, and there are few', 1, { oldestWaitMs: 0, sinceChangeMs: 60_000, calmMs: 60_000 }, 1],
] as const)('when %s, the number of processes is scaled correctly from %d', (_, running, seen, wanted) =>
  expect(processesWanted(running, { least: 1, most: 4 }, seen)).toBe(wanted),
)

test.each([
  ['queue run mails', 'mails', 'DURE_QUEUE'],
  ['topic run orders payment', 'payment', 'DURE_GROUP'],
])(
  '%s starts more processes while work is waiting, and all of them exit with the command',
  async (line, name, variable) => {
    const { clock, timer } = nodeTime
    const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
    const directory = temporaryDirectory('workers')
    const dure = new Dure(new ReferenceStore(model))
    await dure.queue('mails').add('to alice')
    const orders = dure.topic<string>('orders')
    // A consumer group without any members.
    await (await orders.subscribe('payment', () => {}))[Symbol.asyncDispose]()
    await orders.publish('o-1')
    const interrupted = new AbortController()
    // The worker processes do nothing, so the command keeps waiting.
    const program = `require('fs').writeFileSync(${JSON.stringify(directory)} + '/' + process.env.${variable} + process.pid, ''); setInterval(() => {}, 1e6)`
    const words = [...line.split(' '), '--processes', '1-2', '--', process.execPath, '-e', program]
    const ended = runInProcess(['--connect', '127.0.0.1:7001', ...words], {
      store: () => new ReferenceStore(model),
      interrupted: interrupted.signal,
    })
    await expect.poll(() => readdirSync(directory).filter((file) => file.startsWith(name)).length).toBe(2)
    interrupted.abort()
    const { code, stderr } = await ended
    expect([code, stderr]).toEqual([
      130,
      expect.stringContaining(`${name}: 2 processes, because work has waited for`),
    ])
    await dure.close()
  },
)

test.concurrent.for(['key', 'queue'])(
  'the backlog of a paused %s starts no further process',
  async (paused) => {
    const { clock, timer } = nodeTime
    const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
    await using dure = new Dure(new ReferenceStore(model))
    const mails = dure.queue('mails')
    await (paused === 'key' ? mails.key('globex') : mails).pause()
    await mails.add('to alice', { key: 'globex' })
    const program = [process.execPath, '-e', 'setInterval(() => {}, 1e6)']
    const words = ['queue', 'run', 'mails', '--processes', '1-2', '--', ...program]
    const { stderr } = await runInProcess(['--connect', '127.0.0.1:7001', ...words], {
      store: () => new ReferenceStore(model),
      // A second process would start after three seconds.
      interrupted: AbortSignal.timeout(5_000),
    })
    expect(stderr.match(/\d+ process/g)).toEqual(['1 process'])
  },
)

test('a program that does not exist is refused before any process starts', async () => {
  const store = () => new ReferenceStore(new ReferenceModel())
  const words = ['queue', 'run', 'mails', '--', '/nowhere/mails']
  const { code, stderr } = await runInProcess(['--connect', '127.0.0.1:7001', ...words], { store })
  expect(stderr).toMatch(/^error {2}cannot run \/nowhere\/mails, because there is no such file/)
  expect(code).toBe(64)
})

test('no process is left running if the store refuses to count the waiting jobs', async () => {
  const directory = temporaryDirectory('workers')
  const program = `require('fs').mkdirSync(${JSON.stringify(directory)} + '/' + process.pid); setInterval(() => {}, 1e6)`
  const words = ['queue', 'run', 'mails', '--', process.execPath, '-e', program]
  const store = new ReferenceStore(new ReferenceModel())
  const { count } = store
  store.count = (...asked) => {
    if (readdirSync(directory).length === 0) return count.apply(store, asked)
    throw new DureError('forbidden', 'shop may not list jobs')
  }
  const { stderr } = await runInProcess(['--connect', '127.0.0.1:7001', ...words], { store: () => store })
  expect(stderr).toContain('error  shop may not list jobs')
  const [pid] = readdirSync(directory)
  expect(() => process.kill(Number(pid), 0)).toThrow('ESRCH')
})
