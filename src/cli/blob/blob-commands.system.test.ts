import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { readPage } from '../../blocks/core/rows/read-pages.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { blobKeyspace } from '../../ports/key-value/blob-keys.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const content = randomBytes(700_000)

function setUp() {
  const model = new ReferenceModel()
  const store = () => new ReferenceStore(model)
  const directory = temporaryDirectory('blob')
  const [source, copy] = [join(directory, 'source'), join(directory, 'copy')]
  writeFileSync(source, content)
  const run = (line: string, ...rest: string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'blob', ...line.split(' '), ...rest], {
      store,
      stdin: 'piped',
    })
  return { run, store, directory, source, copy }
}

test('blobs are uploaded, listed, downloaded, pruned and deleted', async () => {
  const { run, source, copy } = setUp()
  const sha256 = createHash('sha256').update(content).digest('hex')
  expect((await run('put models run/b --metadata {"loss":1} --ttl 1h', source)).stderr).toContain(
    'uploaded run/b',
  )
  await run('put models run/a -')
  expect((await run('list')).stdout).toBe('models\n')
  expect((await run('list models')).stdout).toMatch(/^KEY .*\nrun\/a +5 B .* never .*\nrun\/b .* KiB/)
  expect(JSON.parse((await run('get models run/b --json', copy)).stdout)).toMatchObject({
    sha256,
    metadata: { loss: 1 },
  })
  expect((await run('get models run/a', copy)).stderr).toContain('--overwrite')
  expect(readFileSync(copy).equals(content)).toBe(true)
  expect((await run('get models run/a -')).stdout).toBe('piped')
  expect((await run('prune models --keep-last 1')).stderr).toContain('--yes')
  expect(await run('prune models --keep-last 1 --dry-run')).toMatchObject({
    stdout: 'run/b\n',
    stderr: expect.stringContaining('would delete 1 blob'),
  })
  expect((await run('prune models --keep-last 1 --yes --json')).stdout).toBe('{"deleted":["run/b"]}\n')
  expect((await run('delete models run/a')).code).toBe(0)
  for (const line of ['delete models run/a', 'get models run/a -']) expect((await run(line)).code).toBe(1)
})

test('bad input is a usage error, and keeps the earlier blob', async () => {
  const { run, source, copy, directory } = setUp()
  await run('put models a -')
  for (const args of [[copy], [directory], [source, '--metadata', '{'], [source, '--sha256', '0'.repeat(64)]])
    expect((await run('put models a', ...args)).code, args.join(' ')).toBe(64)
  expect((await run('get models a -')).stdout).toBe('piped')
})

test('a failed download leaves no file, and keeps the one that it would replace', async () => {
  const { run, store, source, copy, directory } = setUp()
  await run('put models a', source)
  const chunks = prefixRange(utf8(`${blobKeyspace('models')}\0chunk/`))
  const [last] = await readPage(store(), chunks, { reverse: true, limit: 1 })
  await store().put(last!.key, utf8('damaged'))
  for (const file of [copy, source])
    expect(await run('get models a --overwrite', file)).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('checksum'),
    })
  expect(readdirSync(directory)).toEqual(['source'])
  expect(readFileSync(source).equals(content)).toBe(true)
})
