import { expect, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { commandOn } from '../testing/command-on.ts'

const LONG = `${'folder/'.repeat(500)}a.png`

async function setUp() {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  const media = dure.queue('media')
  const run = (...args: readonly string[]) => commandOn(dure.store, args)
  const failAll = async (): Promise<void> => {
    const jobs = await media.remote.claim({ max: 10 })
    await media.remote.fail(
      jobs.map(({ id, token }) => ({ id, token, error: 'down', action: 'dead-letter' })),
    )
  }
  return { dure, media, run, failAll, [Symbol.asyncDispose]: () => dure.close() }
}

test('jobs and dead letters show their names, and are selected by name', async () => {
  await using world = await setUp()
  const { media, run, failAll } = world
  const { id } = await media.add(undefined, { name: 'resize\u001b[2J', key: LONG, uniqueKey: 'a.png' })
  await media.add(2, { name: 'scan', idempotencyKey: 'b' })
  await failAll()
  for (const noun of ['job', 'dead-letter']) {
    const { stdout } = await run(noun, 'list', 'media')
    expect(stdout).toMatch(/^ID +NAME +KEY .*\n\w+ +resize\S+ +folder\S+…\S+\/a\.png .*\nb +scan .*\n$/)
    expect(stdout).not.toContain('\u001b')
    expect(JSON.parse((await run(noun, 'list', 'media', '--name', 'scan', '--json')).stdout)).toMatchObject({
      id: 'b',
      name: 'scan',
    })
    expect((await run(noun, 'list', 'media', '--name', 'crop')).stderr).toMatch(
      /^media has no .* named crop\n$/,
    )
  }
  expect((await run('dead-letter', 'list', 'media', '--stack')).stdout).toContain('b (scan): failed at')
  expect((await run('job', 'show', 'media', id)).stdout).toMatch(
    /\nname +resize.*\nkey .*\nunique key +a\.png\n/,
  )
  expect((await run('dead-letter', 'replay', 'media', 'b', '--name', 'crop')).code).toBe(1)
  expect((await run('dead-letter', 'replay', 'media', '--name', 'scan')).stderr).toBe('1 replayed\n')
  expect(await media.get(id).state()).toMatchObject({ state: 'failed' })
})

test.for([[[]], [['acme']]])(
  'a replay reports a unique key that is taken, and continues (%j)',
  async ([key]) => {
    await using world = await setUp()
    const { media, run, failAll } = world
    await media.add(1, { key: 'acme', uniqueKey: 'a.png' })
    await media.add(2, { key: 'acme' })
    await failAll()
    const { id } = await media.add(3, { uniqueKey: 'a.png' })
    expect(await run('dead-letter', 'replay', 'media', ...key!)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(`the pending job ${id} has its unique key.*\n1 replayed\n$`),
    })
  },
)

test.for([
  ['replay', '1 replayed\n'],
  ['discard', '1 removed\n'],
] as const)('%s accepts a long idempotency key and a displaced id', async ([action, stderr]) => {
  await using world = await setUp()
  const { dure, media, run, failAll } = world
  await media.addMany([LONG, 'ann'], { idempotencyKey: String })
  await failAll()
  expect(await run('dead-letter', action, 'media', LONG)).toMatchObject({ code: 0, stderr })
  await dure.advance(25 * 3_600_000)
  await media.add(2, { idempotencyKey: 'ann' })
  const [displaced] = /^ann~\w+/m.exec((await run('job', 'list', 'media')).stdout)!
  expect(await run('dead-letter', action, 'media', displaced)).toMatchObject({ code: 0, stderr })
  expect(await media.count()).toMatchObject({ failed: 0 })
})

test.for([
  [['discard', 'media', 'ann'], 'ann'],
  [['discard', 'media', LONG], LONG],
  [['discard-all', 'media', '--yes'], 'ann'],
] as const)(
  'discarding frees an idempotency key, unless --keep-keys is given (case %#)',
  async ([args, key]) => {
    await using world = await setUp()
    const { media, run, failAll } = world
    const add = async () => (await media.add(1, { idempotencyKey: key })).isDuplicate
    await add()
    for (const flags of [[], ['--keep-keys']]) {
      await failAll()
      expect((await run('dead-letter', ...args, ...flags)).stderr).toBe('1 removed\n')
      expect(await add()).toBe(flags.length > 0)
    }
  },
)

test('discard-all --older-than leaves the younger dead letters of a queue and a consumer group', async () => {
  await using world = await setUp()
  const { dure, media, run, failAll } = world
  const uploads = dure.topic('uploads')
  await uploads.subscribe('media', () => Promise.reject(new Error('down')), { onError: () => 'dead-letter' })
  for (const waitMs of [7_200_000, 60_000]) {
    await Promise.all([media.add(waitMs), uploads.publish(waitMs)])
    await failAll()
    await dure.advance(waitMs)
  }
  expect((await run('dead-letter', 'discard-all', 'media', '--older-than', '1h', '--yes')).stderr).toBe(
    '2 removed\n',
  )
  const left: unknown[] = []
  for (const letters of [media.deadLetters(), uploads.deadLetters('media')])
    for await (const { data } of letters) left.push(data)
  expect(left).toEqual([60_000, 60_000])
})
