import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { exitCodeOf } from '../../src/cli/exit-code.ts'
import { DureError, type ErrorCode } from '../../src/foundation/errors.ts'
import { limits } from '../../src/ports/key-value/limits.ts'
import { readPage } from '../support/pages/page.ts'
import { listings } from './listings.ts'

test('the page of error codes lists every code with its exit code', async () => {
  const [union = ''] =
    /export type ErrorCode =.*?\n\n/s.exec(await readPage('src/foundation/errors.ts')) ?? []
  const codes = [...union.matchAll(/^ {2}\| '([a-z-]+)'/gm)].map(([, code]) => code as ErrorCode)
  const rows = (await readPage('docs/reference/errors.md')).matchAll(/^\| `([a-z-]+)` \|.*\| (\d+) \|$/gm)
  expect(codes.length).toBeGreaterThan(0)
  expect(Object.fromEntries([...rows].map(([, code, exitCode]) => [code, Number(exitCode)]))).toEqual(
    Object.fromEntries(codes.map((code) => [code, exitCodeOf(new DureError(code, ''))])),
  )
})

test('the page of limits has the values of `limits`', async () => {
  const units: Readonly<Record<string, number>> = { KiB: 1 << 10, MiB: 1 << 20, days: 86_400_000 }
  const rows = (await readPage('docs/reference/limits.md')).matchAll(/\| ([\d,]+) ?(\w*) \| `(\w+)` \|$/gm)
  const stated = [...rows].map(([, number, unit, name]) => [
    name,
    Number(number!.replaceAll(',', '')) * (units[unit!] ?? 1),
  ])
  expect(stated.length).toBeGreaterThan(10)
  expect(limits).toMatchObject(Object.fromEntries(stated))
})

test('the page of log events lists the events that the sources log, and no others', async () => {
  const root = join(import.meta.dirname, '../..')
  // The compiler checks the events of blocks, but not those that engines and clients pass to a `Logger` directly.
  // In these folders, `event` names the lines of a command's output, or the messages between test processes.
  const others = /^src\/(cli|proof|cluster\/supervisor)\/|\/testing\/|\.test\.ts$|\/log-events\.ts$/
  const source = globSync('src/**/*.ts', { cwd: root })
    .filter((path) => !others.test(path.replaceAll('\\', '/')))
    .map((path) => readFileSync(join(root, path), 'utf8'))
    .join('\n')
  // A node announces its start and its removal on stdout, which is not its log.
  const logged = [...source.matchAll(/(?<!announce\(\{ )\bevent: '([a-z0-9-]+)'/g)].map(([, name]) => name!)
  const page = `${await listings['log-events']!()}\n\n${await readPage('docs/reference/log-events.md')}`
  const tables = page.match(/^\| `event` \|.*\n(\|.*\n)+/gm)!
  const listed = tables
    .flatMap((table) => table.trim().split('\n').slice(2))
    .flatMap((row) => row.split('|')[1]!.match(/[a-z0-9-]+/g)!)
  expect(logged.length).toBeGreaterThan(50)
  expect(
    logged.filter((name) => !listed.includes(name)),
    'add these to src/foundation/log-events.ts',
  ).toEqual([])
  // The sources compose the two that remain.
  expect(listed.filter((name) => !source.includes(`'${name}'`))).toEqual(['step-retrying', 'undo-retrying'])
})
