import { describe, expect, test } from 'vitest'
import { readVirtualProject } from '../../support/project/read-project.ts'
import { readersOfDates } from './architecture.ts'
import { checkBackoff } from './rules/backoff.ts'
import { checkCycles } from './rules/cycles.ts'
import { checkDeadFiles, checkUnusedExports } from './rules/dead-code.ts'
import { checkForbiddenCalls } from './rules/forbidden-calls.ts'
import { checkImports } from './rules/imports.ts'
import { checkPrivateFiles } from './rules/private-files.ts'
import { checkBarrels, checkDefaultExports, checkLength, checkOnly } from './rules/shape.ts'
import { checkWords } from './rules/words.ts'

describe('imports', () => {
  const allows = (path: string, text: string) =>
    expect(checkImports(readVirtualProject({ [path]: text }))).toEqual([])
  const refuses = (path: string, text: string) =>
    expect(checkImports(readVirtualProject({ [path]: text }))).toEqual([
      expect.stringContaining(`${path}:1 imports`),
    ])

  test('from a lower layer are allowed', () => {
    allows('src/protocols/raft/raft.ts', `import { assert } from '../../foundation/assert.ts'`)
    allows('src/cli/main.ts', `import { open } from '../cluster/node/host/node.ts'`)
    allows('src/proof/simulation/run.ts', `import { check } from '../verify/check.ts'`)
  })

  test('from a higher or a sibling layer are refused', () => {
    refuses('src/foundation/assert.ts', `import type { Clock } from '../runtime/clock.ts'`)
    refuses('src/protocols/raft/raft.ts', `import type { Runtime } from '../../runtime/runtime.ts'`)
    refuses('src/cluster/client/client.ts', `import { Log } from '../storage/log/log.ts'`)
    refuses('src/engines/etcd/store.ts', `import { Client } from '../../cluster/client/client.ts'`)
    refuses('src/engines/kafka/store.ts', `import { x } from '../nats/store.ts'`)
    refuses('src/proof/verify/check.ts', `import { simulate } from '../simulation/run.ts'`)
    refuses('src/blocks/lock/lock.ts', `import { store } from '../../cluster/node/store.ts'`)
    refuses('src/blocks/transaction/tx.ts', `import type { Queue } from '../queue/queue.ts'`)
    refuses('src/server/start-server.ts', `import { run } from '../proof/simulation/run.ts'`)
    refuses('src/server/http/a.ts', `import type { X } from '../../dashboard/api/page-html.ts'`)
    refuses('src/server/start-server.ts', `import { x } from '../dashboard/api/start-dashboard.ts'`)
    refuses('src/proof/runs/run.ts', `import { start } from '../../server/start.ts'`)
  })

  test('are also checked in dynamic imports, import types and re-exports', () => {
    refuses('src/ports/a.ts', `const x = await import('../cluster/wire/envelope/envelope.ts')`)
    refuses('src/ports/a.ts', `type X = import('../cluster/wire/envelope/envelope.ts').Envelope`)
    refuses('src/ports/a.ts', `export { x } from '../cluster/wire/envelope/envelope.ts'`)
  })

  test('between some layers are allowed only for types', () => {
    allows('src/cluster/wire/codec.ts', `import type { Message } from '../../protocols/raft/message.ts'`)
    allows('src/cluster/storage/log/log.ts', `import { type Entry } from '../../../protocols/raft/entry.ts'`)
    refuses('src/cluster/wire/codec.ts', `import { x, type Message } from '../../protocols/raft/message.ts'`)
  })

  test('blocks may import the interface of the runtime, but not its implementations', () => {
    allows('src/blocks/lock/lock.ts', `import type { Runtime } from '../../runtime/runtime.ts'`)
    refuses('src/blocks/lock/lock.ts', `import { create } from '../../runtime/node/runtime.ts'`)
  })

  test('operator tools read blocks through inspect.ts', () => {
    allows('src/cli/main.ts', `import { x } from '../blocks/queue/inspect.ts'`)
    allows('src/server/start-server.ts', `import type { Link } from '../blocks/link/link-rows.ts'`)
    refuses('src/server/start-server.ts', `import { linkKey } from '../blocks/link/link-rows.ts'`)
    refuses('src/cli/main.ts', `import { x } from '../blocks/queue/job-rows.ts'`)
    refuses('src/dashboard/api/a.ts', `import { x } from '../../sql/two-phase/decision-rows.ts'`)
  })

  test('of test helpers are allowed only in test code', () => {
    refuses('src/cli/main.ts', `import { fake } from './testing/fake.ts'`)
    allows('src/cli/main.system.test.ts', `import { fake } from './testing/fake.ts'`)
    allows('src/cli/testing/fake.ts', `import { fake } from './other.ts'`)
  })

  test('of a package that is confined to one folder are refused elsewhere', () => {
    allows('src/cluster/storage/table/lmdb/table.ts', `import { open } from 'lmdb'`)
    refuses('src/cluster/storage/log/log.ts', `import { open } from 'lmdb'`)
    refuses('src/cli/main.ts', `import { serve } from '@hono/node-server'`)
  })
})

