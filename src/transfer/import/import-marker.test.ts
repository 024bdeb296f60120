import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { wasImported } from '../../cli/import/run-import.ts'
import { runInProcess } from '../../cli/testing/run-in-process.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'

let directory: string
let file: string
let model: ReferenceModel
beforeEach(() => {
  directory = temporaryDirectory('import')
  file = join(directory, 'places.jsonl')
  model = new ReferenceModel()
})

const store = () => new ReferenceStore(model)
const importFile = () =>
  runInProcess(['import', file, '--key', '{id}', '--connect', '127.0.0.1:7001'], { store })
const isCurrent = () =>
  wasImported(
    store(),
    { file, template: '{id}', keyspace: 'default', concurrency: 1 },
    new AbortController().signal,
  )

test('a file is known by its content, not by its name and size', async () => {
  writeFileSync(file, '{"id":1,"n":1}')
  expect(await isCurrent()).toBe(false)
  await importFile()
  expect(await isCurrent()).toBe(true)
  writeFileSync(file, '{"id":1,"n":2}')
  expect(await isCurrent()).toBe(false)
  await importFile()
  expect(await isCurrent()).toBe(true)
})

test('an import that stopped half way makes the one before it outdated', async () => {
  writeFileSync(file, '{"id":1,"n":1}')
  await importFile()
  writeFileSync(file, '{"id":1,"n":2}\n{"id":')
  await importFile()
  writeFileSync(file, '{"id":1,"n":1}')
  expect(await isCurrent()).toBe(false)
})

test('a marker that has only the size is believed once; then the content counts', async () => {
  writeFileSync(file, '{"id":1,"n":1}')
  const marker = JSON.stringify(['default', '{id}', 'places.jsonl', 14])
  await store().put(encodeKey('dure-imports', marker), utf8('{"records":1}'))
  expect(await isCurrent()).toBe(true)
  writeFileSync(file, '{"id":1,"n":2}')
  expect(await isCurrent()).toBe(false)
})
