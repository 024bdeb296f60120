import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

let directory: string
let model: ReferenceModel
beforeEach(() => {
  directory = temporaryDirectory('claims')
  const { clock, timer } = nodeTime
  model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
})

const run = (args: readonly string[], interrupted?: AbortSignal) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], {
    store: () => new ReferenceStore(model),
    ...(interrupted && { interrupted }),
  })

/** A program that records its environment and then runs `then`. */
const program = (then: string): readonly string[] => [
  process.execPath,
  '-e',
  `require('fs').writeFileSync(${JSON.stringify(join(directory, 'noted'))}, process.env.DURE_TOKEN + ' ' + (process.env.DURE_LOCK ?? process.env.DURE_ELECTION)); ${then}`,
]
const noted = (): string => {
  try {
    return readFileSync(join(directory, 'noted'), 'utf8')
  } catch {
    return ''
  }
}

test('a program runs while the lock is held, and its exit code is that of the command', async () => {
  expect((await run(['lock', 'deploy', '--', ...program('process.exit(7)')])).code).toBe(7)
  expect(noted()).toMatch(/^\d+ deploy$/)
  const { code, stderr } = await run(['lock', 'deploy', '--', './nothing'])
  expect([code, stderr]).toEqual([
    64,
    expect.stringContaining('cannot run ./nothing, because there is no such file'),
  ])
  expect((await run(['lock', 'list'])).stderr).toContain('no lock is held or awaited')
})

test('a lock that others hold is listed, and not taken with --wait 0s', async () => {
  const other = new Dure(new ReferenceStore(model), { ...nodeTime, name: 'db-1' })
  await other.lock('deploy', async () => {
    const refused = await run(['lock', 'deploy', '--wait', '0s', '--', ...program('')])
    expect([refused.code, noted()]).toEqual([1, ''])
    expect(refused.stderr).toContain('did not get the lock "deploy"')
    expect((await run(['lock', 'list'])).stdout).toMatch(/^LOCK .*\ndeploy +holds +db-1 /)
    const listed = JSON.parse((await run(['lock', 'list', '--json'])).stdout)
    expect(listed).toMatchObject({ name: 'deploy', permits: 1, holds: [{ by: 'db-1' }], waits: [] })
  })
})

test('one program runs at a time, until it ends', async () => {
  const interrupt = new AbortController()
  const first = run(['elect', 'billing', '--', ...program('setInterval(() => {}, 1000)')], interrupt.signal)
  await expect.poll(noted, { timeout: 20_000 }).toMatch(/^\d+ billing$/)
  writeFileSync(join(directory, 'noted'), '')
  const second = run(['elect', 'billing', '--', ...program('process.exit(3)')])
  await expect.poll(async () => (await run(['election', 'list'])).stdout).toMatch(/leads[\s\S]*stands by/)
  expect(noted()).toBe('')
  interrupt.abort()
  expect((await first).code).toBe(130)
  expect((await second).code).toBe(3)
  expect(noted()).toMatch(/^\d+ billing$/)
})
