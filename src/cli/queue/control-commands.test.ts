import { expect, onTestFinished, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { commandOn } from '../testing/command-on.ts'

async function setUp() {
  const dure = await testDure()
  onTestFinished(() => dure.close())
  const run = (line: string, ...rest: string[]) => commandOn(dure.store, [...line.split(' '), ...rest])
  return { dure, run }
}

test.for(['queue', 'saga'] as const)('a key of a %s is paused, limited and listed', async (kind) => {
  const { dure, run } = await setUp()
  const block = kind === 'queue' ? dure.queue('hooks') : dure.saga('hooks', () => 1)
  await (kind === 'queue'
    ? dure.queue('hooks').add(1)
    : dure.saga('hooks', () => 1).start(undefined, { id: 'a' }))
  expect((await run(`${kind} keys hooks`)).stderr).toContain('no key of hooks is paused')
  expect((await run(`${kind} pause hooks --key`, 'big co')).stderr).toBe(
    `the key big co of hooks is paused: resume it with \`dure ${kind} resume hooks --key 'big co'\`\n`,
  )
  await run(`${kind} limit hooks --key acme --concurrency 10 --per-second 0.5`)
  expect((await block.key('acme').state()).limits).toEqual({ concurrency: 10, perSecond: 0.5 })
  expect((await run(`${kind} keys hooks`)).stdout).toMatch(
    /^KEY .*\nbig co +0 +none +paused\nacme +0 +concurrency 10, 0.5\/s\n$/,
  )
  const cursor = /--after (\S+)/.exec((await run(`${kind} keys hooks --limit 1`)).stderr)![1]!
  expect(JSON.parse((await run(`${kind} keys hooks --json --after`, cursor)).stdout).key).toBe('acme')

  await run(`${kind} resume hooks --key`, 'big co')
  await run(`${kind} limit hooks --key acme --remove`)
  expect((await run(`${kind} keys hooks`)).stdout).toBe('')
  expect(JSON.parse((await run(`${kind} keys hooks --key acme --json`)).stdout)).toEqual({
    key: 'acme',
    limits: {},
    isPaused: false,
    backlog: 0,
  })
})

test.for([
  ['pause hooks --key', ''],
  ['pause hooks --key', 'k'.repeat(4_097)],
  ['pause hooks --key acme --key', 'globex'],
  ['limit hooks --key', 'acme'],
  ['limit hooks --key acme --concurrency', '0'],
  ['limit hooks --key acme --per-second', 'fast'],
  ['limit hooks --key acme --remove --concurrency', '2'],
  ['keys hooks --after', 'acme'],
] as const)('queue %s with a bad value changes nothing (%#)', async ([line, value]) => {
  const { dure, run } = await setUp()
  expect((await run(`queue ${line}`, value)).code).toBe(64)
  expect((await dure.queue('hooks').count()).isPaused).toBe(false)
  expect((await run('queue keys hooks')).stdout).toBe('')
})

test.for(['queue', 'saga'] as const)('a mistyped name of a %s or of its key is reported', async (kind) => {
  const { dure, run } = await setUp()
  await dure.queue('hooks').add(1, { key: 'acme' })
  await dure.saga('hooks', () => 1).start(undefined, { id: 'a', key: 'acme' })
  for (const action of [
    'pause',
    'resume',
    'pause --key a',
    'resume --key a',
    'limit --key a --concurrency 1',
  ]) {
    const mistyped = await run(`${kind} ${action} hoks`)
    expect(mistyped).toMatchObject({ code: 0, stderr: expect.stringContaining('check its name') })
    expect((await run(`${kind} ${action} hooks`)).stderr).not.toMatch(/check its name|was not paused/)
  }
  expect((await run(`${kind} resume hooks --key acmee`)).stderr).toContain('was not paused')
})

test('a queue with only an idle worker is in use', async () => {
  const { dure, run } = await setUp()
  await dure.queue('hooks').work(() => {})
  expect((await run('queue resume hooks')).stderr).toBe('hooks is resumed\n')
})

test('the advice resumes a key that looks like an option', async () => {
  const { run } = await setUp()
  const advice = /`dure (.*?)`/.exec((await run('queue pause hooks --key=--json')).stderr)![1]!
  expect((await run(advice)).stderr).toContain('the key --json of hooks is resumed')
})

test('a long key with control characters is printed on one short line', async () => {
  const { dure, run } = await setUp()
  await dure.queue('hooks').add(1)
  const { stderr } = await run('queue pause hooks --key', `\u001b[2J\n${'가'.repeat(4_000)}`)
  const output = stderr + (await run('queue keys hooks')).stdout
  expect(output).not.toContain('\u001b')
  expect(output.split('\n').map((line) => line.length < 200)).toEqual([true, true, true, true])
})

test('a paused key is shown beside its backlog, even if ten others are larger', async () => {
  const { dure, run } = await setUp()
  const hooks = dure.queue('hooks')
  for (let key = 0; key < 10; key++) await hooks.addMany([1, 2], { key: `k${key}` })
  await hooks.add(1, { key: 'small' })
  for (const key of ['k3', 'small']) await hooks.key(key).pause()
  const { stdout } = await run('queue activity hooks')
  expect(stdout.match(/^.*paused$/gm)).toEqual([
    expect.stringMatching(/^k3 +2 /),
    expect.stringMatching(/^small +1 /),
  ])
})

test('the runs of a paused saga or key are marked', async () => {
  const { dure, run } = await setUp()
  const trip = dure.saga('trip', () => 1)
  for (const id of ['a', 'b']) await trip.start(undefined, { id, key: `key-${id}` })
  await run('saga pause trip --key key-a')
  expect((await run('saga list')).stdout).toMatch(/\ntrip\/a +\w+, key paused .*\ntrip\/b +\w+ /)
  expect((await run('saga show trip/a')).stdout).toContain('`dure saga resume trip --key key-a`')
  await run('saga pause trip')
  expect((await run('saga list')).stderr).toContain('trip is paused')
  expect(JSON.parse((await run('saga show trip/b --json')).stdout).pausedBy).toBe('saga')
  await run('saga resume trip')
  expect((await run('saga show trip/b')).stdout).not.toContain('paused')
})

test('the command warns of a limit of perKey that no longer applies', async () => {
  const { dure, run } = await setUp()
  await (await dure.queue('hooks', { perKey: { concurrency: 1 } }).work(() => {})).close()
  expect((await run('queue limit hooks --key a --per-second 5')).stderr).toContain('pass its flag too')
})
