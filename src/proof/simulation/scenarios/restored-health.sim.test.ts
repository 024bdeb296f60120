import { expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { readLayout } from '../../../cluster/client/partitions/layout.ts'
import { nodeId } from '../../../foundation/ids.ts'
import {
  allHealthy,
  encodeMemberHealth,
  memberHealthKey,
} from '../../../protocols/placement/member-health.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { playToEnd } from '../../operations/run-operations-seed.ts'
import { SimulatedOperator } from '../../operations/simulated-operator.ts'

const call = { timeoutMs: 20_000 }
const recorded = { down: [nodeId(3)], dead: [nodeId(3)], zones: { 3: 'c' }, isPaused: true }

test.for(['restore', 'recovery'])('a %s forgets dead members, zones and maintenance mode', async (how) => {
  const world = new Simulation({ seed: 1 })
  const operator = new SimulatedOperator(world)
  const open = () => operator.connect().then(({ store, runtime }) => new Dure(store, runtime))
  const error = await playToEnd(world, async () => {
    await operator.up(3)
    const before = await open()
    await before.createKeyspace('visits', { split: 'ring', partitions: 2 }, call)
    await before.createKeyspace('logs', { copy: 'primary', acknowledge: 2 }, call)
    await operator.kill(3)
    await new Promise<void>((resolve) => void world.after(5_000, resolve))
    await before.store.put(memberHealthKey, encodeMemberHealth(recorded), call)
    for (const name of ['visits', 'logs']) await before.keyspace(name).put('a', 1, call)
    expect((await readLayout(before.store, call)).health).toEqual(recorded)
    if (how === 'restore') {
      await operator.backup({ allowIncomplete: false })
      await operator.restore(3)
    } else await operator.recover([1, 2])
    const after = await open()
    expect((await readLayout(after.store, call)).health).toEqual(allHealthy)
    for (const name of ['visits', 'logs']) expect((await after.keyspace(name).get('a', call)).value).toBe(1)
  })
  if (error !== undefined) throw error
})