test('an import cycle is reported with its files, also through a type; a shared import or a worker is not a cycle', () => {
  const files = readVirtualProject({
    'src/a.ts': `import { b } from './b.ts'; import { shared } from './shared.ts'`,
    'src/b.ts': `import { c } from './c.ts'; import { shared } from './shared.ts'`,
    'src/c.ts': `import type { A } from './a.ts'`,
    'src/shared.ts': `const worker = new URL('./worker.ts', import.meta.url)`,
    'src/worker.ts': `import type { Job } from './shared.ts'`,
  })
  expect(checkCycles(files)).toEqual([expect.stringContaining('src/a.ts → src/b.ts → src/c.ts → src/a.ts.')])
})

test.for([
  [`import { readFileSync, mkdtempSync } from 'node:fs'`, 0],
  [`import { writeFileSync as write, mkdirSync } from 'node:fs'`, 2],
  [`import { open } from 'node:fs/promises'`, 1],
  [`import fs from 'node:fs'`, 1],
  [`const fs = await import('node:fs')`, 1],
  ['process.umask(0o077)', 1],
] as const)('the rule for private files finds in "%s" %i violations', ([text, count]) => {
  expect(checkPrivateFiles(readVirtualProject({ 'src/cli/save.ts': text }))).toHaveLength(count)
})

describe('forbidden calls', () => {
  const check = (text: string, path = 'src/blocks/lock/lock.ts') =>
    checkForbiddenCalls(readVirtualProject({ [path]: text }))

  test.for([
    ['const t = Date.now()', 'runtime.clock'],
    ['const t: Date = now()', 'runtime.clock'],
    ['const t = performance.now()', 'runtime.clock'],
    ['const t = process.hrtime()', 'process.hrtime'],
    ['setTimeout(go, 5)', 'runtime.timer'],
    ['globalThis.setTimeout(go, 5)', 'runtime.timer'],
    ['const { later } = { later: setTimeout }', 'runtime.timer'],
    ['setImmediate(go)', 'runtime.soon'],
    ['const signal = AbortSignal.timeout(5)', 'runtime.timer'],
    ['const r = Math.random()', 'runtime.random'],
    ['const r = crypto.randomUUID()', 'runtime.random'],
    ['await fetch(url)', 'runtime.network'],
    [`import { readFile } from 'node:fs/promises'`, 'runtime.disk'],
    [`import fs from 'fs'`, 'runtime.disk'],
    [`const net = await import('node:net')`, 'runtime.network'],
    [`import { hostname } from 'node:os'`, 'not pure'],
    ['names.sort((a, b) => a.localeCompare(b))', 'compareBytes'],
  ] as const)('%s', ([text, replacement]) => {
    expect(check(text)).toEqual([expect.stringContaining(replacement)])
  })

  test.for([
    '// Date.now() in a comment',
    'const text = "Math.random()"',
    'class Table { process(row: Row) { return this.fetch(row) } fetch(row: Row) { return row } }',
    'const performance = 1; export const twice = performance * 2',
    'const settings = { Date: 1, process: 2 }; use(settings.process)',
    'const x = Math.floor(1.5).toString()',
    'const signal = AbortSignal.any(all)',
    `import { crc32 } from 'node:zlib'`,
    `import type { Socket } from 'node:net'`,
  ])('%s is fine', (text) => {
    expect(check(text)).toEqual([])
  })

  test('a file that parses dates may construct a Date from a string, but may not read the clock', () => {
    const [path] = readersOfDates
    expect(check('const date = new Date(text)', path)).toEqual([])
    expect(check('const t = Date.now()', path)).toHaveLength(1)
  })

  test('are allowed only in the folders that access the operating system', () => {
    const text = `import { open } from 'node:fs'; const t = Date.now()`
    for (const folder of [
      'src/runtime/node',
      'src/server',
      'src/cli',
      'src/engines/etcd',
      'src/cluster/storage/table/lmdb',
    ]) {
      expect(check(text, `${folder}/a.ts`)).toEqual([])
    }
    for (const folder of [
      'src/runtime/simulated',
      'src/cluster/node',
      'src/cluster/client/remote',
      'src/cluster/storage/table',
    ]) {
      expect(check(text, `${folder}/a.ts`)).toHaveLength(2)
    }
  })
})

