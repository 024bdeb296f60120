import { mkdirSync, writeFileSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { open } from '../app/open.ts'
import { runInProcess } from './testing/run-in-process.ts'

beforeEach(() => {
  const [before, project] = [process.cwd(), temporaryDirectory('advice')]
  process.chdir(project)
  return () => process.chdir(before)
})

const run = (line: string, env: NodeJS.ProcessEnv = {}) => runInProcess(line.split(' '), { env })
const failure = (code: number, message: RegExp) => ({
  code,
  stdout: '',
  stderr: expect.stringMatching(message),
})

test('with no store in sight, the error advises dure up', async () => {
  expect(await run('saga list', { DATABASE_URL: 'file:app.db' })).toEqual(
    failure(3, /local: start one with `dure up`/),
  )
})

test('beside a running application, errors point to its directory and its console', async () => {
  await using _dure = await open({ directory: 'data' })
  expect(await run('saga list')).toEqual(failure(3, /add --directory \.\/data\n.*console/))
  expect(await run('saga list --directory data')).toEqual(failure(3, /console.*\n.*dev:postgres/))
  expect(await run('saga list --directory data --json')).toEqual(failure(3, /"code":"data-directory"/))
  expect(await run('dashboard')).toEqual(failure(64, /does not work on that kind of store.\n.*console/))
})

test.for<[string, number, RegExp]>([
  [
    'queue pause mails',
    3,
    /add --postgres env:DATABASE_URL\n.*after export DATABASE_URL=\$\(cat data\/postgres\/url\)/,
  ],
  ['saga list --json', 3, /"code":"unavailable".*DATABASE_URL/],
  ['saga list --postgres=', 64, /--postgres is empty.*cat data\/postgres\/url/s],
  ['migrate', 3, /add --postgres env:DATABASE_URL/],
  ['dashboard', 64, /add --postgres env:DATABASE_URL/],
  ['status', 3, /DATABASE_URL.*does not work on that kind of store/],
])(
  '%s mentions the visible databases, and neither uses nor prints their URLs',
  async ([line, code, message]) => {
    const url = `postgres:///secret?host=${process.cwd()}`
    mkdirSync('data/postgres', { recursive: true })
    writeFileSync('data/postgres/url', url)
    const ran = await run(line, { DATABASE_URL: url })
    expect(ran).toEqual(failure(code, message))
    expect(ran.stderr).not.toContain('secret')
  },
)
