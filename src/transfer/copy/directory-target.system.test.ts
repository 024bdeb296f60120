import { cpSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeAll, expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { runInProcess } from '../../cli/testing/run-in-process.ts'
import { ResumingSeeder } from '../../cluster/node/backup/seed-table.ts'
import { open } from '../../entries/index.ts'
import { DureError } from '../../foundation/errors.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })
const root = temporaryDirectory('resume')
const source = join(root, 'source')
const PAGES = 30
const page = (i: number): string => String(i).padStart(2, '0')

beforeAll(async () => {
  await using dure = await open({ directory: source })
  const pages = dure.keyspace('pages')
  await Promise.all(Array.from({ length: PAGES }, (_, i) => pages.put(page(i), 'x'.repeat(100_000))))
})
afterEach(() => vi.restoreAllMocks())

/** Runs a copy, and simulates Ctrl-C once ten large values (`pages`) have been written to the target. */
async function interruptedCopy(from: string, to: string, ...flags: readonly string[]): Promise<void> {
  const { add } = ResumingSeeder.prototype
  const interrupt = new AbortController()
  let pages = 0
  const spy = vi.spyOn(ResumingSeeder.prototype, 'add').mockImplementation(async function (
    this: ResumingSeeder,
    rows,
  ) {
    await add.call(this, rows)
    pages += rows.filter(({ value }) => value.length > 100_000).length
    if (pages >= 10) interrupt.abort()
  })
  const args = ['copy', '--from', from, '--to', to, ...flags]
  expect((await runInProcess(args, { interrupted: interrupt.signal })).code).not.toBe(0)
  spy.mockRestore()
  expect(readdirSync(to)).toEqual(['unfinished-restore'])
}

async function copy(from: string, to: string, ...flags: readonly string[]) {
  const { code, stdout, stderr } = await runInProcess([
    'copy',
    '--from',
    from,
    '--to',
    to,
    ...flags,
    '--json',
  ])
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
  return JSON.parse(stdout)
}

test('an interrupted copy into a cluster resumes', async () => {
  const to = join(root, 'cluster')
  await interruptedCopy(source, to, '--nodes', '2')
  const { rows, resumed_rows: resumed } = await copy(source, to, '--nodes', '2')
  expect(rows).toBe(PAGES)
  expect(resumed).toBeGreaterThanOrEqual(10)
  expect(resumed).toBeLessThan(PAGES)
  expect(readdirSync(to).sort()).toEqual(['cluster.json', 'node-1', 'node-2'])
})

test('a partial target cannot be opened, and resuming corrects the rows that have changed in the source', async () => {
  const [from, to] = [join(root, 'changing'), join(root, 'changed')]
  cpSync(source, from, { recursive: true })
  await interruptedCopy(from, to, '--embedded')
  await expect(open({ directory: to })).rejects.toThrow('did not finish')
  {
    await using dure = await open({ directory: from })
    await dure.keyspace('pages').delete(page(1))
    await dure.keyspace('pages').put(page(2), 'new')
    for (let i = 8; i < PAGES; i++) await dure.keyspace('pages').delete(page(i))
  }
  expect(await copy(from, to, '--embedded')).toMatchObject({ rows: 7, resumed_rows: 6 })
  await using dure = await open({ directory: to })
  expect((await dure.keyspace('pages').get(page(2))).value).toBe('new')
  for (const i of [1, 9]) expect((await dure.keyspace('pages').get(page(i))).value).toBeUndefined()
})

test('a copy with another number of nodes starts over', async () => {
  const to = join(root, 'resized')
  await interruptedCopy(source, to, '--nodes', '2')
  expect(await copy(source, to, '--embedded')).toMatchObject({ rows: PAGES, resumed_rows: 0 })
})

test('a copy that resumes and then fails removes only its own files', async () => {
  const to = join(root, 'shared')
  await interruptedCopy(source, to, '--embedded')
  writeFileSync(join(to, 'notes.txt'), 'mine')
  vi.spyOn(ResumingSeeder.prototype, 'add').mockRejectedValue(new DureError('disk', 'the disk is full'))
  expect((await runInProcess(['copy', '--from', source, '--to', to, '--embedded'])).code).not.toBe(0)
  expect(readdirSync(to)).toEqual(['notes.txt'])
})
