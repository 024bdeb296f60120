import { expect, test } from 'vitest'
import { isLong } from '../../../test/support/size.ts'
import { Dure } from '../../app/dure.ts'
import { sleep } from '../../blocks/core/block-context.ts'
import { createdKeyspaces } from '../../blocks/keyspace/create-keyspace.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { removalKey } from '../../ports/key-value/keyspace-removal.ts'
import { noFaults } from '../../runtime/simulated/faults.ts'
import { Simulation } from '../../runtime/simulated/simulation.ts'
import type { Application, DataKind } from './data-kind.ts'
import { keyspaceKinds } from './keyspace-kinds.ts'
import { playToEnd } from './run-operations-seed.ts'
import { SimulatedOperator } from './simulated-operator.ts'

const SEEDS = Array.from(
  { length: Number(process.env.DURE_REMOVAL_SEEDS ?? (isLong ? 2 : 1)) },
  (_, i) => i + 1,
)
const call = { timeoutMs: 20_000 }
const OLD = [0, 1, 2, 3, 5]
const NEW = [42, 43]
const kinds = [
  'strong',
  'ring',
  'newest',
  'write-one',
  'siblings',
  'counter',
  'set',
  'primary-two',
  'primary-one',
].map((name) => keyspaceKinds.find((kind) => kind.name === name)!)

interface Scene {
  readonly operator: SimulatedOperator
  readonly connect: () => Promise<Application>
  readonly pause: (delayMs: number) => Promise<void>
}

async function simulate(
  seed: number,
  nodeCount: number,
  play: (scene: Scene) => Promise<void>,
): Promise<void> {
  const faults = noFaults()
  const world = new Simulation({
    seed,
    faults: { ...faults, disk: { ...faults.disk, loseUnsynced: true, tear: true } },
  })
  const operator = new SimulatedOperator(world)
  const connect = async (): Promise<Application> => {
    const { store, runtime } = await operator.connect()
    return { dure: new Dure(store, runtime), runtime }
  }
  const pause = (delayMs: number) => sleep(operator.runtime, delayMs)
  const error = await playToEnd(world, async () => {
    await operator.up(nodeCount)
    await pause(3_000)
    await play({ operator, connect, pause })
  })
  if (error !== undefined) throw error
}

async function fill(application: Application, kind: DataKind, name: string, ids: readonly number[]) {
  await kind.create?.(application, name)
  for (const id of ids) await kind.write(application, name, id)
}

async function keysOf({ dure }: Application, name: string): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of dure.keyspace(name).list(call)) keys.push(key)
  return keys
}

async function expectOnlyNew(application: Application, kind: DataKind, name: string): Promise<void> {
  for (const id of [...OLD, ...NEW])
    expect(await kind.has(application, name, id), `write ${id} of ${name}, as ${kind.name}`).toBe(
      NEW.includes(id),
    )
}

async function untilStarted({ dure, runtime }: Application, name: string): Promise<void> {
  while (!(await dure.store.get(removalKey(name), call)).exists) await sleep(runtime, 5)
}

const forEachKind = (run: (kind: DataKind, i: number) => Promise<unknown>) => Promise.all(kinds.map(run))

test.each(SEEDS)('a deleted keyspace returns as any kind without its old data (seed %i)', (seed) =>
  simulate(seed, seed % 2 === 0 ? 5 : 3, async ({ operator, connect, pause }) => {
    const [admin, stale] = [await connect(), await connect()]
    await forEachKind((kind) => fill(stale, kind, kind.name, OLD.slice(0, 3)))
    // Make one node miss some writes, so that the other nodes store them for hinted handoff.
    await operator.kill(2)
    await pause(5_000)
    await forEachKind((kind) => fill(stale, { ...kind, create: async () => {} }, kind.name, OLD.slice(3)))
    await operator.start(2)
    await pause(300)
    expect(await forEachKind(({ name }) => admin.dure.deleteKeyspace(name, call))).not.toContain(false)
    expect(await createdKeyspaces(admin.dure.store)).toEqual(new Map())
    expect(await forEachKind(({ name }) => keysOf(stale, name))).toEqual(kinds.map(() => []))
    expect(operator.storedKeys(/^(ring|newest|write-one|siblings|counter|set|primary-\w+)\0/)).toEqual([])

    const next = (i: number): DataKind => kinds[(i + seed - 1) % kinds.length]!
    await forEachKind(({ name }, i) => fill(admin, next(i), name, []))
    await forEachKind(({ name }, i) => fill(stale, next(i), name, NEW))
    const verify = async (): Promise<void> => {
      await pause(5_000)
      const application = await connect()
      await forEachKind(({ name }, i) => expectOnlyNew(application, next(i), name))
    }
    await verify()
    await operator.restart()
    await verify()
    await operator.backup({ allowIncomplete: false })
    await operator.restore(3)
    await verify()
  }),
)

