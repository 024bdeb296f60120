import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { checkLinks } from '../../support/project/check-links.ts'
import { readProject } from '../../support/project/read-project.ts'
import type { SourceFile, TextFile } from '../../support/project/source-file.ts'
import { readPages } from './read-pages.ts'
import { checkBackoff } from './rules/backoff.ts'
import { checkCycles } from './rules/cycles.ts'
import { checkDeadFiles, checkTestOnlyFiles, checkUnusedExports } from './rules/dead-code.ts'
import { checkExampleImports } from './rules/example-imports.ts'
import { checkFolderCycles } from './rules/folder-cycles.ts'
import { checkForbiddenCalls } from './rules/forbidden-calls.ts'
import { checkImports } from './rules/imports.ts'
import { checkPrivateFiles } from './rules/private-files.ts'
import { checkBarrels, checkDefaultExports, checkLength, checkOnly } from './rules/shape.ts'
import { checkTestKinds } from './rules/test-kinds.ts'
import { checkTestSubjects } from './rules/test-subjects.ts'
import { checkWords } from './rules/words.ts'

const root = join(import.meta.dirname, '../../..')
let files: readonly SourceFile[]

// It takes seconds, and a minute or more where many others compute.
beforeAll(() => {
  files = readProject(root)
}, 300_000)

test.for([
  ['imports follow the layers', checkImports],
  ['an example imports only packages and its own files', checkExampleImports],
  ['there is no import cycle', checkCycles],
  ['there is no cycle between sibling folders', checkFolderCycles],
  ['direct I/O stays in the folders that may do it', checkForbiddenCalls],
  ['new files are private', checkPrivateFiles],
  ['delays grow by the one backoff formula', checkBackoff],
  ['every file is reached', (files: readonly SourceFile[]) => checkDeadFiles([...files, ...readPages(root)])],
  [
    'what only tests use is in a testing folder',
    (files: readonly SourceFile[]) => checkTestOnlyFiles([...files, ...readPages(root)]),
  ],
  [
    'every export is used',
    (files: readonly SourceFile[]) => checkUnusedExports([...files, ...readPages(root)]),
  ],
  [
    'no file outgrew its purpose',
    (files: readonly SourceFile[]) => checkLength([...files, ...readPages(root)]),
  ],
  ['nothing is exported as default', checkDefaultExports],
  ['nothing is passed on but by the entries', checkBarrels],
  ['no test runs alone', checkOnly],
  ['no test imports from another subject', checkTestSubjects],
  ['only a system test uses the real clock, a socket or a process', checkTestKinds],
] as const)('%s', ([, check]) => {
  expect(files.length).toBeGreaterThan(0)
  expect(check(files)).toEqual([])
})

test('only src/runtime/node/platform asks which operating system this is', () => {
  const asking = files.filter(
    ({ path, text }) => path.startsWith('src/') && /process\.platform|\bplatform\b.* from 'node:/.test(text),
  )
  expect(asking.map(({ path }) => path)).toEqual(['src/runtime/node/platform/system.ts'])
})

test('no file mentions a machine path, an issue number or a private registry', () => {
  expect(checkWords(textFiles())).toEqual([])
})

test('every link in a Markdown file leads to a file or a heading', () => {
  expect(checkLinks(textFiles(), (path) => existsSync(join(root, path)))).toEqual([])
})

/** What git tracks or would track, but for golden files taken from elsewhere and the rules that name the words. */
function textFiles(): TextFile[] {
  const list = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], {
    cwd: root,
  })
  return list
    .toString()
    .split('\0')
    .filter(
      (path) =>
        path !== '' &&
        !/testdata\/|^LICENSE$|^test\/tooling\/tidy\//.test(path) &&
        existsSync(join(root, path)),
    )
    .filter((path) => /\.(ts|js|json|md|yml|yaml|sh|css|html|txt)$|^[^.]+$|^\.ci\//.test(path))
    .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))
}
