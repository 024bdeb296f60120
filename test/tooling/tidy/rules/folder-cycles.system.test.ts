import { expect, test } from 'vitest'
import { readVirtualProject } from '../../../support/project/read-project.ts'
import { checkFolderCycles } from './folder-cycles.ts'

const check = (files: Record<string, string>) => checkFolderCycles(readVirtualProject(files))

test('two folders that import each other are reported once, with the imports, although no files form a cycle', () => {
  expect(check({ 'src/a/x.ts': `import '../b/x.ts'`, 'src/b/y.ts': `\nimport '../a/y.ts'` })).toEqual([
    expect.stringContaining(
      'src/a → src/b → src/a (src/a/x.ts:1 imports src/b/x.ts; src/b/y.ts:2 imports src/a/y.ts)',
    ),
  ])
})

test('a cycle is found at any depth, through subfolders, types and dynamic imports', () => {
  const files = {
    'src/p/q/a/deep/x.ts': `import type { X } from '../../b/x.ts'`,
    'src/p/q/b/y.ts': `await import('../c/deep/x.ts')`,
    'src/p/q/c/y.ts': `export { y } from '../a/y.ts'`,
  }
  expect(check(files)).toEqual([expect.stringContaining('src/p/q/a → src/p/q/b → src/p/q/c → src/p/q/a ')])
})

test('imports in one direction, between a folder and its parent, from tests and by URL are allowed', () => {
  const files = {
    'src/p/a/x.ts': `import '../b/x.ts'; import '../c/x.ts'; import '../shared.ts'`,
    'src/p/b/x.ts': `import '../c/x.ts'; new URL('../a/thread.ts', import.meta.url)`,
    'src/p/main.ts': `import './a/x.ts'`,
    'src/p/c/x.test.ts': `import '../a/x.ts'`,
    'src/p/c/testing/helper.ts': `import '../../a/x.ts'`,
  }
  expect(check(files)).toEqual([])
})