test.each(SEEDS)('a cleared keyspace keeps its settings and loses its keys (seed %i)', (seed) =>
  simulate(seed, 3, async ({ operator, connect, pause }) => {
    const application = await connect()
    await forEachKind((kind) => fill(application, kind, kind.name, OLD))
    const settings = await createdKeyspaces(application.dure.store)
    await forEachKind(({ name }) => application.dure.clearKeyspace(name, call))
    expect(await createdKeyspaces(application.dure.store)).toEqual(settings)
    await forEachKind((kind) => fill(application, kind, kind.name, NEW))
    await operator.restart()
    await pause(5_000)
    await forEachKind((kind) => expectOnlyNew(application, kind, kind.name))
  }),
)

test.each(SEEDS)('a crash interrupts a delete, and a second call completes it (seed %i)', (seed) =>
  simulate(seed, 3, async ({ operator, connect, pause }) => {
    const application = await connect()
    const { dure, runtime } = application
    for (const kind of kinds.filter(({ name }) => ['ring', 'counter', 'primary-two'].includes(name))) {
      await fill(application, kind, 'doomed', OLD)
      const victim = runtime.random.integer(1, 3)
      const first = dure.deleteKeyspace('doomed').catch((error: Error) => error)
      await untilStarted(application, 'doomed')
      await pause(runtime.random.integer(0, kind.name === 'counter' ? 3_000 : 600))
      await operator.kill(victim)
      const result = await first
      await pause(3_000)
      const isPending = (await dure.store.get(removalKey('doomed'), call)).exists
      if (isPending) {
        expect(result).toMatchObject({ message: expect.stringContaining(`node ${victim} does not respond`) })
        await expect(dure.createKeyspace('doomed')).rejects.toThrow('is being deleted')
      }
      await operator.start(victim)
      await dure.deleteKeyspace('doomed', call)
      await fill(application, kind, 'doomed', NEW)
      await operator.restart()
      await pause(5_000)
      await expectOnlyNew(application, kind, 'doomed')
      await dure.deleteKeyspace('doomed', call)
    }
  }),
)

test('with a member down, nothing is changed and the member is named', () =>
  simulate(1, 3, async ({ operator, connect, pause }) => {
    const { dure } = await connect()
    await dure.createKeyspace('carts')
    await dure.keyspace('carts').put('a', 1)
    await operator.kill(3)
    await pause(3_000)
    for (const remove of [() => dure.deleteKeyspace('carts'), () => dure.clearKeyspace('carts')])
      await expect(remove()).rejects.toThrow(/node 3 does not respond.*Nothing was changed/)
    expect((await dure.keyspace('carts').get('a')).value).toBe(1)
  }))

test('a backup that is taken during a delete completes it after a restore', () =>
  simulate(1, 3, async ({ operator, connect }) => {
    const application = await connect()
    await application.dure.createKeyspace('carts')
    await application.dure.keyspace('carts').put('a', 1)
    const deleted = application.dure.deleteKeyspace('carts')
    await untilStarted(application, 'carts')
    await operator.backup({ allowIncomplete: false })
    await deleted
    await operator.restore(3)
    const restored = await connect()
    expect(await keysOf(restored, 'carts')).toEqual([])
    expect(operator.storedKeys(/^carts\0/)).toEqual([])
  }))

