import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { eventually, waitMs } from '../../support/waiting.ts'

function define(dure: Dure) {
  const queue = dure.queue<number, number>('squares')
  const saga = dure.saga('sum', async (steps, inputs?: number[]) =>
    inputs ? steps.jobs('square', queue, inputs) : steps.continueAsNew([1, 2, 3]),
  )
  const cart = dure.saga('cart', async (steps) => {
    let items = 0
    for await (const message of steps.messages('changes', ['add'])) {
      await steps.report({ items: ++items })
      await message.reply(items)
    }
  })
  return { queue, saga, cart }
}

test('a restored backup has the collected, uncollected and waiting jobs of a saga, a stopped run, a report and a reply', {
  timeout: 60_000,
}, async () => {
  const directory = temporaryDirectory('saga')
  const [file, into] = [join(directory, 'backup'), join(directory, 'restored')]
  {
    await using dure = await open({ directory: join(directory, 'original') })
    const { queue, saga, cart } = define(dure)
    const sagas = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await using _jobs = await queue.work(async ({ data }) => {
      if (data === 1) return 1
      await eventually(async () => (await run.state())?.steps[0]?.jobs).toMatchObject({ ended: 1 })
      await sagas.close()
      await queue.pause()
      return 4
    })
    await eventually(() => queue.count()).toMatchObject({ running: 0, waiting: 1 })
    await (await saga.start(undefined, { id: 'stopped' })).stop('account deleted')
    await using _carts = await cart.work()
    await (await cart.start(undefined, { id: 'c' })).ask('add', 'tea', { idempotencyKey: 'first', waitMs })
    await dure.backup(file)
  }
  const { code, stderr } = await runInProcess(['restore', file, '--into', into, '--embedded'])
  expect(code, stderr).toBe(0)
  await using dure = await open({ directory: into })
  const { queue, saga, cart } = define(dure)
  // No worker runs the cart, so both come from the backup.
  expect((await cart.get('c').state())?.progress).toEqual({ items: 1 })
  expect(await cart.get('c').ask('add', 'tea', { idempotencyKey: 'first', waitMs })).toBe(1)
  await queue.resume()
  await using _jobs = await queue.work(({ data }) => -data)
  await using _sagas = await saga.work()
  expect(await saga.get('a').result({ waitMs })).toEqual([1, 4, -3])
  await expect(saga.get('stopped').result({ waitMs })).rejects.toMatchObject({ code: 'stopped' })
})