test('a file that no entry or test reaches is reported as dead', () => {
  const files = readVirtualProject({
    'src/entries/index.ts': `export { a } from '../blocks/a.ts'`,
    'src/blocks/a.ts': `export const a = new URL('./worker.ts', import.meta.url)`,
    'src/blocks/worker.ts': 'const b = new URL(`./other.$' + '{extension}`, import.meta.url)',
    'src/blocks/other.ts': '',
    'src/blocks/b.test.ts': `import './b.ts'`,
    'src/blocks/b.ts': '',
    'src/blocks/dead.ts': `import './alsoDead.ts'`,
    'src/blocks/alsoDead.ts': '',
  })
  expect(
    checkDeadFiles(files)
      .map((line) => line.split(' ')[0])
      .sort(),
  ).toEqual(['src/blocks/alsoDead.ts', 'src/blocks/dead.ts'])
})

test('an unused export is named; a type in an exported signature is not unused', () => {
  const files = readVirtualProject({
    'src/entries/index.ts': `export { used as renamed } from '../blocks/a.ts'`,
    'src/blocks/a.ts': `
      export const used = 1
      export const unused = 2
      export interface Options { readonly a: number }
      export type Alone = string
      export function open(options: Options) { return options }
      const inside = 1
      export { inside }
    `,
    'src/blocks/b.test.ts': `import { open } from './a.ts'`,
  })
  expect(checkUnusedExports(files).map((line) => line.split(' ')[2])).toEqual([
    'unused,',
    'Alone,',
    'inside,',
  ])
})

test('a file of more than 500 lines is reported, unless a comment explains its length', () => {
  const lines = 'x()\n'.repeat(501)
  const files = readVirtualProject({
    'src/a.ts': lines,
    'src/b.ts': `// Long because it is a table.\n${lines}`,
    'src/c.ts': 'x()',
  })
  expect(checkLength(files)).toEqual([expect.stringContaining('src/a.ts has 501 lines')])
})

test('default exports, re-exports and focused tests are reported', () => {
  const files = readVirtualProject({
    'src/a.ts': 'export default function a() {}',
    'src/b.ts': 'const b = 1\nexport default b',
    'src/c.ts': `export * from './d.ts'`,
    'src/entries/index.ts': `export * from '../d.ts'`,
    'src/d.test.ts': 'test.only("x", run)\ntest("test.only", run)',
  })
  expect(
    checkDefaultExports(files)
      .map((line) => line.split(' ')[0])
      .sort(),
  ).toEqual(['src/a.ts:1', 'src/b.ts:2'])
  expect(checkBarrels(files)).toEqual([expect.stringContaining('src/c.ts:1 passes on src/d.ts')])
  expect(checkOnly(files)).toEqual([expect.stringContaining('src/d.test.ts:1')])
})

test('machine paths, issue numbers, to-do markers and private registries are reported', () => {
  const check = (text: string) => checkWords([{ path: 'a.md', text }])
  for (const text of [
    'see /home/someone/x',
    'fixed in issue 12',
    '// TODO later',
    'http://registry.example/npm/x',
  ]) {
    expect(check(text)).toHaveLength(1)
  }
  for (const text of [
    'etcd-io/etcd#20418',
    'curl http://localhost:8080/status',
    'a session expires',
    'src/work/x',
  ]) {
    expect(check(text)).toEqual([])
  }
})

test('a backoff that is computed by hand is reported', () => {
  const check = (text: string, path = 'src/blocks/a.ts') => checkBackoff(readVirtualProject({ [path]: text }))
  for (const text of [
    'const delayMs = Math.min(FIRST_MS * 2 ** attempt, MAX_MS)',
    'sleep(Math.min(4 ** this.#wakes, PAUSE_MS_MAX))',
    'pauseMs = Math.min(2 * pauseMs, MAX_MS)',
    'this.#delayMs = Math.min(this.#delayMs * 2, MAX_MS)',
    'delayMs *= 2',
  ]) {
    expect(check(text)).toEqual([expect.stringContaining('src/blocks/a.ts:1')])
    expect(check(text, 'src/blocks/a.test.ts')).toEqual([])
  }
  for (const text of [
    'const TIMER_MS_MAX = 2 ** 31 - 1',
    'const untilMs = nowMs + 2 * intervalMs',
    'capacity *= 2',
  ]) {
    expect(check(text)).toEqual([])
  }
})