test('a watch of a deleted split keyspace ends, and partition IDs are not used again', () =>
  simulate(1, 3, async ({ connect }) => {
    const [{ dure }, watcher] = [await connect(), await connect()]
    await dure.createKeyspace('kept', { split: 'ring', partitions: 1 })
    await dure.createKeyspace('visits', { split: 'ring', partitions: 2 })
    await dure.splitKeyspace('visits', { partition: 2 }, call)
    const watch = watcher.dure.keyspace('visits').watch()
    await watch.ready
    const ended = watch[Symbol.asyncIterator]()
      .next()
      .catch((error: Error) => error)
    await dure.deleteKeyspace('visits')
    expect(await ended).toMatchObject({ code: 'compacted', message: expect.stringContaining('was deleted') })
    expect((await dure.splitKeyspace('kept', { partition: 1 }, call)).into).toEqual([6, 7])
  }))

test.each(SEEDS)(
  'transactions stay atomic when the keyspace that decides them is deleted (seed %i)',
  (seed) =>
    simulate(seed, 3, async ({ connect, pause }) => {
      const { dure } = await connect()
      const names = ['home', 'left', 'right']
      for (const name of names) await dure.createKeyspace(name, { split: 'ring', partitions: 1 })
      const acknowledged: string[] = []
      let isOver = false
      const write = async (writer: number): Promise<void> => {
        const { store } = (await connect()).dure
        for (let i = 0; !isOver; i++) {
          const key = `${writer}-${i}`
          const operations = names.map(
            (name) => ({ kind: 'put', key: utf8(`${name}\0${key}`), value: utf8('1') }) as const,
          )
          // Ignore errors: deleting the keyspace can make a commit fail. Even a failed commit must be atomic.
          const result = await store.commit({ operations }).catch(() => undefined)
          if (result?.committed) acknowledged.push(key)
          await pause(30)
        }
      }
      const writers = [write(1), write(2)]
      await pause(300)
      await dure.deleteKeyspace('home', call)
      isOver = true
      await Promise.all(writers)
      const reader = await connect()
      const left = await keysOf(reader, 'left')
      expect(await keysOf(reader, 'right')).toEqual(left)
      expect(left).toEqual(expect.arrayContaining(acknowledged))
    }),
)

test('a delete ends when a dead member is removed, and the name works on other members', () =>
  simulate(1, 3, async ({ operator, connect, pause }) => {
    const application = await connect()
    const kind = kinds.find(({ name }) => name === 'newest')!
    await fill(application, kind, 'carts', OLD)
    await pause(5_000)
    const deleted = application.dure.deleteKeyspace('carts')
    await untilStarted(application, 'carts')
    await operator.kill(3)
    await expect(deleted).rejects.toThrow('node 3 does not respond')
    await operator.replace(3, 4)
    await application.dure.deleteKeyspace('carts', call)
    for (const node of [5, 6]) await operator.add(node)
    for (const node of [1, 2]) await operator.remove(node)
    const later = await connect()
    await fill(later, kind, 'carts', NEW)
    await expectOnlyNew(later, kind, 'carts')
  }))

test.each(SEEDS)('a keyspace is deleted in the middle of a split (seed %i)', (seed) =>
  simulate(seed, 3, async ({ operator, connect, pause }) => {
    const application = await connect()
    const { dure, runtime } = application
    const kind = kinds.find(({ name }) => name === 'ring')!
    await fill(application, kind, 'visits', OLD)
    const deleted = dure.deleteKeyspace('visits', call)
    await pause(runtime.random.integer(0, 500))
    // Ignore errors: the split fails if the concurrent deletion of the keyspace comes first.
    const split = dure.splitKeyspace('visits', { partition: 1 }).catch(() => undefined)
    await Promise.all([deleted, split])
    await pause(2_000)
    expect(operator.storedKeys(/^visits\0/)).toEqual([])
    await fill(application, kind, 'visits', NEW)
    await operator.restart()
    await expectOnlyNew(application, kind, 'visits')
  }),
)
