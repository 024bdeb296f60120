import { expect, test } from 'vitest'
import { exitCodeOf } from '../../src/cli/exit-code.ts'
import { DureError, type ErrorCode } from '../../src/foundation/errors.ts'
import { limits } from '../../src/ports/key-value/limits.ts'
import { readPage } from './page.ts'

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
