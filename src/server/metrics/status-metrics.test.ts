import { expect, test } from 'vitest'
import { keyspaceInState } from '../../cluster/wire/testing/keyspace-in-state.ts'
import { nodeInState } from '../../cluster/wire/testing/node-in-state.ts'
import { renderPrometheus } from '../../metrics/prometheus.ts'
import { statusMetrics } from './status-metrics.ts'

test('the system group and each keyspace have metrics for their health', () => {
  const status = nodeInState({
    system_group: keyspaceInState('+system', 'healthy', { survives_zone_loss: false }),
    keyspaces: [
      keyspaceInState('visits', 'unavailable', { rebuild: { done: 1, total: 4, unit: 'partitions' } }),
    ],
  })
  expect(renderPrometheus(statusMetrics(status)).match(/(?<=^dure_keyspace_).*/gm)).toEqual([
    'available{keyspace="+system"} 1',
    'available{keyspace="visits"} 0',
    'live_replicas{keyspace="+system"} 3',
    'live_replicas{keyspace="visits"} 1',
    'configured_replicas{keyspace="+system"} 3',
    'configured_replicas{keyspace="visits"} 3',
    'survives_zone_loss{keyspace="+system"} 0',
    'rebuild_ratio{keyspace="visits"} 0.25',
  ])
})

test('only leaderless keyspaces report hints, also when they have none', () => {
  const keyspaces = [
    keyspaceInState('carts', 'healthy', { kind: 'quorum', background: { hints: 7 } }),
    keyspaceInState('likes', 'healthy', { kind: 'counter' }),
    keyspaceInState('orders', 'healthy', { kind: 'primary' }),
  ]
  const status = nodeInState({ keyspaces })
  const hints = statusMetrics(status).filter(({ name }) => name === 'dure_keyspace_hints')
  expect(hints).toMatchObject([{ value: 7 }, { value: 0 }])
})
