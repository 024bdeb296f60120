import { expect, test } from 'vitest'
import { SimulatedTestCluster } from '../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { createApplication } from '../../http/application.ts'
import { createLog } from '../../log/log.ts'
import type { RouteDependencies } from '../dependencies.ts'

test('HTTP shows all siblings of a key, and replaces only those of a context', async () => {
  await using cluster = new SimulatedTestCluster(3, 1)
  const dure = await cluster.open({ node: 1 })
  await dure.createKeyspace('carts', { conflicts: 'siblings' })
  const dependencies = { store: dure.store, log: createLog({ write: () => {} }) }
  const application = createApplication(dependencies as unknown as RouteDependencies)
  const send = (method: string, path: string, query: object = {}, body: string | null = null) => {
    const url = `/v1/${path}?${new URLSearchParams({ keyspace: 'carts', ...query })}`
    return application.request(url, { method, body }, { incoming: { url, complete: true } })
  }
  const seen = async () => ({ replaces: (await send('GET', 'keys/a')).headers.get('dure-context') })
  await send('PUT', 'keys/a', {}, 'tea')
  expect(await (await send('PUT', 'keys/a', {}, 'milk')).text()).toContain('replaces')
  const first = await seen()
  for (const value of ['left', 'right']) await send('PUT', 'keys/a', first, value)
  const siblings = [{ value: 'left' }, { value: 'right' }]
  const response = await send('GET', 'keys/a')
  expect([response.status, await response.json()]).toEqual([300, { siblings }])
  expect(await (await send('GET', 'range')).json()).toMatchObject({ rows: [{ key: 'a', siblings }] })
  await send('PUT', 'keys/a', await seen(), 'both')
  await send('DELETE', 'keys/a', first)
  expect(await (await send('GET', 'keys/a')).text()).toBe('both')
})
