import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readPage } from '../support/pages/page.ts'

const root = join(import.meta.dirname, '../..')
const page = await readPage('docs/internals/architecture.md')

test('every path that the architecture page names exists', () => {
  const paths = page.match(/(?<=`)[\w-]+\/[\w./-]*(?=`)/g) ?? []
  expect(paths.length).toBeGreaterThan(50)
  expect(
    paths.filter((path) => !existsSync(join(root, 'src', path)) && !existsSync(join(root, path))),
  ).toEqual([])
})

test('the diagram shows every folder of src/', () => {
  const [diagram = ''] = /```text.*?```/s.exec(page) ?? []
  expect(readdirSync(join(root, 'src')).filter((name) => !diagram.includes(` ${name}/`))).toEqual([])
})
