import { expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { errorResponse } from '../../../cluster/client/error-response.ts'
import type { Transport } from '../../../cluster/client/transport.ts'
import type { Request } from '../../../cluster/wire/envelope/envelope.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { nodeId } from '../../../foundation/ids.ts'
import { ask } from './testing/ask.ts'
import { available, get, overFeatures, put, strict } from './testing/leaderless-keyspace.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'

const [slow, healthy] = [nodeId(1), nodeId(2)]

/** Puts a key and then deletes it. The put's first attempt goes to `holdUp`, and the client loses that connection. */
function putAndDelete(
  cluster: ScenarioCluster,
  holdUp: (attempt: Request) => void,
  { timeoutMs = 5_000, delayMs = 0 } = {},
): void {
  let losesNext = false
  const request: Transport['request'] = (request, timeoutMs, done) => {
    if (!losesNext || request.kind !== 'command')
      return cluster.node(healthy).request(request, timeoutMs, done)
    losesNext = false
    holdUp(request)
    done(errorResponse('unavailable', 'the connection was lost', { outcome: 'unknown', retryable: true }))
  }
  let client: Client
  cluster.world.spawn('client', { promises: false }).startNow((runtime) => {
    client = new Client(runtime, {
      request: (...all) => void runtime.timer(delayMs, () => request(...all)),
    } as Transport)
  })
  const write = (value?: string): void => {
    const key = utf8('features\0cart')
    const errors: unknown[] = []
    const operation =
      value === undefined
        ? ({ kind: 'delete', key } as const)
        : ({ kind: 'put', key, value: utf8(value) } as const)
    client.commit({ operations: [operation] }, timeoutMs, (error) => errors.push(error))
    cluster.until('the write ends', () => errors.length > 0)
    expect(errors).toEqual([undefined])
  }
  // The same value, because a keyspace with siblings refuses another one without `replaces`.
  write('held up')
  losesNext = true
  write('held up')
  write(undefined)
}

test.for([strict, available, { ...strict, conflicts: 'siblings' } as const])(
  'an attempt that arrives after a later delete does not bring the key back: %j',
  (settings) => {
    const scenario = (cluster: ScenarioCluster): void => {
      const late: Request[] = []
      putAndDelete(cluster, (attempt) => late.push(attempt))
      ask(cluster, slow, late[0]!)
      cluster.run(1_000)
      for (const node of cluster.ids) expect(get(cluster, node, 'cart')).toBeFalsy()
    }
    overFeatures([1], settings, scenario, { nodes: 3 })
  },
)

test('a coordinator that is paused during a write does not give it a newer timestamp afterwards', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    // After a first write, the node need not ask for the time before it issues a timestamp.
    put(cluster, slow, 'other', 'x')
    putAndDelete(cluster, (attempt) => {
      cluster.node(slow).request(attempt, 5_000, () => {})
      cluster.pause(slow)
    })
    cluster.resume(slow)
    cluster.run(1_000)
    for (const node of cluster.ids) expect(get(cluster, node, 'cart')).toBeUndefined()
  }
  overFeatures([1], strict, scenario, { nodes: 3 })
})

test.for([{ timeoutMs: 400 }, { timeoutMs: 2_500, delayMs: 900 }])(
  'a short timeout or a slow link leaves time for a retry: %j',
  (options) => {
    const scenario = (cluster: ScenarioCluster): void => {
      const late: Request[] = []
      putAndDelete(cluster, (attempt) => late.push(attempt), options)
      ask(cluster, slow, late[0]!)
      expect(get(cluster, healthy, 'cart')).toBeUndefined()
    }
    overFeatures([1], strict, scenario, { nodes: 3 })
  },
)
