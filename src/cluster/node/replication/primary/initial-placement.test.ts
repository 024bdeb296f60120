import { expect, onTestFinished, test, vi } from 'vitest'
import { decodePlacement, placementKey } from '../../../../ports/cluster/primary-settings.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { Placement } from '../../../../protocols/placement/placement.ts'
import { ring } from '../../../../protocols/placement/ring.ts'

test('the leader spreads new keyspaces as a ring does, without computing one', async () => {
  const cluster = new SimulatedTestCluster(5, 1)
  onTestFinished(() => cluster.close())
  const dure = await cluster.open()
  const advance = vi.spyOn(Placement.prototype, 'advance')
  onTestFinished(() => advance.mockRestore())
  const names = ['bills', 'bookings', 'logs', 'orders']
  for (const name of names) await dure.createKeyspace(name, { copy: 'primary' })
  expect(advance).not.toHaveBeenCalled()

  const nodes = ring(cluster.nodes.map(String))
  for (const name of names) {
    const { value } = await dure.store.get(placementKey(name))
    expect(decodePlacement(value!).copies.map(String)).toEqual(nodes.nodesFor(name, 3).toSorted())
  }
})
