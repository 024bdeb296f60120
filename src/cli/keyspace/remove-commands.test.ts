import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { IndexKeys } from '../../ports/key-value/change-marks.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

async function filled(count: number) {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const store = new ReferenceStore(model)
  for (let i = 0; i < count; i++) await store.put(utf8(`carts\0${i}`), utf8('1'))
  await store.put(utf8('carts-old\0a'), utf8('1'))
  const run = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'keyspace', ...args], {
      store: () => new ReferenceStore(model),
    })
  const keys = async (): Promise<string[]> => {
    const found: string[] = []
    for await (const { key } of store.range({ from: utf8('') })) found.push(text(key))
    return found
  }
  return { store, run, keys }
}

test('delete needs confirmation, removes only its keyspace, and then finds nothing', async () => {
  const { run, keys } = await filled(2_050)
  expect((await run('delete', 'carts')).stderr).toContain('needs confirmation')
  expect(await keys()).toHaveLength(2_051)
  expect((await run('delete', 'carts', '--yes', '--json')).stdout).toBe('{"name":"carts","deleted":true}\n')
  expect(await keys()).toEqual(['carts-old\0a'])
  expect(await run('delete', 'carts', '--yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('nothing to delete'),
  })
  expect((await run('clear', 'carts', '--yes')).code).toBe(0)
})

test('clear keeps the index definitions and no other index row, and delete keeps none', async () => {
  const { store, run, keys } = await filled(150)
  const index = new IndexKeys('carts')
  for (const key of [index.definitions, index.row(utf8('7')), utf8('+index\0carts\0entry\0owner\0x7')])
    await store.put(key, utf8('{}'))
  await run('clear', 'carts', '--yes')
  expect(await keys()).toEqual([text(index.definitions), 'carts-old\0a'])
  await run('delete', 'carts', '--yes')
  expect(await keys()).toEqual(['carts-old\0a'])
})

test('a linked keyspace is refused', async () => {
  const { store, run, keys } = await filled(1)
  await store.put(utf8('+link\0carts\0west'), utf8('{}'))
  for (const action of ['clear', 'delete'])
    expect((await run(action, 'carts', '--yes')).stderr).toContain('dure link remove')
  await expect(new Dure(store).deleteKeyspace('carts')).rejects.toMatchObject({ code: 'invalid' })
  expect(await keys()).toContain('carts\x000')
})

test('a delete that fails halfway says that keys were removed', async () => {
  const { run, keys } = await filled(250)
  const { commit } = ReferenceStore.prototype
  const spy = vi.spyOn(ReferenceStore.prototype, 'commit')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementationOnce(commit)
  spy.mockRejectedValue(
    new DureError('timeout', 'no majority responded in time: nothing was changed; try again'),
  )
  const { code, stderr } = await run('delete', 'carts', '--yes', '--json')
  expect([code, (await keys()).length]).toEqual([3, 151])
  expect(JSON.parse(stderr).error).toMatchObject({
    outcome: 'unknown',
    message:
      'only a part of the keyspace carts was removed: no majority responded in time. Repeat the call to finish',
  })
})
